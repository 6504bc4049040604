package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/scale"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/controller-manager/pkg/informerfactory"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/disruption"
	"k8s.io/kubernetes/pkg/controller/endpointslice"
	"k8s.io/kubernetes/pkg/controller/garbagecollector"
	"k8s.io/kubernetes/pkg/controller/statefulset"
	"k8s.io/kubernetes/pkg/controller/volume/pvcprotection"
)

// The defaults of kube-controller-manager.
const (
	endpointsPerSlice = 100
	workers           = 5
	resync            = 12 * time.Hour
	// kube-controller-manager looks for new kinds of objects every 30 seconds. The tests define kinds, and
	// wait for the deletion of what their objects own.
	discoveryPeriod = time.Second
)

// newControllersCommand runs five controllers of kube-controller-manager: those for EndpointSlices,
// StatefulSets, PodDisruptionBudgets and the protection of PersistentVolumeClaims, and the garbage collector.
// The whole manager takes several times as long to build.
func newControllersCommand() *cobra.Command {
	var kubeconfig string
	command := &cobra.Command{
		Use:          "kube-controllers",
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(*cobra.Command, []string) error {
			config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
			if err != nil {
				return fmt.Errorf("reading %s: %w", kubeconfig, err)
			}
			// The client's default rate limit would slow down tests that delete all Pods at once.
			config.QPS, config.Burst = 200, 400
			client, err := kubernetes.NewForConfig(config)
			if err != nil {
				return err
			}
			ctx := genericapiserver.SetupSignalContext()
			shared := informers.NewSharedInformerFactory(client, resync)
			core, discovery, apps := shared.Core().V1(), shared.Discovery().V1(), shared.Apps().V1()
			slices := endpointslice.NewController(ctx, core.Pods(), core.Services(), core.Nodes(), discovery.EndpointSlices(),
				endpointsPerSlice, client, 0)
			sets := statefulset.NewStatefulSetController(ctx, core.Pods(), apps.StatefulSets(), core.PersistentVolumeClaims(),
				apps.ControllerRevisions(), client)
			claims, err := pvcprotection.NewPVCProtectionController(klog.FromContext(ctx), core.PersistentVolumeClaims(),
				core.Pods(), client)
			if err != nil {
				return err
			}
			budgets, collector, err := newCleaners(ctx, config, client, shared)
			if err != nil {
				return err
			}
			shared.Start(ctx.Done())
			go sets.Run(ctx, workers)
			go claims.Run(ctx, workers)
			go budgets.Run(ctx)
			go collector.Run(ctx, workers, discoveryPeriod)
			go collector.Sync(ctx, client.Discovery(), discoveryPeriod)
			slices.Run(ctx, workers)
			return nil
		},
	}
	command.Flags().StringVar(&kubeconfig, "kubeconfig", "", "kubeconfig with the API server's address and the user")
	return command
}

// newCleaners returns the controller for PodDisruptionBudgets, without which the API server refuses every
// eviction, and the garbage collector, which deletes the objects of deleted owners.
func newCleaners(ctx context.Context, config *rest.Config, client kubernetes.Interface, shared informers.SharedInformerFactory) (
	*disruption.DisruptionController, *garbagecollector.GarbageCollector, error,
) {
	mapper := restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client.Discovery()))
	scales, err := scale.NewForConfig(config, mapper, dynamic.LegacyAPIPathResolverFunc,
		scale.NewDiscoveryScaleKindResolver(client.Discovery()))
	if err != nil {
		return nil, nil, err
	}
	core, apps := shared.Core().V1(), shared.Apps().V1()
	budgets := disruption.NewDisruptionController(ctx, core.Pods(), shared.Policy().V1().PodDisruptionBudgets(),
		core.ReplicationControllers(), apps.ReplicaSets(), apps.Deployments(), apps.StatefulSets(), client, mapper,
		scales, client.Discovery())
	objects, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, nil, err
	}
	// The collector watches kinds without a Go type, such as those of the tests, by their metadata.
	all := informerfactory.NewInformerFactory(shared, metadatainformer.NewSharedInformerFactory(objects, resync))
	started := make(chan struct{})
	close(started)
	collector, err := garbagecollector.NewGarbageCollector(ctx, client, objects, mapper,
		garbagecollector.DefaultIgnoredResources(), all, started)
	return budgets, collector, err
}

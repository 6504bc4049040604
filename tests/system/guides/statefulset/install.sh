# follows: docs/statefulset/install.md

make install
fleet vedette
redis-cli -p 26379 sentinel monitor redis 10.0.0.1 6379 2
lease() {
    kubectl create -f - <<END
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: vedette-group-redis, namespace: $1, annotations: {vedette.dev/history: x}}
END
}

run 'kind create cluster'
run minikube
run 'kubectl -n redis delete pod'
run get-master-addr-by-name
run 'kubectl -n redis logs'
lease redis
run 'kubectl -n redis get lease'
grep x "$printed"

run 'docker push'
kubectl create namespace databases
kubectl create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: podmonitors.monitoring.coreos.com, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: monitoring.coreos.com
  names: {kind: PodMonitor, plural: podmonitors}
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
END
served podmonitors.monitoring.coreos.com
kubectl delete clusterrole,clusterrolebinding vedette-nodes
run 'helm install'
run 'kubectl rollout status statefulset vedette'

kubectl create service clusterip redis --tcp=6379
run 'kubectl label service'
kubectl patch service redis -p '{"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "redis-0"}}}'
lease databases
run 'kubectl delete lease'

# A fleet with all optional components except single-node, without data nodes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: redis
resources:
  - ../../base
components:
  - ../../components/nodes
  - ../../components/podmonitor
  - ../../components/outside

# PodMonitors and alert rules for the instances of all RedisGroups. Needs the Prometheus operator.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: vedette-operator
resources:
  - ../../helm/vedette-operator/monitoring

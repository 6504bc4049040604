# deploy/kubernetes/operator and the chart use the same files.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - redisgroups.yaml
  - redisbackups.yaml

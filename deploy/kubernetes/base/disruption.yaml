# Allows the eviction of only one member at a time, so that a majority keeps running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: vedette
  labels:
    app.kubernetes.io/name: vedette
    app.kubernetes.io/instance: vedette
spec:
  maxUnavailable: 1
  # Unhealthy Pods don't block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette
      app.kubernetes.io/instance: vedette

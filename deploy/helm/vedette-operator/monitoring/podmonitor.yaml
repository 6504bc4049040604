# The Prometheus operator reads the metrics of all groups from the vedettes of all namespaces.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: vedette-operator
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette
      app.kubernetes.io/managed-by: vedette-operator
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      params:
        nodes: [all]
      # Keeps the label "instance", which names the data node.
      honorLabels: true
---
# A group with shards has no vedettes. The operator exports its metrics.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: vedette-operator-clusters
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-operator
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      # Keeps the labels "instance", "namespace" and "pod", which name the data node.
      honorLabels: true
---
# The followers of continuous backups.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: vedette-operator-followers
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-follow
      app.kubernetes.io/managed-by: vedette-operator
  podMetricsEndpoints:
    - port: admin
      path: /metrics
---
# The forwarders of spec.forwarder.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: vedette-operator-forwarders
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-forward
      app.kubernetes.io/managed-by: vedette-operator
  podMetricsEndpoints:
    - port: admin
      path: /metrics
    # Only a group with tls.plain has this port.
    - port: admin-tls
      path: /metrics

# In the sources this is the image that you build from deploy/Containerfile, tagged with the chart's appVersion. A
# published chart names the published image. The fleets and the Pods of the instances use the same image.
image:
  repository: vedette
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The server's image for new RedisGroups without spec.image. Empty: the default of the program.
serverImage: ""

# The DNS domain of the Kubernetes cluster, for the names in certificates. Empty: cluster.local.
clusterDomain: ""

# true: Pods name no user and no group, because the Kubernetes cluster assigns them, as OpenShift does.
assignedIds: false

fleet:
  # Any part of a Pod template. It is merged into that of the vedettes in each namespace. Their container is named vedette.
  template: {}

# true: process only the RedisGroups of the release's namespace. The operator then has a Role and no ClusterRole.
oneNamespace: false

# Whether the release contains the CRDs, which all namespaces share. "helm uninstall" keeps them.
definition: true

# A PodMonitor and alert rules for the instances of all RedisGroups. Needs the Prometheus operator.
monitoring: false

# Only the Lease holder reconciles. The other takes over when that one's node is lost.
replicas: 2

resources:
  requests:
    cpu: 20m
    memory: 32Mi
  limits:
    memory: 128Mi

nodeSelector: {}
tolerations: []
priorityClassName: ""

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
  # URLs that get a message after each failover. The operator copies them into a Secret of each namespace with vedettes.
  notify:
    json: ""
    slack: ""
    alertmanager: ""
    # Instead: a Secret of the release's namespace with some of these three keys. Restart the operator after it changes.
    secretName: ""
  # Any part of a Pod template. It is merged into that of the vedettes in each namespace. Their container is named vedette.
  template: {}
  # true: each client of port 26379 may run all commands without a login, such as SENTINEL FAILOVER and SENTINEL SET.
  openPort: false

networkPolicy:
  # Only the manager and Prometheus reach the operator's port, which shows the groups of all namespaces.
  enabled: true
  # More sources, as elements of a NetworkPolicy's "from". "vedette ui" needs the addresses of the API server.
  clients: []

# true: process only the RedisGroups of the release's namespace. The operator then has a Role and no ClusterRole.
oneNamespace: false

# Whether the release contains the CRDs, which all namespaces share. "helm uninstall" keeps them.
definition: true
# With the CRDs: the API server refuses to remove a field from them, as a rollback to an older chart would.
definitionGuard: true
# The roles view, edit and admin of Kubernetes include RedisGroups and RedisBackups. With oneNamespace, it needs definition.
userRoles: true

# PodMonitors and alert rules for all RedisGroups and their vedettes. Needs the Prometheus operator.
monitoring: false
prometheus:
  # The namespace from which the NetworkPolicies admit Prometheus. Empty: monitoring.
  namespace: ""
  # Labels by which your Prometheus selects PodMonitors and rules, such as the "release" of kube-prometheus-stack.
  labels: {}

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

# A page on which people create, scale, back up and restore groups. Each request needs the caller's Kubernetes token, and
# has only that user's rights.
manager:
  enabled: false
  # More than one needs records.urlSecret, or no records. Each Pod serves any user.
  replicas: 1
  # Who changed what, and which instances and backups existed.
  records:
    enabled: true
    # An SQLite file on a new PersistentVolumeClaim. "helm uninstall" keeps the claim.
    size: 1Gi
    # Empty: the default class.
    storageClassName: ""
    # Instead: an SQLite file on this claim.
    existingClaim: ""
    # Instead: PostgreSQL or MySQL. This Secret has the URL in the key "url". All its keys are files in
    # /etc/vedette-records, so the URL can name a CA certificate there.
    urlSecret: ""
  ingress:
    # Empty: no Ingress.
    host: ""
    # The page is served below this path, also by the Service.
    path: /
    className: ""
    annotations: {}
    # As spec.tls of an Ingress. Each request has a token, so use TLS here or in a gateway before the Ingress.
    tls: []
  # Of each of the two containers.
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 256Mi

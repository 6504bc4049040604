# Generated from src/operator/operator/types/: VEDETTE_GENERATE=1 make unit CRATE=operator TESTS=operator::types
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: redisgroups.vedette.dev
spec:
  group: vedette.dev
  names:
    categories:
    - all
    kind: RedisGroup
    listKind: RedisGroupList
    plural: redisgroups
    shortNames:
    - rdg
    singular: redisgroup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.primary
      name: Primary
      type: string
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .status.lastBackup.time
      name: Backup
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.shards
      name: Shards
      priority: 1
      type: integer
    - jsonPath: .status.slotsToMove
      name: Slots to move
      priority: 1
      type: integer
    - jsonPath: .status.restorable.to
      name: Restorable
      priority: 1
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A highly available Redis or Valkey: one primary with replicas, or a Redis Cluster."
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: >-
              Desired state. An empty spec creates one primary and two replicas, without
              volumes.
            properties:
              auth:
                description: >-
                  Password of the default user, which applications use. The Secret NAME-auth has
                  what they need to connect.
                properties:
                  enabled:
                    default: true
                    description: "Whether the default user needs a password. With false, everybody who can connect has all rights. Default: true."
                    type: boolean
                  grace:
                    default: 24h
                    description: "Time for which the previous password stays valid after a change. 0s revokes it at once. Default: 24h."
                    maxLength: 16
                    pattern: ^[0-9]+(ms|s|m|h)$
                    type: string
                  secretKey:
                    description: "The key of that Secret that has the password. Default: password."
                    maxLength: 253
                    minLength: 1
                    type: string
                  secretName:
                    description: >-
                      Your own Secret with the password. The operator copies the password to
                      NAME-auth. Without this field, the operator generates a password, which can be changed in
                      NAME-auth.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
              autoscale:
                description: >-
                  Bounds up to which the group grows by itself. resources, storage and shards are
                  then its smallest size, and status.size has the present one. The operator never
                  changes the spec.
                properties:
                  maxMemory:
                    anyOf:
                    - type: integer
                    - type: string
                    description: >-
                      Largest memory limit of an instance. The limit rises by half when the data use
                      80 % of maxmemory. It requires resources.limits.memory.
                    maxLength: 32
                    x-kubernetes-int-or-string: true
                  maxShards:
                    description: >-
                      Largest number of shards. Shards are added when the memory can't rise further,
                      or when the primaries are busy. It requires shards.
                    format: int32
                    maximum: 256
                    minimum: 3
                    type: integer
                  maxStorage:
                    anyOf:
                    - type: integer
                    - type: string
                    description: >-
                      Largest size of a volume. Volumes grow before the memory does, to at least 5
                      times maxmemory, and when they are full. It requires storage, and a StorageClass
                      that allows expansion.
                    maxLength: 32
                    x-kubernetes-int-or-string: true
                  shrink:
                    description: "Whether shards and memory that aren't needed are given back, down to the size in the spec. Less memory replaces the Pods. Volumes never shrink. Default: false."
                    type: boolean
                  shrinkAfter:
                    description: "Time for which the load must be low before each step down, from 1m to 744h. Default: 24h."
                    maxLength: 6
                    pattern: ^[0-9]+(m|h)$
                    type: string
                    x-kubernetes-validations:
                    - message: autoscale.shrinkAfter must be from 1m to 744h; without it, the time is 24h
                      rule: duration(self) >= duration('1m') && duration(self) <= duration('744h')
                type: object
              backup:
                description: >-
                  When and where the data are backed up. Adding, changing or removing it restarts
                  no instance.
                properties:
                  continuous:
                    description: >-
                      Also stores every write, so that any time of a window can be restored. {} gives
                      the defaults. It needs no schedule, and goes on during suspend. Unless
                      spec.config has repl-backlog-size, that is then 5 % of maxmemory.
                    properties:
                      interval:
                        default: 10s
                        description: "How often new writes are stored. The writes of this time are lost with the whole group. Default: 10s."
                        maxLength: 16
                        pattern: ^[1-9][0-9]{0,3}(s|m)$
                        type: string
                      resources:
                        description: "CPU and memory of the follower. Default: at most 192Mi of memory, and 64Mi more for each primary."
                        properties:
                          limits:
                            additionalProperties:
                              anyOf:
                              - type: integer
                              - type: string
                              maxLength: 32
                              x-kubernetes-int-or-string: true
                            description: Amounts that an instance cannot exceed.
                            maxProperties: 16
                            type: object
                          requests:
                            additionalProperties:
                              anyOf:
                              - type: integer
                              - type: string
                              maxLength: 32
                              x-kubernetes-int-or-string: true
                            description: Amounts that the scheduler reserves on the node.
                            maxProperties: 16
                            type: object
                        type: object
                      window:
                        default: 7d
                        description: "How far back a time can be restored, in minutes, hours or days. Older writes are deleted. Default: 7d."
                        maxLength: 16
                        pattern: ^[1-9][0-9]{0,4}(m|h|d)$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: backup.continuous.interval can be at most 60m
                      rule: duration(self.interval) <= duration('1h')
                  destination:
                    description: The store. The snapshots are in its folder NAMESPACE/NAME.
                    properties:
                      allowHttp:
                        default: false
                        description: "Whether the endpoint may be one without TLS. Default: false."
                        type: boolean
                      caSecretName:
                        description: >-
                          Secret whose key ca.crt has the CA certificate of the endpoint. The public CAs
                          stay trusted.
                        maxLength: 253
                        minLength: 1
                        type: string
                      claimName:
                        description: A PersistentVolumeClaim of this namespace. Set either this field or url.
                        maxLength: 253
                        minLength: 1
                        type: string
                      endpoint:
                        description: "Address of the server, with https or http before it: an S3 server other than AWS, or a storage account of Azure."
                        maxLength: 512
                        pattern: ^https?://[^@$? ]+$
                        type: string
                      instanceCredentials:
                        default: false
                        description: "Whether credentials may be requested from the cloud's metadata service. Default: false."
                        type: boolean
                      region:
                        description: Region of an S3 bucket.
                        maxLength: 64
                        pattern: ^[A-Za-z0-9_-]+$
                        type: string
                      secretName:
                        description: >-
                          Secret whose keys are the environment variables of the provider, for example
                          AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                        maxLength: 253
                        minLength: 1
                        type: string
                      serviceAccountName:
                        description: >-
                          ServiceAccount of the Pod, for a workload identity. The Pod gets no token for
                          the API server.
                        maxLength: 253
                        minLength: 1
                        type: string
                      url:
                        description: >-
                          s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH. Set either this
                          field or claimName.
                        maxLength: 512
                        pattern: ^(s3|gs|az)://[A-Za-z0-9_.-]+(/[A-Za-z0-9_.=+-]+)*/?$
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: destination needs exactly one of url and claimName
                      rule: has(self.url) != has(self.claimName)
                    - message: "destination.url needs credentials: set secretName, serviceAccountName or instanceCredentials"
                      rule: "!has(self.url) || has(self.secretName) || has(self.serviceAccountName) || self.instanceCredentials"
                    - message: "destination.endpoint has no TLS: use https, or set allowHttp"
                      rule: "!has(self.endpoint) || !self.endpoint.startsWith('http:') || self.allowHttp"
                  encryptTo:
                    description: >-
                      Public age keys. Each of their private keys can decrypt the snapshots. Without
                      this field, they are not encrypted.
                    items:
                      maxLength: 2048
                      pattern: ^age1[a-z0-9]+$
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  identitySecretName:
                    description: "Secret whose key identity has a private age key, for verify: Load and for source.backup."
                    maxLength: 253
                    minLength: 1
                    type: string
                  keep:
                    default: 7
                    description: "Number of snapshots to keep. Older ones are deleted after a new one is verified, but never those of an earlier RedisGroup with this name. Default: 7."
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  resources:
                    description: "CPU and memory of a backup. Default: 256Mi of memory at most, and more for instances above 50Gi; with verify: Load, the resources of an instance."
                    properties:
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                        description: Amounts that an instance cannot exceed.
                        maxProperties: 16
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                        description: Amounts that the scheduler reserves on the node.
                        maxProperties: 16
                        type: object
                    type: object
                  schedule:
                    description: >-
                      When backups are taken, as in a CronJob, for example "0 3 * * *". Without this
                      field, only a RedisBackup takes one.
                    maxLength: 128
                    minLength: 1
                    type: string
                  suspend:
                    default: false
                    description: "While this is true, no scheduled backup starts. Default: false."
                    type: boolean
                  template:
                    description: >-
                      Any part of a Pod template. It is merged into those of the Jobs and the
                      follower, whose container is named backup. They have the tolerations, the nodeSelector,
                      the imagePullSecrets and the securityContext of the instances.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  timeZone:
                    description: "Time zone of the schedule, for example Europe/Berlin. Default: that of the Kubernetes control plane."
                    maxLength: 64
                    minLength: 1
                    type: string
                  timeout:
                    default: 1h
                    description: "A backup that takes longer fails. Default: 1h."
                    maxLength: 16
                    pattern: ^[1-9][0-9]{0,4}(s|m|h)$
                    type: string
                  verify:
                    default: Checksum
                    description: "Checksum reads each snapshot back. Load also loads it into a server, which needs as much memory as an instance. Default: Checksum."
                    enum:
                    - Checksum
                    - Load
                    type: string
                required:
                - destination
                type: object
                x-kubernetes-validations:
                - message: "backup.verify: Load must decrypt the snapshot: set identitySecretName, or use verify: Checksum"
                  rule: >-
                    self.verify != 'Load' || !has(self.encryptTo) || size(self.encryptTo) == 0 ||
                    has(self.identitySecretName)
                - message: backup.timeout can be at most 24h
                  rule: duration(self.timeout) <= duration('24h')
                - message: "backup.schedule cannot contain a time zone: set backup.timeZone"
                  rule: "!has(self.schedule) || !self.schedule.contains('TZ=')"
              config:
                description: >-
                  Directives of redis.conf, in lower case. A value is a text, a number, a
                  boolean, or a list for a directive that is repeated. The operator applies a change with
                  CONFIG SET. If the server refuses that at run time, the instances are restarted
                  one by one, the primary last. Without maxmemory here, maxmemory is 75 % of the
                  memory limit.
                maxProperties: 128
                nullable: true
                properties:
                  aclfile:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  appenddirname:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  appendfilename:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  bind:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  cluster-config-file:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  cluster-enabled:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  daemonize:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  dbfilename:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  dir:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  include:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  masterauth:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  masteruser:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  maxmemory:
                    x-kubernetes-int-or-string: true
                  pidfile:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  port:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  primaryauth:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  primaryuser:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  replica-announce-ip:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  replica-announce-port:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  replicaof:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  requirepass:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  slaveof:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-auth-clients:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-ca-cert-dir:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-ca-cert-file:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-cert-file:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-key-file:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-port:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  tls-replication:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  unixsocket:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                  user:
                    description: "Not allowed: the operator sets this directive."
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "config cannot contain these directives, because the operator sets them: port, tls-port, tls-replication, tls-auth-clients, tls-cert-file, tls-key-file, tls-ca-cert-file, tls-ca-cert-dir, bind, unixsocket, dir, dbfilename, appendfilename, appenddirname, replicaof, slaveof, requirepass, masterauth, masteruser, primaryauth, primaryuser, aclfile, user, cluster-enabled, cluster-config-file, replica-announce-ip, replica-announce-port, include, daemonize, pidfile"
                  rule: "!has(self.port) && !has(self.tls__dash__port) && !has(self.tls__dash__replication) && !has(self.tls__dash__auth__dash__clients) && !has(self.tls__dash__cert__dash__file) && !has(self.tls__dash__key__dash__file) && !has(self.tls__dash__ca__dash__cert__dash__file) && !has(self.tls__dash__ca__dash__cert__dash__dir) && !has(self.bind) && !has(self.unixsocket) && !has(self.dir) && !has(self.dbfilename) && !has(self.appendfilename) && !has(self.appenddirname) && !has(self.replicaof) && !has(self.slaveof) && !has(self.requirepass) && !has(self.masterauth) && !has(self.masteruser) && !has(self.primaryauth) && !has(self.primaryuser) && !has(self.aclfile) && !has(self.user) && !has(self.cluster__dash__enabled) && !has(self.cluster__dash__config__dash__file) && !has(self.replica__dash__announce__dash__ip) && !has(self.replica__dash__announce__dash__port) && !has(self.include) && !has(self.daemonize) && !has(self.pidfile)"
              failover:
                description: When the primary is considered down, and how many replicas it needs for writes.
                properties:
                  downAfter:
                    default: 5s
                    description: "The primary is considered down if it has not replied for this time. Default: 5s."
                    maxLength: 16
                    pattern: ^[0-9]+(ms|s|m|h)$
                    type: string
                  fastDownAfter:
                    default: 200ms
                    description: "The primary is also considered down if its address has refused connections and all replicas have lost their link to it for this time, or if its container has exited. This needs a replica that lacks no writes. Default: 200ms."
                    maxLength: 16
                    pattern: ^[0-9]+(ms|s|m|h)$
                    type: string
                  minReplicas:
                    default: 0
                    description: "Number of replicas that must be in sync for the primary to accept writes. It must be less than replicas. A primary that is cut off then refuses writes before another one is promoted. Default: 0."
                    format: int32
                    maximum: 15
                    minimum: 0
                    type: integer
                  strictReplicas:
                    description: "Strict mode: no failover loses a write that WAIT with this number has confirmed, and a primary that is cut off refuses writes before another one is promoted. A failover then takes 4.5 seconds longer, and waits while more instances than this number are missing. It needs 2 more replicas than its value: use 1 with 3 replicas, and 2 with 5. Changing it restarts no instance. The condition Protected shows whether it is in force. Default: 0, which is off."
                    format: int32
                    maximum: 14
                    minimum: 0
                    type: integer
                  strictWait:
                    description: "With false, a strict failover doesn't take 4.5 seconds longer. It still loses no confirmed write, but a primary that is cut off accepts unconfirmed writes beside its successor for up to 4 seconds. Default: true."
                    type: boolean
                type: object
              forwarder:
                description: >-
                  Forwarders behind the Service NAME-forwarder. Their clients stay connected in a
                  switchover or an update, and need no support for Sentinel. Adding, changing or
                  removing it restarts no instance.
                properties:
                  confirm:
                    default: false
                    description: "Whether a client gets the reply to a write only when as many replicas have it as failover.strictReplicas says. No failover then loses that write, and the client needs no WAIT. It requires failover.strictReplicas. Default: false."
                    type: boolean
                  replicas:
                    default: 2
                    description: "Number of forwarders. With 0, the operator creates only the Secret NAME-forwarder, which has the logins for sidecars. Default: 2."
                    format: int32
                    maximum: 64
                    minimum: 0
                    type: integer
                  resources:
                    description: "CPU and memory of each forwarder. Default: at most 512Mi of memory."
                    properties:
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                        description: Amounts that an instance cannot exceed.
                        maxProperties: 16
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          maxLength: 32
                          x-kubernetes-int-or-string: true
                        description: Amounts that the scheduler reserves on the node.
                        maxProperties: 16
                        type: object
                    type: object
                  service:
                    description: The Service NAME-forwarder. Without this field, it has the type ClusterIP.
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 4096
                          type: string
                        description: Annotations of the Service.
                        maxProperties: 64
                        type: object
                      type:
                        default: ClusterIP
                        description: "Type of the Service. Default: ClusterIP."
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                  template:
                    description: >-
                      Any part of a Pod template. It is merged into that of the forwarders, as
                      spec.template is for the instances. The container is named forwarder.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              image:
                description: >-
                  Image with redis-server 6.2 or later, or with valkey-server. The image needs
                  nothing else. Without this field, the operator uses its default image at creation,
                  and keeps that image when its default changes.
                maxLength: 512
                minLength: 1
                type: string
              imagePullSecrets:
                description: Secrets for the image registry.
                items:
                  description: Reference to one Secret.
                  properties:
                    name:
                      description: Name of the Secret.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              paused:
                default: false
                description: "While this is true, the operator changes no object of this group. Failover continues. Default: false."
                type: boolean
              placement:
                description: How instances are spread over nodes and zones.
                properties:
                  nodes:
                    default: Preferred
                    description: "Whether each instance runs on a node of its own: always (Required), if possible (Preferred), or without a rule (Any). Default: Preferred."
                    enum:
                    - Required
                    - Preferred
                    - Any
                    type: string
                  zones:
                    default: Preferred
                    description: "Whether instances are spread over zones: always (Required), if possible (Preferred), or without a rule (Any). Default: Preferred."
                    enum:
                    - Required
                    - Preferred
                    - Any
                    type: string
                type: object
              publishPods:
                description: >-
                  Keeps one hash for each selected Pod of the namespace in the group, with its
                  status, node, zone and address. Adding, changing or removing it restarts no
                  instance.
                properties:
                  prefix:
                    description: >-
                      Beginning of each key, such as pod:. The name of the Pod follows it. It can
                      contain letters, digits and the characters _.:/{}-.
                    maxLength: 64
                    minLength: 1
                    pattern: ^[A-Za-z0-9_.:/{}-]+$
                    type: string
                  selector:
                    description: >-
                      Label selector for the Pods of the namespace. An empty one selects all. Without
                      this field, the group's own Pods are published.
                    properties:
                      matchExpressions:
                        description: Further requirements. A Pod must meet all.
                        items:
                          description: A requirement for one label.
                          properties:
                            key:
                              description: Name of the label.
                              maxLength: 317
                              minLength: 1
                              type: string
                            operator:
                              description: In, NotIn, Exists or DoesNotExist.
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                              type: string
                            values:
                              description: The values for In and NotIn.
                              items:
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          type: object
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: Labels that a Pod must have.
                        maxProperties: 16
                        type: object
                    type: object
                required:
                - prefix
                type: object
              replicas:
                default: 3
                description: "Number of instances, including the primary. With shards, the number in each shard. 0 stops all instances and keeps the volumes; it requires storage. Default: 3."
                format: int32
                maximum: 16
                minimum: 0
                type: integer
              resources:
                description: CPU and memory of each instance.
                properties:
                  limits:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    description: Amounts that an instance cannot exceed.
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    description: Amounts that the scheduler reserves on the node.
                    maxProperties: 16
                    type: object
                type: object
              service:
                description: Services through which clients reach the instances.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: >-
                      Annotations of that Service. With the type ClusterIP, the other Services get
                      them too.
                    maxProperties: 64
                    type: object
                  perInstance:
                    description: >-
                      Gives each instance a Service POD-outside of this type, so that Sentinel
                      clients and cluster clients work from outside Kubernetes. With shards, NodePort needs
                      Valkey 9 or later, and LoadBalancer needs Redis 7.2 or later, or Valkey.
                    enum:
                    - NodePort
                    - LoadBalancer
                    type: string
                  perInstanceAnnotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: Annotations of those Services.
                    maxProperties: 64
                    type: object
                  replicas:
                    description: The Service NAME-replicas. Without this field, a new one has the type ClusterIP.
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 4096
                          type: string
                        description: Annotations of the Service.
                        maxProperties: 64
                        type: object
                      type:
                        default: ClusterIP
                        description: "Type of the Service. Default: ClusterIP."
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                  type:
                    default: ClusterIP
                    description: "Type of the Service that leads to the primary, or with shards to all ready instances. Default: ClusterIP."
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
              shards:
                description: >-
                  Number of shards of a Redis Cluster. It needs Redis 7.0 or later, or Valkey,
                  and clients that support Redis Cluster. Without this field, the group has one
                  primary. The number can change, but the field cannot be added or removed after
                  creation.
                format: int32
                maximum: 256
                minimum: 3
                type: integer
              source:
                description: >-
                  Where the first data or the instances come from. Without this field, the group
                  starts empty. The field cannot be added, changed or removed after creation.
                properties:
                  address:
                    description: >-
                      Any running Redis or Valkey. The group replicates from it until the RedisGroup
                      has the annotation vedette.dev/cutover.
                    properties:
                      caSecretName:
                        description: Secret whose key ca.crt has the CA certificate of the server.
                        maxLength: 253
                        minLength: 1
                        type: string
                      host:
                        description: Host name or IP address, without a port.
                        maxLength: 253
                        pattern: ^([A-Za-z0-9_.-]+|[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*)$
                        type: string
                      port:
                        default: 6379
                        description: "Port. Default: 6379."
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                      secretName:
                        description: >-
                          Secret with the key password, and with the key username for another user than
                          default. The user needs the rights +psync +replconf +ping. Without this field, the
                          server has no password.
                        maxLength: 253
                        minLength: 1
                        type: string
                      tls:
                        default: false
                        description: "Whether to connect with TLS. It requires caSecretName and spec.tls. Default: false."
                        type: boolean
                    required:
                    - host
                    type: object
                    x-kubernetes-validations:
                    - message: "source.address.tls and caSecretName belong together: set both, or neither"
                      rule: self.tls == has(self.caSecretName)
                  backup:
                    description: Name of a RedisBackup in this namespace. Its snapshot is restored.
                    maxLength: 253
                    minLength: 1
                    type: string
                  group:
                    description: Name of a running RedisGroup in this namespace. Its data are copied once.
                    maxLength: 40
                    minLength: 1
                    pattern: ^[a-z][a-z0-9-]*$
                    type: string
                  object:
                    description: >-
                      A snapshot or a point in time in a store. It is restored. No RedisBackup is
                      needed, so it may come from another namespace or another Kubernetes cluster.
                    properties:
                      before:
                        description: >-
                          A command, such as FLUSHALL. The state just before its last use in a continuous
                          backup is restored.
                        maxLength: 64
                        pattern: ^[A-Za-z][A-Za-z0-9_.-]*$
                        type: string
                      destination:
                        description: The store, as in backup.destination of the group that was backed up.
                        properties:
                          allowHttp:
                            default: false
                            description: "Whether the endpoint may be one without TLS. Default: false."
                            type: boolean
                          caSecretName:
                            description: >-
                              Secret whose key ca.crt has the CA certificate of the endpoint. The public CAs
                              stay trusted.
                            maxLength: 253
                            minLength: 1
                            type: string
                          claimName:
                            description: A PersistentVolumeClaim of this namespace. Set either this field or url.
                            maxLength: 253
                            minLength: 1
                            type: string
                          endpoint:
                            description: "Address of the server, with https or http before it: an S3 server other than AWS, or a storage account of Azure."
                            maxLength: 512
                            pattern: ^https?://[^@$? ]+$
                            type: string
                          instanceCredentials:
                            default: false
                            description: "Whether credentials may be requested from the cloud's metadata service. Default: false."
                            type: boolean
                          region:
                            description: Region of an S3 bucket.
                            maxLength: 64
                            pattern: ^[A-Za-z0-9_-]+$
                            type: string
                          secretName:
                            description: >-
                              Secret whose keys are the environment variables of the provider, for example
                              AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
                            maxLength: 253
                            minLength: 1
                            type: string
                          serviceAccountName:
                            description: >-
                              ServiceAccount of the Pod, for a workload identity. The Pod gets no token for
                              the API server.
                            maxLength: 253
                            minLength: 1
                            type: string
                          url:
                            description: >-
                              s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH. Set either this
                              field or claimName.
                            maxLength: 512
                            pattern: ^(s3|gs|az)://[A-Za-z0-9_.-]+(/[A-Za-z0-9_.=+-]+)*/?$
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: destination needs exactly one of url and claimName
                          rule: has(self.url) != has(self.claimName)
                        - message: "destination.url needs credentials: set secretName, serviceAccountName or instanceCredentials"
                          rule: "!has(self.url) || has(self.secretName) || has(self.serviceAccountName) || self.instanceCredentials"
                        - message: "destination.endpoint has no TLS: use https, or set allowHttp"
                          rule: "!has(self.endpoint) || !self.endpoint.startsWith('http:') || self.allowHttp"
                      group:
                        description: >-
                          The group that was backed up, as NAMESPACE/NAME. NAME alone is a group of this
                          namespace. /NAME is a group that 'vedette backup take' has stored directly at the
                          destination.
                        maxLength: 320
                        pattern: ^([a-z0-9-]*/)?[A-Za-z0-9_][A-Za-z0-9_.:-]*$
                        type: string
                      identitySecretName:
                        description: >-
                          Secret whose key identity has the private age key. An encrypted snapshot needs
                          it.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: >-
                          Name of the snapshot, such as 20270104T030000Z-7f3a. Without name, time, before
                          and position, the newest state is restored.
                        maxLength: 64
                        pattern: ^[0-9]{8}T[0-9A-Za-z.-]+$
                        type: string
                      position:
                        description: A position in a continuous backup, as 'vedette backup find' prints it.
                        maxLength: 64
                        pattern: ^[0-9a-f]{40}:[0-9]{1,20}$
                        type: string
                      time:
                        description: >-
                          A time of a continuous backup, with its zone, such as 2027-01-04T14:02:10Z. No
                          later write is restored.
                        format: date-time
                        maxLength: 40
                        type: string
                    required:
                    - destination
                    - group
                    type: object
                    x-kubernetes-validations:
                    - message: source.object can have only one of name, time, before and position
                      rule: "[has(self.name), has(self.time), has(self.before), has(self.position)].filter(given, given).size() <= 1"
                  statefulSet:
                    description: >-
                      An existing StatefulSet in this namespace. Its Pods and volumes are adopted and
                      keep their names. Nothing of it changes before the RedisGroup has the annotation
                      vedette.dev/cutover.
                    properties:
                      name:
                        description: Name of the StatefulSet.
                        maxLength: 52
                        minLength: 1
                        type: string
                      password:
                        description: >-
                          The present password of its instances. The group keeps it. Without this field,
                          the instances have no password.
                        properties:
                          key:
                            description: Name of the key.
                            maxLength: 253
                            minLength: 1
                            type: string
                          secretName:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - secretName
                        - key
                        type: object
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: source cannot be changed after creation; create a new RedisGroup instead
                  rule: self == oldSelf
                - message: source needs exactly one of backup, object, group, address and statefulSet
                  rule: "[has(self.backup), has(self.object), has(self.group), has(self.address), has(self.statefulSet)].exists_one(given, given)"
              storage:
                description: "One volume for each instance. Without this field, data is held in memory only: an instance that restarts gets its data from another instance, and data is lost when all instances stop. The field cannot be added or removed after creation."
                properties:
                  onDelete:
                    default: Retain
                    description: "Whether the volumes are kept (Retain) or deleted (Delete) when this RedisGroup is deleted. Default: Retain."
                    enum:
                    - Retain
                    - Delete
                    type: string
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: >-
                      Size of each volume. It can be increased, and set back as long as the volumes
                      have not grown.
                    maxLength: 32
                    x-kubernetes-int-or-string: true
                  storageClassName:
                    description: StorageClass of the volumes. It cannot be changed.
                    maxLength: 253
                    type: string
                required:
                - size
                type: object
                x-kubernetes-validations:
                - message: >-
                    storage.storageClassName cannot be changed; to use another class, create a new
                    RedisGroup
                  rule: >-
                    has(self.storageClassName) == has(oldSelf.storageClassName) &&
                    (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)
              template:
                description: >-
                  Any part of a Pod template, for example sidecars, volumes, tolerations,
                  priorities or labels. It is merged into the Pod template that the operator creates;
                  lists are merged by their keys, for example containers by name. The container of the
                  server is named redis.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tls:
                description: >-
                  TLS at port 6380, for clients and for replication. Without this field, the
                  instances use port 6379 without TLS. To add it to a running group without an outage
                  of its clients, first set tls.plain.
                properties:
                  clients:
                    default: None
                    description: "Whether clients present a certificate of the same CA: they must (Required), they may (Optional), or the server doesn't ask for one (None). Default: None."
                    enum:
                    - Required
                    - Optional
                    - None
                    type: string
                  issuer:
                    description: >-
                      Issuer from which cert-manager requests the certificate. Set either this field
                      or secretName.
                    properties:
                      kind:
                        default: Issuer
                        description: "Kind of the issuer. Default: Issuer."
                        enum:
                        - Issuer
                        - ClusterIssuer
                        type: string
                      name:
                        description: Name of the issuer.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  plain:
                    default: false
                    description: "Whether port 6379 without TLS stays open beside port 6380. Use it while clients change to TLS. Until it is false, replication uses no TLS. Default: false."
                    type: boolean
                  secretName:
                    description: >-
                      Name of a Secret of type kubernetes.io/tls with the keys tls.crt, tls.key and
                      ca.crt, as cert-manager writes it. Set either this field or issuer.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - message: tls needs exactly one of secretName and issuer
                  rule: has(self.secretName) != has(self.issuer)
              update:
                description: How instances are replaced.
                properties:
                  primary:
                    default: Automatic
                    description: "The primary is replaced last, after a switchover. Automatic does this at once. Manual waits until you start the switchover. Default: Automatic."
                    enum:
                    - Automatic
                    - Manual
                    type: string
                type: object
              users:
                description: >-
                  Additional ACL users. The Secret NAME-user-USER has what such a user needs to
                  connect. Users that are missing here are removed from the instances.
                items:
                  description: One ACL user.
                  properties:
                    name:
                      description: Name of the user. default and names that start with vedette are reserved.
                      maxLength: 32
                      minLength: 1
                      pattern: ^[a-z0-9]([a-z0-9-]*[a-z0-9])?$
                      type: string
                    rules:
                      default: ~* &* +@all -@admin -@dangerous
                      description: "Rights of the user in the syntax of ACL SETUSER, without passwords. Default: ~* &* +@all -@admin -@dangerous."
                      maxLength: 2048
                      type: string
                    secretKey:
                      description: "The key of that Secret that has the password. Default: password."
                      maxLength: 253
                      minLength: 1
                      type: string
                    secretName:
                      description: >-
                        Your own Secret with the password. The operator copies the password to
                        NAME-user-USER. Without this field, the operator generates a password, which can be
                        changed in NAME-user-USER.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: "users cannot contain 'default' or a name that starts with 'vedette': these names are reserved; choose another name"
                  rule: self.all(user, user.name != 'default' && !user.name.startsWith('vedette'))
            type: object
            x-kubernetes-validations:
            - message: >-
                storage cannot be added or removed after creation; create a new RedisGroup
                instead
              rule: has(self.storage) == has(oldSelf.storage)
            - message: >-
                source cannot be added or removed after creation; create a new RedisGroup
                instead
              rule: has(self.source) == has(oldSelf.source)
            - message: "replicas can be 0 only with storage: without volumes, all data would be lost"
              rule: self.replicas > 0 || has(self.storage)
            - message: failover.minReplicas must be less than replicas
              rule: "!has(self.failover) || !has(self.failover.minReplicas) || self.failover.minReplicas < self.replicas || self.replicas == 0"
            - message: >-
                failover.strictReplicas needs 2 more replicas than its value, so that writes go
                on after the loss of one instance; raise replicas, or lower strictReplicas
              rule: "!has(self.failover) || !has(self.failover.strictReplicas) || self.failover.strictReplicas == 0 || self.replicas >= self.failover.strictReplicas + 2 || self.replicas == 0"
            - message: "failover.strictReplicas cannot be used with shards: a Redis Cluster does its own failovers"
              rule: "!has(self.shards) || !has(self.failover) || !has(self.failover.strictReplicas) || self.failover.strictReplicas == 0"
            - message: "forwarder cannot be used with shards: a client of a Redis Cluster must reach each instance"
              rule: "!has(self.shards) || !has(self.forwarder)"
            - message: "forwarder.confirm needs failover.strictReplicas: without strict mode, a failover can lose confirmed writes"
              rule: "!has(self.forwarder) || !has(self.forwarder.confirm) || !self.forwarder.confirm || has(self.failover) && has(self.failover.strictReplicas) && self.failover.strictReplicas > 0"
            - message: >-
                shards cannot be added or removed after creation; create a new RedisGroup, and
                restore a backup into it
              rule: has(self.shards) == has(oldSelf.shards)
            - message: shards times replicas can be at most 1024; use fewer and larger instances
              rule: "!has(self.shards) || self.shards * self.replicas <= 1024"
            - message: >-
                with shards, tls cannot be added or removed and tls.plain cannot be changed;
                create a new RedisGroup, and restore a backup into it
              rule: "!has(self.shards) || has(self.tls) == has(oldSelf.tls) && (!has(self.tls) || (has(self.tls.plain) && self.tls.plain) == (has(oldSelf.tls.plain) && oldSelf.tls.plain))"
            - message: >-
                with shards, source must be backup or object; for other data, create the group
                empty and run 'vedette restore --into-group'
              rule: "!has(self.shards) || !has(self.source) || has(self.source.backup) || has(self.source.object)"
            - message: "source.object.position belongs to one shard: with shards, use time or before"
              rule: "!has(self.shards) || !has(self.source) || !has(self.source.object) || !has(self.source.object.position)"
            - message: "with shards and service.perInstance, the certificate needs the outside addresses: use tls.secretName instead of tls.issuer"
              rule: "!has(self.shards) || !has(self.service) || !has(self.service.perInstance) || !has(self.tls) || !has(self.tls.issuer)"
            - message: "with shards there is no Service for replicas: remove service.replicas, and let clients send READONLY"
              rule: "!has(self.shards) || !has(self.service) || !has(self.service.replicas)"
            - message: "a client of a Redis Cluster must reach each instance: set service.perInstance, or use the type ClusterIP"
              rule: "!has(self.shards) || !has(self.service) || !has(self.service.type) || self.service.type == 'ClusterIP' || has(self.service.perInstance)"
            - fieldPath: .autoscale.maxMemory
              message: autoscale.maxMemory must be a quantity, such as 8Gi
              rule: "!has(self.autoscale) || !has(self.autoscale.maxMemory) || isQuantity(string(self.autoscale.maxMemory))"
            - fieldPath: .autoscale.maxMemory
              message: autoscale.maxMemory needs resources.limits.memory; set that to the smallest size
              rule: "!has(self.autoscale) || !has(self.autoscale.maxMemory) || has(self.resources) && has(self.resources.limits) && 'memory' in self.resources.limits"
            - fieldPath: .autoscale.maxMemory
              message: >-
                autoscale.maxMemory is below resources.limits.memory; raise the bound, or lower
                the limit
              rule: "!has(self.autoscale) || !has(self.autoscale.maxMemory) || !(has(self.resources) && has(self.resources.limits) && 'memory' in self.resources.limits) || !isQuantity(string(self.autoscale.maxMemory)) || !isQuantity(string(self.resources.limits['memory'])) || quantity(string(self.autoscale.maxMemory)).compareTo(quantity(string(self.resources.limits['memory']))) >= 0"
            - fieldPath: .autoscale.maxMemory
              message: >-
                autoscale.maxMemory cannot be used with config.maxmemory; remove that
                directive, so that it follows the memory limit
              rule: "!has(self.autoscale) || !has(self.autoscale.maxMemory) || !has(self.config) || !has(self.config.maxmemory)"
            - fieldPath: .autoscale.maxStorage
              message: autoscale.maxStorage must be a quantity, such as 40Gi
              rule: "!has(self.autoscale) || !has(self.autoscale.maxStorage) || isQuantity(string(self.autoscale.maxStorage))"
            - fieldPath: .autoscale.maxStorage
              message: autoscale.maxStorage needs storage; remove it from a group without volumes
              rule: "!has(self.autoscale) || !has(self.autoscale.maxStorage) || has(self.storage)"
            - fieldPath: .autoscale.maxStorage
              message: autoscale.maxStorage is below storage.size; raise the bound
              rule: "!has(self.autoscale) || !has(self.autoscale.maxStorage) || !has(self.storage) || !isQuantity(string(self.autoscale.maxStorage)) || !isQuantity(string(self.storage.size)) || quantity(string(self.autoscale.maxStorage)).compareTo(quantity(string(self.storage.size))) >= 0"
            - fieldPath: .autoscale.maxShards
              message: >-
                autoscale.maxShards needs shards; remove it from a group that is no Redis
                Cluster
              rule: "!has(self.autoscale) || !has(self.autoscale.maxShards) || has(self.shards)"
            - fieldPath: .autoscale.maxShards
              message: autoscale.maxShards is below shards; raise the bound, or lower shards
              rule: "!has(self.autoscale) || !has(self.autoscale.maxShards) || !has(self.shards) || self.autoscale.maxShards >= self.shards"
            - fieldPath: .autoscale.maxShards
              message: >-
                autoscale.maxShards times replicas can be at most 1024; use fewer and larger
                instances
              rule: "!has(self.autoscale) || !has(self.autoscale.maxShards) || self.autoscale.maxShards * self.replicas <= 1024"
          status:
            default:
              observedGeneration: -1
            description: Observed state.
            properties:
              binding:
                description: >-
                  Secret with type, host, port, username, password and uri, in the format of the
                  Service Binding specification.
                properties:
                  name:
                    description: Name of the Secret.
                    type: string
                required:
                - name
                type: object
              conditions:
                description: "Available: the Service leads to a primary that accepts writes; with spec.shards, each slot has one. Ready: the observed state matches the spec. Reconciling and Stalled: present only while Ready is not true. Spread: present only while the loss of one node would take all instances, a majority of the vedettes, or half of the primaries. PasswordClean: present only while a password ends with a line feed. BackedUp: the last backup is stored and verified; present only with spec.backup. Restored: present once the data of spec.source have arrived. DataKept: present for an hour after a shard has restarted without its data, and while a new group lacks the data of an earlier one in its store. RequestAccepted: present only while an annotation has a request that was refused. PodsPublished: the hashes are up to date; present only with spec.publishPods. Protected: strict mode is in force, and the instances have what it needs; present only with spec.failover.strictReplicas. Following: new writes become restorable; present only with spec.backup.continuous. CanGrow: false while the group needs more than it can get; present only with spec.autoscale. Forwarding: all forwarders are ready and up to date; present only with spec.forwarder."
                items:
                  description: One condition, in the form of metav1.Condition.
                  properties:
                    lastTransitionTime:
                      description: Time at which the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Reason for the status, in a sentence.
                      type: string
                    observedGeneration:
                      description: Value of metadata.generation that this condition describes.
                      format: int64
                      type: integer
                    reason:
                      description: Reason for the status, in one word.
                      type: string
                    status:
                      description: True, False or Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: Name of the condition.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              instances:
                description: One entry for each Pod.
                items:
                  description: One instance.
                  properties:
                    lag:
                      description: >-
                        Seconds for which the primary had no acknowledgement from this replica when the
                        status was written; 0 for less than two. Missing if the replica has no link.
                      format: int64
                      type: integer
                    name:
                      description: Name of the Pod.
                      type: string
                    node:
                      description: Name of the node.
                      type: string
                    outside:
                      description: >-
                        HOST:PORT at which clients outside Kubernetes reach it. Missing without
                        spec.service.perInstance, and until its Service has an address.
                      type: string
                    role:
                      description: Primary, Replica, or None while the Pod is not ready or doesn't answer.
                      type: string
                    version:
                      description: >-
                        Product and version that the server reports, for example Valkey 9.0.1. Missing
                        if it doesn't answer.
                      type: string
                    zone:
                      description: Zone of the node, if the operator may read nodes.
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 8192
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              lastBackup:
                description: The newest verified snapshot that this group has stored.
                properties:
                  bytes:
                    description: Its size in the store.
                    format: int64
                    type: integer
                  keys:
                    description: Number of its keys.
                    format: int64
                    type: integer
                  name:
                    description: Name of the snapshot in the store.
                    type: string
                  time:
                    description: The moment of its data.
                    format: date-time
                    type: string
                type: object
              observedGeneration:
                description: Value of metadata.generation that the status describes.
                format: int64
                type: integer
              primary:
                description: Name of the Pod that is the primary. Missing with spec.shards.
                type: string
              ready:
                description: >-
                  Number of instances that are ready, and number of all instances, for example
                  3/3.
                type: string
              replicas:
                description: Number of existing instances. With spec.shards, the number in shard 0.
                format: int32
                type: integer
              requests:
                description: >-
                  The last 32 requests that were made by annotations, the oldest first. A request
                  in this list is never repeated.
                items:
                  description: One request.
                  properties:
                    annotation:
                      description: Name of the annotation.
                      type: string
                    message:
                      description: Reason for the state, in a sentence.
                      type: string
                    podUid:
                      description: Uid of the Pod that it concerns, or of the Job of a rollback.
                      type: string
                    state:
                      description: "Open until the request ends. Done: it was carried out. Refused: it is impossible, or has failed. Ignored: there was nothing to do. Withdrawn: the annotation was removed while it was open."
                      enum:
                      - Open
                      - Done
                      - Refused
                      - Ignored
                      - Withdrawn
                      type: string
                    time:
                      description: Time at which the state last changed.
                      format: date-time
                      type: string
                    value:
                      description: Its value.
                      type: string
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              restorable:
                description: >-
                  The time that the continuous backup can restore. Missing without
                  spec.backup.continuous, and until its first snapshot is stored. The condition Following says
                  why it doesn't advance.
                properties:
                  failoverCount:
                    description: Number of all failovers.
                    format: int64
                    type: integer
                  failovers:
                    description: The times of the newest failovers, the oldest first.
                    items:
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  from:
                    description: The oldest time.
                    format: date-time
                    type: string
                  gapCount:
                    description: Number of all gaps. 'vedette backup list' shows each.
                    format: int64
                    type: integer
                  gaps:
                    description: The newest gaps, the oldest first.
                    items:
                      description: No time between two others can be restored.
                      properties:
                        from:
                          description: The last restorable time before the gap.
                          format: date-time
                          type: string
                        hasWrites:
                          description: >-
                            The store has its writes, but not their times. source.object.before and
                            position can restore them.
                          type: boolean
                        to:
                          description: The first restorable time after it.
                          format: date-time
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                  reportedAt:
                    description: When the follower reported this. The values stay while it doesn't answer.
                    format: date-time
                    type: string
                  store:
                    description: The store that has these times.
                    type: string
                  to:
                    description: The newest time. It is renewed about every 30 seconds.
                    format: date-time
                    type: string
                type: object
              selector:
                description: >-
                  Label selector of the Pods, for autoscalers. With spec.shards, it selects shard
                  0.
                type: string
              shards:
                description: >-
                  One entry for each shard, including those that are being removed. Missing
                  without spec.shards.
                items:
                  description: One shard of a Redis Cluster.
                  properties:
                    name:
                      description: Name of its StatefulSet.
                      type: string
                    primary:
                      description: Name of the Pod that is its primary. Missing if that is unknown.
                      type: string
                    slotRanges:
                      description: >-
                        These slots as ranges, for example 0-5460,6000. Missing if it has none, or if
                        the text would be too long.
                      maxLength: 1024
                      type: string
                    slots:
                      description: Number of its slots, as far as the instances report them.
                      format: int32
                      type: integer
                  required:
                  - name
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              size:
                description: >-
                  The size that the group has or is getting. Without spec.autoscale it is
                  missing, unless the data still need the size to which the group has grown.
                properties:
                  lastStep:
                    description: The last automatic step and its cause, in a sentence.
                    type: string
                  lastStepAt:
                    description: Time of that step.
                    format: date-time
                    type: string
                  memory:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Memory limit of each instance.
                    maxLength: 32
                    x-kubernetes-int-or-string: true
                  shards:
                    description: Number of shards.
                    format: int32
                    type: integer
                  storage:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of each volume.
                    maxLength: 32
                    x-kubernetes-int-or-string: true
                type: object
              slotsToMove:
                description: Number of slots that must still move to another shard. Missing if there is none.
                format: int32
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name can have at most 40 characters, because names of Pods are derived
            from it
          rule: size(self.metadata.name) <= 40
        - message: >-
            metadata.name must begin with a letter and cannot contain a dot, because a
            Service gets this name
          rule: self.metadata.name.matches('^[a-z][a-z0-9-]*$')
        - message: "metadata.name cannot be vedette or vedette-members: the Services of the fleet have these names"
          rule: "!(self.metadata.name in ['vedette', 'vedette-members'])"
        - message: "source.group must name another RedisGroup: a group cannot be a clone of itself"
          rule: "!has(self.spec.source) || !has(self.spec.source.group) || self.spec.source.group != self.metadata.name"
        - message: >-
            source.address.tls requires spec.tls until the cutover, because a server needs
            a certificate of its own for any TLS connection
          rule: "!has(self.spec.source) || !has(self.spec.source.address) || !self.spec.source.address.tls || has(self.spec.tls) || has(self.status) && has(self.status.conditions) && self.status.conditions.exists(one, one.type == 'Restored')"
        - fieldPath: .spec.storage.size
          message: >-
            storage.size can be increased, not reduced, unless the condition VolumesGrown
            is false; for smaller volumes, create a new RedisGroup
          rule: "!has(self.spec.storage) || !has(oldSelf.spec.storage) || quantity(string(self.spec.storage.size)).compareTo(quantity(string(oldSelf.spec.storage.size))) >= 0 || has(oldSelf.status) && has(oldSelf.status.conditions) && oldSelf.status.conditions.exists(one, one.type == 'VolumesGrown' && one.status == 'False')"
        - fieldPath: .spec
          message: "tls can only be removed while tls.plain is true, or the condition TlsApplied is false: set tls.plain, and wait until the RedisGroup is ready"
          rule: >-
            has(self.spec.tls) || !has(oldSelf.spec.tls) || has(oldSelf.spec.tls.plain) &&
            oldSelf.spec.tls.plain || has(oldSelf.status) && has(oldSelf.status.conditions)
            && oldSelf.status.conditions.exists(one, one.type == 'TlsApplied' && one.status ==
            'False')
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}

# Generated from src/operator/operator/types/: VEDETTE_GENERATE=1 make unit CRATE=operator TESTS=operator::types
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: redisbackups.vedette.dev
spec:
  group: vedette.dev
  names:
    kind: RedisBackup
    listKind: RedisBackupList
    plural: redisbackups
    shortNames:
    - rdb
    singular: redisbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.group
      name: Group
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .status.snapshot.name
      name: Snapshot
      type: string
    - jsonPath: .status.snapshot.keys
      name: Keys
      type: integer
    - jsonPath: .status.snapshot.verified
      name: Verified
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          One backup of a RedisGroup. Creating it takes the backup. Deleting it deletes
          no stored data.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The backup to take.
            properties:
              group:
                description: >-
                  Name of a RedisGroup in this namespace. Its spec.backup says where the snapshot
                  is stored.
                maxLength: 40
                minLength: 1
                type: string
            required:
            - group
            type: object
            x-kubernetes-validations:
            - message: >-
                spec of a RedisBackup cannot be changed; to take another backup, create a new
                RedisBackup
              rule: self == oldSelf
          status:
            default:
              message: >-
                The operator hasn't begun. Does the RedisGroup of spec.group exist, and is it
                not paused?
              phase: Pending
            description: Result of the backup.
            properties:
              conditions:
                description: "Complete: the snapshot is stored and verified."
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
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              job:
                description: Name of its Job.
                type: string
              message:
                description: What it waits for, or why it has failed.
                type: string
              phase:
                description: How far the backup is.
                enum:
                - Pending
                - Running
                - Complete
                - Failed
                type: string
              snapshot:
                description: The stored snapshot.
                properties:
                  bytes:
                    description: Its size in the store.
                    format: int64
                    type: integer
                  deleted:
                    description: >-
                      Names of the older snapshots that this backup has deleted; at most the newest
                      32.
                    items:
                      type: string
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                  destination:
                    description: The store, as in backup.destination of a RedisGroup.
                    properties:
                      allowHttp:
                        type: boolean
                      caSecretName:
                        type: string
                      claimName:
                        type: string
                      endpoint:
                        type: string
                      instanceCredentials:
                        type: boolean
                      region:
                        type: string
                      secretName:
                        type: string
                      serviceAccountName:
                        type: string
                      url:
                        type: string
                    type: object
                  encrypted:
                    description: Whether it is encrypted.
                    type: boolean
                  identitySecretName:
                    description: Secret with the private key, if the group named one.
                    type: string
                  keep:
                    description: Number of that group's snapshots that this backup has kept.
                    format: int32
                    type: integer
                  keys:
                    description: Number of its keys.
                    format: int64
                    type: integer
                  name:
                    description: Its name in the store.
                    type: string
                  oldest:
                    description: Name of the oldest snapshot that the store had afterwards.
                    type: string
                  owner:
                    description: The uid of the RedisGroup. Only that group deletes the snapshot.
                    type: string
                  server:
                    description: Product and version of the server that wrote it.
                    type: string
                  sha256:
                    description: "SHA-256 of its bytes in the store. Missing with shards: the manifest in the store has one for each shard."
                    type: string
                  shards:
                    description: Number of its shards. Missing if the group had one primary.
                    format: int32
                    type: integer
                  time:
                    description: The moment of its data.
                    format: date-time
                    type: string
                  verified:
                    description: How it was verified.
                    enum:
                    - Checksum
                    - Load
                    type: string
                type: object
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}

# All permissions of the operator. It needs "delete" for each kind that it applies, because the admission plugin
# OwnerReferencesPermissionEnforcement demands this right for a change of an object's owners.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: vedette-operator
  labels:
    app.kubernetes.io/name: vedette-operator
rules:
  # It spreads Pods over the nodes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  - apiGroups: [vedette.dev]
    resources: [redisgroups]
    verbs: [get, list, watch]
  - apiGroups: [vedette.dev]
    resources: [redisgroups/status, redisbackups/status]
    verbs: [patch]
  - apiGroups: [vedette.dev]
    resources: [redisbackups]
    verbs: [list, watch, create, patch, delete]
  # They take the backups.
  - apiGroups: [batch]
    resources: [cronjobs, jobs]
    verbs: [get, list, watch, create, patch, delete]
  # They run the continuous backups and the forwarders.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps, secrets, serviceaccounts, services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [apps]
    resources: [statefulsets]
    # It deletes a StatefulSet without its Pods and creates it again when the volumes grow.
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  # For spec.tls.issuer.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [get, create, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    # It annotates the Pods of a StatefulSet that it takes over.
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    # It enlarges volumes. It deletes a claim only if its volume is lost or has damaged files.
    verbs: [list, patch, delete]
  # It resizes a running Pod if the template of its revision differs from the newest only in CPU and memory.
  - apiGroups: [""]
    resources: [pods/resize]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [get]
  # It keeps a Pod whose larger successor would be refused.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  # Instances are replaced by eviction, so that PodDisruptionBudgets are respected.
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # The permissions of the fleets. The API server refuses a Role with permissions that its author lacks.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    # Events tell it why a Pod wasn't created.
    verbs: [list, create, patch]

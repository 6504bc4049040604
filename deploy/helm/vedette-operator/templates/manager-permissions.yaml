{{- $manager := include "vedette-operator.manager" . | fromYaml }}
{{- if $manager.enabled }}
{{- $kind := .Values.oneNamespace | ternary "Role" "ClusterRole" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: vedette-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
automountServiceAccountToken: false
{{- if $manager.hasRecords }}
---
# All permissions of the recorder. The manager has none: it uses the token of each request.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: vedette-recorder
  {{- if .Values.oneNamespace }}
  namespace: {{ .Release.Namespace }}
  {{- end }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
rules:
  - apiGroups: [vedette.dev]
    resources: [redisgroups, redisbackups]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: vedette-recorder
  {{- if .Values.oneNamespace }}
  namespace: {{ .Release.Namespace }}
  {{- end }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: vedette-recorder
subjects:
  - kind: ServiceAccount
    name: vedette-manager
    namespace: {{ .Release.Namespace }}
{{- end }}
{{- range $role := list "viewer" "editor" "storage" "secret-creator" }}
---
# For people. The chart binds it to no user. To see the password of a group, a user also needs "get" on its Secret NAME-auth.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: vedette-{{ $role }}
  {{- if $.Values.oneNamespace }}
  namespace: {{ $.Release.Namespace }}
  {{- end }}
  labels:
    {{- include "vedette-operator.managerLabels" $ | nindent 4 }}
rules:
  {{- if eq $role "storage" }}
  # The volumes of deleted groups, and a new claim for backups.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [list, create]
  {{- if not $.Values.oneNamespace }}
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  {{- end }}
  {{- else if eq $role "secret-creator" }}
  # Kubernetes can't limit this to some names or types, such as the token of a ServiceAccount. So no other role has it.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  {{- else }}
  - apiGroups: [vedette.dev]
    resources: [redisgroups, redisbackups]
    verbs: [get, list, watch]
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [list]
  # The view of the namespace's vedettes.
  - apiGroups: [""]
    resources: [pods/proxy]
    resourceNames: ["vedette-0:9355", "vedette-1:9355", "vedette-2:9355"]
    verbs: [get]
  {{- end }}
  {{- if eq $role "editor" }}
  # spec.template can mount any Secret of the namespace, so this is as much as the right to create Pods there.
  - apiGroups: [vedette.dev]
    resources: [redisgroups]
    verbs: [create, update, patch, delete]
  - apiGroups: [vedette.dev]
    resources: [redisbackups]
    verbs: [create]
  {{- end }}
{{- end }}
{{- end }}

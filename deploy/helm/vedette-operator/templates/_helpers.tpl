{{- define "vedette-operator.labels" -}}
app.kubernetes.io/name: vedette-operator
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "vedette-operator.managerLabels" -}}
{{- include "vedette-operator.labels" . | replace "name: vedette-operator" "name: vedette-manager" -}}
{{- end -}}

{{/*
The manager's values as YAML. The defaults are repeated here, because "helm upgrade --reuse-values" ignores those of a
newer chart.
*/}}
{{- define "vedette-operator.manager" -}}
{{- $given := .Values.manager | default dict -}}
{{- $records := $given.records | default dict -}}
{{- $hasRecords := dig "enabled" true $records -}}
{{- if and $records.existingClaim $records.urlSecret -}}
{{- fail "manager.records: set either existingClaim or urlSecret, not both" -}}
{{- end -}}
{{- $replicas := dig "replicas" 1 $given | int -}}
{{- if and $given.enabled (gt $replicas 1) $hasRecords (not $records.urlSecret) -}}
{{- fail (printf "manager.replicas is %d, but only one Pod can use the SQLite file of the records. Name a PostgreSQL or MySQL database in manager.records.urlSecret, or set manager.records.enabled=false or manager.replicas=1" $replicas) -}}
{{- end -}}
replicas: {{ $replicas }}
enabled: {{ $given.enabled | default false }}
hasRecords: {{ $hasRecords }}
urlSecret: {{ and $hasRecords $records.urlSecret | default "" | quote }}
claim: {{ and $hasRecords (not $records.urlSecret) ($records.existingClaim | default "vedette-manager") | default "" | quote }}
size: {{ $records.size | default "1Gi" | quote }}
prefix: {{ ($given.ingress).path | default "/" | trimSuffix "/" | quote }}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "memory" "256Mi") }}
resources: {{ dig "resources" $resources $given | toJson }}
{{- end -}}

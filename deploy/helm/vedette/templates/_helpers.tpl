{{/* Name of the objects and of the fleet. At most 40 characters, because names of Leases append the name of a group. */}}
{{- define "vedette.name" -}}
{{- default .Release.Name .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{/* Labels that select the members. */}}
{{- define "vedette.selector" -}}
app.kubernetes.io/name: vedette
app.kubernetes.io/instance: {{ include "vedette.name" . }}
{{- end -}}

{{- define "vedette.labels" -}}
{{ include "vedette.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "vedette.chart" . }}
{{- end -}}

{{- define "vedette.chart" -}}
{{- printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" -}}
{{- end -}}

{{- define "vedette.image" -}}
{{- printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote -}}
{{- end -}}

{{/* One anti-affinity term of the members, for a topology key. */}}
{{- define "vedette.apart" -}}
topologyKey: {{ .topology }}
labelSelector:
  matchLabels:
    {{- include "vedette.selector" .root | nindent 4 }}
{{- end -}}

{{/* redis.conf of the sample Redis. */}}
{{- define "vedette.redis-conf" -}}
# The NetworkPolicy limits who can connect. To use a password, follow docs/statefulset/access.md: vedette
# and the probes need it, too.
protected-mode no
dir /data
appendonly yes
# A Pod that has no role yet or has lost its primary also refuses reads, because its data
# may be old. "yes" allows them.
replica-serve-stale-data no
{{- with .Values.redis.extraConfig }}
{{- . | trim | nindent 0 }}
{{ end }}
{{- end -}}

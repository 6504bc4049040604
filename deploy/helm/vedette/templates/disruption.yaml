{{- if .Values.podDisruptionBudget.enabled }}
# Allows the eviction of only one member at a time, so that a majority keeps running.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "vedette.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  # Unhealthy Pods don't block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "vedette.selector" . | nindent 6 }}
{{- end }}

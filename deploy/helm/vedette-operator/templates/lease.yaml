# Selects the active operator. The operator could create it, but then it would stay after an uninstallation.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: vedette-operator
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.labels" . | nindent 4 }}

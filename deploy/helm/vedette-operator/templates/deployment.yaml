apiVersion: apps/v1
kind: Deployment
metadata:
  name: vedette-operator
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.labels" . | nindent 4 }}
spec:
  # Only the Lease holder reconciles. Additional replicas are on standby.
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: vedette-operator
    spec:
      serviceAccountName: vedette-operator
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # The fleets and the Pods of the instances use the same image.
          args:
            - operator
            {{- if .Values.oneNamespace }}
            - --namespace=$(POD_NAMESPACE)
            {{- end }}
            {{- with .Values.serverImage }}
            - --server-image={{ . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- if .Values.oneNamespace }}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]

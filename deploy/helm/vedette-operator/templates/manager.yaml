{{- $manager := include "vedette-operator.manager" . | fromYaml }}
{{- if $manager.enabled }}
{{- $image := printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) }}
{{- $database := $manager.urlSecret | empty | ternary "--database=/var/lib/vedette/records.db" "--database-url-file=/etc/vedette-records/url" }}
{{- $folder := $manager.urlSecret | empty | ternary "/var/lib/vedette" "/etc/vedette-records" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: vedette-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
spec:
  replicas: {{ $manager.replicas }}
  strategy:
    {{- if gt (int $manager.replicas) 1 }}
    type: RollingUpdate
    # Both are named, so that an upgrade to one replica removes them. The API server refuses Recreate beside its defaults.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    {{- else }}
    # Only one Pod at a time can have the volume.
    type: Recreate
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-manager
  template:
    metadata:
      labels:
        app.kubernetes.io/name: vedette-manager
      annotations:
        kubectl.kubernetes.io/default-container: manager
    spec:
      serviceAccountName: vedette-manager
      # The container that serves the page has no token.
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if gt (int $manager.replicas) 1 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: vedette-manager
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if not .Values.assignedIds }}
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        {{- end }}
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: manager
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - manager
            - "--listen=[::]:9356"
            - --operator=vedette-operator-pods.{{ .Release.Namespace }}.svc:9355
            {{- with $manager.prefix }}
            - --prefix={{ . }}
            {{- end }}
            {{- if .Values.oneNamespace }}
            - --namespace={{ .Release.Namespace }}
            {{- end }}
            {{- if $manager.hasRecords }}
            - {{ $database }}
            {{- end }}
          ports:
            - {name: http, containerPort: 9356}
          livenessProbe:
            httpGet: {path: /live, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /live, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            {{- toYaml $manager.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: authority, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- if $manager.hasRecords }}
            - {name: records, mountPath: {{ $folder }}, readOnly: true}
        # It has no readiness probe: the page works without the database.
        - name: recorder
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - record
            - "--admin=[::]:9357"
            - {{ $database }}
            {{- if .Values.oneNamespace }}
            - --namespace={{ .Release.Namespace }}
            {{- end }}
          livenessProbe:
            httpGet: {path: /live, port: 9357}
            timeoutSeconds: 5
          resources:
            {{- toYaml $manager.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            - {name: records, mountPath: {{ $folder }}}
            {{- end }}
      volumes:
        - name: authority
          configMap:
            name: kube-root-ca.crt
            items: [{key: ca.crt, path: ca.crt}]
        {{- if $manager.hasRecords }}
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
        - name: records
          {{- if $manager.urlSecret }}
          secret: {secretName: {{ $manager.urlSecret | quote }}}
          {{- else }}
          persistentVolumeClaim: {claimName: {{ $manager.claim | quote }}}
          {{- end }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: vedette-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
spec:
  selector:
    app.kubernetes.io/name: vedette-manager
  ports:
    - {name: http, port: 80, targetPort: http}
---
# The manager asks each operator for the groups' memory and operations. Only the active one has them.
apiVersion: v1
kind: Service
metadata:
  name: vedette-operator-pods
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: vedette-operator
  ports:
    - {name: admin, port: 9355, targetPort: admin}
{{- if and $manager.claim (not (.Values.manager.records).existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: vedette-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
  annotations:
    # The records outlive the release.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with (.Values.manager.records).storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ $manager.size | quote }}
{{- end }}
{{- $ingress := .Values.manager.ingress | default dict }}
{{- if $ingress.host }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: vedette-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "vedette-operator.managerLabels" . | nindent 4 }}
  {{- with $ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with $ingress.tls }}
  tls:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - host: {{ $ingress.host | quote }}
      http:
        paths:
          - path: {{ $manager.prefix | default "/" | quote }}
            pathType: Prefix
            backend:
              service: {name: vedette-manager, port: {name: http}}
{{- end }}
{{- end }}

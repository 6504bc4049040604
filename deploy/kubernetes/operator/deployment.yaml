apiVersion: apps/v1
kind: Deployment
metadata:
  name: vedette-operator
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  # Only the Lease holder reconciles. The other takes over when that one's node is lost.
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: vedette-operator
    spec:
      serviceAccountName: vedette-operator
      tolerations:
        # The default is five minutes, and both Pods may be on the lost node after a drain.
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: vedette-operator
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: vedette
          imagePullPolicy: IfNotPresent
          # The fleets and the Pods of the instances use the same image.
          args: [operator, "--admin=[::]:9355"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - {name: admin, containerPort: 9355}
          livenessProbe:
            httpGet: {path: /live, port: admin}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /ready, port: admin}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            requests:
              cpu: 20m
              memory: 32Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]

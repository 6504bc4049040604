apiVersion: apps/v1
kind: Deployment
metadata:
  name: vedette-operator
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  # Only the Lease holder reconciles. Additional replicas are on standby.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: vedette-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: vedette-operator
    spec:
      serviceAccountName: vedette-operator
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
          args: [operator]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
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

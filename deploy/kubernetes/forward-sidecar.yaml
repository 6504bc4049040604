# An application that reaches the RedisGroup of cache.yaml at 127.0.0.1:6379: see docs/operator/forwarder.md.
# Apply it in the group's namespace, whose Pods the operator's NetworkPolicies admit. It needs Kubernetes 1.29.
#
# The group needs spec.forwarder, which creates the Secret cache-forwarder. "forwarder: {replicas: 0}" creates nothing else.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: forwarder
          # Replace this with the operator's image. No public registry has an image of this name.
          image: vedette
          imagePullPolicy: IfNotPresent
          # A sidecar starts before the application, and ends after it.
          restartPolicy: Always
          # For a strict group, add --confirm. With spec.tls, add --tls=node and --cacert=/auth/ca.crt.
          args:
            - forward
            - cache
            - --at=vedette:26379
            - --sentinel-user=default
            - --sentinel-pass-file=/auth/fleet-password
            - --node-user=vedette-forwarder
            - --node-pass-file=/auth/node-password
            - --admin=[::]:9355
            - --max-clients=1000
          ports:
            - {name: forwarder, containerPort: 9355}
          # No readiness probe: a failover would take all Pods of the application out of their Service.
          startupProbe:
            httpGet: {path: /ready, port: 9355}
            periodSeconds: 1
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /live, port: 9355}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: auth, mountPath: /auth, readOnly: true}
      containers:
        # Replace this with your application. It logs in itself.
        - name: shop
          image: docker.io/library/redis:8
          command: [redis-cli, -r, "-1", -i, "1", incr, visits]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: cache-auth, key: password}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: auth
          secret:
            secretName: cache-forwarder

# follows: docs/statefulset/migrate.md

# Objects as bitnami's chart and spotahome's operator create them.
kubectl create serviceaccount default
kubectl create secret generic redis --from-literal=redis-password=secret
kubectl create service clusterip redis --tcp=6379
cat >redis-node.yaml <<'END'
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis-node}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec: {containers: [{name: redis, image: redis}, {name: sentinel, image: redis-sentinel}]}
END
kubectl apply -f redis-node.yaml
kubectl rollout status statefulset redis-node
kubectl create namespace operators
kubectl -n operators create deployment redis-operator --image=redis-operator
kubectl create deployment rfs-cache --image=redis
kubectl create -f - <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: redisfailovers.databases.spotahome.com}
spec:
  group: databases.spotahome.com
  names: {kind: RedisFailover, singular: redisfailover, plural: redisfailovers}
  scope: Namespaced
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
END
served redisfailovers.databases.spotahome.com
kubectl create -f - <<'END'
apiVersion: databases.spotahome.com/v1
kind: RedisFailover
metadata: {name: cache}
END

# The fleet is at 10.0.0.1, a Sentinel of the chart at 127.0.0.1.
make install
fleet vedette --bind 10.0.0.1
sed 's/26379/26379\nbind 127.0.0.1/' "$servers/etc/redis/sentinel.conf" >/etc/redis/sentinel.conf
start sentinel redis-sentinel /etc/redis/sentinel.conf --daemonize no
until redis-cli -p 26379 ping; do sleep 0.1; done
export REDIS_PASSWORD=secret

run 'helm install'
run get-master-addr-by-name
run 'sentinel remove'
grep '^OK' "$printed"
run '--cascade=orphan'
run 'kubectl patch service redis'

run 'rfs-cache --replicas=0'
run 'kubectl delete redisfailover'

kubectl create -f - <<'END'
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: vedette-group-mymaster}
END
run 'kubectl delete lease'

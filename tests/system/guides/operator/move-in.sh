# shellcheck shell=bash
# follows: docs/operator/move-in.md, Take over an existing StatefulSet

kubectl apply --server-side -k deploy/helm/vedette-operator/definition
served redisgroups.vedette.dev
kubectl create -f - <<'END'
apiVersion: vedette.dev/v1alpha1
kind: RedisGroup
metadata: {name: mymaster}
spec: {source: {statefulSet: {name: redis-node}}}
END
run vedette.dev/cutover

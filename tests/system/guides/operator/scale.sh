# shellcheck shell=bash
# follows: docs/operator/scale.md

kubectl apply --server-side -k deploy/helm/vedette-operator/definition
served redisgroups.vedette.dev
operator
run 'kind: RedisGroup'
kubectl wait rdg/cache --for jsonpath='{.status.size.memory}'=1Gi --timeout 300s
run status.size
run shrink

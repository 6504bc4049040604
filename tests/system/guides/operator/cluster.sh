# shellcheck shell=bash
# follows: docs/operator/cluster.md

kubectl apply --server-side -k deploy/helm/vedette-operator/definition
served redisgroups.vedette.dev
operator
run 'kind: RedisGroup'
run '"shards": 5'
until kubectl get statefulset cache-4; do sleep 0.1; done
run accept-loss
run perInstance
until kubectl get service cache-4-1-outside; do sleep 0.1; done

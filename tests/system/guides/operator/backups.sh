# shellcheck shell=bash
kubectl apply --server-side -k deploy/helm/vedette-operator/definition
kubectl wait --for=condition=established crd/redisgroups.vedette.dev crd/redisbackups.vedette.dev
operator
kubectl apply -f deploy/kubernetes/cache.yaml
printf 'AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\n' >keys.env
run 'create secret'
run 'kind: RedisBackup'
until kubectl get redisbackups -o wide | grep 'has no spec.backup'; do sleep 0.1; done
run rdg/practice
run vedette.dev/cutover

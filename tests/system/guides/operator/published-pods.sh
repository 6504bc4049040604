# shellcheck shell=bash
# follows: docs/operator/access.md, Look up Pods in Redis

kubectl apply --server-side -k deploy/helm/vedette-operator/definition
served redisgroups.vedette.dev
kubectl apply -f deploy/kubernetes/cache.yaml
run publishPods
[ "$(kubectl get rdg/cache -o jsonpath='{.spec.publishPods.selector.matchLabels.app}')" = shop ]

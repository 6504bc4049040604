# shellcheck shell=bash
# follows: docs/operator/change.md, Switch over
# follows: docs/operator/change.md, Replace an instance
# follows: docs/operator/change.md, Get a new password
# follows: docs/operator/change.md, See the result

kubectl apply --server-side -k deploy/helm/vedette-operator/definition
served redisgroups.vedette.dev
operator
kubectl apply -f deploy/kubernetes/cache.yaml
until kubectl get rdg/cache -o jsonpath='{.status.instances[*].name}' | grep 'cache-0 cache-1'; do sleep 0.1; done
old=$(kubectl get secret cache-auth -o jsonpath='{.data.password}')
run vedette.dev/switchover
run vedette.dev/replace
run vedette.dev/new-password
until kubectl get rdg/cache -o yaml | grep 'has a new password'; do sleep 0.1; done
[ "$(kubectl get secret cache-auth -o jsonpath='{.data.password}')" != "$old" ]
run .status.requests
grep "^Done: The Secret" "${printed:?}"
not grep '^Refused' "$printed"

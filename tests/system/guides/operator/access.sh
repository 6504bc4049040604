# shellcheck shell=bash
kubectl create secret generic cache-auth --from-literal password=old
run 'kubectl patch secret'
[ "$(kubectl get secret cache-auth -o jsonpath='{.data.password}' | base64 -d)" = NEW ]

# shellcheck shell=bash
# follows: docs/operator/access.md, Passwords and users

kubectl create secret generic cache-auth --from-literal password=old
run 'kubectl patch secret'
[ "$(kubectl get secret cache-auth -o jsonpath='{.data.password}' | base64 -d)" = NEW ]

# follows: docs/operator/start.md
# follows: docs/operator/change.md, Scale

run 'docker push'
run 'helm install'
# The guide names two ways to install the operator.
helm uninstall vedette-operator --namespace vedette-operator
run 'kubectl apply --server-side'

operator
cp deploy/kubernetes/cache.yaml .
run 'kubectl apply -f cache.yaml'
grep cache "$printed"
run 'kubectl scale'

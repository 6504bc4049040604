# shellcheck shell=bash
# Run by installation.rs in an empty folder. The argument is the project's folder.
set -euxo pipefail
chart=deploy/helm/vedette-operator

eventually() {
    local end=$((SECONDS + ${VEDETTE_TEST_POLL_SECONDS:-60}))
    until "$@"; do
        [ $SECONDS -lt $end ]
        sleep 0.5
    done
}

# guarded COMMAND...: the guard refuses the command.
guarded() {
    local printed
    ! printed=$("$@" 2>&1) && [[ $printed = *keep-fields*definition?false* ]]
}

apply_definition() { kubectl apply --server-side --force-conflicts --dry-run=server -f "$1/definition/redisgroups.yaml"; }

has_field() {
    kubectl get crd redisbackups.vedette.dev
    [[ $(kubectl get crd redisgroups.vedette.dev -o json) = *'"future"'* ]]
    [ "$(kubectl get rdg cache -o 'jsonpath={.spec.users[0].future}')" = kept ]
}

cp -r "$1/$chart" present
# A source archive has no history.
if git -C "$1" cat-file -e 9bb3922; then
    mkdir released
    git -C "$1" archive "9bb3922:$chart" | tar -x -C released
else
    cp -r present released
fi
# A later version has a further field, within a list.
cp -r present later
field=/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/users/items/properties/future
kubectl patch --local -f present/definition/redisgroups.yaml --type json -o yaml \
    -p "[{\"op\": \"add\", \"path\": \"$field\", \"value\": {\"type\": \"string\"}}]" >later/definition/redisgroups.yaml

helm install operator ./released --set replicas=3
helm upgrade operator ./present --reuse-values
helm upgrade operator ./present
# These two have the same fields.
helm rollback operator 2
# The released chart refuses this value.
helm upgrade operator ./later --set userRoles=true

kubectl create rolebinding admin --clusterrole admin --user ada
kubectl create rolebinding view --clusterrole view --user vic
cat >cache.yaml <<'END'
apiVersion: vedette.dev/v1alpha1
kind: RedisGroup
metadata: {name: cache}
spec: {users: [{name: reports, future: kept}]}
END
eventually kubectl --as ada apply -f cache.yaml
kubectl --as ada scale rdg/cache --replicas 2
eventually kubectl --as vic get all,redisbackups
[ "$(kubectl --as vic auth can-i delete rdg)" = no ]
[ "$(kubectl --as ada auth can-i patch rdg --subresource status)" = no ]

eventually guarded apply_definition present
guarded helm rollback operator 4
guarded helm rollback operator 1 --server-side=false
has_field
helm get values operator --revision 1 -o yaml >old.yaml
helm upgrade operator ./released -f old.yaml --set definition=false
[ "$(kubectl get deployments -o 'jsonpath={.items[*].spec.replicas}')" = 3 ]
has_field
helm upgrade operator ./later --set definition=true
helm upgrade operator ./later --set definitionGuard=false
helm uninstall operator
has_field
guarded apply_definition released

# The guard for Kubernetes 1.29.
kubectl delete validatingadmissionpolicy,validatingadmissionpolicybinding keep-fields.redisgroups.vedette.dev
eventually apply_definition present
helm template operator ./later --kube-version 1.29.0 --show-only templates/definition.yaml | kubectl apply --server-side -f -
eventually guarded apply_definition present
apply_definition later

# follows: docs/statefulset/access.md, Use a password from the start
# follows: docs/statefulset/access.md, Set the first password
# follows: docs/statefulset/access.md, Change the password
# follows: docs/statefulset/access.md, Renew certificates

group
kubectl create namespace redis
kubectl config set-context --current --namespace=redis
kubectl apply -k deploy/kubernetes/overlays/sample
kubectl rollout status statefulset redis
kubectl rollout status statefulset vedette

run 'create secret'
run 'masterauth PASSWORD'
redis-cli config set requirepass PASSWORD
export REDISCLI_AUTH=PASSWORD
run 'acl setuser'
REDISCLI_AUTH=NEW redis-cli config get masterauth | grep NEW
run '--dry-run=client'
run 'kubectl rollout restart'

# The Pods have certificates from now on.
mkdir /etc/tls
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=127.0.0.1 -keyout /etc/tls/tls.key -out /etc/tls/tls.crt
cp /etc/tls/tls.crt /etc/tls/ca.crt
chown -R redis /etc/tls
unset REDISCLI_AUTH
stop node-1
node 1 --port 0 --tls-port 6379 --tls-ca-cert-file /etc/tls/ca.crt \
    --tls-cert-file /etc/tls/tls.crt --tls-key-file /etc/tls/tls.key
until grep 'Ready to accept' "$MACHINE/node-1.log"; do sleep 0.1; done
run 'kill -HUP 1'

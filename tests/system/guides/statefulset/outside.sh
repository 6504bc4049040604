# follows: docs/statefulset/access.md, Clients outside the cluster

make install
fleet vedette
redis-cli -p 26379 sentinel monitor redis 10.0.0.1 6379 2
helm install vedette deploy/helm/vedette --set outside.enabled=true
run 'NODE=203.0.113.5'
run 'kubectl annotate'
run NetworkPolicy

# Simulate the NodePort: a daemon listens on the node's address and port.
ip addr add 203.0.113.5 dev lo
port=$(kubectl get service vedette-outside -o jsonpath='{.spec.ports[0].nodePort}')
daemon "$port" vedette
until redis-cli -p "$port" sentinel monitor redis 10.0.0.1 6379 2; do sleep 0.1; done
run get-master-addr-by-name
grep 10.0.0.1 "$printed"

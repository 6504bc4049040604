# follows: docs/alerts.md

make install
fleet vedette
run 'vedette explain'
run ckquorum
kubectl create namespace redis
kubectl apply -k deploy/kubernetes/overlays/sample
kubectl -n redis rollout status statefulset redis
run 'kubectl -n redis exec'
grep 'OK 3 usable' "$printed"

vedette set mymaster down-after-milliseconds 1000
stop sentinel-26380
stop sentinel-26381
stop node-1
until redis-cli -p 26379 sentinel master mymaster | grep s_down; do sleep 0.1; done
run accept-loss
redis-cli -h 10.0.0.2 role | grep -x master

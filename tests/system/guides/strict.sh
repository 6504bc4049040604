# shellcheck shell=bash disable=SC2154
# follows: docs/strict.md

make install
fleet vedette
vedette set mymaster down-after-milliseconds 1500

# shows TEXT: waits until the explanation of the group contains TEXT.
shows() { until [[ $(vedette explain mymaster | tr -s ' \n' ' ') = *"$1"* ]]; do sleep 0.2; done; }

run 'config set min-replicas-to-write 1'
run 'strict 1'
shows "$(grep '^Strict mode  ' docs/strict.md | tr -s ' ')"

node 4 --replicaof 127.0.0.1 1 --min-replicas-to-write 1 --min-replicas-max-lag 2 --repl-backlog-ttl 0
until redis-cli -h 10.0.0.4 ping; do sleep 0.1; done
run 'replicaof 10.0.0.1'
until redis-cli -p 26379 sentinel explain mymaster | grep '"counting":[^]]*10.0.0.4'; do sleep 0.2; done

stop node-3
stop node-1
shows 'waiting: too few data nodes count'
run '--accept-loss'
vedette history mymaster | grep 'promises of strict mode were void'

run 'strict 0'
while redis-cli -p 26379 sentinel ckquorum mymaster 2>&1 | grep -i 'strict mode'; do sleep 0.2; done

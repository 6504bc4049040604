# follows: docs/machines/operate.md, Operate vedette on machines
# follows: docs/machines/operate.md, Move the primary
# follows: docs/machines/operate.md, Add and remove nodes
# follows: docs/machines/operate.md, Decide which data count
# follows: docs/machines/operate.md, Take a running node out
# follows: docs/reference/daemon.md, Epochs that are too high

make install
fleet vedette
until vedette doctor; do sleep 0.2; done
run 'vedette doctor'

for number in 7 8; do node $number --replicaof 10.0.0.1 6379 --replica-priority 0; done
for number in 7 8; do
    until redis-cli -p 26379 sentinel replicas mymaster | grep 10.0.0.$number; do sleep 0.1; done
done
# There is no terminal that could answer the question.
(vedette() { command vedette "$@" --yes; } && run 'vedette switchover')
while redis-cli -p 26379 sentinel get-master-addr-by-name mymaster | grep -x 10.0.0.1; do sleep 0.1; done

redis-cli -p 26379 sentinel set mymaster down-after-milliseconds 500
stop node-8
until redis-cli -p 26379 sentinel replicas mymaster | grep s_down; do sleep 0.1; done
# The time of --gone-for.
sleep 1
run 'vedette reset'
redis-cli -p 26379 sentinel replicas mymaster | not grep 10.0.0.8
stop node-7
until redis-cli -p 26379 sentinel replicas mymaster | grep s_down; do sleep 0.1; done
run forget
redis-cli -p 26379 sentinel replicas mymaster | not grep 10.0.0.7
run quorum
redis-cli -p 26379 sentinel master mymaster | grep -A 1 quorum | grep 3

redis-cli -p 26379 sentinel set mymaster down-after-milliseconds 30000
(vedette() { command vedette "$@" --yes; } && run 'vedette promote')
for port in 26379 26380 26381; do
    until redis-cli -p $port sentinel detach mymaster 10.0.0.3:6379 check | grep -x OK; do sleep 0.1; done
done
until redis-cli -h 10.0.0.3 role | grep -x 10.0.0.2; do sleep 0.1; done
(vedette() { command vedette "$@" --yes; } && run 'vedette detach')
redis-cli -h 10.0.0.3 role | grep -x master

for port in 26379 26380 26381; do redis-cli -p $port shutdown; done
sed -i 's/^sentinel current-epoch .*/sentinel current-epoch 1234567890123/' /etc/redis/sentinel.conf
run repair
not grep 1234567890123 /etc/redis/sentinel.conf

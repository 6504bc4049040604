# follows: docs/machines/migrate.md

fleet redis-sentinel
make install
run ckquorum
run 'cp -p'
run 'systemctl restart redis-sentinel'
ready
redis-cli -p 26379 info server | grep 'executable:.*/bin/vedette'

# Meanwhile the servers get a password, which this daemon reads from a file.
echo secret | install -o redis -m 600 /dev/stdin /etc/redis/password
echo 'vedette auth-pass-file mymaster /etc/redis/password' >>/etc/redis/sentinel.conf
for number in 1 2 3; do redis-cli -h 10.0.0.$number config set masterauth secret requirepass secret; done
for port in 26380 26381; do redis-cli -p $port sentinel set mymaster auth-pass secret; done
systemctl restart redis-sentinel

run 'vedette convert'
grep "write 'sentinel auth-pass mymaster'" "$printed"
run 'rm /etc/systemd'
run 'vedette status'
ready
redis-cli -p 26379 info server | grep 'executable:.*/redis-sentinel'
# Only a daemon that has logged in gets the primary's id.
redis-cli -p 26379 sentinel master mymaster | grep -A 1 -x runid | grep -E '^[0-9a-f]{40}$'

fleet redis-sentinel
make install
run ckquorum
run 'systemctl stop redis-sentinel'
run vedette
ready
redis-cli -p 26379 info server | grep 'executable:.*/bin/vedette'
run shutdown
run sed
run 'systemctl revert'
ready
redis-cli -p 26379 info server | grep 'executable:.*/redis-sentinel'

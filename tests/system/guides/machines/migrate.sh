# follows: docs/machines/migrate.md

fleet redis-sentinel
make install
run ckquorum
run 'cp -p'
run 'systemctl restart redis-sentinel'
ready
redis-cli -p 26379 info server | grep 'executable:.*/bin/vedette'
run 'systemctl stop redis-sentinel'
run sed
run 'systemctl revert'
ready
redis-cli -p 26379 info server | grep 'executable:.*/redis-sentinel'

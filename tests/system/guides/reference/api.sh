# follows: docs/reference/api.md, The state as JSON

make install
daemon 26379 vedette --vedette admin 127.0.0.1:9355
until redis-cli -p 26379 ping; do sleep 0.1; done
run curl
grep my_id "$printed"

# follows: docs/machines/install.md, Try it first
# follows: docs/machines/install.md, Install the program
# follows: docs/machines/install.md, Start three daemons
# follows: docs/machines/install.md, Run it under systemd
# follows: docs/machines/install.md, Run a forwarder
# follows: docs/machines/install.md, Rotate the log file

run 'make demo'
grep ' 0 lost' "$printed"
run 'make install'
redis-sentinel --version | grep vedette

# The first of three machines. The others have a daemon already.
group
daemon 26380 vedette
daemon 26381 vedette
run 'vedette init' &
ready
until vedette status; do sleep 0.1; done
run 'vedette doctor'
grep 'Clients can write *yes' "$printed"
curl -fsS http://127.0.0.1:9355/ | grep '<title>'
grep -c '^admin ' sentinel.conf.tokens
redis-cli -p 26379 shutdown
wait $!

run useradd
run 'systemctl enable'
grep -x '    systemctl enable --now vedette' "$printed"
ready

run vedette-forward@
until redis-cli -p 7379 set key forwarded; do sleep 0.1; done
[ "$(redis-cli -h 10.0.0.1 get key)" = forwarded ]
systemctl stop vedette-forward@mymaster
systemctl stop vedette

run logrotate

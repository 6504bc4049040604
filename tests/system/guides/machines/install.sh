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

# The stand-in for systemctl knows no templates and no variables. For these values a shell expands the command as systemd does.
(start() { :; } && run vedette-forward@)
unit=$(sed s/%i/mymaster/ /etc/systemd/system/multi-user.target.wants/vedette-forward@mymaster.service)
settings=$(value EnvironmentFile)
user=$(value User) start forwarder env $(value Environment) $(cat "${settings#-}") sh -uc "exec $(value ExecStart)"
until redis-cli -p 7379 set key forwarded; do sleep 0.1; done
[ "$(redis-cli -h 10.0.0.1 get key)" = forwarded ]
stop forwarder
systemctl stop vedette

run logrotate

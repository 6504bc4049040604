# shellcheck shell=bash
# follows: docs/command-line.md

make install
# Three machines, with one password for the data nodes and another one for the daemons.
logins=(--requirepass node-secret --masterauth node-secret)
node 1 "${logins[@]}"
node 2 "${logins[@]}" --replicaof 10.0.0.1 6379
node 3 "${logins[@]}" --replicaof 10.0.0.1 6379
until REDISCLI_AUTH=node-secret redis-cli info replication | grep connected_slaves:2; do sleep 0.1; done
for number in 1 2 3; do
    file=/etc/redis/sentinel-$number.conf
    cat >$file <<END
bind 10.0.0.$number
sentinel announce-ip 10.0.0.$number
requirepass daemon-secret
sentinel monitor mymaster 10.0.0.1 6379 2
sentinel auth-pass mymaster node-secret
END
    chown redis:redis $file
    start "daemon-$number" vedette $file
done
ln -sf sentinel-1.conf /etc/redis/sentinel.conf
REDISCLI_AUTH=daemon-secret ready
until vedette status; do sleep 0.1; done
run 'vedette list'
grep 'mymaster  10.0.0.1:6379' "${printed:?}"

# Neither the package's sample nor a file with only a store hides the daemon's passwords.
install -D -m 644 config/sentinel.conf /etc/vedette/sentinel.conf
echo 'store /var/lib/elsewhere' | install -m 600 /dev/stdin /etc/vedette/fleet.conf
vedette list
vedette config | grep 'store .*/etc/vedette/fleet.conf .*/var/lib/elsewhere'
# A user who may not read that file can ask a daemon, but takes no backup into the default store.
as_user() { setpriv --reuid redis --regid redis --init-groups "$@"; }
for mode in 755 750; do
    chmod $mode /etc/vedette
    as_user vedette list --at 10.0.0.2
    not as_user vedette backup take 2>"$printed"
    grep 'failed to use the configuration' "$printed"
done
as_user vedette list
rm -r /etc/vedette

# The second half runs on a machine without a daemon.
rm /etc/redis/sentinel.conf
not vedette list
mkdir -p ~/.config/vedette
echo daemon-secret >~/.config/vedette/daemon-password
echo node-secret >~/.config/vedette/node-password
run 'fleet.conf'
grep 'Snapshot' "$printed"
run 'VEDETTE_CONFIG'
grep 'mymaster' "$printed"
run 'vedette switchover --dry-run'
grep 'Nothing was changed' "$printed"
run 'vedette set'
grep -x 5000 "$printed"
run 'vedette pause'
grep '"ok": true' "$printed"
stop daemon-1
vedette resume 2>&1 | grep 'asking 10.0.0.2:26379'
run 'vedette version'
grep '^vedette .*, commit ' "$printed"

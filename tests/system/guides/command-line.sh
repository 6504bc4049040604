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

# The first snapshot in the timer's store is an undo snapshot. It is encrypted, and only --store allows deleting there.
cat >/etc/default/vedette-backup <<END
VEDETTE_STORE=/var/lib/of-timer
OPTIONS=--encrypt-to age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p
END
REDISCLI_AUTH=node-secret redis-cli set key value
REDISCLI_AUTH=node-secret redis-cli --rdb /var/lib/saved.rdb
vedette restore mymaster --file /var/lib/saved.rdb --into-group mymaster --exact --yes 2>"$printed"
grep 'using the store /var/lib/of-timer' "$printed"
ls /var/lib/of-timer/mymaster/snapshots/*.age
for command in 'take --keep 1' 'prune --keep 1' follow; do
    # shellcheck disable=SC2086
    not vedette backup $command 2>"$printed"
    grep 'this command deletes backups' "$printed"
done
vedette backup prune --keep 1 --store /var/lib/of-timer
# A job that has been using the default store stays there.
vedette backup take --store /var/lib/vedette/backups
for command in take prune; do
    vedette backup $command --keep 1 2>"$printed"
    grep 'using the default store' "$printed"
done
[ "$(find /var/lib/vedette/backups -name '*.zst' | wc -l)" = 1 ]
rm /etc/default/vedette-backup

# The file of a retired daemon counts only while the fleet lists its address.
rm /etc/redis/sentinel.conf
sed '/^bind/s/10.0.0.1/10.0.0.4/; /announce-ip/d' /etc/redis/sentinel-1.conf >/etc/redis/sentinel.conf
until vedette status; do sleep 0.1; done
echo 'at 10.0.0.2,10.0.0.4' | install -D /dev/stdin /etc/vedette/fleet.conf
not vedette status 2>"$printed"
grep "local daemon of '/etc/redis/sentinel.conf'" "$printed"
rm -r /etc/vedette

# A daemon's file may have the name of a newer command. The mistake in it shows that it was loaded.
for name in acl config; do
    echo 'sentinel no-such-directive' >~/$name
    (cd && not vedette $name &>"$printed")
    grep no-such-directive "$printed"
done
vedette acl daemon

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

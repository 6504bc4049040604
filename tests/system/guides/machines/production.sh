# shellcheck shell=bash disable=SC2016,SC2153,SC2154,SC2317
# follows: docs/machines/production.md

# ---- Four machines. Each has its own network, and its own copy of the folders that can change.

ip link add name switch type bridge
ip link set switch up
cp "$servers"/lib/systemd/system/{redis-server,prometheus}.service /usr/lib/systemd/system
cp "$servers"/usr/bin/{prometheus,promtool} /usr/local/bin
mkdir -p /etc/prometheus /var/lib/prometheus
echo 'prometheus:x:991:991::/var/lib/prometheus:/usr/sbin/nologin' >>/etc/passwd
echo 'prometheus:x:991:' >>/etc/group
chown prometheus /var/lib/prometheus
export MACHINES=$MACHINE

# on N COMMAND...: runs a command or a function on 10.0.0.N, in a new shell in the checkout.
on() {
    local own=$MACHINES/$1
    MACHINE=$own blocks=$own/blocks printed=$printed ADDRESS=10.0.0.$1 nsenter --target "$(cat "$own/pid")" --mount --net \
        bash -eE -o pipefail -c 'cd ~/vedette && "$@"' - "${@:2}"
}

# The packages are unpacked already.
apt() { :; }

# scp -p FILE... HOST:FOLDER
scp() {
    local target=${*: -1} host
    host=${target%:*}
    cp "${@:1:$#-1}" "$MACHINES/${host##*.}${target#*:}"
}

set_up() {
    for folder in /etc /usr/local /var/lib /var/log /run; do
        mkdir -p "$MACHINE$folder"
        cp -a "$folder/." "$MACHINE$folder"
        mount --bind "$MACHINE$folder" "$folder"
    done
    ip link set lo up
    ip addr add "$ADDRESS/24" dev eth0
    ip link set eth0 up
}

# shellcheck disable=SC2046
export -f $(compgen -A function)

for number in 1 2 3 9; do
    mkdir -p "$MACHINE/$number/blocks"
    unshare --mount --net sleep infinity &
    echo $! >"$MACHINE/$number/pid"
    until [ "$(cat /proc/$!/comm)" = sleep ]; do sleep 0.01; done
    ip link add name "port$number" master switch up type veth peer name eth0 netns $!
    on $number set_up
done

# run_on 'N...' TEXT: runs the guide's next block on these machines. `again N` repeats it on another.
run_on() {
    local block number
    block=$(find "$blocks" -type f | sort -V | head -n 1)
    last=$MACHINE/last-${block##*/}
    mv "$block" "$last"
    for number in $1; do again "$number" "$2"; done
}
again() {
    cp "$last" "$MACHINE/$1/blocks"
    on "$1" run "$2"
}

# The application has support for Sentinel, and its own copy of the passwords.
application=$MACHINE/application
ask() {
    REDISCLI_AUTH=$(cat "$application/daemon-password") on 9 redis-cli -h "10.0.0.$1" -p 26379 sentinel "${@:2}"
}
primary() { { ask 1 get-master-addr-by-name mymaster || ask 2 get-master-addr-by-name mymaster; } | sed -n 's/^10\.0\.0\.//p'; }
send() { REDISCLI_AUTH=$(cat "$application/node-password") on 9 redis-cli -h "10.0.0.$(primary)" "$@"; }
write() {
    local number=0
    until [ -e "$application/stop" ]; do
        number=$((number + 1))
        [ "$(send sadd numbers $number)" != 1 ] || echo $number >>"$application/acknowledged"
        sleep 0.05
    done
}
writes_again() {
    local before
    before=$(wc -l <"$application/acknowledged")
    until [ "$(wc -l <"$application/acknowledged")" -gt $((before + 1)) ]; do sleep 0.1; done
}
replicas() { tr -d "$(primary)" <<<'1 2 3'; }

# ---- The set-up

run_on '1 2 3' 'make install'
run_on 1 openssl
run_on '1 2 3' requirepass
run_on '2 3' replicaof
run_on '1 2 3' 'vedette init'
run_on 2 'vedette doctor'
grep ' 0 fail' "$printed"
on 1 curl -fsS http://127.0.0.1:9355/ | grep '<title>'

mkdir "$application"
touch "$application/acknowledged"
cp "$MACHINE"/1/etc/vedette/*-password "$application"
write 2>"$application/errors" &
writer=$!
writes_again

run_on 3 switchover
[ "$(primary)" != 1 ]
writes_again
stopped=$(primary)
run_on "$stopped" 'systemctl stop'
[ "$(primary)" != "$stopped" ]
writes_again

run_on 9 prometheus
query() { on 9 promtool query instant http://localhost:9090 "$1"; }
until query redis_sentinel_master_status | grep master_name; do sleep 0.1; done
on 9 curl -fsS http://localhost:9090/api/v1/rules | grep -c VedettePrimaryDown
# Prometheus accepts each query of the dashboard.
node_queries='for (const panel of require("./deploy/grafana.json").panels) for (const { expr } of panel.targets ?? []) console.log(expr)'
command node -e "$node_queries" | sed 's/\$__[a-z_]*/1m/g; s/\$[a-z]*/.*/g' >"$MACHINE/queries"
test -s "$MACHINE/queries"
while read -r expression; do query "$expression" >/dev/null; done <"$MACHINE/queries"

s3=$MACHINE/s3
mkdir -p "$s3/objects/backups" "$s3/attributes"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=s3 -keyout "$s3/key" -out "$s3/cert" \
    -addext subjectAltName=IP:10.0.0.9 -addext basicConstraints=CA:FALSE
unset "${!AWS_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export AWS_ENDPOINT_URL=https://10.0.0.9:7070 AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=secret SSL_CERT_FILE=$s3/cert
user=root on 9 start s3 "$S3_SERVER" --access tester --secret secret --port 10.0.0.9:7070 --cert "$s3/cert" --key "$s3/key" \
    posix --sidecar "$s3/attributes" "$s3/objects"
until on 3 bash -c ': </dev/tcp/10.0.0.9/7070'; do sleep 0.1; done
run_on 3 age-keygen
ls "$MACHINE"/s3/objects/backups/redis/mymaster/snapshots/*.rdb.zst.age
run_on 3 'backup verify'
# In an incident, root's shell has none of the store's variables.
(unset "${!AWS_@}" && on 3 bash -c 'vedette restore --identity ~/backup-key.txt --into-group mymaster --dry-run')
# The continuous backup works with the timer's file, and encrypts the writes.
on 3 systemctl restart vedette-follow@mymaster
until find "$s3/objects/backups" -name '*.age' -not -path '*/snapshots/*' | grep .; do sleep 0.2; done
on 3 systemctl stop vedette-follow@mymaster

# ---- Later

former=$(primary)
run_on "$(replicas)" only-upgrade
upgrade=$last
run_on 1 switchover
last=$upgrade again "$former" only-upgrade
writes_again

old_password=$(cat "$application/node-password")
run_on 1 new-password
run_on '1 2 3' 'acl setuser'
run_on 2 auth-pass
cp "$MACHINE/1/etc/vedette/new-password" "$application/next"
mv "$application/next" "$application/node-password"
run_on '1 2 3' 'config set'
run_on '1 2 3' WRONGPASS
on 3 systemctl restart vedette-backup@mymaster
# A server that restarts has only the new password, and replicates with it.
read -r replica _ <<<"$(replicas)"
last=$upgrade again "$replica" only-upgrade
for number in 1 2 3; do REDISCLI_AUTH=$old_password not on $number redis-cli ping; done
writes_again

run_on '1 2 3' fleet-key-file
run_on '1 2 3' 'vedette convert'
for number in 1 2 3; do
    REDISCLI_AUTH=$(cat "$application/daemon-password") on $number redis-cli -p 26379 info server | grep 'executable:.*/redis-sentinel'
done
on 3 systemctl restart vedette-backup@mymaster
stopped=$(primary)
on "$stopped" systemctl stop redis-server
while [ "$(primary)" = "$stopped" ]; do sleep 0.1; done
writes_again

touch "$application/stop"
wait $writer
send smembers numbers | sort >"$application/stored"
lost=$(sort "$application/acknowledged" | comm -23 - "$application/stored")
[ -z "$lost" ] || { echo "These acknowledged writes are lost: $lost" && false; }

# shellcheck shell=bash disable=SC2154
# follows: docs/backups.md, Take a backup
# follows: docs/backups.md, Encrypt it, and store it elsewhere
# follows: docs/backups.md, Schedule it
# follows: docs/restore.md, Restore into a running group
# follows: docs/restore.md, Restore for a new server
# follows: docs/backups.md, Practise a restore
# follows: docs/restore.md, Move data in from another server

make install
fleet vedette
redis-cli mset user:1 Ada other 1
until [ "$(redis-cli -h 10.0.0.2 dbsize)$(redis-cli -h 10.0.0.3 dbsize)" = 22 ]; do sleep 0.1; done
run 'vedette backup list'
grep checksum "$printed"

# An S3 server with a certificate of its own.
s3=$MACHINE/s3
mkdir -p "$s3/objects/backups" "$s3/attributes"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=s3 -keyout "$s3/key" -out "$s3/cert" \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
unset "${!AWS_@}" "${!GOOGLE_@}" "${!AZURE_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export AWS_ENDPOINT_URL=https://127.0.0.1:7070 AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=secret SSL_CERT_FILE=$s3/cert
user=root start s3 "$S3_SERVER" --access tester --secret secret --port 127.0.0.1:7070 --cert "$s3/cert" --key "$s3/key" \
    posix --sidecar "$s3/attributes" "$s3/objects"
until : </dev/tcp/127.0.0.1/7070; do sleep 0.1; done
run age-keygen
ls "$s3"/objects/backups/redis/mymaster/snapshots/*.rdb.zst.age

cp deploy/vedette-backup@.{service,timer} /usr/lib/systemd/system
# A timer has no program that could start.
# shellcheck disable=SC2317
(start() { :; } && run timer)
grep -x VEDETTE_STORE=s3://backups/redis /etc/default/vedette-backup
grep '^OPTIONS=--encrypt-to age1' /etc/default/vedette-backup
test -L /etc/systemd/system/timers.target.wants/vedette-backup@mymaster.timer
run max-age

redis-cli flushall
run into-group
[ "$(redis-cli keys '*')" = user:1 ]

run 'install -d'
node 7 --dir /var/lib/redis/restored
until [ "$(redis-cli -h 10.0.0.7 dbsize)" = 2 ]; do sleep 0.1; done

run 'verify mymaster --load'
vedette backup list | grep loaded

node 8
until redis-cli -h 10.0.0.8 set moved 1; do sleep 0.1; done
run live
test -s /var/lib/redis/moved/dump.rdb
run into-node
[ "$(redis-cli get moved)" = 1 ]

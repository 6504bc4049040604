# shellcheck shell=bash disable=SC2154
# follows: docs/reference/formats.md

make install
node 1
until redis-cli set user:1 Ada; do sleep 0.1; done
age-keygen -o ~/key.txt
vedette backup take one --node 10.0.0.1:6379 --store ~/store --encrypt-to "$(age-keygen -y ~/key.txt)"
cd ~/store/one/snapshots || exit
name=$(basename ./*.age .rdb.zst.age)

run 'age -d'
redis-check-rdb ~/dump.rdb

run checksum
grep "$(jq -r .checksum "$name.json")" "$printed"

# The page names every field.
jq -r 'del(.server.databases[]?) | paths | select(last | type == "string") | join(".")' ./*.json |
    grep -vx -e server -e stored | while read -r field; do grep -F "\`$field\`" "$SOURCE/docs/reference/formats.md"; done

# shellcheck shell=bash disable=SC2154
# follows: docs/machines/operate.md, Pause automatic failovers
# follows: docs/machines/operate.md, Change a setting
# follows: docs/machines/operate.md, Add and remove a group

make install
fleet vedette
run 'vedette pause'
grep 'are on' "$printed"

run 'vedette set'
[ "$(grep -c 'down-after-milliseconds is 5000' "$printed")" = 3 ]

run 'vedette add'
[ "$(grep -c 'the group is removed' "$printed")" = 3 ]

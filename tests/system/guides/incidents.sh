# follows: docs/incidents.md
# follows: docs/reference/api.md, The daemon's API

make install
group
daemon 26379 vedette --vedette admin 127.0.0.1:9355
daemon 26380 vedette
daemon 26381 vedette
ready
run 'vedette status'
grep 'promoted first' "$printed"
run 'vedette doctor'
grep '0 fail' "$printed"

# There is no terminal that could answer the question.
vedette() { command vedette "$@" --yes; }
run 'vedette switchover'
grep 'Done' "$printed"
unset -f vedette

run curl
grep '"group":"mymaster"' "$printed"

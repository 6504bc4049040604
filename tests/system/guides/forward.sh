# shellcheck shell=bash
# follows: docs/forward.md

make install
fleet vedette
run 'vedette forward mymaster'
test "$(redis-cli -h 10.0.0.1 get visits)" = 1

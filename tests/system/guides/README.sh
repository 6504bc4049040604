# follows: README.md

run 'make demo'
grep ' 0 lost' "$printed"

operator_with_pods
run 'kind create cluster'
grep -x value "$printed"

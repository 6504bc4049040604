# shellcheck shell=bash disable=SC2154
# follows: docs/operator/manager.md
# follows: docs/reference/api.md, The manager's API

install "$VEDETTE" /usr/local/bin/vedette
run 'ln -sf'
# The browser reads its file, and ends the manager as Ctrl-C would.
cat >"$MACHINE/browser" <<'END'
#!/bin/sh
address=$(sed 's/.*url=\([^"]*\)".*/\1/' "$1")
curl -fsS -H "Authorization: Bearer ${address#*key=}" "${address%#*}api/v1/session" >"$MACHINE/session"
kill "$PPID"
END
chmod +x "$MACHINE/browser"
BROWSER=$MACHINE/browser run 'kubectl vedette ui'
grep '"user":"administrator"' "$MACHINE/session"

run 'manager.enabled=true'
kubectl -n vedette-operator get ingress vedette-manager | grep redis.example.org
run 'kubectl create token'
TOKEN=$(cat "$printed")
served redisgroups.vedette.dev
kubectl apply -f deploy/kubernetes/cache.yaml
KUBECONFIG=$HOME/.kube/config vedette manager >"$MACHINE/manager.log" 2>&1 </dev/null &
MANAGER=http://127.0.0.1:9356
until curl -fsS -H "Authorization: Bearer $TOKEN" "$MANAGER/api/v1/groups" | grep cache; do sleep 0.1; done
run 'dry_run=true'
grep 'It adds 2 replicas' "$printed"

# Simulates the machine of an administrator who follows a guide: a root shell with its own namespaces. All changes
# are discarded when the shell exits.
#
# $SCRIPT follows the guide, $SOURCE is the repository, $VEDETTE the program under test, $MACHINE a folder. The file
# $printed has the output of the last command from the guide. $HAS_KUBELET is set if the cluster runs its Pods.

set -eE -o pipefail
[ $$ = 1 ] || { echo "this script changes the machine: run it by 'make system TESTS=guides'" >&2; exit 1; }
printed=$MACHINE/printed

# Each `sh` block of the guide is a file. Its name has its number, its page and its first line.
blocks=$MACHINE/blocks

# run TEXT: runs the guide's next block, which must contain TEXT, one command after the other.
run() {
    local block line command=
    block=$(ls -v "$blocks" | head -n 1)
    grep -qF -- "$1" "$blocks/$block" || { echo "'$1' isn't in the next block, $block"; return 1; }
    exec 3<"$blocks/$block"
    rm "$blocks/$block"
    while IFS= read -r line <&3; do
        command+=$line$'\n'
        # bash finds an error or has a warning while a quote, a loop or a here-document is open.
        [[ $line != *\\ && -z $(bash -n <<<"$command" 2>&1) ]] || continue
        echo "$block: $command"
        : >"$printed"
        eval "$command" >>"$printed" 2>&1 3<&- </dev/null
        command=
    done
    [ -z "$command" ] || { echo "$block: this command has no end: $command"; return 1; }
}

# not COMMAND...: succeeds if the command fails. The shell ignores the result of `! COMMAND`.
not() { if "$@"; then return 1; fi; }

# served RESOURCE...: waits until the API server serves these new resources. `kubectl wait` fails while their
# definition has no condition yet.
served() { for resource; do until command kubectl get "$resource"; do sleep 0.1; done; done; }

# ---- Commands that can't run here, and what runs instead.

# There is no systemd. The real program checks the arguments and changes the files of units. Then this function
# ends and starts the unit's program, without the unit's limits.
systemctl() {
    local name=${*: -1} unit
    SYSTEMD_OFFLINE=1 command systemctl "${@/--now/--quiet}"
    unit=$(cat /{usr/lib,etc}/systemd/system/"${name/@*/@}".service{,.d/*} 2>/dev/null | sed "s/%i/${name#*@}/g" || true)
    case $* in stop* | restart* | 'disable --now'*) stop "$name" ;; esac
    case $* in
    *.timer) ;;
    start* | restart* | 'enable --now'*) start_unit "$name" ;;
    esac
}

# start_unit NAME: starts the program of $unit with its variables. For the guides' values, a shell expands the command as
# systemd does.
start_unit() {
    local -a variables
    read -r -a variables <<<"$(value Environment)"
    mapfile -t -O ${#variables[@]} variables < <(sed -n 's/^EnvironmentFile=-\?//p' <<<"$unit" | xargs -r grep -sh '^[A-Z]' | tr -d '"')
    user=$(value User) start "$1" env --chdir=/ "${variables[@]}" sh -c "exec $(value ExecStart)"
    [ "$(value Type)" != oneshot ] || wait $! || { cat "$MACHINE/$1.log" && return 1; }
}

# value NAME: the last value of a setting in $unit. Programs of packages are on PATH here.
value() { sed -n "s|^$1=\(/usr/bin/\)\?||p" <<<"$unit" | tail -n 1; }

# Everything is built already. The real program builds for minutes.
cat >"$MACHINE/cargo" <<'END'
#!/bin/sh
[ "$1" != run ] || { while [ "$1" != -- ]; do shift; done; shift && exec "$VEDETTE" "$@"; }
END

# These build for minutes, and download images. The test has a cluster already.
docker() { :; }
kind() { :; }
minikube() { :; }

# Without the kubelet a rollout never ends, and no RedisGroup gets ready. The command of `kubectl
# exec` runs on this machine, after the API server has found the Pod and its container. No controller creates
# default ServiceAccounts or completes a deletion with `--cascade=orphan`.
kubectl() {
    [ -z "$HAS_KUBELET" ] || { kubectl_with_pods "$@"; return; }
    case " $* " in
    *' rollout status '*)
        while [[ $(command kubectl "$@" --watch=false) = *'to be observed'* ]]; do sleep 0.1; done
        command kubectl "$@" --watch=false
        ;;
    *' --for=condition=Ready '*)
        until command kubectl get pod "$(basename "${*: -1}")-0"; do sleep 0.1; done
        ;;
    *' exec '*)
        { command kubectl "$@" 2>&1 || true; } | grep 'does not have a host assigned'
        while [ "$1" != -- ]; do shift; done
        "${@:2}"
        ;;
    *' --cascade=orphan '*)
        command kubectl "$@" --wait=false
        command kubectl patch "$2" "$3" --type=merge -p '{"metadata": {"finalizers": null}}' || true
        ;;
    *' create namespace '*)
        command kubectl "$@"
        command kubectl -n "${*: -1}" create serviceaccount default
        ;;
    *) command kubectl "$@" ;;
    esac
}

# The simulated kubelet has no `exec`, and there is no kube-proxy. So the command of `kubectl exec POD` runs on this
# machine, where the name of the group's Service leads to its ready endpoint.
kubectl_with_pods() {
    [ "$1" = exec ] || { command kubectl "$@"; return; }
    local service=${2%-*} namespace address=
    command kubectl get pod "$2" -o jsonpath='{.status.containerStatuses[?(@.ready==true)].name}' | grep -w "$4"
    namespace=$(command kubectl get pod "$2" -o jsonpath='{.metadata.namespace}')
    until [ -n "$address" ]; do
        address=$(command kubectl get endpointslices -l "kubernetes.io/service-name=$service" \
            -o jsonpath='{.items[*].endpoints[?(@.conditions.ready==true)].addresses[0]}')
    done
    echo "$address $service.$namespace.svc" >>/etc/hosts
    while [ "$1" != -- ]; do shift; done
    "${@:2}"
}

# ---- Files

# Everything is read-only, except $MACHINE and these folders. They are empty or copies.
export TMPDIR=$MACHINE
mount --bind "$MACHINE" "$MACHINE"
for folder in /etc /usr/lib/systemd/system /usr/local /var/lib /var/log /run; do
    mkdir -p "$MACHINE$folder"
    case $folder in /etc | */system) cp -a "$folder/." "$MACHINE$folder" ;; esac
    mount --bind "$MACHINE$folder" "$folder"
done
mount -o remount,bind,ro /

# The guides assume that vedette and Redis are not installed. Remove their configuration and users.
rm -rf /etc/vedette /etc/redis /etc/systemd/system/{vedette,redis-sentinel}.service*
sed -i '/^vedette:/d; /^redis:/d' /etc/{passwd,group,shadow,gshadow}

# A checkout of the repository, after a build. The outer `make` and `cargo` have no effect on it.
unset CARGO MAKEFLAGS PREFIX DESTDIR
export HOME=$MACHINE/home CARGO_TARGET_DIR=$MACHINE/target
mkdir -p "$HOME/vedette" "$CARGO_TARGET_DIR/release"
ln -s "$SOURCE"/* "$HOME/vedette"
ln -s "$VEDETTE" "$CARGO_TARGET_DIR/release/vedette"
install -D -m 755 "$MACHINE/cargo" /usr/local/bin/cargo
PATH=/usr/local/bin:$PATH
cd "$HOME/vedette"

# Debian's package redis-sentinel, with its user.
servers=$(dirname "$(command -v redis-server)")/../..
echo 'redis:x:990:990::/var/lib/redis:/usr/sbin/nologin' >>/etc/passwd
echo 'redis:x:990:' >>/etc/group
cp -r "$servers/etc/redis" /etc
cp "$servers/lib/systemd/system/redis-sentinel.service" /usr/lib/systemd/system
cp -P "$servers"/usr/bin/redis-* /usr/local/bin
mkdir /var/lib/redis /var/log/redis
chown -R redis:redis /etc/redis /var/lib/redis /var/log/redis

# The cluster: an administrator's access, and the names of two Services.
[ -z "$KUBECONFIG" ] || { install -D "$KUBECONFIG" "$HOME/.kube/config" && unset KUBECONFIG; }
echo '10.0.0.1 redis vedette' >>/etc/hosts

# ---- Processes

# The addresses in the guides' examples belong to this machine. Its main address is 10.0.0.1.
ip addr add 10.0.0.1/32 dev lo
ip route add local 10.0.0.0/24 dev lo src 10.0.0.1

# redis-cli must fail if the answer is an error.
redis-cli() { command redis-cli -e "$@"; }

# start NAME PROGRAM...: starts a program in the background, as $user.
start() {
    local user=${user:-redis}
    setpriv --reuid "$user" --regid "$user" --init-groups "${@:2}" >"$MACHINE/$1.log" 2>&1 </dev/null &
    echo $! >"$MACHINE/$1.pid"
}

# stop NAME: stops the program, if it runs.
stop() {
    local pid
    pid=$(cat "$MACHINE/$1.pid") && kill "$pid" || return 0
    while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
}

# node N [OPTION...]: starts a data node at 10.0.0.N. The first one also answers at 127.0.0.1.
node() {
    local address=10.0.0.$1 folder=/var/lib/redis/$1
    install -d -o redis "$folder"
    start "node-$1" redis-server --bind "$address" $([ "$1" != 1 ] || echo 127.0.0.1) --replica-announce-ip "$address" \
        --protected-mode no --save '' --dir "$folder" --repl-diskless-sync-delay 0 "${@:2}"
}

# daemon PORT PROGRAM [OPTION...]: starts a daemon with Debian's configuration file. Port 26379 belongs to the
# service of this machine, the others stand for other machines.
daemon() {
    local file=/etc/redis/sentinel-$1.conf name=sentinel-$1
    [ "$1" != 26379 ] || file=/etc/redis/sentinel.conf name=redis-sentinel
    sed '/^sentinel monitor/s/127.0.0.1/10.0.0.1/; /^logfile/d' "$servers/etc/redis/sentinel.conf" >"$file"
    [ "$1" = 26379 ] || echo "sentinel announce-ip 10.0.0.$(($1 - 26378))" >>"$file"
    chown redis:redis "$file"
    start "$name" "$2" "$file" --port "$1" --daemonize no "${@:3}"
}

# operator: starts the operator on this machine, with the administrator's permissions. No node runs its Pods.
operator() {
    command kubectl create serviceaccount default
    KUBECONFIG=$HOME/.kube/config "$VEDETTE" operator --image vedette >"$MACHINE/operator.log" 2>&1 </dev/null &
}

# operator_with_pods: the same for a cluster with the kubelet. The image stands for this machine's redis-server.
operator_with_pods() {
    KUBECONFIG=$HOME/.kube/config "$VEDETTE" operator --image vedette --server-image redis:7 </dev/null &
}

# group: starts a primary with two replicas.
group() {
    node 1
    node 2 --replicaof 10.0.0.1 6379
    node 3 --replicaof 10.0.0.1 6379
    until redis-cli -h 10.0.0.1 info replication | grep connected_slaves:2; do sleep 0.1; done
}

# fleet PROGRAM [OPTION...]: starts a group and three daemons.
fleet() {
    group
    for port in 26379 26380 26381; do daemon $port "$@"; done
    ready
}

# ready: waits until the daemon of this machine knows two replicas and can reach all daemons.
ready() {
    until [[ $(redis-cli -h 10.0.0.1 -p 26379 sentinel ckquorum mymaster 2>&1) = 'OK 3 usable'* ]] &&
        redis-cli -h 10.0.0.1 -p 26379 sentinel master mymaster | grep -A 1 num-slaves | grep -q 2; do
        sleep 0.1
    done
}

# ---- The guide

source "$SCRIPT"
left=$(ls -v "$blocks")
[ -z "$left" ] || { echo "No test runs these blocks:" $left; exit 1; }

#!/usr/bin/env bash
# Usage: machine.sh start NAME [--nat] | exec NAME COMMAND... | stop NAME
# Manages machines for `kubeadm join`, inside the test node or an empty sandbox, which they reach at 192.0.2.1.
# A machine has containerd, a Pod network and the images of stand-ins.sh. Its logs are in /var/log/machines/NAME.
# `start` prints the machine's address. With --nat, only other such machines have a route to it.
set -euo pipefail
: "${ALLOTMENT_NODE:?run this under cargo xtask node}"
HERE=$(dirname "$(realpath "$0")")
readonly HERE NAME=${2:?name a machine} LAN=192.0.2 PRIVATE=198.51.100
readonly STATE=$ALLOTMENT_NODE/machines/$NAME LOGS=/var/log/machines/$NAME

fail() {
    echo "machine $NAME: $1" >&2
    exit 1
}

ensure_router() {
    [[ ! -e /run/netns/router ]] || return 0
    ip netns add router
    ip link add router master lan up type veth peer uplink netns router
    ip route add unreachable $PRIVATE.0/24
    ip -netns router -batch - << END
link set uplink up
address add $LAN.2/24 dev uplink
route add default via $LAN.1
link add lan address 02:a1:10:70:00:03 up type bridge
address add $PRIVATE.1/24 dev lan
END
    ip netns exec router tee /proc/sys/net/ipv4/ip_forward <<< 1 > /dev/null
    ip netns exec router nft 'table nat { chain out { type nat hook postrouting priority srcnat; oif uplink masquerade; }; }'
}

is_running() {
    kill -0 "$(< "$STATE/owner")" 2> /dev/null
}

wait_for_file() {
    until [[ -s $1 ]]; do
        is_running || fail "it did not start: $(tail "$LOGS/init.log")"
        sleep 0.1
    done
}

start() {
    local subnet=$LAN ip=(ip) number=10
    [[ ! -e $STATE ]] || fail "it already exists"
    mkdir -p "$STATE" "$LOGS"
    if [[ ${1:-} == --nat ]]; then
        { flock 3 && ensure_router; } 3> /run/router.lock
        subnet=$PRIVATE ip=(ip -netns router)
    fi
    # Addresses are not reused, so no neighbor remembers an earlier owner.
    until mkdir "/run/machine-$number" 2> /dev/null; do ((++number < 100)) || fail "no address is left"; done
    TMPDIR=$STATE NODE_LOGS=$LOGS setsid "$HERE/run.sh" init-machine.sh "$STATE" $number $subnet < /dev/null &> "$LOGS/init.log" &
    echo $! > "$STATE/owner"
    wait_for_file "$STATE/pid"
    "${ip[@]}" link add "machine$number" master lan up type veth peer eth0 netns "$(< "$STATE/pid")"
    [[ $subnet != "$LAN" ]] || ip route add "10.200.$number.0/24" via "$LAN.$number"
    wait_for_file "$STATE/address"
    cat "$STATE/address"
}

enter() {
    local pid
    [[ -f $STATE/address ]] || fail "it is not running"
    pid=$(< "$STATE/pid")
    while read -r cgroup; do echo $$ > "$cgroup/cgroup.procs"; done < "$(dirname "$(realpath "$STATE/pid")")/cgroups"
    unset KUBECONFIG
    PATH=$HERE/machine:$PATH exec nsenter --target "$pid" --mount --net --uts --ipc --cgroup \
        --pid="/proc/$pid/ns/pid_for_children" --wdns="$PWD" -- "$@"
}

stop() {
    [[ -d $STATE ]] || return 0
    if is_running; then kill "$(< "$STATE/owner")"; fi
    while is_running; do sleep 0.1; done
    rm -r "$STATE"
}

case $1 in
    start) start "${@:3}" ;;
    exec) enter "${@:3}" ;;
    stop) stop ;;
    *) fail "unknown command $1; use start, exec or stop" ;;
esac

#!/usr/bin/env bash
# Usage: init-machine.sh STATE_DIR NUMBER SUBNET
# The first process of a machine. machine.sh starts it and supplies its link, eth0.
set -euo pipefail
# shellcheck source=tests/node/lib.sh
source "$(dirname "$0")/lib.sh"
readonly STATE=$1 NUMBER=$2 SUBNET=$3 NAME=${1##*/}

# The Pod network has its own address management: machine N has 10.200.N.0/24.
create_network() {
    local peer
    hostname "$NAME"
    echo "$SUBNET.$NUMBER $NAME" >> /etc/hosts
    echo nameserver 192.0.2.1 > /etc/resolv.conf
    ln -s "$ALLOTMENT_NODE/pid" "$STATE/pid"
    wait_until ip link set eth0 up
    ip link set lo up
    ip address add "$SUBNET.$NUMBER/24" dev eth0
    ip route add default via "$SUBNET.1"
    for peer in {10..99}; do
        ((peer == NUMBER)) || echo "route add 10.200.$peer.0/24 via $SUBNET.$peer"
    done | ip -batch -
    echo 1 | tee /proc/sys/net/{ipv4/ip_forward,bridge/bridge-nf-call-iptables} > /dev/null
    sed -i "s/10.244.0.0/10.200.$NUMBER.0/" /etc/cni/net.d/bridge.conf
    nft 'table pods { chain out {
        type nat hook postrouting priority srcnat; ip saddr 10.200.0.0/16 ip daddr != 10.200.0.0/16 masquerade; }; }'
}

isolate_files
cp -r "$HERE"/etc/{cni,containerd} /etc
mkdir -p /etc/kubernetes/manifests
echo KUBELET_EXTRA_ARGS= > /etc/default/kubelet
isolate_kernel
create_network
start_containerd
"$HERE/stand-ins.sh" | xargs --delimiter '\n' --max-args 1 ctr --namespace k8s.io images import
echo "$SUBNET.$NUMBER" > "$STATE/address"
sleep infinity

#!/usr/bin/env bash
# Usage: init.sh [COMMAND...]
# The first process in the namespaces that run.sh creates. It starts the cluster, then runs the command or stays up.
# If NODE_NETWORK_POLICIES is set, the cluster enforces NetworkPolicies.
set -euo pipefail
if [[ $$ != 1 || -z ${ALLOTMENT_NODE:-} ]]; then
    echo "init.sh mounts over system directories; start it with cargo xtask node" >&2
    exit 2
fi

HERE=$(dirname "$(realpath "$0")")
readonly HERE ADDRESS=10.244.0.1 SERVICES=10.96.0.0/16 CONFIG=/etc/kubernetes PKI=/etc/kubernetes/pki
export NODE_ADDRESS=$ADDRESS NODE_SERVICES=$SERVICES
readonly VOLUMES=40 STARTUP_TIMEOUT=300
export KUBECONFIG=$CONFIG/super-admin.conf KUBECACHEDIR=/run/kubectl
export PATH=$NODE_ASSETS/conda/bin:$NODE_ASSETS/debian/usr/bin:$NODE_ASSETS/debian/usr/sbin:$PATH
unset CONTAINERD_ADDRESS {http,https}_proxy {HTTP,HTTPS}_PROXY

isolate_files() {
    mkdir "$ALLOTMENT_NODE"/{lib,etc,overlay}
    mount --no-mtab --types tmpfs run /run
    mount --bind "$ALLOTMENT_NODE/lib" /var/lib
    mount --bind "$NODE_LOGS" /var/log
    mount --types overlay --options "lowerdir=/etc,upperdir=$ALLOTMENT_NODE/etc,workdir=$ALLOTMENT_NODE/overlay" etc /etc
    rm -rf /etc/{cni,containerd,kubernetes,resolv.conf}
    cp -r "$HERE"/etc/* /etc
    ln -s "$NODE_ASSETS/debian/usr/lib/cni" /run/cni-plugins
}

isolate_kernel() {
    local hierarchies type target options
    # Mounted again, each hierarchy has the cluster's cgroup as its root.
    hierarchies=$(findmnt --raw --noheadings --types cgroup,cgroup2 --output FSTYPE,TARGET,FS-OPTIONS)
    mount --read-only --types sysfs sys /sys
    mount --types tmpfs cgroups /sys/fs/cgroup
    while read -r type target options; do
        mount --mkdir --types "$type" --options "$options" cgroup "$target"
    done <<< "$hierarchies"

    # The kubelet writes sysctls that affect the whole machine. Give it copies, and keep only net.* writable.
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount --options remount,bind,ro /proc/sys
    for sysctl in /proc/sys/{vm/overcommit_memory,vm/panic_on_oom,kernel/panic,kernel/panic_on_oops,kernel/keys/root_max*}; do
        install -D --mode 644 "$sysctl" "/run$sysctl"
        mount --bind "/run$sysctl" "$sysctl"
    done
    mount --bind /dev/null /dev/kmsg
}

create_network() {
    hostname node
    # Without a fixed MAC address, the bridge would change its address as Pods come and go.
    ip -batch - << END
link set lo up
link add pods address 02:a1:10:70:00:01 up type bridge
address add $ADDRESS/24 dev pods
route add $SERVICES dev pods
END
    echo 1 | tee /proc/sys/net/{ipv4/ip_forward,bridge/bridge-nf-call-iptables} > /dev/null
}

daemon() {
    "$@" &> "/var/log/${1##*/}.log" &
    echo $! > "/run/${1##*/}.pid"
}

wait_until() {
    until "$@" &> /var/log/wait.log; do
        if ((SECONDS > STARTUP_TIMEOUT)); then
            echo "timed out waiting for '$*' to succeed; see the logs in $NODE_LOGS" >&2
            exit 1
        fi
        sleep 1
    done
}

start_api_server() {
    kubeadm init phase certs all --config $CONFIG/kubeadm.yaml
    kubeadm init phase kubeconfig all --config $CONFIG/kubeadm.yaml
    daemon "$ALLOTMENT_KUBERNETES/etcd" --data-dir=/var/lib/etcd --unsafe-no-fsync
    "$HERE/api-server.sh"
}

start_containerd() {
    daemon containerd
    wait_until ctr version
    "$HERE/image.sh" sandbox:test "$NODE_ASSETS/debian/bin/busybox" sleep 365d
}

start_node() {
    wait_until kubectl get --raw /readyz
    daemon kubelet --kubeconfig=$CONFIG/kubelet.conf --config=$CONFIG/kubelet.yaml --node-ip=$ADDRESS
    # The scheduler can miss that a claim was bound. By default, it would retry the Pod only after five minutes.
    daemon kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 --pod-max-in-unschedulable-pods-duration=1s
    local rate_limits=(--kube-api-qps=200 --kube-api-burst=200)
    [[ -z ${NODE_DEFAULT_RATE_LIMITS:-} ]] || rate_limits=()
    daemon kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
        --root-ca-file=$PKI/ca.crt --service-account-private-key-file=$PKI/sa.key \
        --flex-volume-plugin-dir=/var/lib/flex "${rate_limits[@]}"
    daemon coredns -conf $CONFIG/Corefile
    wait_until kubectl wait --for=condition=Ready node/node
    # kube-proxy runs nft, which needs the unpacked libraries.
    LD_LIBRARY_PATH=$NODE_ASSETS/debian/usr/lib/x86_64-linux-gnu daemon kube-proxy --kubeconfig="$KUBECONFIG" \
        --proxy-mode=nftables --conntrack-max-per-core=0 --oom-score-adj=0
}

enforce_network_policies() {
    local debian=$NODE_ASSETS/debian/usr name
    mkdir /run/iptables
    for name in iptables{,-save,-restore}; do ln -s "$debian/sbin/xtables-nft-multi" "/run/iptables/$name"; done
    PATH=/run/iptables:$PATH LD_LIBRARY_PATH=$debian/lib/x86_64-linux-gnu XTABLES_LIBDIR=$debian/lib/x86_64-linux-gnu/xtables \
        daemon "$ALLOTMENT_KUBERNETES/network-policies" $SERVICES
    wait_until grep --quiet 'full sync goroutine' /var/log/network-policies.log
}

create_volumes() {
    for number in $(seq $VOLUMES); do
        mkdir -p "/var/lib/volumes/$number"
        sed "s/NUMBER/$number/" "$HERE/volume.yaml"
    done | kubectl create --validate=false --filename -
}

isolate_files
isolate_kernel
create_network
{
    start_api_server
    start_containerd
    start_node
    if [[ -n ${NODE_NETWORK_POLICIES:-} ]]; then enforce_network_policies; fi
    create_volumes
    # This request needs both DNS and kube-proxy.
    wait_until kubectl --server=https://kubernetes.default.svc --request-timeout=3s get serviceaccount default
} > /var/log/init.log
echo "    the node is ready after $SECONDS s; logs are in $NODE_LOGS" >&2

if (($# == 0)); then
    export -p | grep -E '^declare -x (PATH|KUBECONFIG|KUBECACHEDIR|ALLOTMENT_NODE|ALLOTMENT_KUBERNETES|NODE_[A-Z_]+)=' > /run/node.env
    echo "    press Ctrl-C to remove it. To open a shell in it, run:" >&2
    pid=$(< "$ALLOTMENT_NODE/pid")
    echo "    nsenter --target $pid --mount --net --pid=/proc/$pid/ns/pid_for_children --wdns=\"\$PWD\" bash --rcfile /run/node.env" >&2
    set -- sleep infinity
fi
# Without exec, this shell stays the first process and reaps orphans.
"$@"

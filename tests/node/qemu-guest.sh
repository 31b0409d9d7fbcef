#!/bin/bash
# Usage: qemu-guest.sh without_systemd|with_systemd
# Tests a local node on cgroup v2, in the virtual machine of qemu.sh. It starts as the first process, and later hands over to
# systemd, which runs it again.
set -euo pipefail
[[ $0 == /test/qemu-guest.sh ]] || { echo "run cargo xtask cgroup-v2" >&2 && exit 2; }
export HOME=/root TERM=dumb PATH=/usr/sbin:/usr/bin:/sbin:/bin
readonly DATA=/root/.local/share/allot TIMEOUT=1800

# Prints the logs if the test has failed, and ends the virtual machine.
finish() {
    (($? == 0)) || find $DATA /run/wait.log -name '*.log' -type f -exec tail --lines=15 {} + || true
    sleep 1
    echo b > /proc/sysrq-trigger
}

wait_until() {
    echo "waiting for: $*"
    until "$@" &> /run/wait.log; do
        ((SECONDS < TIMEOUT))
        sleep 10
    done
}

cluster() {
    kubectl --kubeconfig=/root/real "$@"
}

start_platform() {
    allot up --detach --local-nodes --assets=/test/programs --channels=/test/channels
}

# The Pod serves its own cgroup. Its answer needs the kubelet, kube-proxy and the memory controller.
pod_has_its_limit() {
    [[ $(cluster exec web -- busybox timeout 20 wget -qO- "http://$(< /root/service)/memory.max") == 67108864 ]]
}

nothing_is_left() {
    ! { find /sys/fs/cgroup -type d; ip link; cat /proc/[0-9]*/comm || true; } | grep -E 'allot-|kube|containerd'
}

without_systemd() {
    mount --types proc proc /proc
    mount --types sysfs sys /sys
    mount --types tmpfs run /run
    mount --types cgroup2 --options nsdelegate cgroup /sys/fs/cgroup
    mount --mkdir --types devpts pts /dev/pts
    ip link set lo up
    start_platform
    allot create cluster real --nodes=1 --write-kubeconfig=/root/real --timeout=${TIMEOUT}s
    allot load image /test/busybox.tar --cluster=real --name=web:1
    wait_until cluster run web --image=web:1 --override-type=json \
        --overrides='[{"op": "add", "path": "/spec/containers/0/resources", "value": {"limits": {"memory": "64Mi"}}}]' \
        -- httpd -f -h /sys/fs/cgroup
    cluster expose pod web --port=80 --output='jsonpath={.spec.clusterIP}' > /root/service
    wait_until pod_has_its_limit
    ls --directory /sys/fs/cgroup/allot-*/kubepods
    allot down
    nothing_is_left

    cat > /etc/systemd/system/test.service << END
[Unit]
DefaultDependencies=no
[Service]
ExecStart=$0 with_systemd
StandardOutput=tty
END
    exec /lib/systemd/systemd --unit=test.service
}

with_systemd() {
    start_platform
    wait_until pod_has_its_limit
    ls --directory /sys/fs/cgroup/system.slice/allot-*.scope/kubepods
    allot delete cluster real
    wait_until nothing_is_left
    echo PASS
}

trap finish EXIT
"$1"

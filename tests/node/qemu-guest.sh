#!/bin/bash
# The first process of the virtual machine of qemu.sh. It starts systemd, which runs this script again as root and as an ordinary user.
# /test/parts selects from these parts:
#   machine    A local machine with a static Pod: without systemd, with it, and as the user
#   test-node  The test node, with a Pod that has a memory limit, and a nested sandbox
#   tour       The README's tour as the user, with the AppArmor profiles of Debian's packages
set -euo pipefail
[[ $0 == /test/qemu-guest.sh ]] || { echo "run cargo xtask cgroup-v2" >&2 && exit 2; }
export HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin ALLOTMENT_NODE=${ALLOTMENT_NODE:-/test} NODE_PROGRAMS=/test/programs
readonly TIMEOUT=1500

has_part() {
    grep --quiet --line-regexp "$1" /test/parts
}

show_logs() {
    find /tmp /test/logs /test/laptop/home -maxdepth 10 -name '*.log' -type f -exec tail --lines="$1" {} + 2> /dev/null | cut -c 1-300 || true
}

# Prints the logs after a failure, and ends the virtual machine.
finish() {
    if (($? != 0)); then
        dmesg | grep DENIED || true
        show_logs 15
    fi
    sleep 1
    echo b > /proc/sysrq-trigger
}

retry() {
    timeout $TIMEOUT sh -c 'until "$@" > /dev/null 2>&1; do sleep 5; done' - "$@"
    "$@"
}

test_machine() {
    /test/node --ignored --color=never workers::cgroups:: | tee "/tmp/machine-$EUID.out"
    grep --quiet 'test result: ok. [1-9]' "/tmp/machine-$EUID.out"
}

start_test_node() {
    modprobe br_netfilter
    mkdir /test/logs
    NODE_ASSETS=/test/assets NODE_LOGS=/test/logs NODE_XTASK=/test/xtask ALLOTMENT_XTASK_SUPERVISED=1 NODE_WITHOUT_VOLUMES=1 \
        ALLOTMENT_KUBERNETES=/test/kubernetes ALLOTMENT_PACKAGED_KUBERNETES=/test/packaged NODE_STARTUP_SECONDS=$TIMEOUT \
        /test/repository/tests/node/run.sh init.sh "$0" on-test-node
    timeout 60 sh -c 'while find /sys/fs/cgroup -name "allot-node-*" | grep --quiet .; do sleep 1; done'
}

check_test_node() {
    local limits='[{"op": "add", "path": "/spec/containers/0/resources", "value": {"limits": {"memory": "64Mi"}}}]'
    export PATH=$NODE_ASSETS/conda/bin:$PATH
    kubectl run limited --image sandbox:test --override-type json --overrides "$limits"
    kubectl wait --for=condition=Ready --timeout=${TIMEOUT}s pod/limited
    [[ $(kubectl exec limited -- busybox cat /sys/fs/cgroup/memory.max) == $((64 << 20)) ]]
    # shellcheck disable=SC2016
    /test/repository/tests/node/run.sh init-empty.sh sh -c '[ "$(cat /proc/self/cgroup)" = 0::/init ]'
    echo "the test node limits a Pod"
}

prepare_tour() {
    ip -batch - << END
link add lan up type bridge
address add 192.0.2.1/24 dev lan
route add default via 192.0.2.254
END
    echo nameserver 192.0.2.1 > /etc/resolv.conf
    # These stand in for udev.
    modprobe tun
    chmod 666 /dev/net/tun
    apparmor_parser --replace /etc/apparmor.d/usr.bin.pas*
    cat /sys/kernel/security/apparmor/profiles
    busybox httpd -p 192.0.2.1:8000 -h /test/laptop/downloads
    /test/registry serve /test/laptop/registry.yaml &> /tmp/registry.out &
}

take_tour() {
    export HOME=/test/laptop/home PATH=/test/laptop/bin:/usr/bin:/bin ALLOT_ASSETS_MIRROR=http://192.0.2.1:8000
    cd /test/laptop
    trap 'env -u KUBECONFIG allot doctor' ERR
    allot create cluster shop --pods --yes --timeout ${TIMEOUT}s 2>&1 | tee /tmp/created
    export KUBECONFIG=$HOME/.kube/allot/shop.kubeconfig
    kubectl apply -f examples/application
    retry curl --fail --silent --max-time 20 "$(grep --only-matching 'http://[^ ]*localhost:[0-9]*' /tmp/created)"
    allot get hosts
    allot uninstall --yes
}

# The guest has neither PAM nor D-Bus, so this does what a login would.
log_in() {
    echo dev:x:2000:2000::/tmp:/bin/sh >> /etc/passwd
    echo dev:200000:65536 | tee /etc/subuid > /etc/subgid
    install --directory --owner 2000 /run/user/2000
    install --owner 2000 /dev/null /tmp/user.out
    mkdir -p /etc/systemd/user
    sed '/^PAMName=/d; /^Requires=/d; /^After=/d; s,^\[Unit\],&\nDefaultDependencies=no,; s,^ExecStart=.*,& --unit=test.service\nEnvironment=XDG_RUNTIME_DIR=/run/user/%i,' \
        /lib/systemd/system/user@.service > /etc/systemd/system/user@.service
    printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=%s as-user\nStandardOutput=append:/tmp/user.out\n' "$0" > /etc/systemd/user/test.service
    systemctl daemon-reload
    systemctl start user@2000.service
    tail --follow /tmp/user.out &
    timeout $((3 * TIMEOUT)) sh -c 'until [ -s /tmp/user.status ]; do sleep 2; done; sleep 2'
    [[ $(< /tmp/user.status) == 0 ]]
}

case ${1:-} in
    on-test-node) check_test_node ;;
    as-user)
        set -E
        trap 'echo $? > /tmp/user.status' EXIT
        if has_part machine; then test_machine; fi
        if has_part tour; then take_tour; fi
        ;;
    as-service)
        trap finish EXIT
        while sleep 60; do show_logs 1; done &
        if has_part machine; then test_machine; fi
        if has_part test-node; then start_test_node; fi
        if has_part tour; then prepare_tour; fi
        log_in
        echo every part has passed
        ;;
    *)
        trap finish EXIT
        mount --types proc proc /proc
        mount --types sysfs sys /sys
        mount --types tmpfs run /run
        mount --types cgroup2 --options nsdelegate cgroup /sys/fs/cgroup
        ln -s /proc/self/fd /dev/fd
        chmod 1777 /tmp
        ip link set lo up
        if has_part machine; then test_machine; fi
        printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=%s as-service\nStandardOutput=tty\n' "$0" > /etc/systemd/system/test.service
        exec /lib/systemd/systemd --unit=test.service
        ;;
esac

#!/bin/bash
# Runs the tests of cgroups in the virtual machine of qemu.sh: once as the first process, and again as a service of systemd.
set -euo pipefail
[[ $0 == /test/qemu-guest.sh ]] || { echo "run cargo xtask cgroup-v2" >&2 && exit 2; }
export HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin ALLOTMENT_NODE=/test NODE_PROGRAMS=/test/programs

# Prints the logs that a failed test has left, and ends the virtual machine.
finish() {
    find /tmp -name '*.log' -type f -exec tail --lines=20 {} + || true
    sleep 1
    echo b > /proc/sysrq-trigger
}

run_tests() {
    /test/node --ignored --color=never workers::cgroups::
}

trap finish EXIT
if (($$ != 1)); then
    run_tests
    exit
fi

mount --types proc proc /proc
mount --types sysfs sys /sys
mount --types tmpfs run /run
mount --types cgroup2 --options nsdelegate cgroup /sys/fs/cgroup
ip link set lo up
run_tests

cat > /etc/systemd/system/test.service << END
[Unit]
DefaultDependencies=no
[Service]
ExecStart=$0
StandardOutput=tty
END
exec /lib/systemd/systemd --unit=test.service

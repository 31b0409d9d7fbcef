#!/bin/bash
# Runs the tests of cgroups in the virtual machine of qemu.sh: as the first process, as a service of systemd, and as a
# service of an ordinary user.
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

# The guest has neither PAM nor D-Bus, so this script does what a login would.
run_tests_as_user() {
    echo dev:x:2000:2000::/tmp:/bin/sh >> /etc/passwd
    echo dev:200000:65536 | tee /etc/subuid > /etc/subgid
    chmod 1777 /tmp
    install --directory --owner 2000 /run/user/2000
    mkdir -p /etc/systemd/user
    sed '/^PAMName=/d; /^Requires=/d; /^After=/d; s,^\[Unit\],&\nDefaultDependencies=no,; s,^ExecStart=.*,& --unit=test.service\nEnvironment=XDG_RUNTIME_DIR=/run/user/%i,' \
        /lib/systemd/system/user@.service > /etc/systemd/system/user@.service
    printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=%s\nStandardOutput=append:/tmp/user.out\n' "$0" > /etc/systemd/user/test.service
    systemctl daemon-reload
    systemctl start user@2000.service
    timeout 1500 sh -c 'until grep --quiet --no-messages "test result" /tmp/user.out; do sleep 2; done' || true
    cat /tmp/user.out
}

if ((EUID != 0)); then
    run_tests
    exit
fi
trap finish EXIT
if (($$ != 1)); then
    run_tests
    run_tests_as_user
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

#!/usr/bin/env bash
# Usage: qemu.sh DEBIAN ALLOT TESTS PART...
# Boots a virtual machine with cgroup v2 and without a network, and runs qemu-guest.sh in it. DEBIAN is a directory with the
# unpacked packages of the guest, its kernel and QEMU. `cargo xtask cgroup-v2` runs this in an empty sandbox.
set -euo pipefail
HERE=$(dirname "$(realpath "$0")")
readonly HERE DEBIAN=$1 ALLOT=$2 TESTS=$3 GUEST=${ALLOTMENT_NODE:?run cargo xtask cgroup-v2}/guest VERSION=1.34.3
readonly PARTS=("${@:4}")
KERNEL=$(ls "$DEBIAN/lib/modules")
cd "$ALLOTMENT_NODE"

add_programs() {
    cp --archive "$DEBIAN" "$GUEST"
    mkdir -p "$GUEST"/{dev,proc,run,sys,tmp,root,test/programs/$VERSION}
    chroot "$GUEST" /sbin/depmod "$KERNEL"
    cp "$GUEST/usr/share/base-passwd/passwd.master" "$GUEST/etc/passwd"
    install -D --strip "$ALLOT" "$GUEST$ALLOT"
    install --strip "$TESTS" "$GUEST/test/node"
    ln -sf xtables-nft-multi "$GUEST/usr/sbin/iptables"
    cp "$NODE_PROGRAMS/$VERSION/kubelet" "$GUEST/test/programs/$VERSION"
    echo 127.0.0.1 localhost > "$GUEST/etc/hosts"
    cp --parents /etc/ssl/certs/ca-certificates.crt "$GUEST"
    cp "$HERE/qemu-guest.sh" "$GUEST/test"
    printf '%s\n' "${PARTS[@]}" > "$GUEST/test/parts"
}

add_test_node() {
    mkdir -p "$GUEST"/test/{assets,kubernetes,packaged/$VERSION,repository/tests}
    cp --archive "$NODE_ASSETS"/{conda,debian,passt} "$GUEST/test/assets"
    cp "$ALLOTMENT_KUBERNETES/etcd" "$GUEST/test/kubernetes"
    cp --recursive "$HERE" "$GUEST/test/repository/tests"
    cp --recursive "$HERE/../../channels" "$GUEST/test/repository"
    install --strip "$NODE_XTASK" "$GUEST/test/xtask"
}

add_laptop() {
    cp --archive "$("$HERE/laptop.sh" "$GUEST$ALLOT")" "$GUEST/test/laptop"
    sed -i 's,rootdirectory: [^}]*,rootdirectory: /test/laptop/registry,' "$GUEST/test/laptop/registry.yaml"
    cp "$ALLOTMENT_REGISTRY" "$GUEST/test/registry"
    cp --recursive /etc/containerd/certs.d "$GUEST/etc/containerd"
    # The set-up must download the pinned programs.
    rm -r "$GUEST"/usr/bin/{containerd*,ctr} "$GUEST"/usr/{bin,sbin}/runc "$GUEST/usr/lib/cni"
}

# The kernel needs modules to read its disk.
create_initrd() {
    local module
    install -D "$NODE_ASSETS/debian/bin/busybox" initrd/busybox
    mkdir initrd/guest
    {
        echo '#!/busybox sh'
        for module in $(chroot "$GUEST" /sbin/modprobe --set-version "$KERNEL" --show-depends --all virtio_pci virtio_blk ext4 |
            awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
            cp "$GUEST$module" initrd
            echo "insmod /${module##*/}"
        done
        echo 'mount -t devtmpfs dev /dev && mount -t ext4 /dev/vda /guest && mount --move /dev /guest/dev'
        echo 'exec switch_root /guest /test/qemu-guest.sh'
    } | sed -E 's,\b(insmod|mount|switch_root) ,/busybox &,g' > initrd/init
    chmod +x initrd/init
    (cd initrd && find . | ./busybox cpio -o -H newc) > "$GUEST/initrd"
}

add_programs
if [[ ${PARTS[*]} == *test-node* ]]; then add_test_node; fi
if [[ ${PARTS[*]} == *tour* ]]; then add_laptop; fi
create_initrd
mke2fs -q -t ext4 -d "$GUEST" disk 16G
mv disk "$GUEST"
mount --bind /dev "$GUEST/dev"
# Software emulation also works inside another virtual machine.
chroot "$GUEST" qemu-system-x86_64 -accel tcg -cpu Nehalem -smp 2 -m 4G -nodefaults -nic none -display none -serial stdio \
    -no-reboot -drive file=/disk,format=raw,if=virtio,cache=unsafe -kernel "/boot/vmlinuz-$KERNEL" -initrd /initrd \
    -append 'console=ttyS0 quiet panic=-1 mitigations=off' < /dev/null | tee /var/log/console.log
grep --quiet --text '^every part has passed' /var/log/console.log

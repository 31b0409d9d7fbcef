# shellcheck shell=bash
# The steps that the first processes of the test node, an empty sandbox and a machine share.
if [[ $$ != 1 || -z ${ALLOTMENT_NODE:-} ]]; then
    echo "$0 mounts over system directories; start it with cargo xtask node" >&2
    exit 2
fi

HERE=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
readonly HERE STARTUP_TIMEOUT=${NODE_STARTUP_SECONDS:-300}
unset CONTAINERD_ADDRESS {http,https}_proxy {HTTP,HTTPS}_PROXY

isolate_files() {
    mkdir "$ALLOTMENT_NODE/lib"
    mount --no-mtab --types tmpfs run /run
    mount --bind "$ALLOTMENT_NODE/lib" /var/lib
    mount --bind "$NODE_LOGS" /var/log
    # Sandboxes nest more deeply than overlays can.
    cp --archive /etc "$ALLOTMENT_NODE"
    mount --bind "$ALLOTMENT_NODE/etc" /etc
    rm -rf /etc/{cni,containerd,kubernetes,resolv.conf}
}

isolate_kernel() {
    local hierarchies type target options
    # Mounted again, each hierarchy has the sandbox's cgroup as its root.
    hierarchies=$(findmnt --raw --noheadings --types cgroup,cgroup2 --output FSTYPE,TARGET,FS-OPTIONS | sort --unique)
    mount --read-only --types sysfs sys /sys
    mount --types tmpfs cgroups /sys/fs/cgroup
    while read -r type target options; do
        mount --mkdir --types "$type" --options "$options" cgroup "$target"
    done <<< "$hierarchies"
    if [[ -f /sys/fs/cgroup/cgroup.controllers ]]; then
        sed 's/[a-z_]\+/+&/g' /sys/fs/cgroup/cgroup.controllers > /sys/fs/cgroup/cgroup.subtree_control
    fi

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

# Makes the unpacked Debian packages appear installed, so that their programs find their libraries and plugins.
install_packages() {
    local dir layer name
    for dir in bin sbin lib; do
        layer=$ALLOTMENT_NODE/usr/$dir
        mkdir -p "$layer"/{upper,work}
        mount --types overlay "$dir" /usr/$dir \
            --options "lowerdir=$NODE_ASSETS/debian/usr/$dir:/usr/$dir,upperdir=$layer/upper,workdir=$layer/work"
    done
    cp --archive --remove-destination "$NODE_ASSETS"/{debian/bin/busybox,passt/usr/bin/pas*} /usr/bin
    for name in ip{,6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "/usr/sbin/$name"; done
    export PATH=$NODE_ASSETS/conda/bin:$PATH:/usr/sbin
}

# Creates the directories for a platform's --assets and --channels, with the packaged releases of Kubernetes.
prepare_platform() {
    local version
    export NODE_PROGRAMS=$ALLOTMENT_NODE/programs NODE_CHANNELS=$ALLOTMENT_NODE/channels NODE_IMAGES=$ALLOTMENT_NODE/images
    mkdir "$NODE_PROGRAMS" "$NODE_CHANNELS" "$NODE_IMAGES"
    ln -s "$ALLOTMENT_KUBERNETES"/{etcd,etcdutl,proxy-server} "$NODE_PROGRAMS"
    cp -r "$HERE/../../channels/packages" "$NODE_CHANNELS"
    {
        echo manifests:
        grep --after-context=1 'name: etcd' "$HERE/../../channels/stable"
        for version in "$ALLOTMENT_PACKAGED_KUBERNETES"/*; do
            ln -s "$version/bin" "$NODE_PROGRAMS/${version##*/}"
            find "$NODE_CHANNELS/packages" -name 'kube-*' -printf "- {name: %f, version: ${version##*/}}\n"
        done
    } | tee "$NODE_CHANNELS/stable" > "$NODE_CHANNELS/edge"
}

# Creates the network to which machine.sh connects its machines.
create_lan() {
    ip -batch - << END
link set lo up
link add lan address 02:a1:10:70:00:02 up type bridge
address add 192.0.2.1/24 dev lan
END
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
        sleep "${NODE_POLL_SECONDS:-1}"
    done
}

start_containerd() {
    daemon containerd
    wait_until ctr version
    "$HERE/image.sh" sandbox:test "$NODE_ASSETS/debian/bin/busybox" sleep 365d
}

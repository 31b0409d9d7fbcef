#!/usr/bin/env bash
# Usage: stand-ins.sh [busybox|coredns|kube-proxy|proxy-agent|proxy-server]...
# Builds stand-ins for upstream images, once per sandbox, and prints the paths of their archives.
# By default, it builds those that a node runs.
set -euo pipefail
: "${NODE_IMAGES:?run this under cargo xtask node}"

image() {
    "$NODE_XTASK" image --user 0 --output - --tag "$1" --binary "${@:2}"
}

build() {
    local conda=$NODE_ASSETS/conda/bin
    case $1 in
        busybox) image "busybox:$("$NODE_XTASK" pin busybox)" /usr/bin/busybox ;;
        coredns) image "$("$NODE_XTASK" pin --image coredns)" "$conda/coredns" ;;
        kube-proxy) image "registry.k8s.io/$1:$("$conda/$1" --version | cut -d ' ' -f 2)" "$conda/$1" --with /usr/sbin/nft ;;
        *) image "registry.k8s.io/kas-network-proxy/$1:v$("$NODE_XTASK" pin konnectivity)" "$ALLOTMENT_KUBERNETES/$1" ;;
    esac
}

(($# > 0)) || set -- busybox coredns kube-proxy proxy-agent
exec 3> "$NODE_IMAGES/lock"
flock 3
for name; do
    if [[ ! -f $NODE_IMAGES/$name.tar ]]; then
        build "$name" > "$NODE_IMAGES/partial"
        mv "$NODE_IMAGES/partial" "$NODE_IMAGES/$name.tar"
    fi
    echo "$NODE_IMAGES/$name.tar"
done

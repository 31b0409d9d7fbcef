#!/usr/bin/env bash
# Usage: laptop.sh ALLOT
# Makes an empty sandbox look like a laptop: it gets the ordinary user 2000, a download server and a registry with stand-ins for
# the upstream images. The user's programs, web.tar and the downloads are in the directory that this script prints.
set -euo pipefail
: "${NODE_IMAGES:?run this under cargo xtask node --empty}"
HERE=$(dirname "$(realpath "$0")")
readonly HERE DIR=$ALLOTMENT_NODE/laptop REGISTRY=192.0.2.1:5000 KUBERNETES=1.34.3 PACKAGES=$NODE_ASSETS/laptop
readonly OCI=application/vnd.oci.image

constant() {
    sed -n "s/^pub const $1: &str = \"\(.*\)\";/\1/p" "$HERE/../../crates/core/src/nodes/images.rs"
}

add_user() {
    chmod 755 "$ALLOTMENT_NODE"
    echo "dev:x:2000:2000::$DIR/home:/bin/sh" >> /etc/passwd
    echo dev:x:2000: >> /etc/group
    echo dev:200000:65536 | tee /etc/subuid > /etc/subgid
    install --directory --owner 2000 --group 2000 "$DIR/home"
    install -D --target-directory "$DIR/bin" "$1" "$NODE_ASSETS/conda/bin/kubectl"
    cp --recursive "$HERE/../../examples" "$DIR"
    find "$PACKAGES" -name '*.so.*' -exec cp --archive --target-directory /usr/lib/x86_64-linux-gnu {} +
    install --mode 4755 "$PACKAGES"/usr/bin/new{u,g}idmap /usr/bin
    # These exist only in the sandbox's mount namespace. A user namespace can mount proc and sysfs only beside ones that hide nothing.
    mount --types tmpfs --options mode=755 net /dev/net
    mknod --mode 666 /dev/net/tun c 10 200
    mount --mkdir --types proc proc /run/proc
    mount --mkdir --types sysfs sys /run/sys
    mkdir /run/user
}

# Usage: publish PATH CHECKSUM_FILE SOURCE
publish() {
    local dir=$DIR/downloads/${1%/*}
    mkdir -p "$dir"
    cp "$3" "$dir/${1##*/}"
    (cd "$dir" && sha256sum "${1##*/}" > "$2")
}

start_download_server() {
    local name dns etcd
    for name in kube-{apiserver,controller-manager,scheduler,proxy} kubelet; do
        publish "release/v$KUBERNETES/bin/linux/amd64/$name" "$name.sha256" "$NODE_PROGRAMS/$KUBERNETES/$name"
    done
    etcd=$("$ALLOTMENT_KUBERNETES/etcd" --version | awk 'NR == 1 { print $3 }') dns=$(constant COREDNS_VERSION)
    tar --create --directory "$ALLOTMENT_KUBERNETES" etcd etcdutl | gzip -1 > "$DIR/archive"
    publish "etcd-io/etcd/releases/download/v$etcd/etcd-v$etcd-linux-amd64.tar.gz" SHA256SUMS "$DIR/archive"
    tar --create --directory "$NODE_ASSETS/conda/bin" coredns | gzip -1 > "$DIR/archive"
    name=coredns_${dns}_linux_amd64.tgz
    publish "coredns/coredns/releases/download/v$dns/$name" "$name.sha256" "$DIR/archive"
    busybox httpd -p 192.0.2.1:8000 -h "$DIR/downloads"
}

start_registry() {
    local name
    printf 'version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: "%s"}\n' "$DIR/registry" $REGISTRY > "$DIR/registry.yaml"
    "$ALLOTMENT_REGISTRY" serve "$DIR/registry.yaml" &> /var/log/registry.log &
    for name in docker.io registry.k8s.io; do
        mkdir -p /etc/containerd/certs.d/$name
        printf 'server = "http://%s"\n[host."http://%s"]\n' $REGISTRY $REGISTRY > /etc/containerd/certs.d/$name/hosts.toml
    done
}

# Usage: add NAME PROGRAM
# Copies a program and its libraries into the next image.
add() {
    install -D "$2" "$DIR/files/usr/bin/$1"
    add_libraries "$2"
}

# ldd omits the loader for some Go programs that need it.
add_libraries() {
    { ldd /bin/sh "$@" 2> /dev/null || true; } | grep --only-matching '/[^ :]* ' | sort --unique |
        xargs --no-run-if-empty cp --parents --dereference --target-directory "$DIR/files" || true
}

add_busybox() {
    add busybox /usr/bin/busybox
    mkdir -p "$DIR/files/bin"
    busybox --list | grep --invert-match busybox | xargs -I{} ln -s /usr/bin/busybox "$DIR/files/bin/{}"
}

# Usage: blob MEDIA_TYPE
# Stores the standard input, and prints its descriptor.
blob() {
    local digest
    digest=$(tee "$DIR/blob" | sha256sum | cut -d ' ' -f 1)
    printf '{"mediaType": "%s", "digest": "sha256:%s", "size": %d}' "$OCI.$1" "$digest" "$(stat --format %s "$DIR/blob")"
    mv "$DIR/blob" "$DIR/layout/blobs/sha256/$digest"
}

# Usage: build [ENTRY_POINT]
# Turns the added files into the blobs of an image, and prints the descriptor of its manifest.
build() {
    local layer config
    rm -rf "$DIR/layout"
    mkdir -p "$DIR/layout/blobs/sha256"
    layer=$(tar --create --directory "$DIR/files" . | blob layer.v1.tar)
    config=$(blob config.v1+json << END
{"os": "linux", "architecture": "amd64", "config": {"Env": ["PATH=/usr/bin:/bin"], "Entrypoint": [${1:+\"$1\"}]},
 "rootfs": {"type": "layers", "diff_ids": ["$(cut -d '"' -f 8 <<< "$layer")"]}}
END
    )
    echo "{\"schemaVersion\": 2, \"mediaType\": \"$OCI.manifest.v1+json\", \"config\": $config, \"layers\": [$layer]}" | blob manifest.v1+json
    rm -r "$DIR/files"
}

# Usage: push REGISTRY/REPOSITORY:TAG [ENTRY_POINT]
push() {
    local name=${1#*/} manifest file upload curl=(curl --fail --silent --show-error --noproxy '*' --retry 9 --retry-connrefused)
    local url=http://$REGISTRY/v2/${name%:*}
    manifest=$(build "${2:-}" | cut -d '"' -f 8)
    for file in "$DIR"/layout/blobs/sha256/*; do
        upload=$("${curl[@]}" --request POST --write-out '%header{location}' "$url/blobs/uploads/")
        "${curl[@]}" --upload-file "$file" "$upload&digest=sha256:${file##*/}"
    done
    "${curl[@]}" --header "Content-Type: $OCI.manifest.v1+json" --upload-file "$DIR/layout/blobs/${manifest/://}" "$url/manifests/${name#*:}"
}

push_images() {
    local name extensions=/usr/lib/x86_64-linux-gnu/xtables
    add_busybox
    push "$(constant BUSYBOX)"
    add redis-server "$PACKAGES/usr/bin/redis-check-rdb"
    push docker.io/library/redis:7
    add local-path-provisioner "$ALLOTMENT_KUBERNETES/local-path-provisioner"
    push "$(constant LOCAL_PATH_PROVISIONER)"
    add traefik "$NODE_ASSETS/traefik/bin/traefik"
    push "$(constant TRAEFIK)" traefik
    add_busybox
    add kube-router "$ALLOTMENT_KUBERNETES/network-policies"
    for name in ipset iptables{,-save,-restore}; do add "$name" "/usr/sbin/$name"; done
    cp --recursive --parents $extensions /etc/protocols "$DIR/files"
    add_libraries $extensions/*.so
    push "$(constant KUBE_ROUTER)" kube-router
    if [[ ,$NODE_ADD_ONS, == *,metrics,* ]]; then
        add metrics-server "$ALLOTMENT_KUBERNETES/metrics-server"
        mkdir "$DIR/files/tmp"
        push "registry.k8s.io/metrics-server/metrics-server:v$(constant METRICS_SERVER_VERSION)" metrics-server
    fi
}

# Does what the example's Containerfile says.
write_web_image() {
    local manifest
    add_busybox
    install -D "$DIR/examples/application/index.cgi" "$DIR/files/www/cgi-bin/index.cgi"
    manifest=$(build)
    echo '{"imageLayoutVersion": "1.0.0"}' > "$DIR/layout/oci-layout"
    echo "{\"schemaVersion\": 2, \"manifests\": [${manifest%\}}, \"annotations\": {\"io.containerd.image.name\": \"web:1\"}}]}" > "$DIR/layout/index.json"
    tar --create --file "$DIR/web.tar" --directory "$DIR/layout" .
}

{
    add_user "$1"
    start_registry
    start_download_server &
    push_images
    write_web_image
    wait $!
} > /var/log/laptop.log 2>&1 < /dev/null
echo "$DIR"

# shellcheck shell=bash
# Builds images from the programs of this machine. The caller sets DIR to a directory for the files.
readonly OCI=application/vnd.oci.image REGISTRY=192.0.2.1:5000 BUSYBOX=$NODE_ASSETS/debian/bin/busybox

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
    # The loader needs its cache for libraries outside its default directories.
    install -D --mode 0644 /etc/ld.so.cache "$DIR/files/etc/ld.so.cache"
}

add_busybox() {
    add busybox "$BUSYBOX"
    mkdir -p "$DIR/files/bin"
    "$BUSYBOX" --list | grep --invert-match busybox | xargs -I{} ln -s /usr/bin/busybox "$DIR/files/bin/{}"
}

add_transfer_programs() {
    mkdir -p "$DIR/files"
    cp --archive "$NODE_ASSETS/../transfer-image/." "$DIR/files"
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

# Usage: archive NAME:TAG
# Prints the image as an archive.
archive() {
    local manifest
    manifest=$(build)
    echo '{"imageLayoutVersion": "1.0.0"}' > "$DIR/layout/oci-layout"
    echo "{\"schemaVersion\": 2, \"manifests\": [${manifest%\}}, \"annotations\": {\"io.containerd.image.name\": \"$1\"}}]}" > "$DIR/layout/index.json"
    tar --create --directory "$DIR/layout" .
}

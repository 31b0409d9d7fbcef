#!/usr/bin/env bash
# Usage: image.sh NAME:TAG PROGRAM [ARGUMENT...]
# Imports an image with one program and its shared libraries into the test node. The arguments are part of the entry point.
# EXTRA_PROGRAM can name a second program that needs no other libraries.
set -euo pipefail
image=$1 program=$2
shift 2
build=$(mktemp --directory --tmpdir="${ALLOTMENT_NODE:?run this under cargo xtask node}")
trap 'rm -rf "$build"' EXIT
umask 022

entry_point=/usr/local/bin/$(basename "$program")
mkdir -p "$build/rootfs/usr/local/bin"
ln -s "$(realpath "$program")" "$build/rootfs$entry_point"
if [[ -n ${EXTRA_PROGRAM:-} ]]; then ln -s "$(realpath "$EXTRA_PROGRAM")" "$build/rootfs/usr/local/bin"; fi
# ldd fails for static programs, and omits the loader for some Go programs that need it.
for library in /lib64/ld-linux-x86-64.so.2 $(ldd "$program" 2> /dev/null | awk '$2 == "=>" { print $3 }'); do
    mkdir -p "$build/rootfs${library%/*}"
    ln -sf "$library" "$build/rootfs$library"
done

cd "$build"
digest=$(tar --create --dereference --mode=a+rX --directory=rootfs . | tee layer | openssl sha256 -r)
words=$(printf '"%s",' "$entry_point" "$@")
printf '{"os": "linux", "architecture": "amd64", "config": {"Env": ["PATH=/usr/local/bin"], "Entrypoint": [%s]},
    "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' "${words%,}" "${digest%% *}" > config
printf '[{"RepoTags": ["%s"], "Config": "config", "Layers": ["layer"]}]' "$image" > manifest.json
tar --create manifest.json config layer | ctr --namespace k8s.io images import -

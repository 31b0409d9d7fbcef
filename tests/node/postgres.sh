#!/usr/bin/env bash
# Usage: postgres.sh push|import
# Builds the image postgres:test from Debian's PostgreSQL. It goes to the registry of laptop.sh, or into each test node.
set -euo pipefail
: "${NODE_IMAGES:?run this under cargo xtask node}"
HERE=$(dirname "$(realpath "$0")")
readonly HERE DIR=$NODE_IMAGES/postgres PACKAGES=$NODE_ASSETS/postgres IMAGE=docker.io/library/postgres:test
# shellcheck source=tests/node/oci.sh
source "$HERE/oci.sh"

# Usage: add_installed PATTERN...
# Copies files to the same paths in the image. Only the packages that this machine lacks were unpacked.
add_installed() {
    local pattern root
    for pattern; do
        root=/
        if compgen -G "$PACKAGES/$pattern" > /dev/null; then root=$PACKAGES; fi
        (cd "$root" && compgen -G "$pattern" | xargs cp --parents --recursive --dereference --target-directory "$DIR/files")
    done
}

add_postgres() {
    local name programs
    for name in initdb pg_amcheck pg_checksums pg_isready postgres psql; do add_installed "usr/lib/postgresql/*/bin/$name"; done
    for name in amcheck dict_snowball plpgsql; do add_installed "usr/lib/postgresql/*/lib/$name.so"; done
    add_installed 'usr/share/postgresql/[0-9]*'
    rm -rf "$DIR"/files/usr/share/postgresql/*/man
    programs=$(find "$DIR/files/usr/lib/postgresql" -name bin | sort --version-sort | tail -n 1)
    for name in "$programs"/*; do ln -s "${name#"$DIR/files"}" "$DIR/files/usr/bin"; done
    LD_LIBRARY_PATH=$PACKAGES/usr/lib/x86_64-linux-gnu:$PACKAGES/lib/x86_64-linux-gnu add_libraries "$programs"/*
    if [[ -d $DIR/files$PACKAGES ]]; then cp --archive "$DIR/files$PACKAGES/." "$DIR/files"; fi
    install --directory --mode 1777 "$DIR"/files/{tmp,var/run/postgresql}
    install -D --mode 644 <(echo postgres:x:999:999::/tmp:/bin/sh) "$DIR/files/etc/passwd"
}

add_busybox
add_postgres
case $1 in
    push) push $IMAGE ;;
    import) archive $IMAGE | "$HERE/image.sh" - ;;
    *) echo "unknown action $1" >&2 && exit 2 ;;
esac
rm -r "$DIR"

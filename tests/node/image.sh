#!/usr/bin/env bash
# Usage: image.sh NAME:TAG PROGRAM [ARGUMENT...]
# Imports an image that runs one program as root into each test node. The arguments are part of the entry point.
# EXTRA_PROGRAM can name a second program. With the single argument -, it imports the archive on its standard input.
set -euo pipefail

import() {
    local ctr=(ctr --namespace k8s.io images import) archive
    [[ -f /run/second-node ]] || exec "${ctr[@]}" -
    archive=$(mktemp --tmpdir="$NODE_IMAGES")
    cat > "$archive"
    "${ctr[@]}" "$archive"
    "$(dirname "$0")/machine.sh" exec "$(< /run/second-node)" "${ctr[@]}" "$archive"
    rm "$archive"
}

if [[ $1 == - ]]; then
    import
    exit
fi
"${NODE_XTASK:?run this under cargo xtask node}" image --tag "$1" --binary "$2" ${EXTRA_PROGRAM:+--with "$EXTRA_PROGRAM"} \
    --user 0 --output - -- "${@:3}" | import

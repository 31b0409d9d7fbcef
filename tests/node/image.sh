#!/usr/bin/env bash
# Usage: image.sh NAME:TAG PROGRAM [ARGUMENT...]
# Imports an image that runs one program as root into the test node. The arguments are part of the entry point.
# EXTRA_PROGRAM can name a second program.
set -euo pipefail
"${NODE_XTASK:?run this under cargo xtask node}" image --tag "$1" --binary "$2" ${EXTRA_PROGRAM:+--with "$EXTRA_PROGRAM"} \
    --user 0 --output - -- "${@:3}" | ctr --namespace k8s.io images import -

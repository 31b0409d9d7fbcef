#!/usr/bin/env bash
# Builds the image of transfer Pods from Debian's packages, and imports it into each test node.
set -euo pipefail
: "${NODE_IMAGES:?run this under cargo xtask node}"
HERE=$(dirname "$(realpath "$0")")
readonly HERE DIR=$NODE_IMAGES/transfer
# shellcheck source=tests/node/oci.sh
source "$HERE/oci.sh"

add_transfer_programs
archive "$("$NODE_XTASK" pin --image debian)" | "$HERE/image.sh" -
rm -r "$DIR"

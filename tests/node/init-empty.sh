#!/usr/bin/env bash
# Usage: init-empty.sh COMMAND...
# The first process of an empty sandbox, which has the programs of a node but no cluster.
set -euo pipefail
# shellcheck source=tests/node/lib.sh
source "$(dirname "$0")/lib.sh"

isolate_files
isolate_kernel
install_packages
prepare_platform
create_lan
hostname sandbox
# kube-apiserver and pasta expect a gateway and a resolver. Neither answers.
ip route add default via 192.0.2.254
echo nameserver 192.0.2.1 > /etc/resolv.conf

export HOME=$ALLOTMENT_NODE/home TMPDIR=$ALLOTMENT_NODE/tmp KUBEBUILDER_ASSETS=$NODE_PROGRAMS
unset KUBECONFIG XDG_DATA_HOME
mkdir "$HOME" "$TMPDIR"
echo "    the sandbox's /var/log is $NODE_LOGS" >&2
# Without exec, this shell stays the first process and reaps orphans.
"$@"

#!/usr/bin/env bash
# Usage: cargo xtask node --empty record_local_host.sh ALLOT ARCHIVE
# Records the home directory of a user whose platform has the host `local` and one virtual cluster.
set -euo pipefail
: "${NODE_CHANNELS:?run this under cargo xtask node --empty}"
readonly ALLOT=$1 ARCHIVE=$2 DATA=$HOME/.local/share/allot

"$ALLOT" up --detach --local-nodes --channels "$NODE_CHANNELS" --leaf-lifetime 87600h
# The sandbox has no registry.
kubectl --kubeconfig "$DATA/kubeconfig" patch providerconfigs.nested.cluster.openmcp.cloud local-nodes --type merge \
    --patch '{"spec": {"nodePool": {"addOns": {"disabled": ["volumes", "network-policies", "metrics", "ingress"]}}}}'
"$ALLOT" create host local
"$ALLOT" create cluster shop --pods --static --ttl 87600h
export KUBECONFIG=$HOME/.kube/allot/shop.kubeconfig
kubectl run web --image localhost/busybox:allot -- busybox httpd -f -p 8080 -h /etc
kubectl wait pod/web --for condition=Ready --timeout 2m
unset KUBECONFIG
"$ALLOT" down

# The images hold other projects' programs, and a node rebuilds its root directory. The flags name the sandbox's directories.
tar --create --gzip --sparse --file "$ARCHIVE" --directory "$HOME" --exclude '*.log' --exclude '*.tmp' --exclude flags \
    --exclude images --exclude node-images --exclude root --exclude cache .

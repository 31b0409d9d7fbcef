#!/usr/bin/env bash
# Usage: api-server.sh
# Starts the test node's kube-apiserver in the background. To test an outage, kill the process in /run/kube-apiserver.pid
# and run this script again.
set -euo pipefail
readonly PKI=/etc/kubernetes/pki
# shellcheck source=tests/node/add-ons.sh
source "$(dirname "$0")/add-ons.sh"

aggregation=()
if has_add_on metrics; then
    aggregation=("--requestheader-client-ca-file=$PKI/front-proxy-ca.crt"
        --requestheader-username-headers=X-Remote-User --requestheader-group-headers=X-Remote-Group
        "--proxy-client-cert-file=$PKI/front-proxy-client.crt" "--proxy-client-key-file=$PKI/front-proxy-client.key")
fi

kube-apiserver --advertise-address="${NODE_ADDRESS:?run this under cargo xtask node}" --etcd-servers=http://127.0.0.1:2379 \
    --service-cluster-ip-range="$NODE_SERVICES" --authorization-mode=Node,RBAC --client-ca-file=$PKI/ca.crt \
    --enable-admission-plugins=OwnerReferencesPermissionEnforcement \
    --tls-cert-file=$PKI/apiserver.crt --tls-private-key-file=$PKI/apiserver.key \
    --service-account-issuer=https://kubernetes.default.svc \
    --service-account-key-file=$PKI/sa.pub --service-account-signing-key-file=$PKI/sa.key \
    --kubelet-preferred-address-types=InternalIP \
    --kubelet-client-certificate=$PKI/apiserver-kubelet-client.crt --kubelet-client-key=$PKI/apiserver-kubelet-client.key \
    "${aggregation[@]}" &>> /var/log/kube-apiserver.log &
echo $! > /run/kube-apiserver.pid

#!/usr/bin/env bash
# A kopf operator outlives its token. Needs PYTHON, KUBECTL, ALLOT, KUBECONFIG and a server with short-lived tokens.
source "$(dirname "$0")/lib.sh"
k() { "$KUBECTL" --kubeconfig operator.kubeconfig --namespace default "$@"; }
handles() {
  k create -f - <<<"{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"$1\",\"labels\":{\"watched\":\"yes\"}}}"
  eventually yes k get configmap "$1" -o 'jsonpath={.metadata.annotations.seen}'
}

"$ALLOT" create cluster operator --write-kubeconfig operator.kubeconfig
KUBECONFIG=$PWD/operator.kubeconfig "$PYTHON" -m kopf run --standalone --namespace default \
  "$(dirname "$0")/operator/operator.py" &
operator=$!
trap 'kill -KILL "$operator"' EXIT

handles before
# This watch ends when its token expires, which is no older than the operator's.
lacks ERROR timeout 60 "$KUBECTL" --kubeconfig operator.kubeconfig get --raw '/api/v1/namespaces/default/pods?watch=true'
handles after
kill -0 "$operator" || fail 'the operator has exited'
echo "kopf expiry: all checks passed"

#!/bin/sh
# One reconcile of an external NestedEtcd controller that delegates to an etcd operator.
# Usage: external-etcd.sh NESTED_ETCD CLUSTER_NAME CA_DIR HOST PORT
# CA_DIR holds the tls.crt and tls.key of the CA that the operator's etcd uses. HOST and PORT are its client address.
set -eu
name=$1 cluster=$2 ca=$3 host=$4 port=$5
kubectl() { command "${KUBECTL:-kubectl}" "$@"; }
field() { kubectl get nestedetcd "$name" -o "jsonpath={$1}"; }
replicas=$(field .spec.replicas)

kubectl apply -f - <<EOF
apiVersion: etcd.improbable.io/v1alpha1
kind: EtcdCluster
metadata:
  name: "$name"
  ownerReferences:
  - {apiVersion: $(field .apiVersion), kind: NestedEtcd, name: "$name", uid: $(field .metadata.uid)}
spec:
  version: "$(field .spec.version)"
  replicas: ${replicas:=1}
  podTemplate:
    resources: $(field .spec.resources)
EOF
kubectl wait "etcdcluster/$name" --for "jsonpath={.status.members[$((replicas - 1))].id}" --timeout 2m

kubectl create secret generic "$cluster-etcd" --from-file "$ca/tls.crt" --from-file "$ca/tls.key" \
    --dry-run=client -o yaml | kubectl apply --server-side -f -
kubectl patch nestedetcd "$name" --subresource status --type merge \
    -p "status: {ready: true, addresses: [{hostname: '$host', port: $port}]}"

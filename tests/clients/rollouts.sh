#!/usr/bin/env bash
# Checks that Helm and kubectl finish waiting with simulated rollouts, and only with them.
# Requires ALLOT, HELM, KUBECTL and KUBECONFIG.
source "$(dirname "$0")/lib.sh"
chart=$(cd "$(dirname "$0")" && pwd)/workloads
k() { "$KUBECTL" --kubeconfig simulated "$@"; }
h() { "$HELM" --kubeconfig simulated "$@" --wait --timeout 60s; }
export HELM_CACHE_HOME=$PWD/helm/cache HELM_CONFIG_HOME=$PWD/helm/config HELM_DATA_HOME=$PWD/helm/data

says 'created' "$KUBECTL" create -f "$chart/../../../examples/simulated.yaml"
eventually 'local simulated' "$KUBECTL" get clusterprovider local -o 'jsonpath={.status.profiles[*].name}'
"$ALLOT" create cluster simulated --trait cluster.openmcp.cloud/simulated-rollouts --write-kubeconfig - >simulated
"$ALLOT" create cluster plain --write-kubeconfig - >plain
chmod 600 simulated
says 'runs no Pods' "$KUBECTL" --kubeconfig plain create deployment web --image example.com/web

says 'STATUS: deployed' h install web "$chart"
for object in {deployment,statefulset,daemonset,replicaset,pod,pvc,service}/web job/migrate; do
  is 'true' k get "$object" -o 'jsonpath={.metadata.labels.allotment\.dev/simulated}'
done
says 'STATUS: deployed' h upgrade web "$chart" --set replicas=3,tag=2
says 'scaled' k scale deployment web --replicas 5
says 'successfully rolled out' k rollout status deployment,statefulset,daemonset --timeout 60s
is '5' k get deployment web -o 'jsonpath={.status.readyReplicas}'
says 'uninstalled' h uninstall web
eventually '' k get replicasets -o name

lacks 'imulated' "$KUBECTL" --kubeconfig plain get deployments,replicasets -o yaml
echo "rollouts: all checks passed"

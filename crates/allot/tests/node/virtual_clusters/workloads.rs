//! The workloads that several tests run in virtual clusters.

use crate::harness::Kubectl;

/// A web server that serves its host name, behind a Service.
pub(super) const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: web, image: 'busybox:1.37.0', args: [httpd, -f, -v, -p, '8080', -h, /etc]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
";

pub(super) const DATABASE: &str = "
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data: {mode: first}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: 'busybox:1.37.0'
        args: [sleep, 1d]
        volumeMounts: [{name: data, mountPath: /volume}, {name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: db}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

pub(super) fn apply(cluster: &Kubectl, manifests: &str) {
    cluster.try_run("apply -f -", manifests).expect("the manifests are valid");
}

pub(super) fn roll_out(cluster: &Kubectl, workload: &str) {
    cluster.run(&format!("rollout status {workload} --timeout=5m --request-timeout=0"));
}

/// Waits until `web` resolves to the cluster's own Pod, which needs CoreDNS and its token. Returns the Pod's name.
pub(super) fn reach_web(cluster: &Kubectl) -> String {
    roll_out(cluster, "deployment/web");
    let pod = cluster.run("get pods -l app=web -o jsonpath={.items[0].metadata.name}");
    assert_eq!(cluster.run("exec deployment/web -- busybox hostname"), pod);
    roll_out(cluster, "deployment/coredns -n kube-system");
    cluster.wait_for("exec deployment/web -- busybox wget -qO- http://web/hostname", &pod);
    pod
}

//! A copy of a snapshot of a virtual cluster.

use super::platform::PlatformWithHost;
use super::workloads::{DATABASE, WEB, apply, reach_web, roll_out};
use crate::harness::Kubectl;

/// A webhook without rules, so that nothing calls it.
const WEBHOOK: &str = "
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: web}
webhooks:
- name: web.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: default, name: web, port: 80}}
";

#[test]
#[ignore = "needs a kubelet"]
fn copy_runs_the_workloads_with_new_addresses_and_empty_volumes() {
    let Some(platform) = PlatformWithHost::start() else { return };
    platform.configure_host(
        r#"{"ingress":{"classes":["public"],"domain":"example.com","namespaces":["ingress"]},"quota":{"services.nodeports":1}}"#,
    );
    let (base, host) = (platform.create_cluster("base"), Kubectl::at("default"));
    apply(&base, WEB);
    apply(&base, WEBHOOK);
    let image = base.run("get deployment web -o jsonpath={..image}");
    base.run(&format!("run once --image {image} --restart Never --command -- busybox true"));
    apply(&base, &DATABASE.replace("replicas: 2", "replicas: 1"));
    roll_out(&base, "statefulset/db");
    base.run("exec db-0 -- busybox touch /volume/written");
    base.run("create service nodeport exposed --tcp=80");
    let name = format!("{}.example.com", platform.host_namespace("base").trim_start_matches("allot-v-"));
    base.run(&format!("create ingress web --rule={name}/*=web:80"));

    base.wait_for("get pod once -o jsonpath={.status.phase}", "Succeeded");
    platform.allot("create snapshot golden --cluster base --without-volumes");
    let copy = Kubectl::connect(&platform.allot("create cluster copy --from golden --static --write-kubeconfig -"));
    assert_eq!(copy.run("get pods -l app=web -o jsonpath={..phase}"), "Running", "a copy waits for its webhook");
    reach_web(&copy);
    let address = "get service web -o jsonpath={.spec.clusterIP}";
    for query in [address, "get service exposed -o jsonpath={..nodePort}", "get pod db-0 -o jsonpath={.status.podIP}"] {
        let original = base.run(query);
        copy.wait_until(query, "", |value| !value.is_empty() && value != original);
    }
    assert!(
        copy.run("exec deployment/web -- busybox env").contains(&format!("WEB_SERVICE_HOST={}", copy.run(address)))
    );
    roll_out(&copy, "statefulset/db");
    assert_eq!([&base, &copy].map(|cluster| cluster.run("exec db-0 -- busybox ls /volume")), ["written", ""]);

    copy.wait_until("get events --field-selector=involvedObject.kind=Ingress", "", |it| it.contains("example.com"));
    for (cluster, served) in [("base", name.as_str()), ("copy", "")] {
        let namespace = platform.host_namespace(cluster);
        host.wait_for(&format!("-n {namespace} get ingresses -o jsonpath={{.items[*].spec.rules[0].host}}"), served);
    }
    let result = "get pod once -o jsonpath={.status.containerStatuses[0].state}";
    assert_eq!(copy.run(result), base.run(result), "a finished Pod neither disappears nor runs again");
    platform.delete_clusters(&["base", "copy"]);
}

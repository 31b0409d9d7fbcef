//! The controllers' Pod, which is the same in the chart and in `deploy/controllers`.

use crate::harness::Kubectl;

const POD_STATE: &str = "get pods -o jsonpath={..containerStatuses[0].ready},{..restartCount}";

#[test]
#[ignore = "soak(node): restarts the controllers twice"]
fn replaced_pod_serves_the_same_clusters() {
    let Some((system, team)) = Kubectl::node("allot-system").zip(Kubectl::node("team-a")) else { return };
    team.run("apply -f examples/access.yaml");
    let granted = Kubectl::connect(&team.allot("access build --wait"));
    granted.wait_for("create configmap kept -o name", "configmap/kept");

    system.run("delete pods --all --timeout=5m");
    system.wait_for(POD_STATE, "true,0");
    granted.wait_for("get configmap kept -o name", "configmap/kept");

    // Some storage drivers change the modes on every mount, whatever the policy says.
    let always = r#"{"spec":{"template":{"spec":{"securityContext":{"fsGroupChangePolicy":"Always"}}}}}"#;
    system.run(&format!("patch deployment allot-controllers -p {always}"));
    system.wait_for("get pods -o jsonpath={..fsGroupChangePolicy}", "Always");
    system.wait_for(POD_STATE, "true,0");
    granted.wait_for("get configmap kept -o name", "configmap/kept");
}

#[test]
#[ignore = "soak(node): restarts the controllers"]
fn pod_is_not_ready_before_it_has_installed_the_crds() {
    let Some(system) = Kubectl::node("allot-system") else { return };
    let set_holder = |holder: &str| {
        let spec = format!(r#"{{"spec":{{"holderIdentity":"{holder}","leaseDurationSeconds":600}}}}"#);
        system.run(&format!("patch lease allot-controllers -p {spec}"));
    };
    system.run("scale deployment allot-controllers --replicas=0");
    system.wait_for("get pods -o name", "");
    system.run("delete crd traitequivalences.cluster.openmcp.cloud");
    // Only the leader installs CRDs, so a held Lease keeps the Pod in the state that is otherwise brief.
    set_holder("test");
    system.run("scale deployment allot-controllers --replicas=1");
    system.wait_for("get pods -o jsonpath={..phase}", "Running");
    let pod = system.run("get pods -o jsonpath={.items[0].metadata.name}");
    let proxy = format!("get --raw /api/v1/namespaces/allot-system/pods/https:{pod}:9443/proxy");
    system.wait_for(&format!("{proxy}/livez"), "ok");
    let path = system.run("get pods -o jsonpath={..readinessProbe.httpGet.path}");
    let probe = system.try_run(&format!("{proxy}{path}"), "");
    set_holder("");
    assert!(probe.as_ref().is_err_and(|error| error.contains("ServiceUnavailable")), "{probe:?}");

    system.wait_for(POD_STATE, "true,0");
    system.run("get traitequivalences");
}

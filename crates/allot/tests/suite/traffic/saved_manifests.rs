//! Manifests with what another cluster has allocated or scheduled.

use super::*;

/// A Service as a cluster with both IP families has stored it, and a headless one.
const SAVED: &str = "
apiVersion: v1
kind: Service
metadata: {name: NAME}
spec:
  type: NodePort
  clusterIP: 172.20.4.9
  clusterIPs: [172.20.4.9, 'fd00::49']
  ipFamilies: [IPv4, IPv6]
  ipFamilyPolicy: PreferDualStack
  selector: {app: web}
  ports: [{name: http, port: 80, protocol: TCP, targetPort: 80, nodePort: 32767}]
---
apiVersion: v1
kind: Service
metadata: {name: NAME-members}
spec: {clusterIP: None, clusterIPs: [None], selector: {app: web}}
";
const POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: notebook}
spec: {schedulerName: user-scheduler, containers: [{name: notebook, image: notebook}]}
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kubectl and Helm"]
async fn saved_manifests_apply_repeatedly_with_every_client() {
    external_in_soak!();
    let fixture = Fixture::new().await;
    fixture.add_new_host("--node-ports 4", "is ready");
    let shop = fixture.create_shop().await;
    let write = |path: &str, text: &str| std::fs::write(fixture.env.path().join(path), text).expect(path);
    let get = async |name: &str| send(&shop, "GET", &format!("{SERVICES}/{name}"), Value::Null).await.expect(name);

    write("saved.yaml", &SAVED.replace("NAME", "web"));
    let mut first = None;
    for verb in ["apply", "apply", "apply --server-side", "apply --server-side", "replace", "apply --server-side"] {
        let warnings = fixture.run_client("KUBECTL", &format!("{verb} -f saved.yaml"), 0);
        assert!(warnings.contains("172.20.4.9 is replaced") && warnings.contains("[32767]"), "{verb}: {warnings}");
        let spec = get("web").await["spec"].take();
        assert_eq!(first.get_or_insert_with(|| spec.clone()), &spec, "{verb} has changed the addresses");
    }
    let spec = first.expect("a Service");
    fixture.wait_for_copies("/api/v1/services", "/spec/ports/0/nodePort", json!([spec["ports"][0]["nodePort"]])).await;
    wait_for_text(&fixture.host, "/api/v1/services", &format!(r#""clusterIP":{}"#, spec["clusterIP"])).await;
    assert_eq!(get("web-members").await["spec"]["clusterIP"], "None");

    std::fs::create_dir_all(fixture.env.path().join("chart/templates")).expect("a directory");
    write("chart/Chart.yaml", "{apiVersion: v2, name: saved, version: 1.0.0}");
    write("chart/templates/saved.yaml", &SAVED.replace("NAME", "{{ .Release.Name }}"));
    for (helm, release) in [("HELM_3", "three"), ("HELM_4", "four")] {
        fixture.run_client(helm, &format!("install {release} chart"), 0);
        let installed = get(release).await;
        fixture.run_client(helm, &format!("upgrade {release} chart"), 0);
        assert_eq!(get(release).await["spec"], installed["spec"], "{helm}");
    }

    let warnings = fixture.apply(POD);
    assert!(warnings.contains("spec.schedulerName: has no effect"), "{warnings}");
    let binding = json!({"metadata": {"name": "notebook"}, "target": {"kind": "Node", "name": "simulated"}});
    let error = send(&shop, "POST", "/api/v1/namespaces/default/pods/notebook/binding", binding).await;
    assert!(error.as_ref().is_err_and(|it| it.contains("the host's scheduler places all Pods")), "{error:?}");
}

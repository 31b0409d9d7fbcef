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
/// A bound claim and the Service `kubernetes`, as a kind cluster has stored them.
const PLATFORM_FIELDS: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  annotations: {pv.kubernetes.io/bind-completed: 'yes', volume.kubernetes.io/selected-node: kind-control-plane}
  finalizers: [kubernetes.io/pvc-protection]
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  storageClassName: standard
  volumeMode: Filesystem
  volumeName: foreign
status: {phase: Bound, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: kubernetes, labels: {component: apiserver, provider: kubernetes}}
spec:
  clusterIP: 172.20.0.1
  clusterIPs: [172.20.0.1]
  ports: [{name: https, port: 443, protocol: TCP, targetPort: 6443}]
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
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let class = json!({"metadata": {"name": "standard"}, "provisioner": "example.com/disk"});
    send(&fixture.host, "POST", "/apis/storage.k8s.io/v1/storageclasses", class).await.expect("the class is valid");
    fixture.add_new_host("--node-ports 4 --storage-class standard", "is ready");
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

    check_platform_fields(&fixture, &shop).await;

    let warnings = fixture.apply(POD);
    assert!(warnings.contains("spec.schedulerName: has no effect"), "{warnings}");
    let binding = json!({"metadata": {"name": "notebook"}, "target": {"kind": "Node", "name": "simulated"}});
    let error = send(&shop, "POST", "/api/v1/namespaces/default/pods/notebook/binding", binding).await;
    assert!(error.as_ref().is_err_and(|it| it.contains("the host's scheduler places all Pods")), "{error:?}");
}

/// Applies [`PLATFORM_FIELDS`] before and after the host has bound the claim to another volume.
async fn check_platform_fields(fixture: &Fixture, shop: &Client) {
    const CLAIM: &str = "/api/v1/namespaces/default/persistentvolumeclaims/data";
    let api_service = format!("{SERVICES}/kubernetes");
    // The Service is headless until the host has given it an address.
    let before = eventually(async || {
        let spec = send(shop, "GET", &api_service, Value::Null).await?["spec"].take();
        if spec["clusterIP"] == "None" { Err(spec.to_string()) } else { Ok(spec) }
    })
    .await;
    for _ in 0..2 {
        let warnings = fixture.apply(PLATFORM_FIELDS);
        assert!(warnings.contains("gets none of that volume's data"), "{warnings}");
        assert!(warnings.contains("the platform maintains the Service kubernetes"), "{warnings}");
    }
    let claims = "/api/v1/persistentvolumeclaims";
    let copy = fixture.wait_for_copies(claims, "/spec/storageClassName", json!(["standard"])).await.remove(0);
    assert_eq!(copy["spec"]["volumeName"], Value::Null);

    let metadata = |field: &str| copy["metadata"][field].as_str().expect(field);
    let path = format!("/api/v1/namespaces/{}/persistentvolumeclaims/{}", metadata("namespace"), metadata("name"));
    let status = json!({"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}});
    let bound = json!({"spec": {"volumeName": "own"}, "status": status});
    for path in [path.clone(), format!("{path}/status")] {
        send(&fixture.host, "PATCH", &path, bound.clone()).await.expect("the write succeeds");
    }
    wait_for_text(shop, CLAIM, r#""phase":"Bound""#).await;

    // The API server owns the fields of its Service until the first server-side apply.
    let mut verbs = vec!["apply", "apply --server-side --force-conflicts --selector component=apiserver"];
    verbs.extend(["apply --server-side", "apply --server-side", "replace"]);
    for verb in verbs {
        let warnings = fixture.run_client("KUBECTL", &format!("{verb} -f applied.yaml"), 0);
        assert!(warnings.contains("the platform maintains the Service kubernetes"), "{verb}: {warnings}");
    }
    // The warning says to remove the field.
    fixture.apply(&PLATFORM_FIELDS.replace("  volumeName: foreign\n", ""));
    assert_eq!(send(shop, "GET", CLAIM, Value::Null).await.expect("the claim")["spec"]["volumeName"], "own");
    assert_eq!(send(shop, "GET", &api_service, Value::Null).await.expect("the Service")["spec"], before);
    fixture.wait_for_copies(claims, "/spec/volumeName", json!(["own"])).await;
}

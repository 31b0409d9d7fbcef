//! Certificates and their rotation, checked with openssl, kubectl and the upstream programs.

use std::time::Duration;

use allotment_api::controlplanes::ComponentKind::{ApiServer, ControllerManager, Etcd};
use allotment_api::controlplanes::names;
use allotment_testutil::polling::eventually_within;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::fixture::{PROGRAM_TIMEOUT, Plane, Writer, assets, shell, start};
use crate::controlplanes::commands::allot;
use crate::harness::{
    Server, TestEnv, client, client_from, client_with_token, code, create, embedded_only, retry_forbidden, wait_for,
};

async fn secrets(env: &TestEnv) -> Api<Secret> {
    Api::default_namespaced(client(&env.kubeconfig()).await)
}

fn entry(secret: &Secret, key: &str) -> String {
    String::from_utf8_lossy(&secret.data.as_ref().expect("data")[key].0).into_owned()
}

/// Saves each entry as `SECRET.KEY`. Checks every leaf with openssl, and every kubeconfig with kubectl.
async fn verify_secrets(env: &TestEnv) {
    for secret in secrets(env).await.list(&ListParams::default()).await.expect("a list") {
        for (key, value) in secret.data.iter().flatten() {
            std::fs::write(env.path().join(format!("{}.{key}", secret.name_any())), &value.0).expect("a file");
        }
    }
    let script = r#"
        verify() { openssl verify -x509_strict -CAfile "a-$1.tls.crt" -purpose "$2" "${@:3}"; }
        sed -n 's/.*client-certificate-data: //p' a-kubeconfig.value | base64 -d > a-admin.tls.crt
        verify ca sslserver -verify_hostname kubernetes.default.svc -verify_ip 10.96.0.1 a-apiserver.tls.crt
        verify ca sslclient a-{admin,apiserver-kubelet-client,controller-manager}.tls.crt
        verify proxy sslclient a-proxy-client.tls.crt
        verify etcd sslserver -verify_hostname a-etcd-4.a-etcd.default.svc -verify_ip ::1 a-etcd-{server,peer}.tls.crt
        verify etcd sslclient a-{apiserver-etcd-client,etcd-peer}.tls.crt
        test "$(kubectl --kubeconfig a-kubeconfig.value auth can-i '*' '*')" = yes
        test "$(kubectl --kubeconfig a-controller-manager.value auth can-i '*' '*')" = no
        kubectl --kubeconfig a-controller-manager.value get namespaces"#;
    shell(env, script);
}

/// Returns a token that may write ConfigMaps. It needs the files of [`verify_secrets`].
async fn writer_token(env: &TestEnv, kubeconfig: &str) -> String {
    let script = "
        export KUBECONFIG=a-kubeconfig.value
        kubectl create serviceaccount writer >&2
        kubectl create rolebinding writer --clusterrole cluster-admin --serviceaccount default:writer >&2
        kubectl create token writer";
    let token = shell(env, script).trim().to_owned();
    let maps = Api::<ConfigMap>::default_namespaced(client_with_token(kubeconfig, &token).await);
    retry_forbidden(|| maps.get_opt("any")).await;
    token
}

/// Waits until the API server presents the certificate that is in its Secret.
pub(super) async fn wait_until_served(env: &TestEnv, plane: &Plane) {
    let endpoint = plane.api().get("a").await.expect("an NCP").spec.control_plane_endpoint.expect("an endpoint");
    let expected = entry(&secrets(env).await.get("a-apiserver").await.expect("a Secret"), "tls.crt");
    let script = format!("openssl s_client -connect {endpoint} | openssl x509");
    eventually_within(PROGRAM_TIMEOUT, async || {
        (shell(env, &script) == expected).then_some(()).ok_or("another certificate is served")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd, Kubernetes, kubectl and openssl"]
async fn keys_rotate_under_load_and_across_a_crash() {
    embedded_only!("rotation does not depend on the platform's API server");
    let env = TestEnv::new();
    let server = start(&env, &assets()).await;
    let plane = Plane::create(&env, "a", |_| json!({})).await;
    let old = allot(&env, "cp kubeconfig a --wait", 0, &[]);
    verify_secrets(&env).await;
    let token = writer_token(&env, &old).await;

    // A controller manager that is still starting exits without its API server, and the crash can come before its stop.
    shell(&env, "kubectl --kubeconfig a-kubeconfig.value wait serviceaccount/default --for create --timeout 5m");

    allot(&env, "certs a --rotate ca --timeout 1ms", 1, &["the rotation continues"]);
    let secret = wait_for(&secrets(&env).await, "a-kubeconfig", |secret| entry(secret, "value") != old).await;
    // This kubeconfig trusts both CAs, and has a client certificate from the old one.
    let interim = entry(&secret, "value");
    let writer = Writer::start(client_with_token(&interim, &token).await).await;
    server.kill();
    let _server = start(&env, &assets()).await;
    eventually_within(PROGRAM_TIMEOUT, async || {
        let ncp = plane.api().get("a").await?;
        anyhow::ensure!(!ncp.annotations().contains_key(names::ROTATE), "{:?}", ncp.status);
        Ok(())
    })
    .await;
    writer.assert_nothing_lost().await;
    let manager = plane.component(ControllerManager, |status| status.is_ready()).await;
    let log = std::fs::read_to_string(plane.dir.join("controller-manager-0.log")).unwrap();
    let errors: Vec<_> = log.lines().filter(|line| line.starts_with(['E', 'F'])).collect();
    assert_eq!(manager.common.members[0].last_exit, None, "the controller manager must wait: {errors:#?}");
    assert!(client_from(&old).await.apiserver_version().await.is_err(), "the old CA still signs");
    assert_eq!(code(client_from(&interim).await.list_core_api_versions().await), 401);

    allot(&env, "certs a --rotate sa", 0, &["(2 keys)"]);
    writer.assert_nothing_lost().await;
    verify_secrets(&env).await;
    let new_token = shell(&env, "kubectl --kubeconfig a-kubeconfig.value create token writer");
    assert_ne!(new_token.split('.').next(), token.split('.').next(), "the header names the new key");
    client_with_token(&interim, new_token.trim()).await.list_core_api_versions().await.unwrap();
}

#[tokio::test]
#[ignore = "needs etcd, Kubernetes, kubectl and openssl"]
async fn supplied_ca_signs_and_repairs_leaves_and_then_works_without_its_key() {
    embedded_only!("certificates do not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = start(&env, &assets()).await;
    let script = "
        openssl req -x509 -newkey rsa:2048 -nodes -subj /DC=com/DC=example/CN=own \
            -addext keyUsage=critical,keyCertSign -keyout tls.key -out tls.crt
        kubectl create secret generic a-ca --from-file tls.crt";
    shell(&env, script);
    let (plane, secrets) = (Plane::create(&env, "a", |_| json!({})).await, secrets(&env).await);
    plane.status(|status| status.errors.iter().any(|error| error.contains("a-ca has no tls.key"))).await;
    let patch = async |name: &str, patch: serde_json::Value| {
        secrets.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    };
    patch("a-ca", json!({"stringData": {"tls.key": shell(&env, "cat tls.key")}})).await;
    plane.ready().await;

    let pid = plane.pid(ApiServer, 0);
    patch("a-apiserver", json!({"stringData": {"tls.crt": "corrupted"}})).await;
    wait_for(&secrets, "a-apiserver", |secret| entry(secret, "tls.crt") != "corrupted").await;
    wait_until_served(&env, &plane).await;
    assert_eq!(plane.pid(ApiServer, 0), pid);

    // Without their owner, the leaves count as supplied.
    for name in ["a-kubeconfig", "a-apiserver", "a-apiserver-kubelet-client", "a-controller-manager"] {
        patch(name, json!({"metadata": {"ownerReferences": null}})).await;
    }
    patch("a-ca", json!({"data": {"tls.key": null}})).await;
    allot(&env, "certs a --rotate leaves", 0, &["a-apiserver was not rotated, because it is supplied"]);
    plane.ready().await;
    verify_secrets(&env).await;
    shell(&env, "cmp tls.crt a-ca.tls.crt");

    // Permission to write a Secret must not be enough to run a command on the server's machine.
    let kubeconfig = entry(&secrets.get("a-controller-manager").await.unwrap(), "value");
    let mut with_plugin = json!(kube::config::Kubeconfig::from_yaml(&kubeconfig).unwrap());
    with_plugin["users"][0]["user"] = json!({"exec": {"command": "true"}});
    patch("a-controller-manager", json!({"stringData": {"value": with_plugin.to_string()}})).await;
    plane.component(ControllerManager, |status| status.errors.concat().contains("uses users[].user.exec")).await;
    let mounted = plane.dir.join("volumes/controller-manager/controller-manager/value");
    assert_eq!(std::fs::read_to_string(mounted).unwrap(), kubeconfig);
}

#[tokio::test]
#[ignore = "needs kubectl and openssl"]
async fn unsafe_and_unusable_supplied_certificates_are_reported() {
    embedded_only!("certificates do not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let functions = r#"
        issue() {
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
                -keyout "$1.key" -out "$1.crt" "${@:2}"
        }
        supply() {
            kubectl create secret generic "$1" --from-file "tls.key=$2.key" --from-file tls.crt=<(cat "${@:3}") \
                --dry-run=client -o yaml | kubectl apply -f -
        }"#;
    let run = |script: &str| shell(&env, &format!("{functions}\n{script}"));
    run("issue root; issue other; issue own -CA root.crt -CAkey root.key; supply a-ca own own.crt root.crt");
    let plane = Plane::create(&env, "a", |_| json!({})).await;
    let reports = async |text: &str| plane.status(|status| status.errors.concat().contains(text)).await;
    reports("keep only the intermediate").await;
    run("issue weak -addext keyUsage=digitalSignature; supply a-ca weak weak.crt");
    reports("lacks keyCertSign").await;
    // A bundle of unrelated CAs, as in a rotation, is valid.
    run("supply a-ca own own.crt other.crt");
    plane.ready().await;

    let serve = |name: &str| {
        run(&format!(
            "issue leaf -CA own.crt -CAkey own.key -addext basicConstraints=CA:false -addext 'subjectAltName=DNS:{name}'
            supply a-apiserver leaf leaf.crt"
        ))
    };
    run(r#"kubectl patch secret a-apiserver --type merge -p '{"metadata": {"ownerReferences": null}}'"#);
    serve("localhost");
    reports("lacks the subject alternative name").await;
    serve("*.clusters.allotment.internal");
    plane.ready().await.apiserver_version().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): takes seven minutes"]
async fn no_request_fails_during_ten_renewals() {
    embedded_only!("renewal does not depend on the platform's API server");
    let env = TestEnv::new();
    let flags = ["--controlplane-runtime", "process", "--assets", &assets(), "--leaf-lifetime", "60s"];
    let _server = Server::start_with(&env, &flags).await;
    let plane = Plane::create(&env, "a", |_| json!({})).await;
    let kubeconfig = allot(&env, "cp kubeconfig a --wait", 0, &[]);
    verify_secrets(&env).await;
    let token = writer_token(&env, &kubeconfig).await;
    let pids = || [Etcd, ApiServer].map(|kind| plane.pid(kind, 0));
    let (before, mut certificates) = (pids(), std::collections::BTreeSet::new());
    while certificates.len() <= 10 {
        // A new connection for each request fails as soon as an expired certificate is served.
        let maps = Api::<ConfigMap>::default_namespaced(client_with_token(&kubeconfig, &token).await);
        create(&maps, json!({"metadata": {"generateName": "load-"}})).await;
        certificates.insert(entry(&secrets(&env).await.get("a-apiserver").await.unwrap(), "tls.crt"));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(pids(), before);
}

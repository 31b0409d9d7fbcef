//! Access that an external provider issues itself. The tests act as the provider, using its ServiceAccount.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use allotment_api::reasons::{ConditionType, Verdict};
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider};
use allotment_pki::{Kubeconfig, KubeconfigUser};
use k8s_openapi::ByteString;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Event, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::RoleBinding;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, code, create, create_namespace, is_external, kube_apiserver_in_soak,
    run, wait_for, wait_for_deletion,
};

const FINALIZER: &str = "access.cluster.openmcp.cloud/far";
/// The advertised URL of the provider's cluster. Nothing connects to it.
const SERVER: &str = "https://far.example.com";
/// A provider executable that only sleeps.
const IDLE: &str = "#!/bin/sh\ncase \"$1\" in init) exit 0;; esac\nexec sleep 600\n";

/// A fake provider named `far`.
struct FakeProvider {
    client: Client,
    admin: Client,
}

impl FakeProvider {
    /// Starts a platform with this provider and its healthy Cluster `n/c`.
    async fn start(env: &TestEnv) -> (Server, FakeProvider) {
        let server = if is_external() {
            Server::start(env).await
        } else {
            let dir = env.path().join("providers");
            fs::create_dir_all(&dir).expect("a directory");
            fs::write(dir.join("far.sh"), IDLE).expect("a file");
            for path in [dir.clone(), dir.join("far.sh")] {
                fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
            }
            Server::start_with(env, &["--provider-dir", dir.to_str().expect("text")]).await
        };
        let admin = client(&env.kubeconfig()).await;
        let package = if is_external() { "registry.example.com/far-cluster-provider:v1" } else { "far.sh" };
        let providers = Api::<ClusterProvider>::all(admin.clone());
        create(
            &providers,
            json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider",
            "metadata": {"name": "far"}, "spec": {"package": package}}),
        )
        .await;
        let provider = FakeProvider { client: provider_client(env, &admin).await, admin };
        provider.heartbeat(3600).await;
        let profile = json!({"name": "own", "supportedVersions": [{"version": "1.36.3"}],
            "accessTypes": ["Token", "OIDC"], "accessBy": "Provider"});
        let status = json!({"status": {"profiles": [profile]}});
        let provider_api = Api::<ClusterProvider>::all(provider.client.clone());
        wait_for(&providers, "far", |found| found.status.as_ref().is_some_and(|status| status.ready)).await;
        provider_api
            .patch_status("far", &PatchParams::default(), &Patch::Merge(&status))
            .await
            .expect("the provider can write its status fields");
        create_namespace(&provider.admin, "n").await;
        let clusters = Api::<Cluster>::namespaced(provider.admin.clone(), "n");
        create(
            &clusters,
            json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster", "metadata": {"name": "c"},
            "spec": {"clusterProviderRef": {"name": "far", "profile": "own"}, "kubernetes": {}, "purposes": ["mcp"]}}),
        )
        .await;
        let healthy = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster", "metadata": {"name": "c"},
            "status": {"phase": "Succeeded", "conditions": [{"type": "ClusterHealthy", "status": "True", "reason": "AllGood",
                "message": "", "lastTransitionTime": now(0)}]}});
        let provider_api = Api::<Cluster>::namespaced(provider.client.clone(), "n");
        provider_api
            .patch_status("c", &PatchParams::apply("far"), &Patch::Apply(&healthy))
            .await
            .expect("the provider can write its status fields");
        (server, provider)
    }

    /// Renews the heartbeat Lease for `seconds`. Zero or less writes an expired Lease.
    async fn heartbeat(&self, seconds: i64) {
        let leases = Api::<Lease>::namespaced(self.client.clone(), "allot-system");
        let (renewed, duration) = if seconds > 0 { (0, seconds) } else { (seconds - 1, 1) };
        let renewed = Timestamp::now() + SignedDuration::from_secs(renewed);
        let spec = json!({"spec": {"holderIdentity": "far", "leaseDurationSeconds": duration,
            "renewTime": format!("{renewed:.6}")}});
        let started = tokio::time::Instant::now();
        loop {
            match leases.patch("provider-far", &PatchParams::default(), &Patch::Merge(&spec)).await {
                Ok(_) => return,
                // New RBAC rules take a moment to apply.
                Err(kube::Error::Api(status)) if status.code == 403 && started.elapsed() < TIMEOUT => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(error) => panic!("cannot renew the Lease: {error}"),
            }
        }
    }

    fn access(&self) -> Api<AccessRequest> {
        Api::namespaced(self.admin.clone(), "n")
    }

    async fn request_access(&self, name: &str, type_: &str) {
        create(
            &self.access(),
            json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": "c"}, "type": type_, "permissions": [
                {"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}]}}),
        )
        .await;
    }

    /// Adds the provider's finalizer, fills the Secret and reports the access in the status.
    async fn provide(&self, name: &str, type_: &str) {
        let request = wait_for(&self.access(), name, is_approved).await;
        let provider_api = Api::<AccessRequest>::namespaced(self.client.clone(), "n");
        let mut finalizers = request.finalizers().to_vec();
        if !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
            finalizers.push(FINALIZER.to_owned());
            let patch = json!({"metadata": {"finalizers": finalizers}});
            provider_api
                .patch(name, &PatchParams::default(), &Patch::Merge(&patch))
                .await
                .expect("the provider can change its finalizer");
        }
        let mut data = json!({"kubeconfig": kubeconfig(type_), "host": SERVER, "ca.crt": "ca"});
        // Secret data is base64. Switching to OIDC removes the token.
        let encode = |text: &str| json!(ByteString(text.as_bytes().to_vec()));
        data.as_object_mut().expect("an object").values_mut().for_each(|value| {
            *value = encode(value.as_str().expect("text"));
        });
        match type_ {
            "OIDC" => {
                data["issuer"] = encode("https://issuer.example.com");
                data["clientID"] = encode("far");
                data["token"] = Value::Null;
            }
            _ => data["token"] = encode("a.b.c"),
        }
        let secret_name = request.annotations()["cluster.openmcp.cloud/access-secret"].clone();
        let secrets = Api::<Secret>::namespaced(self.client.clone(), "n");
        let filled = Patch::Merge(json!({ "data": data }));
        let started = tokio::time::Instant::now();
        // New RBAC rules take a moment to apply.
        while let Err(error) = secrets.patch(&secret_name, &PatchParams::default(), &filled).await {
            let early = matches!(&error, kube::Error::Api(status) if status.code == 403) && started.elapsed() < TIMEOUT;
            assert!(early, "cannot update the Secret: {error}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.report(
            &request,
            "True",
            &json!({"type": type_, "secretRef": {"name": secret_name},
            "clusterUID": cluster_uid(&self.admin).await, "notAfter": now(3600)}),
        )
        .await;
    }

    async fn report(&self, request: &AccessRequest, status: &str, access: &Value) {
        let name = request.name_any();
        let patch = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": name},
            "status": {"access": access, "conditions": [{"type": "Provided", "status": status, "reason": "Made", "message": "",
                "observedGeneration": request.metadata.generation, "lastTransitionTime": now(0)}]}});
        let provider_api = Api::<AccessRequest>::namespaced(self.client.clone(), "n");
        provider_api
            .patch_status(&name, &PatchParams::apply("far").force(), &Patch::Apply(&patch))
            .await
            .expect("the provider can write its status fields");
    }

    /// Removes the provider's finalizer.
    async fn finalize(&self, name: &str) {
        let provider_api = Api::<AccessRequest>::namespaced(self.client.clone(), "n");
        let request = provider_api.get(name).await.expect("the object exists");
        let rest: Vec<&String> = request.finalizers().iter().filter(|finalizer| *finalizer != FINALIZER).collect();
        let patch = json!({"metadata": {"finalizers": rest}});
        provider_api
            .patch(name, &PatchParams::default(), &Patch::Merge(&patch))
            .await
            .expect("the provider can change its finalizer");
    }
}

/// Returns the kubeconfig that the provider issues.
fn kubeconfig(type_: &str) -> String {
    let user = match type_ {
        "OIDC" => KubeconfigUser::oidc("https://issuer.example.com", "far", &[]),
        _ => KubeconfigUser::Token("a.b.c".to_owned().into()),
    };
    let (name, ca_pem) = ("far".to_owned(), Some("ca".to_owned()));
    let kubeconfig =
        Kubeconfig { name, server: SERVER.to_owned(), ca_pem, tls_server_name: None, namespace: None, user };
    kubeconfig.to_yaml().to_string()
}

/// Returns a client for the provider's ServiceAccount.
async fn provider_client(env: &TestEnv, admin: &Client) -> Client {
    let accounts = Api::<ServiceAccount>::namespaced(admin.clone(), "allot-system");
    wait_for(&accounts, "provider-far", |_| true).await;
    // This binding is the last RBAC object created for the provider.
    let bindings = Api::<RoleBinding>::namespaced(admin.clone(), "allot-planes");
    wait_for(&bindings, "access-far", |_| true).await;
    let spec = Some(TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() });
    let request = TokenRequest { spec, ..TokenRequest::default() };
    let response = accounts.create_token_request("provider-far", &PostParams::default(), &request).await;
    let token = response.expect("a token").status.and_then(|status| status.token).expect("a token");
    let text = fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let mut kubeconfig = kube::config::Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    for user in &mut kubeconfig.auth_infos {
        user.auth_info = Some(kube::config::AuthInfo { token: Some(token.clone().into()), ..Default::default() });
    }
    client_from(&serde_json::to_string(&kubeconfig).expect("JSON")).await
}

/// Returns the RFC 3339 time `seconds` from now.
fn now(seconds: i64) -> String {
    let at = Timestamp::now().as_second() + seconds;
    Timestamp::from_second(at).expect("a time").to_string()
}

async fn cluster_uid(admin: &Client) -> String {
    let cluster = Api::<Cluster>::namespaced(admin.clone(), "n").get("c").await.expect("the object exists");
    cluster.uid().expect("a UID")
}

fn is_approved(request: &AccessRequest) -> bool {
    let approved = request.status.iter().flat_map(|status| &status.conditions);
    approved.into_iter().any(|condition| {
        condition.type_ == ConditionType::Approved.as_str()
            && condition.status == "True"
            && condition.observed_generation == request.metadata.generation
    })
}

fn has_status(request: &AccessRequest, verdict: Verdict, reason: &str) -> bool {
    request.status.as_ref().is_some_and(|status| {
        status.status == Some(verdict)
            && status.reason == reason
            && status.observed_generation == request.metadata.generation
    })
}

fn is_granted(request: &AccessRequest) -> bool {
    has_status(request, Verdict::Granted, "Success")
}

#[tokio::test]
async fn provider_issues_approved_access_with_minimal_permissions() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (_server, provider) = FakeProvider::start(&env).await;
    provider.request_access("a", "Token").await;
    let pending =
        wait_for(&provider.access(), "a", |request| has_status(request, Verdict::Pending, "NotProvided")).await;
    assert_eq!(pending.labels().get("cluster.openmcp.cloud/access-by").map(String::as_str), Some("far"));
    let provider_api = Api::<AccessRequest>::namespaced(provider.client.clone(), "n");
    wait_for(&provider.access(), "a", is_approved).await;
    for forged in [
        json!({"status": {"status": "Granted"}}),
        json!({"status": {"conditions": []}}),
        json!({"status": {"observedGeneration": 7}}),
    ] {
        let response = provider_api.patch_status("a", &PatchParams::default(), &Patch::Merge(&forged)).await;
        assert_eq!(code(response), 403, "{forged}");
    }
    for foreign in [json!({"spec": {"permissions": []}}), json!({"metadata": {"labels": {"a": "b"}}})] {
        assert_eq!(
            code(provider_api.patch("a", &PatchParams::default(), &Patch::Merge(&foreign)).await),
            403,
            "{foreign}"
        );
    }
    create(&Api::<Secret>::namespaced(provider.admin.clone(), "n"), json!({"metadata": {"name": "unrelated"}})).await;
    let secrets = Api::<Secret>::namespaced(provider.client.clone(), "n");
    assert_eq!(code(secrets.get("unrelated").await), 403, "a provider must not read unrelated Secrets");
    assert_eq!(code(secrets.list(&ListParams::default()).await), 403);
    // The API server would fill this Secret with another ServiceAccount's token.
    let token: Secret = serde_json::from_value(json!({"type": "kubernetes.io/service-account-token", "metadata": {
        "name": "stolen", "annotations": {"kubernetes.io/service-account.name": "default"}}}))
    .expect("a Secret");
    assert_eq!(code(secrets.create(&PostParams::default(), &token).await), 403, "a provider must not create Secrets");

    provider.provide("a", "Token").await;
    wait_for(&provider.access(), "a", is_granted).await;
    let printed = run(&env, &["access", "a", "-n", "n", "--static"]);
    assert!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));

    // A kubeconfig with an arbitrary exec plugin is neither granted nor printed.
    let access = wait_for(&provider.access(), "a", is_granted)
        .await
        .status
        .and_then(|status| status.access)
        .expect("the issued access");
    let exec = kubeconfig("Token").replace("token: a.b.c", "exec: {command: touch, args: [was-run]}");
    let changed = json!({"data": {"kubeconfig": ByteString(exec.into_bytes())}});
    secrets
        .patch(&access.secret_ref.name, &PatchParams::default(), &Patch::Merge(&changed))
        .await
        .expect("the provider can write its Secret");
    let rejected =
        wait_for(&provider.access(), "a", |request| has_status(request, Verdict::Pending, "NotProvided")).await;
    let message = rejected.status.expect("a status").message;
    assert!(message.contains("users[0].user.exec"), "{message}");
    let printed = run(&env, &["access", "a", "-n", "n", "--static"]);
    assert!(!printed.status.success() && printed.stdout.is_empty());
    provider.provide("a", "Token").await;
    wait_for(&provider.access(), "a", is_granted).await;

    // A changed request is approved and provided again.
    let narrower = json!({"spec": {"permissions": []}});
    provider.access().patch("a", &PatchParams::default(), &Patch::Merge(&narrower)).await.expect("patch succeeds");
    wait_for(&provider.access(), "a", |request| has_status(request, Verdict::Pending, "NotProvided")).await;
    provider.provide("a", "Token").await;
    wait_for(&provider.access(), "a", is_granted).await;

    provider.access().delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for(&provider.access(), "a", |request| request.metadata.deletion_timestamp.is_some()).await;
    provider.finalize("a").await;
    wait_for_deletion(&provider.access(), "a").await;
    assert_eq!(
        code(secrets.get("a-kubeconfig").await),
        403,
        "the provider's access to the Secret must end with the AccessRequest"
    );
}

#[tokio::test]
async fn provided_access_must_match_the_requested_type() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (_server, provider) = FakeProvider::start(&env).await;
    provider.request_access("b", "OIDC").await;
    provider.provide("b", "Token").await;
    let pending = wait_for(&provider.access(), "b", |request| {
        request.status.as_ref().is_some_and(|status| status.message.contains("expected OIDC"))
    })
    .await;
    assert!(has_status(&pending, Verdict::Pending, "NotProvided"));
    provider.provide("b", "OIDC").await;
    wait_for(&provider.access(), "b", is_granted).await;
    let printed = run(&env, &["access", "b", "-n", "n"]);
    assert!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
    let rejected = run(&env, &["credential", "b", "-n", "n"]);
    let stderr = String::from_utf8_lossy(&rejected.stderr).into_owned();
    assert!(!rejected.status.success() && stderr.contains("OIDC"), "{stderr}");
}

#[tokio::test]
async fn dead_provider_does_not_block_deletion() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (_server, provider) = FakeProvider::start(&env).await;
    provider.request_access("a", "Token").await;
    provider.provide("a", "Token").await;
    wait_for(&provider.access(), "a", is_granted).await;
    provider.heartbeat(0).await;
    let providers = Api::<ClusterProvider>::all(provider.admin.clone());
    wait_for(&providers, "far", |found| found.status.as_ref().is_some_and(|status| status.reason == "HeartbeatMissed"))
        .await;
    let request = provider.access().get("a").await.expect("the object exists");
    assert!(is_granted(&request), "a missed heartbeat must not revoke access");
    provider.access().delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&provider.access(), "a").await;
    let secrets = Api::<Secret>::namespaced(provider.admin.clone(), "n");
    wait_for_deletion(&secrets, "a-kubeconfig").await;
    let clusters = Api::<Cluster>::namespaced(provider.admin.clone(), "n");
    wait_for(&clusters, "c", |cluster| {
        let leftovers = cluster.status.iter().flat_map(|status| &status.leftovers);
        leftovers.into_iter().any(|leftover| leftover.access_request == "n/a" && leftover.not_after.is_some())
    })
    .await;
    let events =
        Api::<Event>::namespaced(provider.admin.clone(), "n").list(&ListParams::default()).await.expect("events");
    let event = events.items.iter().find(|event| event.reason.as_deref() == Some("LeftBehind")).expect("an Event");
    assert!(event.message.as_deref().is_some_and(|text| text.contains("\"far\"")), "{event:?}");
}

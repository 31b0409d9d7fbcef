//! `allot host`, `--pods` and the views of virtual clusters.
//!
//! A logical cluster is the host. Where a test needs a ready host, it writes the host's status itself, and the provider
//! `existing` publishes the profile.

use allotment_api::hosts::{self, HostConfig};
use allotment_api::names::{API_VERSION, FORCE_DELETE, HOST_USAGE, PLANES_NAMESPACE};
use allotment_api::requests::{Cluster, ClusterProvider, ExistingConfig};
use allotment_api::traits::{ADMINISTRATORS_ONLY, COMPUTE, VIRTUAL};
use allotment_controllers::providers::host_role;
use allotment_fields::Fields as _;
use k8s_openapi::api::core::v1::{Node, Secret};
use k8s_openapi::api::networking::v1::IngressClass;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::config::{AuthInfo, Kubeconfig};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create, create_namespace, embedded_only, external_only,
    is_external, kube_apiserver_in_soak, retry_forbidden, wait_for,
};
use crate::monitoring::{token_with_role, wait_for_lines};
use crate::permissions::restricted_kubeconfig;

pub(crate) struct Fixture {
    _server: Server,
    admin: Client,
    hosts: Api<HostConfig>,
    pub(crate) env: TestEnv,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        Fixture::with_flags(&[]).await
    }

    async fn with_flags(flags: &[&str]) -> Self {
        let env = TestEnv::new();
        let server = Server::start_with(&env, flags).await;
        let admin = client(&env.kubeconfig()).await;
        let hosts = Api::<HostConfig>::all(admin.clone());
        Fixture { _server: server, admin, hosts, env }
    }

    #[track_caller]
    pub(crate) fn check(&self, line: &str, code: i32, expect: &str) -> String {
        self.check_as("kubeconfig", line, code, expect)
    }

    #[track_caller]
    fn check_as(&self, kubeconfig: &str, line: &str, code: i32, expect: &str) -> String {
        let mut command = allot(&self.env);
        command.current_dir(self.env.path()).env("KUBECONFIG", self.env.path().join(kubeconfig));
        check_command(&mut command, line, code, expect)
    }

    /// Creates the host `lab`, whose provider is `existing`, so that only the test writes its status. It has one Cluster.
    pub(crate) async fn create_host(&self, traits: &[&str]) {
        let spec = json!({"providerRef": "existing", "host": {"kubeconfigRef": {"name": "none"}}, "maxClusters": 9});
        create(&self.hosts, json!({"metadata": {"name": "lab"}, "spec": spec})).await;
        let kubeconfig = self.check("create cluster imported --static --write-kubeconfig -", 0, "Created");
        let secret = json!({"metadata": {"name": "imported"}, "stringData": {"kubeconfig": kubeconfig}});
        create(&Api::<Secret>::namespaced(self.admin.clone(), PLANES_NAMESPACE), secret).await;
        let spec = json!({"providerRef": "existing", "kubeconfigRef": {"name": "imported"}, "traits": traits});
        create(&Api::<ExistingConfig>::all(self.admin.clone()), json!({"metadata": {"name": "lab"}, "spec": spec}))
            .await;
        let providers = Api::<ClusterProvider>::all(self.admin.clone());
        create(&providers, json!({"metadata": {"name": "existing"}, "spec": {"package": "builtin:existing"}})).await;
        wait_for(&providers, "existing", |it| it.status.as_ref().is_some_and(|status| status.profiles.len() == 1))
            .await;
    }

    /// Reports the checks of a generation. `failed` are the conditions that are false.
    pub(crate) async fn report(&self, generation: i64, failed: &[&str]) {
        let conditions = ["Ready", "Connected", "PlatformReachable", "NetworkIsolated"].map(|kind| {
            let (status, reason) = if failed.contains(&kind) { ("False", "ProbeFailed") } else { ("True", "Passed") };
            json!({"type": kind, "status": status, "reason": reason, "message": format!("repair {kind}"),
                "observedGeneration": generation, "lastTransitionTime": "2027-01-01T00:00:00Z"})
        });
        let patch = Patch::Merge(json!({"status": {"conditions": conditions}}));
        self.hosts.patch_status("lab", &PatchParams::default(), &patch).await.expect("the write succeeds");
    }

    async fn cluster_of(&self, request: &str) -> String {
        let clusters = Api::<Cluster>::default_namespaced(self.admin.clone());
        let all = clusters.list(&ListParams::default()).await.expect("the read succeeds").items;
        all.iter().find(|cluster| cluster.spec.tenants[0].name == request).expect(request).name_any()
    }

    /// Records three Pods on a request's Cluster, and returns its name.
    pub(crate) async fn report_usage(&self, request: &str) -> String {
        let usage = json!({"hard": {"pods": "50", "requests.cpu": "8"}, "used": {"pods": "3", "requests.cpu": "30m"}});
        let annotations = json!({HOST_USAGE: usage.to_string()});
        let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
        let (clusters, name) = (Api::<Cluster>::default_namespaced(self.admin.clone()), self.cluster_of(request).await);
        clusters.patch(&name, &PatchParams::default(), &patch).await.expect("the write succeeds");
        name
    }

    async fn stored_kubeconfig(&self) -> Option<String> {
        let secrets = Api::<Secret>::namespaced(self.admin.clone(), PLANES_NAMESPACE);
        let secret = secrets.get_opt("virtual-host-lab").await.expect("the read succeeds")?;
        String::from_utf8(secret.data?.remove("kubeconfig")?.0).ok()
    }
}

#[test]
fn add_never_picks_a_context_and_a_dry_run_needs_no_platform() {
    let env = TestEnv::new();
    let authority = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat/v0.2/data/pki/ca.crt");
    let server = format!("https://127.0.0.1:{}", allotment_testkit::ports::unused::<1>().expect("a port")[0]);
    let context = |name: &str| json!({"name": name, "context": {"cluster": name}});
    let file = json!({"current-context": "a", "contexts": [context("a"), context("insecure")], "clusters": [
        {"name": "a", "cluster": {"server": server, "certificate-authority": authority}},
        {"name": "insecure", "cluster": {"server": server, "insecure-skip-tls-verify": true}}]});
    std::fs::write(env.path().join("file"), file.to_string()).expect("a file");
    let check = |line: &str, code, expect: &str| {
        let mut command = allot(&env);
        check_command(command.current_dir(env.path()).env("KUBECONFIG", "file"), line, code, expect)
    };
    check("create host lab", 64, "--host-kubeconfig");
    check("create host lab --host-kubeconfig file", 1, "--host-context; the kubeconfig file has a, insecure");
    check("create host lab --host-kubeconfig file --host-context typo", 1, "has a, insecure");
    check("create host lab --host-kubeconfig missing", 1, "cannot read the host's kubeconfig");
    check("create host lab --host-kubeconfig file --host-context insecure", 1, "has no CA");
    let manifests =
        check("create host lab --host-kubeconfig file --host-context a --dry-run", 0, "Nothing was changed");
    assert_eq!(manifests, check("delete host --print-role", 0, "kind: ClusterRoleBinding"));
}

#[tokio::test]
async fn add_stores_only_the_narrow_credential_and_remove_deletes_it() {
    let fixture = Fixture::new().await;
    fixture.check("create cluster dev --pods", 2, "run `allot create host NAME --host-kubeconfig FILE`");
    // This kubeconfig has an exec plugin.
    fixture.check("create cluster one --write-kubeconfig one", 0, "NAME --pods`");
    fixture.check(
        "create host lab --host-kubeconfig one --storage-class a --timeout 30s",
        1,
        "allot-syncer\nwarning: the host has no StorageClass a",
    );
    let host = fixture.hosts.get("lab").await.expect("the host exists");
    assert_eq!((host.spec.provider_ref.as_str(), host.spec.storage_classes), ("virtual", vec!["a".to_owned()]));
    let provider =
        Api::<ClusterProvider>::all(fixture.admin.clone()).get("virtual").await.expect("the provider exists");
    assert_eq!(provider.spec.package, hosts::PACKAGE);

    let stored = fixture.stored_kubeconfig().await.expect("a kubeconfig");
    assert!(allotment_controllers::providers::untrusted_client(&stored).is_ok());
    let (syncer, all) = (client_from(&stored).await, ListParams::default());
    let nodes = Api::<Node>::all(syncer.clone());
    retry_forbidden(|| nodes.list(&all)).await;
    assert_eq!(code(Api::<Secret>::all(syncer).list(&all).await), 403);

    fixture.check("create host other --cluster missing", 1, "Cluster default/missing does not exist");
    // The provider installs its role on one of the platform's Clusters, and then finds that it has no nodes.
    fixture.check("create cluster two", 0, "Created");
    fixture.check(&format!("create host own --cluster {}", fixture.cluster_of("two").await), 1, "NoNodes");
    fixture.check("delete host own", 0, "");
    fixture.check("delete host lab", 0, "--print-role | kubectl");
    assert_eq!(fixture.stored_kubeconfig().await, None);
    fixture.check("delete host lab", 0, "does not exist");
    fixture.check("get hosts", 0, "No hosts found");
}

#[tokio::test]
async fn host_with_clusters_can_be_changed_but_not_replaced_or_removed() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    for name in ["one", "two"] {
        fixture.check(&format!("create cluster {name} --write-kubeconfig {name}"), 0, "Created");
    }
    fixture.create_host(&[COMPUTE, VIRTUAL]).await;
    fixture.report(2, &["Ready", "PlatformReachable"]).await;
    let failed = "Check PlatformReachable failed: repair PlatformReachable";
    fixture.check("create host lab --host-kubeconfig one --dns-image dns:1 --timeout 1m", 1, failed);
    fixture.report(3, &["NetworkIsolated"]).await;
    fixture.check("create host lab --allow-unisolated", 0, "Host lab is ready");

    fixture.check("create cluster plain", 0, "runs no Pods");
    fixture.check("create cluster dev -p workload", 0, "role cluster-admin");
    let hosts: Value = serde_json::from_str(&fixture.check("get hosts -o json", 0, "")).expect("JSON");
    assert_eq!((&hosts[0]["clusters"], &hosts[0]["checks"][2]["passed"]), (&json!(1), &json!(false)));

    let stored = fixture.stored_kubeconfig().await;
    let mut again = allot(&fixture.env);
    again.current_dir(fixture.env.path()).env("KUBECONFIG", fixture.env.kubeconfig());
    let line = "create host lab --host-kubeconfig one --timeout 1m";
    let again = tokio::task::spawn_blocking(move || check_command(&mut again, line, 0, "Host lab is ready"));
    let is_reset = |host: &HostConfig| host.status.as_ref().is_some_and(|status| status.conditions.len() == 3);
    assert!(
        wait_for(&fixture.hosts, "lab", is_reset).await.annotations().contains_key("allotment.dev/check-requested-at")
    );
    fixture.report(3, &["NetworkIsolated"]).await;
    again.await.expect("the command waits for the new result");
    fixture.check("create host lab --host-kubeconfig two", 1, "is not known to be the same cluster");
    fixture.check("delete host lab", 1, "allot delete cluster dev -n default");
    fixture.check("delete host lab --kubeconfig kubeconfig", 1, "allot --kubeconfig=kubeconfig delete cluster dev");
    let spec = fixture.hosts.get("lab").await.expect("the host exists").spec;
    assert_eq!((spec.dns_image.as_deref(), spec.max_clusters, spec.allow_unisolated), (Some("dns:1"), Some(9), true));
    assert!(fixture.stored_kubeconfig().await == stored);
    let secrets = Api::<Secret>::namespaced(fixture.admin.clone(), PLANES_NAMESPACE);
    assert_eq!(code(secrets.delete("virtual-host-lab", &DeleteParams::default()).await), 403, "the host is in use");
    let force = Patch::Merge(json!({"metadata": {"annotations": {FORCE_DELETE: "true"}}}));
    secrets.patch("virtual-host-lab", &PatchParams::default(), &force).await.expect("the Secret exists");
    secrets.delete("virtual-host-lab", &DeleteParams::default()).await.expect("the Secret exists");
    fixture.check("create host lab --host-kubeconfig two", 1, "is not known to be the same cluster");
    fixture.check(
        "create host lab --host-kubeconfig one --timeout 6s",
        1,
        "timed out after 6.0 s: waiting for the check",
    );
    assert!(fixture.stored_kubeconfig().await == stored);
    fixture.report(3, &["NetworkIsolated"]).await;

    fixture.report_usage("dev").await;
    for (line, expect) in [
        ("top", "3 Pods in 1 virtual cluster"),
        ("top hosts", "1/9"),
        ("get hosts", "1/9"),
        ("get clusters", "3/50"),
        ("tree", "Host lab Ready (1 cluster; NetworkIsolated failed)"),
        ("tree", "Ready (pods 3/50)"),
        ("explain cluster dev", "pods 3/50, requests.cpu 30m/8"),
        ("explain cluster dev", "host       lab (Ready)"),
    ] {
        fixture.check(line, 0, expect);
    }

    let to_cluster = format!("create host lab --cluster {}", fixture.cluster_of("two").await);
    fixture.check(&to_cluster, 1, "is not known to be the same cluster");
    fixture.check("delete cluster dev", 0, "Deleted");
    fixture.report(4, &[]).await;
    fixture.check(&to_cluster, 0, "Host lab is ready");
    assert_eq!(fixture.stored_kubeconfig().await, None);
}

#[tokio::test]
async fn unisolated_host_denies_tenants_on_every_path() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    create_namespace(&fixture.admin, "team").await;
    let rules = json!([{"apiGroups": ["cluster.openmcp.cloud"], "resources": ["*"], "verbs": ["*"]}]);
    let kubeconfig = restricted_kubeconfig(&fixture.env, &fixture.admin, "team", rules).await;
    let tenant = client(kubeconfig.as_ref()).await;
    let (clusters, all) = (Api::<Cluster>::namespaced(tenant.clone(), "team"), ListParams::default());
    retry_forbidden(|| clusters.list(&all)).await;
    fixture.check_as(&kubeconfig, "create cluster dev -n team --pods", 2, "Ask an administrator of the platform");
    fixture.check_as(&kubeconfig, "create host lab --cluster any", 1, "ask an administrator");

    fixture.create_host(&[COMPUTE, VIRTUAL, ADMINISTRATORS_ONLY]).await;
    fixture.report(1, &["NetworkIsolated"]).await;
    fixture.check_as(&kubeconfig, "create cluster dev -n team --pods", 2, "set spec.allowUnisolated");
    fixture.check_as(&kubeconfig, "explain cluster --dry-run -n team -p mcp --pods", 0, "set spec.allowUnisolated");
    fixture.check("explain cluster dev -n team", 0, "Host lab serves only administrators: repair NetworkIsolated");

    fixture.check("create cluster own --pods", 0, "Created");

    for (client, provider, profile, dedicated, expect) in [
        (&tenant, "existing", "lab", true, "serves only administrators"),
        (&tenant, "virtual", "later", true, "has no ready host"),
        (&tenant, "local", "local", true, "created"),
        (&fixture.admin, "existing", "lab", true, "created"),
        (&fixture.admin, "existing", "lab", false, "a virtual cluster has one tenant"),
    ] {
        let spec = json!({"clusterProviderRef": {"name": provider, "profile": profile}, "dedicated": dedicated});
        let cluster =
            json!({"apiVersion": API_VERSION, "kind": "Cluster", "metadata": {"name": "direct"}, "spec": spec});
        let (cluster, params) =
            (serde_json::from_value(cluster).expect("a Cluster"), PostParams { dry_run: true, field_manager: None });
        let created = Api::<Cluster>::namespaced(client.clone(), "team").create(&params, &cluster).await;
        let outcome = created.map_or_else(|error| error.to_string(), |_| "created".to_owned());
        assert!(outcome.starts_with("created") == (expect == "created") && outcome.contains(expect), "{outcome}");
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn controllers_create_the_in_cluster_host() {
    external_only!("only `allot controllers` has the flag");
    let flags = ["--in-cluster-host", "--in-cluster-host-flag=--domain=apps.example.com"];
    let fixture = Fixture::with_flags(&flags).await;
    let host = wait_for(&fixture.hosts, "in-cluster", |host| host.spec.host.in_cluster).await;
    let provider = Api::<ClusterProvider>::all(fixture.admin.clone()).get(&host.spec.provider_ref).await;
    assert_eq!(provider.expect("the provider exists").spec.package, hosts::PACKAGE);

    // The ingress controller is installed after the platform.
    let metadata = json!({"name": "late", "annotations": {"meta.helm.sh/release-namespace": "proxies"}});
    let class = json!({"metadata": metadata, "spec": {"controller": "example.com/proxy"}});
    create(&Api::<IngressClass>::all(fixture.admin.clone()), class).await;
    let role = host_role::objects().into_iter().find(|it| it.text("kind") == "ClusterRole").expect("a role");
    let role: Value = serde_json::from_str(&role.to_string()).expect("JSON");
    let role = create(&Api::<ClusterRole>::all(fixture.admin.clone()), role).await;
    let binding = json!({"metadata": {"name": "host"}, "roleRef": {"kind": "ClusterRole", "name": role.name_any()},
        "subjects": [{"kind": "ServiceAccount", "name": "allot-controllers", "namespace": "allot-system"}]});
    create(&Api::<ClusterRoleBinding>::all(fixture.admin.clone()), binding).await;

    let host = wait_for(&fixture.hosts, "in-cluster", |host| host.spec.ingress.is_some()).await;
    let ingress = json!(host.spec.ingress);
    assert_eq!(ingress["domain"], "apps.example.com");
    assert_eq!([&ingress["classes"], &ingress["namespaces"]], [&json!(["late"]), &json!(["proxies"])]);
}

#[tokio::test]
async fn empty_shared_service_withdraws_the_others() {
    embedded_only!("the CLI behaves the same in both modes");
    let fixture = Fixture::new().await;
    let kept = json!({"namespace": "data", "name": "db", "requestNamespaces": ["shop"]});
    let spec = json!({"providerRef": "virtual", "host": {"kubeconfigRef": {"name": "none"}},
        "sharedServices": [kept, {"namespace": "data", "name": "cache"}]});
    create(&fixture.hosts, json!({"metadata": {"name": "lab"}, "spec": spec})).await;

    fixture.check("create host lab --shared-service= --shared-service=data/db", 1, "host lab is not ready");
    let host = fixture.hosts.get("lab").await.expect("the host");
    assert_eq!(json!(host.spec.shared_services), json!([kept]));
}

#[tokio::test]
async fn person_on_call_sees_a_failed_host_and_no_secret() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.create_host(&[VIRTUAL, COMPUTE]).await;
    fixture.report(1, &["Ready", "Connected"]).await;
    fixture.check("create team shop", 0, "shop");
    fixture.check("create cluster web -n garden-shop --write-kubeconfig web.kubeconfig", 0, "Created");

    let admin = std::fs::read_to_string(fixture.env.kubeconfig()).expect("the kubeconfig");
    for (name, role) in [("viewer", "view"), ("on-call", "allotment:on-call")] {
        let token = token_with_role(&fixture.admin, name, role).await;
        let mut config = Kubeconfig::from_yaml(&admin).expect("a kubeconfig");
        config.auth_infos[0].auth_info = Some(AuthInfo { token: Some(token.into()), ..AuthInfo::default() });
        std::fs::write(fixture.env.path().join(name), json!(config).to_string()).expect("writable");
    }
    let on_call = client(&fixture.env.path().join("on-call")).await;
    retry_forbidden(async || Api::<HostConfig>::all(on_call.clone()).get("lab").await).await;

    fixture.check_as("viewer", "top teams", 0, "You may not list the teams");
    for (line, code, expect) in [
        ("get hosts", 0, "ProbeFailed"),
        ("top teams", 0, "shop"),
        ("get clusters -A", 0, "garden-shop"),
        ("explain cluster web -n garden-shop", 0, "web"),
        ("top", 0, "mcp"),
        ("doctor", 1, "repair Connected"),
        ("access web -n garden-shop", 1, "forbidden"),
        ("delete cluster web -n garden-shop --yes", 1, "forbidden"),
    ] {
        let output = fixture.check_as("on-call", line, code, expect);
        assert!(!output.contains("cannot list"), "{line}: {output}");
    }
    assert_eq!(code(Api::<Secret>::all(on_call.clone()).list(&ListParams::default()).await), 403);
    if !is_external() {
        wait_for_lines(&on_call, &["allot_failed_hosts 1", "allot_full_hosts 0"]).await;
    }
}

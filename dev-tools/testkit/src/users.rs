//! Creates users of a platform, and their clusters and access.

use allotment_fields::Fields as _;
use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::caller::{Caller, decode};

const GROUP: &str = "cluster.openmcp.cloud";

/// A user with the role `edit` in the platform namespace that has its name.
#[derive(Debug)]
pub(crate) struct User {
    pub(crate) name: &'static str,
    pub(crate) platform: Caller,
    /// Its namespace in the `workload` cluster.
    pub(crate) shared: Caller,
    /// Its own clusters, as `cluster-admin`.
    pub(crate) dedicated: Vec<Caller>,
}

/// A granted AccessRequest.
pub(crate) struct Access {
    pub(crate) path: String,
    pub(crate) caller: Caller,
}

impl User {
    pub(crate) async fn create(admin: &Caller, name: &'static str, clusters: usize) -> Result<User> {
        let platform = create_identity(admin, name).await?;
        let everything = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
        let mut dedicated = Vec::new();
        for index in 0..clusters {
            let request = format!("own-{index}");
            request_cluster(&platform, &request, json!({"purposes": ["mcp"]})).await?;
            dedicated.push(grant(&platform, &request, json!({"rules": everything})).await?.caller);
        }
        let namespace = format!("{name}-app");
        request_cluster(&platform, "shared", json!({"purposes": ["workload"], "prefix": format!("{name}-")})).await?;
        let shared = grant(&platform, "shared", json!({"namespace": namespace, "rules": everything})).await?.caller;
        Ok(User { name, platform, shared: shared.in_namespace(&namespace), dedicated })
    }

    /// Lets the administrator grant this user one more identity in each of its clusters.
    pub(crate) async fn grant_more_access(&self, admin: &Caller) -> Result<Vec<Access>> {
        let admin = admin.clone().in_namespace(self.name);
        let rules = json!([{"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["list"]}]);
        let dedicated = self.dedicated.iter().enumerate().map(|(index, cluster)| (format!("own-{index}"), cluster));
        let clusters = dedicated.chain([("shared".to_owned(), &self.shared)]);
        try_join_all(clusters.map(async |(request, cluster)| {
            let access = grant(&admin, &request, json!({"namespace": cluster.namespace, "rules": rules})).await?;
            Ok(Access { caller: access.caller.in_namespace(&cluster.namespace), ..access })
        }))
        .await
    }

    pub(crate) fn cluster_requests(&self) -> String {
        cluster_requests(&self.platform)
    }

    pub(crate) fn access_requests(&self) -> String {
        access_requests(&self.platform)
    }
}

/// Creates a ClusterRequest in the caller's namespace, and waits until it is ready.
pub(crate) async fn request_cluster(platform: &Caller, name: &str, spec: Value) -> Result<()> {
    let path = cluster_requests(platform);
    platform.expect("POST", &path, Some(&cluster_request(json!({"name": name}), spec))).await?;
    platform.wait_for(&format!("{path}/{name}"), |_, request| is_ready(request)).await.map(drop)
}

pub(crate) fn is_ready(request: &Value) -> bool {
    let mut conditions = request["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

pub(crate) fn cluster_request(metadata: Value, spec: Value) -> Value {
    json!({"apiVersion": format!("{GROUP}/v1alpha1"), "kind": "ClusterRequest", "metadata": metadata, "spec": spec})
}

fn can_request_clusters(role: &Value) -> bool {
    let allows =
        |rule: &Value| rule.texts("resources").contains(&"clusterrequests") && rule.texts("verbs").contains(&"create");
    role.list("rules").iter().any(allows)
}

async fn create_identity(admin: &Caller, name: &str) -> Result<Caller> {
    // On an external API server, `edit` gains the platform's rules a moment after the platform has started.
    admin
        .wait_for("/apis/rbac.authorization.k8s.io/v1/clusterroles/edit", |_, role| can_request_clusters(role))
        .await?;

    let admin = admin.clone().in_namespace(name);
    let named = json!({"metadata": {"name": name}});
    admin.expect("POST", "/api/v1/namespaces", Some(&named)).await?;
    admin.expect("POST", &admin.core("serviceaccounts"), Some(&named)).await?;
    let binding = json!({
        "metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": name}],
    });
    let bindings = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{name}/rolebindings");
    admin.expect("POST", &bindings, Some(&binding)).await?;
    let request = json!({"spec": {"expirationSeconds": 36_000}});
    let response = admin.expect("POST", &admin.core(&format!("serviceaccounts/{name}/token")), Some(&request)).await?;
    let user = admin.with_token(response["status"]["token"].as_str().context("the TokenRequest has no token")?)?;
    user.wait_for(&cluster_requests(&user), |status, _| status == 200).await?;
    Ok(user)
}

pub(crate) async fn grant(platform: &Caller, request: &str, permission: Value) -> Result<Access> {
    let access = json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "AccessRequest", "metadata": {"generateName": "access-"},
        "spec": {"requestRef": {"name": request}, "permissions": [permission]},
    });
    let created = platform.expect("POST", &access_requests(platform), Some(&access)).await?;
    let name = created["metadata"]["name"].as_str().context("the AccessRequest has no name")?;
    let path = format!("{}/{name}", access_requests(platform));
    let secret_of = |access: &Value| Some(access.pointer("/status/access/secretRef/name")?.as_str()?.to_owned());
    let granted = platform.wait_for(&path, |_, access| secret_of(access).is_some()).await?;
    let secret = platform.core(&format!("secrets/{}", secret_of(&granted).unwrap_or_default()));
    let kubeconfig = decode(&platform.expect("GET", &secret, None).await?["data"]["kubeconfig"])?;
    Ok(Access { path, caller: Caller::from_kubeconfig(std::str::from_utf8(&kubeconfig)?)? })
}

fn cluster_requests(platform: &Caller) -> String {
    format!("/apis/{GROUP}/v1alpha1/namespaces/{}/clusterrequests", platform.namespace)
}

fn access_requests(platform: &Caller) -> String {
    format!("/apis/{GROUP}/v1/namespaces/{}/accessrequests", platform.namespace)
}

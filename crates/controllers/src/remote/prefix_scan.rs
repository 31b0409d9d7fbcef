//! Scans the cluster-scoped objects of a target cluster for the prefixes of new and former tenants.
//!
//! # Guarantees
//! - The scan covers everything that the cluster's API server stores. Unavailable aggregated APIs are skipped: they
//!   hold no namespaces, roles or ServiceAccounts, and must not block access.
//! - APIServices that the server generates for CRD versions are ignored, because no user chose their names.
//! - The RoleBindings in tenants' namespaces are not read. They can name anyone, and would let one tenant block others.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::TENANT;
use allotment_core::access::released::account_namespace;
use allotment_core::requests::owns;
use allotment_framework::{is_not_found, redacted_error};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding};
use kube::api::{ApiResource, ListParams, PartialObjectMeta};
use kube::core::DynamicObject;
use kube::{Api, Client, ResourceExt};
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::debug;

const PAGE_SIZE: u32 = 500;
/// Maximum number of concurrent lists of bindings, so that hundreds of namespaces fit in the scan's timeout.
const MAX_LISTS: usize = 16;
/// The API group of APIServices.
const REGISTRATION: &str = "apiregistration.k8s.io";
/// The label on APIServices that the API server generates.
const AUTOMANAGED: &str = "kube-aggregator.kubernetes.io/automanaged";
const CLUSTER_SCOPE: &str = "Cluster";

/// A cluster-scoped object.
pub(super) struct ScannedObject<'a> {
    pub(super) resource: &'a ApiResource,
    pub(super) name: &'a str,
    pub(super) object: &'a PartialObjectMeta<DynamicObject>,
}

/// An object whose name or subjects use a tenant's prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PrefixConflict {
    pub(crate) kind: String,
    pub(crate) name: String,
}

/// Finds an object that a tenant would gain with `prefix`, and that is not labelled with the `tenant` UID.
///
/// That is a cluster-scoped object with the prefix, or a role binding for the ServiceAccounts of such a namespace.
/// `others` are the prefixes of the other tenants.
pub(crate) async fn find_prefix_conflict(
    cluster: &Client,
    prefix: &str,
    tenant: &str,
    others: &BTreeSet<String>,
) -> Result<Option<PrefixConflict>, kube::Error> {
    let all = Api::all_with(cluster.clone(), &ApiResource::erase::<ClusterRoleBinding>(&()));
    let mut found = None;
    let mut bindings = vec![all];
    scan(cluster, |ScannedObject { resource, name, object }| {
        if name.starts_with(prefix) {
            let is_own = object.labels().get(TENANT).is_some_and(|uid| uid == tenant);
            found = (!is_own).then(|| PrefixConflict { kind: resource.kind.clone(), name: (*name).to_owned() });
        } else if resource.group.is_empty() && resource.kind == "Namespace" && !others.iter().any(|it| owns(it, name)) {
            bindings.push(Api::namespaced_with(cluster.clone(), name, &ApiResource::erase::<RoleBinding>(&())));
        }
        found.is_none()
    })
    .await?;
    let mut searches = stream::iter(bindings).map(|api| find_binding(api, prefix, tenant)).buffered(MAX_LISTS);
    while found.is_none()
        && let Some(result) = searches.try_next().await?
    {
        found = result;
    }
    Ok(found)
}

async fn find_binding(api: Api<DynamicObject>, prefix: &str, tenant: &str) -> kube::Result<Option<PrefixConflict>> {
    let mut params = ListParams::default().labels(&format!("{TENANT}!={tenant}")).limit(PAGE_SIZE);
    loop {
        let page = api.list(&params).await?;
        if let Some(binding) = page.iter().find(|binding| binds_prefix(&json!(binding), prefix)) {
            let (kind, name) = match binding.namespace() {
                Some(namespace) => ("RoleBinding", format!("{namespace}/{}", binding.name_any())),
                None => ("ClusterRoleBinding", binding.name_any()),
            };
            return Ok(Some(PrefixConflict { kind: kind.to_owned(), name }));
        }
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(None);
        }
    }
}

fn binds_prefix(binding: &Value, prefix: &str) -> bool {
    let subjects = binding["subjects"].as_array().into_iter().flatten();
    subjects.filter_map(|subject| account_namespace(subject, binding)).any(|namespace| namespace.starts_with(prefix))
}

/// Returns the prefixes that no cluster-scoped object uses.
pub(crate) async fn unused_prefixes(
    cluster: &Client,
    prefixes: BTreeSet<String>,
) -> Result<BTreeSet<String>, kube::Error> {
    let mut free = prefixes;
    scan(cluster, |object| {
        free.retain(|prefix| !object.name.starts_with(prefix.as_str()));
        !free.is_empty()
    })
    .await?;
    Ok(free)
}

/// Visits every cluster-scoped object until `visit` returns false.
pub(super) async fn scan(
    cluster: &Client,
    mut visit: impl FnMut(&ScannedObject<'_>) -> bool,
) -> Result<(), kube::Error> {
    let aggregated = aggregated_apis(cluster).await?;
    for resource in resources(cluster, CLUSTER_SCOPE).await? {
        let objects = Api::<DynamicObject>::all_with(cluster.clone(), &resource);
        let mut pages = std::pin::pin!(pages(&objects));
        loop {
            let page = match pages.try_next().await {
                Ok(Some(page)) => page,
                Ok(None) => break,
                Err(error) if aggregated.contains(&resource.api_version) => {
                    let error = redacted_error(&error);
                    debug!(resource.api_version, error, "skipping an unavailable aggregated API");
                    break;
                }
                // The resource was removed after discovery.
                Err(error) if is_not_found(&error) => break,
                Err(error) => return Err(error),
            };
            for object in &page {
                let name = object.name_any();
                let labels = object.labels();
                if resource.group == REGISTRATION && labels.contains_key(AUTOMANAGED) {
                    continue;
                }
                if !visit(&ScannedObject { resource: &resource, name: &name, object }) {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// Discovers each listable resource of a scope once. All versions of a group are searched, because the newest can
/// lack some resources.
pub(super) async fn resources(cluster: &Client, scope: &str) -> Result<Vec<ApiResource>, kube::Error> {
    let (core, named) =
        futures::future::try_join(cluster.list_core_api_versions_aggregated(), cluster.list_api_groups_aggregated())
            .await?;
    let mut found = BTreeMap::new();
    for group in core.items.into_iter().chain(named.items) {
        let name = group.metadata.and_then(|metadata| metadata.name).unwrap_or_default();
        for version in group.versions {
            let number = version.version.unwrap_or_default();
            for resource in version.resources {
                let listable = resource.verbs.iter().any(|verb| verb == "list");
                let (Some(plural), Some(kind)) = (resource.resource, resource.response_kind) else { continue };
                if !listable || resource.scope.as_deref() != Some(scope) {
                    continue;
                }
                found.entry((name.clone(), plural.clone())).or_insert_with(|| ApiResource {
                    group: name.clone(),
                    version: number.clone(),
                    api_version: if name.is_empty() { number.clone() } else { format!("{name}/{number}") },
                    kind: kind.kind.clone().unwrap_or_default(),
                    plural,
                });
            }
        }
    }
    Ok(found.into_values().collect())
}

#[derive(Clone, Debug, Deserialize)]
struct ApiService {
    spec: ApiServiceSpec,
}

#[derive(Clone, Debug, Deserialize)]
struct ApiServiceSpec {
    #[serde(default)]
    group: String,
    #[serde(default)]
    version: String,
    #[serde(default)]
    service: Option<Value>,
}

/// Returns the `group/version` of each aggregated API.
pub(crate) async fn aggregated_apis(cluster: &Client) -> Result<BTreeSet<String>, kube::Error> {
    #[derive(Deserialize)]
    struct ApiServiceList {
        items: Vec<ApiService>,
    }
    let path = format!("/apis/{REGISTRATION}/v1/apiservices");
    let request = http::Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError)?;
    match cluster.request::<ApiServiceList>(request).await {
        Ok(all) => {
            let specs = all.items.into_iter().map(|service| service.spec).filter(|spec| spec.service.is_some());
            // A virtual cluster serves its host's metrics without an APIService.
            let metrics = "metrics.k8s.io/v1beta1".to_owned();
            Ok(specs.map(|spec| format!("{}/{}", spec.group, spec.version)).chain([metrics]).collect())
        }
        // The server has no aggregation layer.
        Err(error) if is_not_found(&error) => Ok(BTreeSet::new()),
        Err(error) => Err(error),
    }
}

pub(super) type Page = Vec<PartialObjectMeta<DynamicObject>>;

/// Streams the metadata of all objects, one page at a time.
pub(super) fn pages(objects: &Api<DynamicObject>) -> impl futures::Stream<Item = Result<Page, kube::Error>> + '_ {
    futures::stream::try_unfold(Some(String::new()), move |token| async move {
        let Some(token) = token else { return Ok(None) };
        let mut params = ListParams::default().limit(PAGE_SIZE);
        if !token.is_empty() {
            params = params.continue_token(&token);
        }
        let page = objects.list_metadata(&params).await?;
        let next = page.metadata.continue_.filter(|token| !token.is_empty());
        Ok(Some((page.items, next)))
    })
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    fn object(name: &str, labels: &Value) -> Value {
        json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": {"name": name, "labels": labels}})
    }

    /// Returns a mock server. `metrics` and `own` are the status codes for listing an aggregated and a local resource.
    fn server(namespaces: &[Value], services: &[Value], metrics: u16, own: u16) -> Client {
        let resource = |plural: &str, kind: &str, scope: &str| {
            json!({"resource": plural, "responseKind": {"group": "", "version": "v1", "kind": kind}, "scope": scope,
                "singularResource": "", "verbs": ["get", "list"]})
        };
        let group = |name: &str, versions: Value| json!({"metadata": {"name": name}, "versions": versions});
        let version = |resources: Value| json!([{"version": "v1", "resources": resources}]);
        let list = |items: &[Value]| json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": items});
        let discovery = |items: Value| {
            (
                200,
                json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {}, "items": items}),
            )
        };
        let core = discovery(json!([group(
            "",
            version(json!([resource("namespaces", "Namespace", "Cluster"), resource("pods", "Pod", "Namespaced")]))
        )]));
        let named = discovery(json!([
            group("gone.example.com", json!([])),
            group("metrics.k8s.io", version(json!([resource("nodes", "NodeMetrics", "Cluster")]))),
            group("own.example.com", version(json!([resource("widgets", "Widget", "Cluster")]))),
            group(REGISTRATION, version(json!([resource("apiservices", "APIService", "Cluster")]))),
        ]));
        let registered = services.iter().map(|service| {
            let mut service = service.clone();
            service["spec"] = json!({});
            service
        });
        let metrics_service = json!({"metadata": {"name": "v1.metrics.k8s.io"},
            "spec": {"group": "metrics.k8s.io", "version": "v1", "service": {"name": "metrics", "namespace": "kube-system"}}});
        let registered: Vec<_> = registered.chain([metrics_service]).collect();
        let unavailable = |code: u16| json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "message": "service unavailable"});
        let respond = |code: u16, body: Value| if code == 200 { (200, body) } else { (code, unavailable(code)) };
        let responses = BTreeMap::from([
            ("/api", core),
            ("/apis", named),
            ("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", (200, list(&[]))),
            ("/api/v1/namespaces", (200, list(namespaces))),
            ("/apis/metrics.k8s.io/v1/nodes", respond(metrics, list(&[object("foo-node", &json!({}))]))),
            ("/apis/own.example.com/v1/widgets", respond(own, list(&[]))),
            ("/apis/apiregistration.k8s.io/v1/apiservices", (200, list(&registered))),
        ]);
        let responses: BTreeMap<String, (u16, Value)> =
            responses.into_iter().map(|(path, respond)| (path.to_owned(), respond)).collect();
        let service = tower::service_fn(move |request: Request<Body>| {
            let reply = responses.get(request.uri().path()).cloned().unwrap_or((404, json!({})));
            let response = Response::builder().status(reply.0).body(Body::from(reply.1.to_string().into_bytes()));
            async move { response.map_err(std::io::Error::other) }
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn finds_conflicts_and_skips_unavailable_aggregated_apis() {
        let foreign = object("foo-theirs", &json!({}));
        let labelled = |uid: &str| object("foo-app", &json!({TENANT: uid}));
        let generated = object("foo-x.example.com", &json!({AUTOMANAGED: "true"}));
        let manual = object("foo-x.example.com", &json!({}));
        let conflict =
            |kind: &str, name: &str| Ok(Some(PrefixConflict { kind: kind.to_owned(), name: name.to_owned() }));
        let other = object("food", &json!({}));
        for (namespaces, services, metrics, own, expected) in [
            (vec![foreign.clone()], vec![], 200, 200, conflict("Namespace", "foo-theirs")),
            (vec![other], vec![], 200, 200, conflict("NodeMetrics", "foo-node")),
            (vec![], vec![], 503, 200, Ok(None)),
            (vec![], vec![], 404, 200, Ok(None)),
            // Failing to list a local resource fails the scan.
            (vec![], vec![], 503, 503, Err(503)),
            (vec![], vec![], 503, 500, Err(500)),
            (vec![], vec![generated], 503, 200, Ok(None)),
            (vec![], vec![manual], 503, 200, conflict("APIService", "foo-x.example.com")),
            (vec![labelled("u-r")], vec![], 503, 200, Ok(None)),
            (vec![labelled("another")], vec![], 503, 200, conflict("Namespace", "foo-app")),
        ] {
            let server = server(&namespaces, &services, metrics, own);
            let found =
                find_prefix_conflict(&server, "foo-", "u-r", &BTreeSet::new()).await.map_err(|error| match error {
                    kube::Error::Api(status) => status.code,
                    other => panic!("{other}"),
                });
            assert_eq!(found, expected, "{namespaces:?} {services:?} {metrics} {own}");
        }
    }

    #[tokio::test]
    async fn prefix_is_unused_only_without_any_matching_object() {
        let prefixes = || BTreeSet::from(["foo-".to_owned(), "bar-".to_owned()]);
        let generated = object("foo-x.example.com", &json!({AUTOMANAGED: "true"}));
        let named = server(&[object("bar-a", &json!({TENANT: "u-r"}))], &[generated], 503, 200);
        assert_eq!(
            unused_prefixes(&named, prefixes()).await.expect("the scan succeeds"),
            BTreeSet::from(["foo-".to_owned()])
        );
        unused_prefixes(&server(&[], &[], 503, 500), prefixes()).await.expect_err("the scan fails");
    }
}

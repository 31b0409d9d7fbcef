//! Lists what a UserBlock would stop inside logical clusters. Its author may have no access to those clusters.

use allotment_api::names::{LIVE_IN_NAME, SYSTEM_NAMESPACE};
use allotment_api::reasons::WarningReason;
use allotment_api::requests::{AccessRequest, SubjectKind};
use allotment_apiserver::auth::{Origin, claimed_origin};
use allotment_controllers::cluster_id;
use allotment_core::access::people::{has_signed_in, namespaces_of};
use allotment_core::access::{OBJECT_PREFIX, is_logical};
use allotment_core::requests::RequestIndex;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::{Key, ListQuery, Resource, Scope, Store, Tenant};
use allotment_syncer::is_virtual;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::ResourceExt as _;

use super::context::Context;

/// Maximum number of AccessRequests whose clusters are searched. A webhook has ten seconds.
const MAX_SEARCHED: usize = 50;

/// A kind whose objects record the access with which they were written.
struct DependentKind {
    noun: &'static str,
    resource: &'static str,
    group: &'static str,
}

const DEPENDENT_KINDS: [DependentKind; 4] = [
    DependentKind {
        noun: "ValidatingWebhookConfiguration",
        resource: "validatingwebhookconfigurations",
        group: "admissionregistration.k8s.io",
    },
    DependentKind {
        noun: "MutatingWebhookConfiguration",
        resource: "mutatingwebhookconfigurations",
        group: "admissionregistration.k8s.io",
    },
    DependentKind {
        noun: "the conversion webhook of CRD",
        resource: "customresourcedefinitions",
        group: "apiextensions.k8s.io",
    },
    DependentKind { noun: "the token Secret", resource: "secrets", group: "" },
];

/// An identity in a logical cluster that the user has.
struct Identity {
    /// The name under which the team knows the cluster.
    label: String,
    cluster: ObjectKey,
    cluster_id: String,
    account: String,
    /// Whether a group shares the account.
    is_shared: bool,
}

/// Returns a warning for each webhook and token Secret that would stop.
pub(super) async fn preview(context: &Context, namespace: &str, user: &str) -> Vec<String> {
    let Some(controllers) = context.controllers.with_complete_index() else {
        return vec!["the clusters were not searched, because the platform is starting; retry".to_owned()];
    };
    let identities = controllers.with_index(|index| identities(index, namespace, user));
    let mut warnings = Vec::new();
    for identity in identities.iter().take(MAX_SEARCHED) {
        let label = &identity.label;
        match find_dependents(context, identity, user).await {
            Some(found) => {
                for dependent in found {
                    warnings.push(WarningReason::DependentStops.warning(&format!("{dependent} in cluster {label}")));
                }
            }
            None => warnings.push(format!("cluster {label} was not searched for webhooks and token Secrets; retry")),
        }
    }
    if identities.len() > MAX_SEARCHED {
        warnings.insert(0, format!("only {MAX_SEARCHED} of {} clusters were searched", identities.len()));
    }
    warnings
}

fn identities(index: &RequestIndex, namespace: &str, user: &str) -> Vec<Identity> {
    let mut found = Vec::new();
    for (access, holder) in index.held_access() {
        let is_shared = holder.kind == SubjectKind::Group;
        let is_used = if is_shared { has_signed_in(access, user) } else { holder.name == user };
        if is_used && (namespace == SYSTEM_NAMESPACE || namespaces_of(access).any(|it| it == namespace)) {
            found.extend(identity_of(index, access, is_shared));
        }
    }
    found
}

fn identity_of(index: &RequestIndex, access: &AccessRequest, is_shared: bool) -> Option<Identity> {
    let key = ObjectKey::parse(access.annotations().get(LIVE_IN_NAME)?)?;
    let cluster = index.cluster(&key).filter(|cluster| is_logical(cluster))?;
    let target = access.spec.request_ref.as_ref().or(access.spec.cluster_ref.as_ref())?;
    Some(Identity {
        label: format!("{}/{}", namespaces_of(access).last()?, target.name),
        cluster_id: cluster_id(cluster),
        cluster: key,
        account: format!("{OBJECT_PREFIX}{}", access.uid()?),
        is_shared,
    })
}

/// Returns `None` if the cluster cannot be read.
async fn find_dependents(context: &Context, identity: &Identity, user: &str) -> Option<Vec<String>> {
    let served = context.logical_clusters.lock().ignore_poison().clone()?;
    let (server, tenant) = served.find(&identity.cluster, &identity.cluster_id)?;
    let mut found = Vec::new();
    for DependentKind { noun, resource, group } in DEPENDENT_KINDS {
        let scope = Scope { tenant: tenant.clone(), resource: Resource::new(resource, group), namespace: None };
        let page = server.store().list(ListQuery { scope, at: None, after: None, limit: 0 }).await.ok()?;
        for entry in &page.entries {
            let object = json::parse(&entry.body()).ok()?;
            let Some(origin) = origin_of(&object) else { continue };
            let origin = Origin::parse(&origin);
            let is_theirs = origin.account == identity.account && (!identity.is_shared || origin.person == Some(user));
            if is_theirs && !calls_only_pods(server.store().as_ref(), &tenant, &object).await? {
                found.push(format!("{noun} {}", ObjectKey::new(&*entry.namespace, &*entry.name)));
            }
        }
    }
    Some(found)
}

/// Returns whether an object has webhooks that all call the cluster's Pods, or `None` if the cluster cannot be read.
async fn calls_only_pods(store: &dyn Store, tenant: &Tenant, object: &Value) -> Option<bool> {
    let conversion = object.at(&["spec", "conversion", "webhook"]);
    let webhooks: Vec<&Value> = object.list("webhooks").iter().chain(conversion).collect();
    if webhooks.is_empty() || !is_virtual(tenant) {
        return Some(false);
    }

    for webhook in webhooks {
        let Some(reference) = webhook.at(&["clientConfig", "service"]) else { return Some(false) };
        let key = Key {
            tenant: tenant.clone(),
            resource: Resource::new("services", ""),
            namespace: reference.text("namespace").into(),
            name: reference.text("name").into(),
        };
        let Some(service) = store.get(&key).await.ok()? else { continue };
        if json::parse(&service.body()).ok()?.text("spec.type") == "ExternalName" {
            return Some(false);
        }
    }
    Some(true)
}

/// A token Secret has its origin in the token.
fn origin_of(object: &Value) -> Option<String> {
    if let Some(origin) = super::local_nodes::annotation(object, Origin::ANNOTATION) {
        return Some(origin.to_owned());
    }
    let token = STANDARD.decode(object.text("data.token")).ok()?;
    Some(claimed_origin(str::from_utf8(&token).ok()?)?.name)
}

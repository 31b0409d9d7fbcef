//! Lists what a UserBlock or a revocation would stop inside logical clusters, to which the caller may have no access.

use allotment_api::names::{ACCESS_NAMESPACE, ACCESS_USERS, LIVE_IN_NAME, SYSTEM_NAMESPACE};
use allotment_api::reasons::WarningReason;
use allotment_api::requests::{AccessRequest, SubjectKind};
use allotment_api::restored::id_of;
use allotment_apiserver::auth::{Origin, claimed_origin};
use allotment_controllers::cluster_id;
use allotment_core::access::people::{account_users, has_signed_in, namespaces_of};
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

/// An AccessRequest's identity in a logical cluster.
struct Identity {
    /// The name under which the team knows the cluster.
    label: String,
    cluster: ObjectKey,
    cluster_id: String,
    account: String,
    /// The person, if they share the account with a group whose access continues.
    person: Option<Person>,
}

/// One user of a group's account.
struct Person {
    name: String,
    /// Their line in the account's list of users, once they are blocked.
    exclusion: Option<String>,
}

/// Returns a warning for each webhook and token Secret that a block would stop, and for each group's access that the
/// user can still use.
pub(super) async fn preview_block(context: &Context, namespace: &str, user: &str) -> Vec<String> {
    preview(context, |index| identities(index, namespace, user)).await
}

/// Returns a warning for each webhook and token Secret that the deletion of an AccessRequest would stop.
pub(super) async fn preview_revocation(context: &Context, access: &Value) -> Vec<String> {
    let Ok(access) = serde_json::from_slice::<AccessRequest>(&access.to_vec()) else { return Vec::new() };
    preview(context, |index| Vec::from_iter(identity_of(index, &access, None))).await
}

async fn preview(context: &Context, select: impl FnOnce(&RequestIndex) -> Vec<Identity>) -> Vec<String> {
    let Some(controllers) = context.controllers.with_complete_index() else {
        return vec!["the clusters were not searched, because the platform is starting; retry".to_owned()];
    };
    let identities = controllers.with_index(select);

    let mut warnings = Vec::new();
    if identities.len() > MAX_SEARCHED {
        warnings.push(format!("only {MAX_SEARCHED} of {} clusters were searched", identities.len()));
    }
    for identity in identities.iter().take(MAX_SEARCHED) {
        if let Some(person) = &identity.person
            && is_excluded(context, identity, person).await != Some(true)
        {
            warnings.push(WarningReason::GroupAccessWorks.warning(&format!("cluster {}", identity.label)));
        }
    }
    for identity in identities.iter().take(MAX_SEARCHED) {
        let label = &identity.label;
        match find_dependents(context, identity).await {
            Some(found) => {
                for dependent in found {
                    warnings.push(WarningReason::DependentStops.warning(&format!("{dependent} in cluster {label}")));
                }
            }
            None => warnings.push(format!("cluster {label} was not searched for webhooks and token Secrets; retry")),
        }
    }
    warnings
}

fn identities(index: &RequestIndex, namespace: &str, user: &str) -> Vec<Identity> {
    let mut found = Vec::new();
    for (access, holder) in index.held_access() {
        let is_shared = holder.kind == SubjectKind::Group;
        let is_used = if is_shared { has_signed_in(access, user) } else { holder.name == user };
        if is_used && (namespace == SYSTEM_NAMESPACE || namespaces_of(access).any(|it| it == namespace)) {
            let person = is_shared.then(|| Person { name: user.to_owned(), exclusion: exclusion(index, access, user) });
            found.extend(identity_of(index, access, person));
        }
    }
    found
}

/// Returns the line that keeps a user out of a group's account, or `None` if they are not blocked.
fn exclusion(index: &RequestIndex, access: &AccessRequest, user: &str) -> Option<String> {
    namespaces_of(access).find_map(|namespace| index.find_block(namespace, user))?;
    let users = account_users(index, access)?;
    let line = users.lines().find(|line| line.split_once(' ').is_some_and(|(_, name)| name == user))?;
    Some(line.to_owned())
}

fn identity_of(index: &RequestIndex, access: &AccessRequest, person: Option<Person>) -> Option<Identity> {
    let key = ObjectKey::parse(access.annotations().get(LIVE_IN_NAME)?)?;
    let cluster = index.cluster(&key).filter(|cluster| is_logical(cluster))?;
    let target = access.spec.request_ref.as_ref().or(access.spec.cluster_ref.as_ref())?;
    Some(Identity {
        label: format!("{}/{}", namespaces_of(access).last()?, target.name),
        cluster_id: cluster_id(cluster),
        cluster: key,
        account: format!("{OBJECT_PREFIX}{}", id_of(&access.metadata)),
        person,
    })
}

/// Returns whether the cluster rejects the person's tokens, or `None` if that is unknown.
async fn is_excluded(context: &Context, identity: &Identity, person: &Person) -> Option<bool> {
    let exclusion = person.exclusion.as_deref()?;
    let served = context.logical_clusters.lock().ignore_poison().clone()?;
    let (server, tenant) = served.find(&identity.cluster, &identity.cluster_id)?;
    let key = Key {
        tenant,
        resource: Resource::new("serviceaccounts", ""),
        namespace: ACCESS_NAMESPACE.into(),
        name: identity.account.as_str().into(),
    };
    let Some(account) = server.store().get(&key).await.ok()? else { return Some(true) };

    let account = json::parse(&account.body()).ok()?;
    let users = account.entry("metadata.annotations", ACCESS_USERS)?;
    Some(users.lines().any(|line| line == exclusion))
}

/// Returns `None` if the cluster cannot be read.
async fn find_dependents(context: &Context, identity: &Identity) -> Option<Vec<String>> {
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
            let is_of_person =
                identity.person.as_ref().is_none_or(|person| origin.person == Some(person.name.as_str()));
            let is_theirs = origin.account == identity.account && is_of_person;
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

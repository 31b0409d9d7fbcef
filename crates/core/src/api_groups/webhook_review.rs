//! Decides which webhook configurations of a shared Cluster's tenants have outlived their groups or their access.

use std::collections::BTreeMap;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, Cluster, Tenant};
use allotment_fields::Fields as _;
use allotment_machinery::metadata::TOTAL_ANNOTATION_SIZE_LIMIT;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::crd_rule::GroupOwners;
use super::flow_control;
use super::webhook_rule::NAME_SUFFIX;
use crate::access::asks_for_webhooks;
use crate::metadata::whole_seconds;
use crate::requests::RequestIndex;
use crate::write::ObjectKey;

/// The annotation of a webhook configuration that says when and why the platform last removed its webhooks.
pub const WEBHOOKS_REMOVED: &str = "allotment.dev/webhooks-removed";

/// The state of a Cluster on which its tenants' webhooks depend.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WebhookOwners {
    groups: GroupOwners,
    /// The tenants that have claims, by prefix.
    tenants: BTreeMap<String, Standing>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// An AccessRequest of the tenant may configure webhooks.
    HasAccess,
    LacksAccess,
    Released,
}

/// The writes that end a webhook configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct WebhookRemoval {
    /// A merge patch that removes all webhooks, unless the object has changed. A finalizer would outlast a deletion.
    pub patch: Value,
    /// Whether to delete the object afterwards, because it would keep a former tenant's prefix in use.
    pub deletes: bool,
}

impl WebhookOwners {
    /// Returns the state of a shared Cluster. With damaged claims, it ends no webhook.
    pub fn of(index: &RequestIndex, cluster: &Cluster) -> Self {
        if index.claims(cluster).is_err() {
            return WebhookOwners::default();
        }
        let groups = GroupOwners::of(index, cluster);
        let mut tenants = BTreeMap::new();
        for tenant in &cluster.spec.tenants {
            // The objects with an unverified prefix may not be the tenant's.
            if !tenant.unseen && groups.claimants.contains(&tenant.prefix) {
                tenants.insert(tenant.prefix.clone(), standing(index, tenant));
            }
        }
        WebhookOwners { groups, tenants }
    }

    /// Returns the priority level and the FlowSchema of each owner that may configure webhooks.
    pub fn flow_control_objects(&self) -> Vec<Value> {
        let mut objects = Vec::new();
        for (prefix, standing) in &self.tenants {
            let groups = self.groups.groups_of(prefix);
            if *standing == Standing::HasAccess && !groups.is_empty() {
                objects.extend(flow_control::objects(prefix, &groups));
            }
        }
        objects
    }

    /// Returns the removal of a configuration's webhooks, if one is due. `self` must be newer than the configuration.
    ///
    /// It removes all of them, because a logical cluster would take the platform for the author of those that remain.
    pub fn decide_removal(&self, configuration: &Value, now: Timestamp) -> Option<WebhookRemoval> {
        let prefix = configuration.text("metadata.name").strip_suffix(NAME_SUFFIX)?;
        let standing = *self.tenants.get(prefix)?;
        let webhooks = configuration.list("webhooks");
        let mut metadata = json!({"resourceVersion": configuration.text("metadata.resourceVersion")});
        if standing == Standing::Released {
            // No controller of the tenant is left to remove a finalizer.
            *metadata.field_mut("finalizers") = Value::Null;
            return Some(WebhookRemoval { patch: json!({"metadata": metadata, "webhooks": null}), deletes: true });
        }
        let cause = match webhooks.iter().find_map(|webhook| self.groups.overreach(prefix, webhook)) {
            Some(violation) => format!("webhooks[*].{}", violation.message()),
            None if standing == Standing::LacksAccess && !webhooks.is_empty() => {
                "the tenant had no AccessRequest that may configure webhooks; request such access".to_owned()
            }
            None => return None,
        };
        let message = format!("at {}, because {cause}. Then apply the configuration again", whole_seconds(now));
        // The tenant's own annotations must not make the removal fail.
        if annotation_bytes(configuration) + WEBHOOKS_REMOVED.len() + message.len() <= TOTAL_ANNOTATION_SIZE_LIMIT {
            metadata.set_entry("annotations", WEBHOOKS_REMOVED, message);
        }
        Some(WebhookRemoval { patch: json!({"metadata": metadata, "webhooks": null}), deletes: false })
    }
}

fn annotation_bytes(object: &Value) -> usize {
    let annotations = object.field("metadata.annotations").as_object().into_iter().flatten();
    annotations.map(|(key, value)| key.len() + value.as_str().map_or(0, str::len)).sum()
}

fn standing(index: &RequestIndex, tenant: &Tenant) -> Standing {
    if tenant.released {
        return Standing::Released;
    }
    let request = ObjectKey::new(&tenant.namespace, &tenant.name);
    let keys = index.access_keys.by_request.get(&request).into_iter().flatten();
    let mut requests = keys.filter_map(|key| index.access.get(key));
    if requests.any(|access| !has_ended(access) && asks_for_webhooks(access, &tenant.prefix)) {
        Standing::HasAccess
    } else {
        Standing::LacksAccess
    }
}

/// Returns whether the access is deleted, denied or expired. A wiped status or a pending request ends no webhook.
fn has_ended(access: &AccessRequest) -> bool {
    let verdict = access.status.as_ref().and_then(|status| status.status);
    access.metadata.deletion_timestamp.is_some() || verdict == Some(Verdict::Denied)
}

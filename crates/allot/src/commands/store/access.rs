//! Lists and invalidates the access that a restore brings back.

use std::collections::BTreeMap;

use allotment_api::names::{GROUP, LIVE_IN_NAME};
use allotment_machinery::env::Entropy;
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::{Encoded, stored_metadata};
use allotment_store::{Entry, Export, Resource, Tenant};
use anyhow::Context as _;

use crate::output::table;

const TOKEN_SECRET_TYPE: &str = "kubernetes.io/service-account-token";
/// The annotation that ties a token Secret to one ServiceAccount.
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";

/// Returns a table of the granted AccessRequests, the AccessPolicies, and the ServiceAccounts that others created.
pub(super) fn describe(export: &Export) -> String {
    let (platform, mut rows) = (Tenant::platform(), Vec::new());
    let mut add = |kind: &str, entry: &Entry, cluster: &str, user: &str| {
        let name = format!("{}/{}", entry.namespace, entry.name);
        rows.push(vec![kind.to_owned(), name, cluster.to_owned(), user.to_owned()]);
    };
    for entry in export.collection(&platform, &Resource::new("accessrequests", GROUP)) {
        let request = json::parse(&entry.body()).unwrap_or_default();
        let text = |path: &[&str]| request.at(path).and_then(Value::as_str);
        // The annotation is present whenever the request may have an identity in a cluster.
        if let Some(cluster) = text(&["metadata", "annotations", LIVE_IN_NAME]) {
            add("AccessRequest", &entry, cluster, text(&["spec", "requestedBy", "username"]).unwrap_or("-"));
        }
    }
    for entry in export.collection(&platform, &Resource::new("accesspolicies", GROUP)) {
        add("AccessPolicy", &entry, "-", "-");
    }
    // In external mode, the AccessRequests are not in the backup, so their ServiceAccounts are listed instead.
    let has_requests = export.tenants().any(Tenant::is_platform);
    for tenant in export.tenants() {
        for entry in export.collection(tenant, &service_accounts()) {
            let is_listed = has_requests && &*entry.namespace == allotment_api::names::ACCESS_NAMESPACE;
            if &*entry.name != "default" && !is_listed {
                add("ServiceAccount", &entry, tenant.as_str(), "-");
            }
        }
    }
    table(&["KIND", "NAME", "CLUSTER", "REQUESTED BY"], &rows)
}

/// Gives every ServiceAccount a new UID. A token names its account's UID, so all earlier tokens fail.
///
/// References to the accounts follow. Token Secrets lose their token, and the token controller issues a new one.
pub(super) fn invalidate(export: &mut Export, entropy: &dyn Entropy) -> anyhow::Result<()> {
    let tenants: Vec<Tenant> = export.tenants().cloned().collect();
    for tenant in tenants {
        let mut uids = BTreeMap::new();
        for account in export.collection(&tenant, &service_accounts()) {
            let account = json::parse(&account.body()).unwrap_or_default();
            let uid = account.at(&["metadata", "uid"]).and_then(Value::as_str).unwrap_or_default();
            uids.insert(uid.to_owned(), entropy.uid());
        }
        for entry in export.objects(&tenant).iter().filter(|entry| may_refer_to_account(entry)) {
            let invalid = || format!("{} {}/{} is invalid", entry.resource.as_str(), entry.namespace, entry.name);
            let mut object = json::parse(&entry.body()).ok().with_context(invalid)?;
            replace_uids(&mut object, &uids);
            let is_token = object.get("type").and_then(Value::as_str) == Some(TOKEN_SECRET_TYPE);
            if let Some(data) = object.get_mut("data").and_then(Value::as_object_mut).filter(|_| is_token) {
                data.remove("token");
            }
            export.put(entry.key(&tenant), object.as_object().and_then(Encoded::of).with_context(invalid)?);
        }
    }
    Ok(())
}

fn service_accounts() -> Resource {
    Resource::new("serviceaccounts", "")
}

/// Selects the objects to parse, by a cheap search of their metadata.
fn may_refer_to_account(entry: &Entry) -> bool {
    let body = entry.body();
    let metadata = String::from_utf8_lossy(stored_metadata(&body).unwrap_or_default());
    entry.resource.as_str() == "serviceaccounts"
        || metadata.contains("\"ServiceAccount\"")
        || metadata.contains(ACCOUNT_UID)
}

/// Replaces the object's own UID, those of its owners, and that of a token Secret's account.
fn replace_uids(object: &mut Value, uids: &BTreeMap<String, String>) {
    let replace = |holder: Option<&mut Value>, field: &str| {
        let Some(uid) = holder.and_then(|holder| holder.get_mut(field)) else { return };
        if let Some(new) = uid.as_str().and_then(|old| uids.get(old)) {
            *uid = Value::from(new.as_str());
        }
    };
    replace(object.get_mut("metadata"), "uid");
    let Some(metadata) = object.get_mut("metadata") else { return };
    replace(metadata.get_mut("annotations"), ACCOUNT_UID);
    for owner in metadata.get_mut("ownerReferences").and_then(Value::as_array_mut).into_iter().flatten() {
        replace(Some(owner), "uid");
    }
}

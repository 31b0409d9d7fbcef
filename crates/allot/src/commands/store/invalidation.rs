//! `allot restore --invalidate-access`: ends the tokens and logins that a backup would accept.

use std::collections::BTreeMap;
use std::io;

use allotment_fields::Fields as _;
use allotment_machinery::env::Entropy;
use allotment_machinery::json::{self, Value};
use allotment_machinery::object::{Encoded, stored_metadata};
use allotment_machinery::patch::merge;
use allotment_store::{Entry, Records, Tenant};

use super::access::is_project;

const TOKEN_SECRET_TYPE: &str = "kubernetes.io/service-account-token";
/// The annotation that ties a token Secret to one ServiceAccount.
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";

/// The storage tenant and the UID of each ServiceAccount in a backup.
#[derive(Default)]
pub(super) struct Accounts(Vec<(Tenant, String)>);

impl Accounts {
    /// Records one object of the backup.
    pub(super) fn observe(&mut self, tenant: &Tenant, entry: &Entry) {
        if entry.resource.as_str() == "serviceaccounts" {
            let account = json::parse(&entry.body()).unwrap_or_default();
            self.0.push((tenant.clone(), account.text("metadata.uid").to_owned()));
        }
    }

    /// Gives every ServiceAccount a new UID. A token names its account's UID, so all earlier tokens fail.
    /// Also ends the invitations and their logins, which could get new tokens.
    ///
    /// References to the accounts follow. Token Secrets lose their token, and the token controller issues a new one.
    pub(super) fn invalidate(self, objects: Records, entropy: &dyn Entropy) -> Records {
        let mut uids: BTreeMap<Tenant, BTreeMap<String, String>> = BTreeMap::new();
        for (tenant, uid) in self.0 {
            uids.entry(tenant).or_default().insert(uid, entropy.uid());
        }
        objects.edit(move |tenant, entry| {
            if !may_refer_to_account(entry) && !is_project(tenant, entry) {
                return Ok(None);
            }
            let resource = entry.resource.as_str();
            let Entry { namespace, name, .. } = entry;
            let invalid = || io::Error::other(format!("{resource} {namespace}/{name} is invalid"));
            let mut object = json::parse(&entry.body()).map_err(|_| invalid())?;
            replace_uids(&mut object, uids.get(tenant).unwrap_or(&BTreeMap::new()));

            if is_project(tenant, entry) {
                end_invitations(&mut object);
            }
            if object.text("type") == TOKEN_SECRET_TYPE
                && let Some(data) = object.get_mut("data").and_then(Value::as_object_mut)
            {
                data.remove("token");
            }

            object.as_object().and_then(Encoded::of).map(Some).ok_or_else(invalid)
        })
    }
}

fn end_invitations(project: &mut Value) {
    let invitations = project.get_mut("spec").and_then(|spec| spec.get_mut("invitations")?.as_array_mut());
    for invitation in invitations.into_iter().flatten() {
        let ended = allotment_machinery::json!({"state": "Ended", "loginDigest": null});
        *invitation = merge::apply(std::mem::take(invitation), ended);
    }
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

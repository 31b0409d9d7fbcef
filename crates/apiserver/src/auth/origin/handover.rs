//! Passes webhooks and token Secrets from one managed account to another (docs/adr/access.md#inherited-objects).
//!
//! The objects of a copy have no origin, and those of a deleted cluster have lost theirs. The owner marks an account
//! as their *heir*, so that they end with it.

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::Encoded;
use allotment_store::{Entry, Expect, ListQuery, Resource, Scope, StoreError, Write};

use super::{CRD_GROUP, CRDS, EPOCH, Origin, TOKEN_SECRET_TYPE, annotation, field, is_token_secret};
use super::{set_origin, token_secrets};
use crate::server::Context;
use crate::status::ApiError;

/// The annotation of a managed account whose new value starts a handover.
const HANDOVER: &str = "allotment.dev/access-handover";
const WEBHOOK_GROUP: &str = "admissionregistration.k8s.io";
/// Maximum attempts to write one object. The token controller can fill a Secret at the same time.
const MAX_ATTEMPTS: usize = 5;

/// A kind whose objects can have an origin.
struct DependentKind {
    plural: &'static str,
    group: &'static str,
    /// Text that each such object contains. The others, such as most CRDs, are not parsed.
    marker: &'static str,
    is_dependent: fn(&Map) -> bool,
}

const SECRETS: DependentKind =
    DependentKind { plural: "secrets", group: "", marker: TOKEN_SECRET_TYPE, is_dependent: is_token_secret };

const WEBHOOKS: [DependentKind; 3] = [
    admission_webhooks("mutatingwebhookconfigurations"),
    admission_webhooks("validatingwebhookconfigurations"),
    DependentKind {
        plural: CRDS,
        group: CRD_GROUP,
        marker: "\"conversionReviewVersions\"",
        is_dependent: |crd| field(crd, &["spec", "conversion", "webhook"]).is_some(),
    },
];

const fn admission_webhooks(plural: &'static str) -> DependentKind {
    DependentKind { plural, group: WEBHOOK_GROUP, marker: "\"webhooks\"", is_dependent: |_| true }
}

enum Handover<'a> {
    /// The objects that no access stands behind get this origin.
    Inherit(String),
    /// The webhooks of the account with this metadata wait for an heir.
    Bequeath(&'a Value),
}

impl Handover<'_> {
    /// Returns the new origin of an object that has the origin `current`, or `None` if that stays.
    fn next_origin(&self, current: Option<&str>) -> Option<String> {
        match self {
            Handover::Inherit(heir) => current.is_none_or(|it| it == Origin::UNCLAIMED).then(|| heir.clone()),
            // A webhook whose access has ended earlier stays off.
            Handover::Bequeath(account) => {
                Origin::parse(current?).is_current_in(account).then(|| Origin::UNCLAIMED.to_owned())
            }
        }
    }
}

/// Runs the handover that the owner's change of a managed account asks for, if any.
///
/// It precedes the write of the account, so the owner repeats a handover that has failed.
pub(super) async fn run(cx: &Context, old: &Map, account: &Map) -> Result<(), ApiError> {
    let requested = annotation(account, HANDOVER);
    if requested == annotation(old, HANDOVER) {
        return Ok(());
    }
    let Some(metadata) = old.get("metadata") else { return Ok(()) };

    let handover = match requested {
        Some("inherit") => Handover::Inherit(Origin::render(metadata.text("name"), annotation(old, EPOCH))),
        Some("bequeath") => Handover::Bequeath(metadata),
        _ => return Ok(()),
    };
    // A token ends with its access, also when the cluster is deleted.
    let secrets = matches!(handover, Handover::Inherit(_)).then_some(&SECRETS);
    for kind in WEBHOOKS.iter().chain(secrets) {
        let result = apply_to_kind(cx, &handover, kind).await;
        result.map_err(|error| ApiError::internal(format!("failed to hand over the {}: {error}", kind.plural)))?;
    }
    Ok(())
}

async fn apply_to_kind(cx: &Context, handover: &Handover<'_>, kind: &DependentKind) -> Result<(), StoreError> {
    let store = cx.server.store();
    let resource = Resource::new(kind.plural, kind.group);
    let scope = Scope { tenant: cx.tenant.tenant.clone(), resource, namespace: None };
    let page = store.list(ListQuery { scope, at: None, after: None, limit: 0 }).await?;

    for mut entry in page.entries {
        cx.meter.spend(entry.body_len()).await;
        let mut attempt = 1;
        while let Some(body) = render(handover, kind, &entry) {
            let key = entry.key(&cx.tenant.tenant);
            match store.commit(Write::Put { key, expect: Expect::Revision(entry.revision), body }).await {
                Ok(_) | Err(StoreError::Conflict { current: None }) => break,
                Err(StoreError::Conflict { current: Some(current) }) if attempt < MAX_ATTEMPTS => entry = current,
                Err(error) => return Err(error),
            }
            attempt += 1;
        }
    }
    Ok(())
}

/// Returns an object with its new origin, or `None` if it stays as it is.
fn render(handover: &Handover<'_>, kind: &DependentKind, entry: &Entry) -> Option<Encoded> {
    let body = entry.body();
    memchr::memmem::find(&body, kind.marker.as_bytes())?;
    let Ok(Value::Object(mut object)) = json::parse(&body) else { return None };
    if !(kind.is_dependent)(&object) || token_secrets::claim(&object).is_some() {
        return None;
    }

    let origin = handover.next_origin(super::of_object(&object))?;
    set_origin(&mut object, Some(origin));
    Encoded::of(&object)
}

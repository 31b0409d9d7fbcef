//! Ignores what a saved manifest says about a claim's volume and about the Service `kubernetes`.
//!
//! Only the platform sets these fields. A manifest names another cluster's values each time that it is applied, so a
//! tenant's write keeps the stored ones.

use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest};
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::saved_addresses::{disown, remove_cluster_ips};
use super::{is_api_service, virtual_kind};
use crate::views::Claim;

/// Undoes a tenant's change of such a field, and returns the warning.
pub(super) fn keep_platform_fields(request: &mut AdmissionRequest<'_>) -> Option<String> {
    if request.operation == AdmissionOperation::Delete || !request.subresource.is_empty() {
        return None;
    }
    let is_platform = request.user.is_in_process();
    match virtual_kind(request)? {
        Kind::PersistentVolumeClaim => {
            // This includes the syncer's write that binds the claim, with which a server-side apply would conflict.
            if !Claim(request.object).volume_name().is_empty() {
                disown(request.object, |spec| drop(spec.take_field("f:volumeName")));
            }
            if is_platform { None } else { keep_volume(request.object, request.old) }
        }
        Kind::Service if is_api_service(request) && !is_platform => keep_api_service(request.object, request.old),
        _ => None,
    }
}

/// The syncer takes a claim with a volume's name for a bound one, so a tenant must never store a name of its choice.
fn keep_volume(claim: &mut Value, old: &Value) -> Option<String> {
    let written = Claim(claim).volume_name().to_owned();
    let stored = Claim(old).volume_name();
    if written == stored {
        return None;
    }
    claim.set("spec.volumeName", old.field("spec.volumeName").clone());
    if written.is_empty() {
        return None;
    }
    let result = if stored.is_empty() { "gets none of that volume's data" } else { "keeps its own volume" };
    Some(format!(
        "spec.volumeName: {written:?} has no effect, because the host chooses all volumes; the claim {result}, so \
         remove the field"
    ))
}

fn keep_api_service(service: &mut Value, old: &Value) -> Option<String> {
    if service.field("spec") == old.field("spec") {
        return None;
    }
    if old.is_null() {
        // The API server is creating the Service again. It repairs this one if this write comes first.
        remove_cluster_ips(service);
    } else {
        service.set("spec", old.field("spec").clone());
        disown(service, |spec| *spec = Value::Null);
    }
    let warning = "spec: has no effect, because the platform maintains the Service kubernetes; remove the Service from \
                   your manifests";
    Some(warning.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn tenant_cannot_change_the_volume_of_a_claim() {
        let claim = |name: &str| object(Kind::PersistentVolumeClaim, &format!("spec: {{volumeName: '{name}'}}"));
        for (written, stored, warns) in [
            ("neighbor", "", true),
            ("neighbor", "own", true),
            ("own", "own", false),
            ("", "own", false),
            ("", "", false),
        ] {
            let mut result = claim(written).to_value();
            let warning = keep_volume(&mut result, &claim(stored));
            assert_eq!(Claim(&result).volume_name(), stored);
            assert_eq!(warning.is_some(), warns, "{written} after {stored}");
        }
    }
}

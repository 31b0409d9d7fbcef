//! Tells which AccessRequests give a kubeconfig file to another person.
//!
//! An annotation decides. The name only chooses its default, when the AccessRequest is created.

use allotment_api::names::SHARED_FILE;
use allotment_api::requests::AccessRequest;

use super::authorize::annotation;
use super::holders::is_own_token;

pub(super) fn is_shared_file(access: &AccessRequest) -> bool {
    // A mistyped value must not leave the owner's freedoms to another person.
    annotation(access, SHARED_FILE).is_some_and(|value| value != "false")
}

/// Returns whether the name is `CLUSTER.PERSON`, which `allot share cluster` gives a shared file.
pub fn is_named_as_share(access: &AccessRequest) -> bool {
    // Personal access names its holder, and a Secret for a GitOps tool is for a program.
    if access.spec.subject.is_some() || access.spec.secret_format.is_some() || is_own_token(access) {
        return false;
    }

    let Some(cluster) = &access.spec.request_ref else { return false };
    let name = access.metadata.name.as_deref().unwrap_or_default();
    name.starts_with(&format!("{}.", cluster.name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_file_for_another_person_is_named_as_share() {
        let dev = json!({"requestRef": {"name": "dev"}});
        for (name, spec, expected) in [
            ("dev.bob", dev.clone(), true),
            ("dev", dev.clone(), false),
            ("devel.bob", dev.clone(), false),
            ("dev.x0123abcd-token", dev, false),
            ("dev.flux", json!({"requestRef": {"name": "dev"}, "secretFormat": "Flux"}), false),
        ] {
            let access = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap();
            assert_eq!(is_named_as_share(&access), expected, "{name}");
        }
    }
}

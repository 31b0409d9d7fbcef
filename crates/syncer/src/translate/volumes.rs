//! Renders the volumes of a host Pod.

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, ephemeral_claim_name};

use super::pod::References;
use super::{items_mut, pick};
use crate::names::Source;
use crate::views::Pod;

pub(crate) const VOLUME_FIELDS: &[&str] = &[
    "name",
    "configMap",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];
pub(crate) const PROJECTION_FIELDS: &[&str] = &["configMap", "downwardAPI", "secret", "serviceAccountToken"];

/// The mode of a token that only its owner reads. The kubelet extends it to the `fsGroup`.
const PRIVATE_MODE: i64 = 0o600;
/// The mode of a token that any user in the Pod reads.
const READABLE_MODE: i64 = 0o644;

pub(super) fn volume(source: &Value, references: &mut References<'_>) -> Value {
    let mut volume = pick(source, VOLUME_FIELDS);
    // The tenant's cluster creates the claim of an ephemeral volume, so the host sees an ordinary claim.
    volume.take_field("ephemeral");
    if let Some(claim) = ephemeral_claim_name(references.pod, source) {
        volume.set("persistentVolumeClaim.claimName", claim);
    }
    references.rename(Kind::PersistentVolumeClaim, &mut volume, "persistentVolumeClaim.claimName");
    references.rename(Kind::Secret, &mut volume, "secret.secretName");
    translate_files(&mut volume, references);
    for projection in items_mut(&mut volume, "projected.sources") {
        *projection = pick(projection, PROJECTION_FIELDS);
        references.rename(Kind::Secret, projection, "secret.name");
        translate_files(projection, references);
        // The host would issue a token for its own API server. The syncer requests one from the tenant's cluster
        // instead, and stores it in a Secret with the name of the Pod's copy.
        let request = projection.take_field("serviceAccountToken");
        if !request.is_null() {
            let key = format!("token-{}", references.tokens.len());
            let secret = Source::of(Kind::Pod, references.pod).copy_name();
            let mut item = json!({"key": (key.as_str()), "path": (request.text("path"))});
            if let Some(mode) = token_mode(Pod(references.pod)) {
                item.set("mode", mode);
            }
            projection.set("secret", json!({"name": secret, "items": [item]}));
            references.tokens.push((key, request));
        }
    }
    volume
}

/// Returns the mode of a token's file, unless the volume's `defaultMode` applies.
///
/// If a Pod has an `fsGroup` or one user, the kubelet gives a token the mode 0600, and that user as its owner
/// (`collectData` in Kubernetes' pkg/volume/projected). The file of a Secret always belongs to root.
fn token_mode(pod: Pod<'_>) -> Option<i64> {
    if pod.has_fs_group() {
        return Some(PRIVATE_MODE);
    }
    match pod.sole_user()? {
        0 => Some(PRIVATE_MODE),
        _ => Some(READABLE_MODE),
    }
}

/// Translates the sources that volumes and projections have in common.
fn translate_files(holder: &mut Value, references: &mut References<'_>) {
    references.rename(Kind::ConfigMap, holder, "configMap.name");
    for item in items_mut(holder, "downwardAPI.items") {
        references.redirect(item, "fieldRef.fieldPath");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn token_is_readable_for_those_who_read_it_on_the_host() {
        let user = |id: i64| format!("{{securityContext: {{runAsUser: {id}}}}}");
        let any = || "{}".to_owned();
        // The security context of the Pod, its init container, its container and the mode.
        for (shared, init, main, expected) in [
            ("", any(), any(), None),
            ("runAsUser: 1000", any(), any(), Some(0o644)),
            ("runAsUser: 0", any(), any(), Some(0o600)),
            ("runAsUser: 0", user(1000), user(1000), Some(0o644)),
            ("runAsUser: 1000", user(0), any(), None),
            ("", any(), user(1000), None),
            ("fsGroup: 2000", any(), any(), Some(0o600)),
            ("runAsUser: 1000, fsGroup: 2000", any(), any(), Some(0o600)),
        ] {
            let spec =
                format!("spec: {{securityContext: {{{shared}}}, initContainers: [{init}], containers: [{main}]}}");
            let pod = object(Kind::Pod, &spec);
            let source = json!({"projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}});

            let copy = volume(&source, &mut References::of(&pod));
            let item = &copy.list("projected.sources")[0].list("secret.items")[0];
            assert_eq!(item.int("mode"), expected, "{spec}");
        }
    }
}

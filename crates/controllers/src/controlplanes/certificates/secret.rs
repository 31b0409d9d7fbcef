//! Builds the Secrets of a control plane.

use allotment_api::controlplanes::names;
use allotment_core::controlplanes::SecretKind;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ObjectMeta;

use super::CertificateInput;

pub(super) const CERTIFICATE: &str = "tls.crt";
pub(super) const KEY: &str = "tls.key";
/// The key that will replace [`KEY`]. It exists only in the first phase of a rotation.
pub(super) const NEXT_KEY: &str = "next.key";
pub(super) const KUBECONFIG: &str = "value";

/// Returns a Secret with exactly this data. It keeps the metadata of an existing one, and records a requested rotation.
pub(super) fn render_secret(
    input: &CertificateInput<'_>,
    kind: SecretKind,
    data: &[(&str, &str)],
    rotation: Option<&str>,
) -> Secret {
    let plane = input.plane;
    let new = || {
        let metadata = ObjectMeta {
            name: Some(plane.secret_name(kind)),
            namespace: Some(plane.namespace.clone()),
            labels: Some([(names::CONTROL_PLANE_UID_LABEL.to_owned(), plane.uid.clone())].into()),
            owner_references: Some(vec![plane.owner_reference()]),
            ..ObjectMeta::default()
        };
        Secret { metadata, type_: Some(names::SECRET_TYPE.to_owned()), ..Secret::default() }
    };
    let mut secret = input.secrets.get(&kind).map_or_else(new, |existing| existing.as_ref().clone());
    secret.labels_mut().insert(names::CLUSTER_NAME_LABEL.to_owned(), plane.cluster_name.clone());
    if let Some(id) = rotation {
        secret.annotations_mut().insert(names::ROTATION_ID.to_owned(), id.to_owned());
    }
    secret.data =
        Some(data.iter().map(|(key, text)| ((*key).to_owned(), ByteString(text.as_bytes().to_vec()))).collect());
    secret
}

//! Renders and writes the Secret of an AccessRequest.

use allotment_api::names::access_secret::{CA_CRT, CLIENT_ID, EXPIRATION, HOST, KUBECONFIG, TOKEN};
use allotment_core::write::{ObjectKey, merge_diff};
use allotment_fields::Fields as _;
use allotment_pki::{Kubeconfig, KubeconfigUser};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::plan::{Input, Step, create, delete, patch};
use super::status::Problem;
use super::tokens;
use crate::kind::Kind;
use crate::names::{MANAGED_LABEL, TOKENS_ANNOTATION};
use crate::views::{Access, NativeAccess, NativeRequest, Secret, is_owned_by};

const CREATION: &str = "creationTimestamp";

/// Returns the key of an AccessRequest's Secret.
pub(super) fn key(access: &ObjectKey) -> ObjectKey {
    ObjectKey::new(&access.namespace, format!("{}.kubeconfig", access.name))
}

/// Returns the data for the token of the native request `granted`. OpenMCP's timestamps are Unix seconds.
pub(super) fn for_token(input: &Input<'_>, access: Access<'_>, granted: NativeAccess<'_>, native: Secret<'_>) -> Value {
    let mut data = copy(native, &[KUBECONFIG, HOST, CA_CRT, TOKEN]);
    let expiration = native.decoded(EXPIRATION).and_then(|text| text.parse::<Timestamp>().ok());
    // A provider that manages access may report the expiry only in the status.
    let Some(expiration) = expiration.or(granted.not_after()) else { return data };
    let expiration = access.expiry().map_or(expiration, |end| end.min(expiration));

    // The time of creation changes only with the token. Otherwise, every reconcile would write the Secret.
    let delivered = input.state.get(Kind::Secret, &key(&ObjectKey::of(&access.0.metadata))).map(Secret);
    let unchanged = delivered.filter(|secret| secret.encoded(KUBECONFIG) == native.encoded(KUBECONFIG));
    let creation = unchanged.and_then(|secret| secret.decoded(CREATION));
    let creation = creation.unwrap_or_else(|| input.now.as_second().to_string());

    data[CREATION] = encode(&creation);
    data[EXPIRATION] = encode(&expiration.as_second().to_string());
    data
}

/// Returns the data for OIDC access. It has no credential: the kubeconfig exchanges the login of whichever user runs it.
pub(super) fn for_login(
    access: &ObjectKey,
    endpoint: Secret<'_>,
    request: NativeRequest<'_>,
    client_id: &str,
) -> Result<Value, Problem> {
    let server = endpoint.decoded(HOST).unwrap_or_default();
    // The address of a logical or virtual cluster is a path below that of the platform.
    let Some((platform, _)) = server.rsplit_once("/clusters/") else {
        let message = "spec.oidc is available only for logical and virtual clusters; use spec.token";
        return Err(Problem::denial("AccessTypeNotSupported", message.to_owned()));
    };
    let request = request.key();
    let args = ["credential", &request.name, "-n", &request.namespace, "--platform", platform];
    let user = KubeconfigUser::Exec {
        command: "allot".to_owned(),
        args: args.map(str::to_owned).to_vec(),
        interactive: false,
        install_hint: Some("this kubeconfig needs allot; install it, and run `allot login`".to_owned()),
    };
    let name = format!("{}-{}", access.namespace, access.name);
    let ca_pem = endpoint.decoded(CA_CRT);
    let kubeconfig = Kubeconfig { name, server, ca_pem, tls_server_name: None, namespace: None, user };
    let mut data = copy(endpoint, &[HOST, CA_CRT]);
    data[KUBECONFIG] = encode(&kubeconfig.to_yaml());
    data[CLIENT_ID] = encode(client_id);
    Ok(data)
}

pub(super) fn ensure(input: &Input<'_>, Access(access): Access<'_>, data: &Value) -> Step {
    let key = key(&ObjectKey::of(&access.metadata));
    if let Some(secret) = input.state.get(Kind::Secret, &key) {
        if is_owned_by(secret, access) {
            let Some(change) = merge_diff(secret.data.field("data"), data) else { return Ok(()) };
            let mut body = json!({"data": change});
            // One write replaces the token and records the former one, so that a crash loses no warning.
            if let Some(record) = tokens::record(input, Access(access), Some(Secret(secret)), data) {
                body.set_entry("metadata.annotations", TOKENS_ANNOTATION, record);
            }
            return patch(Kind::Secret, secret, body);
        }
        // An earlier AccessRequest with the same name can have left it.
        delete(Kind::Secret, secret)?;
    }
    let owner = json!({
        "apiVersion": Kind::Access.api_version(),
        "kind": Kind::Access.name(),
        "name": access.metadata.name,
        "uid": access.metadata.uid,
        "controller": true,
    });
    let mut metadata = json!({"labels": {MANAGED_LABEL: input.settings.provider}, "ownerReferences": [owner]});
    if let Some(record) = tokens::record(input, Access(access), None, data) {
        metadata.set_entry("annotations", TOKENS_ANNOTATION, record);
    }
    create(Kind::Secret, &key, json!({"metadata": metadata, "type": "Opaque", "data": data}))
}

pub(super) fn remove(input: &Input<'_>, access: &ObjectKey) -> Step {
    match input.state.get(Kind::Secret, &key(access)) {
        Some(secret) => delete(Kind::Secret, secret),
        None => Ok(()),
    }
}

/// Returns the entries of a Secret that have these keys.
fn copy(secret: Secret<'_>, keys: &[&str]) -> Value {
    keys.iter().filter_map(|key| Some((*key, secret.encoded(key)?))).collect()
}

fn encode(text: &str) -> Value {
    STANDARD.encode(text).into()
}

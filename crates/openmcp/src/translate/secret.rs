//! Renders and writes the Secret of an AccessRequest.

use allotment_api::names::access_secret::{CA_CRT, CLIENT_ID, EXPIRATION, HOST, KUBECONFIG, TOKEN};
use allotment_core::write::ObjectKey;
use allotment_pki::{Kubeconfig, KubeconfigUser};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::plan::{Input, Step, create, delete, ensure_field};
use super::status::Problem;
use crate::types::{Kind, MANAGED_LABEL};

const CREATION: &str = "creationTimestamp";

/// Returns the key of an AccessRequest's Secret.
pub(super) fn key(access: &ObjectKey) -> ObjectKey {
    ObjectKey::new(&access.namespace, format!("{}.kubeconfig", access.name))
}

pub(super) fn entry(secret: &DynamicObject, key: &str) -> Option<String> {
    String::from_utf8(STANDARD.decode(secret.data["data"][key].as_str()?).ok()?).ok()
}

/// Returns the data for a token that works at most until `end`. OpenMCP's timestamps are Unix seconds.
pub(super) fn for_token(
    input: &Input<'_>,
    access: &ObjectKey,
    native: &DynamicObject,
    end: Option<Timestamp>,
) -> Value {
    let mut data = copy(native, &[KUBECONFIG, HOST, CA_CRT, TOKEN]);
    if let Some(expiration) = entry(native, EXPIRATION).and_then(|text| text.parse::<Timestamp>().ok()) {
        let delivered = input.state.get(Kind::Secret, &key(access));
        let same = delivered.filter(|secret| secret.data["data"][KUBECONFIG] == data[KUBECONFIG]);
        let creation = same.and_then(|secret| entry(secret, CREATION));
        data[CREATION] = encode(&creation.unwrap_or_else(|| input.now.as_second().to_string()));
        data[EXPIRATION] = encode(&end.map_or(expiration, |end| end.min(expiration)).as_second().to_string());
    }
    data
}

/// Returns the data for OIDC access. It has no credential: the kubeconfig exchanges the login of whichever user runs it.
pub(super) fn for_login(
    access: &ObjectKey,
    endpoint: &DynamicObject,
    request: &DynamicObject,
    client_id: &str,
) -> Result<Value, Problem> {
    let (server, request) = (entry(endpoint, HOST).unwrap_or_default(), ObjectKey::of(&request.metadata));
    let Some((platform, _)) = server.rsplit_once("/clusters/") else {
        let message = "spec.oidc is available only for logical and virtual clusters; use spec.token";
        return Err(Problem::denial("AccessTypeNotSupported", message.to_owned()));
    };
    let args = ["credential", &request.name, "-n", &request.namespace, "--platform", platform];
    let user = KubeconfigUser::Exec {
        command: "allot".to_owned(),
        args: args.map(str::to_owned).to_vec(),
        interactive: false,
        install_hint: Some("this kubeconfig needs allot; install it, and run `allot login`".to_owned()),
    };
    let (name, ca_pem) = (format!("{}-{}", access.namespace, access.name), entry(endpoint, CA_CRT));
    let kubeconfig = Kubeconfig { name, server, ca_pem, tls_server_name: None, namespace: None, user };
    let mut data = copy(endpoint, &[HOST, CA_CRT]);
    (data[KUBECONFIG], data[CLIENT_ID]) = (encode(&kubeconfig.to_yaml()), encode(client_id));
    Ok(data)
}

pub(super) fn ensure(input: &Input<'_>, access: &DynamicObject, data: &Value) -> Step {
    let (key, uid) = (key(&ObjectKey::of(&access.metadata)), access.metadata.uid.as_ref());
    let is_owned =
        |secret: &DynamicObject| secret.metadata.owner_references.iter().flatten().any(|it| Some(&it.uid) == uid);
    match input.state.get(Kind::Secret, &key) {
        Some(secret) if is_owned(secret) => ensure_field(Kind::Secret, secret, "data", data),
        existing => {
            existing.map_or(Ok(()), |secret| delete(Kind::Secret, secret))?;
            let owner = json!({
                "apiVersion": Kind::Access.api_version(), "kind": Kind::Access.name(), "name": access.metadata.name,
                "uid": uid, "controller": true,
            });
            let metadata = json!({"labels": {MANAGED_LABEL: input.settings.provider}, "ownerReferences": [owner]});
            create(Kind::Secret, &key, json!({"metadata": metadata, "type": "Opaque", "data": data}))
        }
    }
}

pub(super) fn remove(input: &Input<'_>, access: &ObjectKey) -> Step {
    input.state.get(Kind::Secret, &key(access)).map_or(Ok(()), |secret| delete(Kind::Secret, secret))
}

fn copy(secret: &DynamicObject, keys: &[&str]) -> Value {
    keys.iter().filter_map(|key| Some((*key, secret.data["data"].get(key)?.clone()))).collect()
}

fn encode(text: &str) -> Value {
    STANDARD.encode(text).into()
}

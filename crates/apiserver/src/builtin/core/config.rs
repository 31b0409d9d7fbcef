//! Strategies for ConfigMaps and Secrets.

use std::collections::BTreeSet;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;

use crate::builtin::print::cells;
use crate::builtin::rules::Errors;
use crate::builtin::types::gojson;
use crate::registry::{MetadataChecks, Operation, Strategy, Warnings};

/// Maximum total size of the values in a ConfigMap or Secret, as in Kubernetes.
const MAX_DATA_BYTES: usize = 1024 * 1024;

const IMMUTABLE: &str = "field is immutable when `immutable` is set";
/// The placeholder for Secret values in error messages.
const REDACTED: &str = "<secret contents redacted>";
const SERVICE_ACCOUNT_TOKEN: &str = "kubernetes.io/service-account-token";
const SERVICE_ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";

#[derive(Debug)]
pub(crate) struct ConfigMap;

#[derive(Debug)]
pub(crate) struct Secret;

fn data<'a>(object: &'a Map, field: &str) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
    object.get(field).and_then(Value::as_object).into_iter().flat_map(Map::iter)
}

/// Returns the decoded length of a base64 string.
fn decoded_length(value: &Value) -> usize {
    let text = value.as_str().unwrap_or_default();
    text.len() / 4 * 3 - text.bytes().rev().take_while(|byte| *byte == b'=').count().min(text.len() / 4 * 3)
}

fn validate_keys<'a>(field: &str, data: impl Iterator<Item = (&'a str, &'a Value)>, errors: &mut Errors) {
    for (key, _) in data {
        let invalid = |message| FieldError::invalid(&Path::new(field).key(key), key, message);
        errors.extend(names::config_map_key(key).into_iter().map(invalid));
    }
}

/// Rejects changes to `fields` and to `immutable` itself if the old object is immutable.
fn validate_immutable_data(old: &Map, new: &Map, fields: &[&str], errors: &mut Errors) {
    let is_immutable = |object: &Map| object.get("immutable").and_then(Value::as_bool) == Some(true);
    if !is_immutable(old) {
        return;
    }
    if !is_immutable(new) {
        errors.push(FieldError::forbidden(&Path::new("immutable"), IMMUTABLE));
    }
    for field in fields {
        if old.get(field) != new.get(field) {
            errors.push(FieldError::forbidden(&Path::new(field), IMMUTABLE));
        }
    }
}

impl Strategy for ConfigMap {
    fn metadata_checks(&self) -> MetadataChecks {
        MetadataChecks { change: 1, whole: 1, core: true }
    }

    fn validate(&self, operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        let mut errors = Errors::default();
        if let Operation::Update { old, .. } = operation {
            validate_immutable_data(old, object, &["data", "binaryData"], &mut errors);
        }
        let empty = Map::new();
        let texts = object.get("data").and_then(Value::as_object).unwrap_or(&empty);
        let binaries = object.get("binaryData").and_then(Value::as_object).unwrap_or(&empty);
        validate_keys("data", texts.iter(), &mut errors);
        for key in texts.keys().filter(|key| binaries.contains_key(key)) {
            let path = Path::new("data").key(key);
            errors.push(FieldError::invalid(&path, key, "duplicate of key present in binaryData"));
        }
        validate_keys("binaryData", binaries.iter(), &mut errors);
        let text: usize = texts.iter().filter_map(|(_, value)| value.as_str()).map(str::len).sum();
        let binary: usize = binaries.iter().map(|(_, value)| decoded_length(value)).sum();
        if text + binary > MAX_DATA_BYTES {
            errors.push(FieldError::too_long(&Path::root().key(""), MAX_DATA_BYTES));
        }
        errors.into_vec()
    }

    fn cells(&self, object: &Map, now: Timestamp) -> Option<Vec<Value>> {
        Some(vec![cells::name(object), cells::count(object, &["data", "binaryData"]), cells::age(object, now)])
    }
}

impl Strategy for Secret {
    fn metadata_checks(&self) -> MetadataChecks {
        MetadataChecks { change: 1, whole: 1, core: true }
    }

    fn default(&self, object: &mut Map) {
        if let Some(Value::Object(string_data)) = object.remove("stringData")
            && let Some(data) = object.object_mut("data")
        {
            for (key, value) in string_data {
                data.insert(key, STANDARD.encode(value.as_str().unwrap_or_default()));
            }
        }
        if cells::string_at(object, &["type"]).is_empty() {
            object.insert("type", "Opaque");
        }
    }

    fn validate(&self, operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        let mut errors = Errors::default();
        if let Operation::Update { old, .. } = operation {
            let before = cells::string_at(old, &["type"]);
            let after = cells::string_at(object, &["type"]);
            if before != after {
                errors.push(FieldError::invalid(&Path::new("type"), after, "field is immutable"));
            }
            validate_immutable_data(old, object, &["data"], &mut errors);
        }
        let path = Path::new("data");
        validate_keys("data", data(object, "data"), &mut errors);
        if data(object, "data").map(|(_, value)| decoded_length(value)).sum::<usize>() > MAX_DATA_BYTES {
            errors.push(FieldError::too_long(&path, MAX_DATA_BYTES));
        }
        validate_secret_type(object, &path, &mut errors);
        errors.into_vec()
    }

    fn warnings(&self, _operation: Operation<'_>, object: &Map) -> Warnings {
        if cells::string_at(object, &["type"]) != "kubernetes.io/tls" {
            return Warnings::default();
        }
        let pem = |key: &str| STANDARD.decode(cells::string_at(object, &["data", key])).unwrap_or_default();
        let certificate = pem("tls.crt");
        let key = pem("tls.key");
        certificate_warning(&certificate).or_else(|| key_warning(&key)).into_iter().collect()
    }

    fn cells(&self, object: &Map, now: Timestamp) -> Option<Vec<Value>> {
        let kind = Value::from(cells::string_at(object, &["type"]));
        Some(vec![cells::name(object), kind, cells::count(object, &["data"]), cells::age(object, now)])
    }
}

/// Checks the keys that the Secret's type requires.
fn validate_secret_type(object: &Map, path: &Path, errors: &mut Errors) {
    let value = |key: &str| object.get("data").and_then(|data| data.get(key)).and_then(Value::as_str);
    let missing_key = |key: &str| FieldError::required(&path.key(key), "");
    let mut json = |key: &str| match value(key) {
        None => errors.push(missing_key(key)),
        Some(encoded) => {
            let text = STANDARD.decode(encoded).unwrap_or_default();
            if let Some(message) = gojson::unmarshal_error(&text) {
                errors.push(FieldError::invalid(&path.key(key), REDACTED, message));
            }
        }
    };
    match cells::string_at(object, &["type"]) {
        SERVICE_ACCOUNT_TOKEN
            if cells::string_at(object, &["metadata", "annotations", SERVICE_ACCOUNT_NAME]).is_empty() =>
        {
            let path = Path::new("metadata").child("annotations").key(SERVICE_ACCOUNT_NAME);
            errors.push(FieldError::required(&path, ""));
        }
        "kubernetes.io/dockercfg" => json(".dockercfg"),
        "kubernetes.io/dockerconfigjson" => json(".dockerconfigjson"),
        "kubernetes.io/basic-auth" if value("username").is_none() && value("password").is_none() => {
            errors.extend([missing_key("username"), missing_key("password")]);
        }
        "kubernetes.io/ssh-auth" if value("ssh-privatekey").unwrap_or_default().is_empty() => {
            errors.push(missing_key("ssh-privatekey"));
        }
        "kubernetes.io/tls" => {
            errors.extend(["tls.crt", "tls.key"].into_iter().filter(|key| value(key).is_none()).map(missing_key));
        }
        _ => {}
    }
}

/// Returns the types of the PEM blocks in `text`.
fn pem_blocks(text: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(text);
    let labels = text.lines().filter_map(|line| line.trim_end().strip_prefix("-----BEGIN ")?.strip_suffix("-----"));
    // Collect the END labels first, so that many BEGIN lines do not cause quadratic work.
    let ends: BTreeSet<&str> =
        text.split("-----END ").skip(1).filter_map(|rest| rest.split_once("-----").map(|(label, _)| label)).collect();
    labels.filter(|label| ends.contains(label)).map(str::to_owned).collect()
}

/// Returns the error of Go's `tls.X509KeyPair` if `text` contains no certificate.
fn certificate_warning(text: &[u8]) -> Option<String> {
    let blocks = pem_blocks(text);
    if blocks.iter().any(|label| label == "CERTIFICATE") {
        return None;
    }
    Some(match blocks.as_slice() {
        [] => "tls: failed to find any PEM data in certificate input".to_owned(),
        [only] if only.ends_with("PRIVATE KEY") => {
            "tls: failed to find certificate PEM data in certificate input, but did \
            find a private key; PEM inputs may have been switched"
                .to_owned()
        }
        skipped => format!(
            "tls: failed to find \"CERTIFICATE\" PEM block in certificate input after skipping PEM blocks of the following \
             types: [{}]",
            skipped.join(" ")
        ),
    })
}

/// Returns the error of Go's `tls.X509KeyPair` if `text` contains no private key.
fn key_warning(text: &[u8]) -> Option<String> {
    let blocks = pem_blocks(text);
    if blocks.iter().any(|label| label.ends_with("PRIVATE KEY")) {
        return None;
    }
    Some(match blocks.as_slice() {
        [] => "tls: failed to find any PEM data in key input".to_owned(),
        [only] if only == "CERTIFICATE" => {
            "tls: found a certificate rather than a key in the PEM for the private key".to_owned()
        }
        skipped => format!(
            "tls: failed to find PEM block with type ending in \"PRIVATE KEY\" in key input after skipping PEM blocks of \
             the following types: [{}]",
            skipped.join(" ")
        ),
    })
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;
    use crate::builtin::rules::testing::{check, object};

    #[test]
    fn merges_string_data_into_data() {
        let mut secret = object(json!({"stringData": {"a": "two"}, "data": {"a": "MQ==", "b": "MQ=="}}));
        Secret.default(&mut secret);
        assert_eq!(Value::Object(secret), json!({"data": {"a": "dHdv", "b": "MQ=="}, "type": "Opaque"}));
    }

    #[test]
    fn rejects_changes_to_immutable_objects() {
        let old = || Some(json!({"immutable": true, "data": {"a": "MQ=="}, "type": "Opaque"}));
        check(
            &Secret,
            old(),
            json!({"immutable": true, "data": {"a": "MQ=="}, "metadata": {"labels": {"a": "b"}}}),
            &[],
        );
        check(
            &Secret,
            old(),
            json!({"stringData": {"a": "2"}}),
            &[
                "immutable: Forbidden: field is immutable when `immutable` is set",
                "data: Forbidden: field is immutable when `immutable` is set",
            ],
        );
        check(
            &ConfigMap,
            Some(json!({"immutable": true})),
            json!({"immutable": true, "binaryData": {"a": "MQ=="}}),
            &["binaryData: Forbidden: field is immutable when `immutable` is set"],
        );
    }

    #[test]
    fn requires_keys_for_secret_type() {
        let secret = |kind: &str, data: Value| json!({"type": kind, "data": data});
        check(
            &Secret,
            None,
            secret("kubernetes.io/basic-auth", json!({})),
            &["data[username]: Required value", "data[password]: Required value"],
        );
        check(&Secret, None, secret("kubernetes.io/basic-auth", json!({"password": ""})), &[]);
        check(
            &Secret,
            None,
            secret("kubernetes.io/dockercfg", json!({".dockercfg": "bm9wZQ=="})),
            &[
                "data[.dockercfg]: Invalid value: \"<secret contents redacted>\": invalid character 'o' in literal null (expecting 'u')",
            ],
        );
        check(&Secret, None, secret("kubernetes.io/dockercfg", json!({".dockercfg": "e30="})), &[]);
        check(
            &Secret,
            Some(secret("a", json!({}))),
            secret("b", json!({})),
            &["type: Invalid value: \"b\": field is immutable"],
        );
    }

    #[test]
    fn limits_config_map_size() {
        let text = "x".repeat(MAX_DATA_BYTES);
        check(&ConfigMap, None, json!({"data": {"a": (text.as_str())}}), &[]);
        check(
            &ConfigMap,
            None,
            json!({"data": {"a": (text.as_str())}, "binaryData": {"b": "MQ=="}}),
            &["[]: Too long: may not be more than 1048576 bytes"],
        );
        for bytes in 0..20 {
            let encoded = Value::String(STANDARD.encode(vec![0; bytes]));
            assert_eq!(decoded_length(&encoded), bytes, "{encoded}");
        }
    }

    #[test]
    fn warns_about_invalid_tls_data() {
        let warn = |certificate: &str, key: &str| {
            let data = json!({"tls.crt": (STANDARD.encode(certificate)), "tls.key": (STANDARD.encode(key))});
            let secret = object(json!({"type": "kubernetes.io/tls", "data": data}));
            Secret.warnings(Operation::Create, &secret).into_iter().collect::<Vec<_>>()
        };
        let pem_block = |label: &str| format!("-----BEGIN {label}-----\nAA==\n-----END {label}-----\n");
        assert_eq!(warn("", ""), ["tls: failed to find any PEM data in certificate input"]);
        assert_eq!(warn(&pem_block("CERTIFICATE"), "x"), ["tls: failed to find any PEM data in key input"]);
        assert_eq!(warn(&pem_block("CERTIFICATE"), &pem_block("EC PRIVATE KEY")), [""; 0]);
        assert_eq!(
            warn(&pem_block("PRIVATE KEY"), &pem_block("CERTIFICATE")),
            [
                "tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched"
            ]
        );
    }
}

//! Validation of the kubeconfig in an access Secret.
//!
//! A provider may have written the kubeconfig, and its users have permissions and files that the provider lacks. It
//! must therefore match the Secret's other keys and do nothing else.
//!
//! # Guarantees
//! - It has one cluster, one user and one context. Unknown fields are rejected. So are control characters, because the
//!   kubeconfig is printed to terminals.
//! - It reads no files. The only command that it can run is the OIDC login plugin, for the Secret's issuer and with the
//!   arguments that the platform would pass.

use allotment_api::names::access_secret;
use allotment_machinery::yaml;
use allotment_pki::KubeconfigUser;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

const MAX_KUBECONFIG_BYTES: usize = 256 * 1024;
/// A byte order mark and YAML 1.1's additional line breaks. Next to one of them, kubectl can find fields in text that
/// our parser reads as a comment.
const AMBIGUOUS_CHARACTERS: [char; 4] = ['\u{feff}', '\u{85}', '\u{2028}', '\u{2029}'];
/// Prefix of the only plugin arguments that a provider may choose: additional OIDC scopes.
const SCOPE_FLAG: &str = "--oidc-extra-scope=";

/// Returns why the kubeconfig in an access Secret is unsafe, or `None` if it is valid or absent. The message contains
/// no credentials.
pub fn kubeconfig_fault(secret: &Secret) -> Option<String> {
    let text = |key: &str| {
        let bytes = secret.data.as_ref()?.get(key)?;
        std::str::from_utf8(&bytes.0).ok().filter(|text| !text.is_empty())
    };
    let kubeconfig = text(access_secret::KUBECONFIG)?;
    validate(kubeconfig, &text).err()
}

fn validate<'a>(kubeconfig: &str, text: &dyn Fn(&str) -> Option<&'a str>) -> Result<(), String> {
    let stream = Some(kubeconfig)
        .filter(|text| text.len() <= MAX_KUBECONFIG_BYTES && !text.contains(AMBIGUOUS_CHARACTERS))
        .and_then(|text| yaml::parse_stream(text).ok());
    let document = stream.as_deref().and_then(|stream| match stream {
        [document] if document.duplicates.is_empty() => serde_json::from_slice::<Value>(&document.value.to_vec()).ok(),
        _ => None,
    });
    let document = document.ok_or("expected a single YAML document without duplicate keys")?;
    allow_only(
        &document,
        "",
        &["apiVersion", "kind", "current-context", "clusters", "users", "contexts", "preferences"],
    )?;
    if document["preferences"].as_object().is_some_and(|preferences| !preferences.is_empty()) {
        return Err("preferences must be empty".to_owned());
    }
    if has_control_chars(&document) {
        return Err("control characters are not allowed".to_owned());
    }
    let (cluster_name, cluster) = single_entry(&document, "clusters", "cluster")?;
    let (user_name, user) = single_entry(&document, "users", "user")?;
    let (context_name, context) = single_entry(&document, "contexts", "context")?;
    allow_only(context, "contexts[0].context", &["cluster", "user", "namespace"])?;
    if document["current-context"] != *context_name
        || context["cluster"] != *cluster_name
        || context["user"] != *user_name
    {
        return Err("current-context must select the only cluster and user".to_owned());
    }
    allow_only(cluster, "clusters[0].cluster", &["server", "certificate-authority-data", "tls-server-name"])?;
    let server = cluster["server"].as_str().unwrap_or_default();
    if !server.starts_with("https://") || Some(server) != text(access_secret::HOST) {
        return Err(format!(
            "clusters[0].cluster.server is not the https:// URL in Secret key {}",
            access_secret::HOST
        ));
    }
    let ca = cluster["certificate-authority-data"].as_str().and_then(|data| STANDARD.decode(data.trim()).ok());
    if ca.as_deref() != text(access_secret::CA_CRT).map(str::as_bytes) {
        let key = access_secret::CA_CRT;
        return Err(format!(
            "clusters[0].cluster.certificate-authority-data is not the base64 encoding of Secret key {key}"
        ));
    }
    validate_user(user, text)
}

fn validate_user<'a>(user: &Value, text: &dyn Fn(&str) -> Option<&'a str>) -> Result<(), String> {
    if let Some(token) = text(access_secret::TOKEN) {
        allow_only(user, "users[0].user", &["token"])?;
        let same = user["token"].as_str().map(str::trim) == Some(token.trim());
        return if same { Ok(()) } else { Err("users[0].user.token is not the value of Secret key token".to_owned()) };
    }
    allow_only(user, "users[0].user", &["exec"])?;
    let exec = &user["exec"];
    allow_only(
        exec,
        "users[0].user.exec",
        &["apiVersion", "interactiveMode", "provideClusterInfo", "command", "args", "installHint"],
    )?;
    let args = exec["args"].as_array().into_iter().flatten();
    let scopes: Vec<String> =
        args.filter_map(|arg| arg.as_str()?.strip_prefix(SCOPE_FLAG).map(str::to_owned)).collect();
    let issuer = text(access_secret::ISSUER).filter(|issuer| issuer.starts_with("https://"));
    let issuer = issuer.ok_or_else(|| format!("Secret key {} is not an https:// URL", access_secret::ISSUER))?;
    let client_id = text(access_secret::CLIENT_ID).unwrap_or_default();
    let KubeconfigUser::Exec { command, args, .. } = KubeconfigUser::oidc(issuer, client_id, &scopes) else {
        return Err("users[0].user.exec is not allowed for this type of access".to_owned());
    };
    if exec["command"] != command || exec["args"] != Value::from(args.clone()) {
        return Err(format!(
            "users[0].user.exec is not the login command for the Secret's issuer: expected command {command}, \
             args {}, and {SCOPE_FLAG}… for each additional scope",
            args.join(" ")
        ));
    }
    Ok(())
}

/// Returns the name and `field` of the only entry in `list`.
fn single_entry<'a>(document: &'a Value, list: &str, field: &str) -> Result<(&'a Value, &'a Value), String> {
    let entries = document[list].as_array().map(Vec::as_slice).unwrap_or_default();
    let [entry] = entries else { return Err(format!("{list} has {} entries, expected exactly one", entries.len())) };
    allow_only(entry, &format!("{list}[0]"), &["name", field])?;
    if !entry["name"].is_string() || !entry[field].is_object() {
        return Err(format!("{list}[0] must have a name and a {field}"));
    }
    Ok((&entry["name"], &entry[field]))
}

/// Returns whether any string value has a control character other than a newline. Keys are checked separately.
fn has_control_chars(value: &Value) -> bool {
    match value {
        Value::String(text) => text.chars().any(|c| c.is_control() && c != '\n'),
        Value::Array(items) => items.iter().any(has_control_chars),
        Value::Object(fields) => fields.values().any(has_control_chars),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Rejects fields that are not in `fields`.
fn allow_only(value: &Value, path: &str, fields: &[&str]) -> Result<(), String> {
    let object = value.as_object().ok_or_else(|| format!("{path} must be an object"))?;
    match object.keys().find(|key| !fields.contains(&key.as_str())) {
        // The field name is untrusted, so limit its length.
        Some(key) => Err(format!("field {path}.{} is not allowed", key.chars().take(64).collect::<String>())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use allotment_pki::Kubeconfig;
    use k8s_openapi::ByteString;
    use serde_json::json;

    use super::*;

    const CA: &str = "-----BEGIN CERTIFICATE-----\nx\n-----END CERTIFICATE-----\n";

    fn secret(kubeconfig: &str, rest: &[(&str, &str)]) -> Secret {
        let common = [("kubeconfig", kubeconfig), ("host", "https://far.example.com"), ("ca.crt", CA)];
        let data = common.iter().chain(rest);
        let data = data.map(|(key, text)| ((*key).to_owned(), ByteString(text.as_bytes().to_vec())));
        Secret { data: Some(data.collect()), ..Secret::default() }
    }

    const TOKEN: [(&str, &str); 1] = [("token", "a.b.c")];
    const OIDC: [(&str, &str); 2] = [("issuer", "https://issuer.example.com"), ("clientID", "far")];

    fn with_user(user: Value) -> Value {
        json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c", "namespace": "n"}}],
            "clusters": [{"name": "c", "cluster": {"server": "https://far.example.com",
                "certificate-authority-data": STANDARD.encode(CA)}}],
            "users": [{"name": "c", "user": user}]})
    }

    fn login(args: &[&str]) -> Value {
        json!({"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "kubectl", "args": args}})
    }

    #[test]
    fn accepts_platform_kubeconfigs() {
        for (user, rest) in [
            (KubeconfigUser::Token("a.b.c".to_owned().into()), &TOKEN[..]),
            (KubeconfigUser::oidc("https://issuer.example.com", "far", &[]), &OIDC[..]),
            (KubeconfigUser::oidc("https://issuer.example.com", "far", &["email".to_owned()]), &OIDC[..]),
        ] {
            let kubeconfig = Kubeconfig {
                name: "team-a".to_owned(),
                server: "https://far.example.com".to_owned(),
                ca_pem: Some(CA.to_owned()),
                tls_server_name: Some("kubernetes".to_owned()),
                namespace: Some("n".to_owned()),
                user,
            };
            assert_eq!(kubeconfig_fault(&secret(&kubeconfig.to_yaml(), rest)), None);
        }
        assert_eq!(kubeconfig_fault(&Secret::default()), None, "a missing kubeconfig is reported elsewhere");
    }

    #[test]
    fn rejects_unsafe_kubeconfigs() {
        let token = || with_user(json!({"token": "a.b.c"}));
        let with = |path: &str, value: Value| {
            let mut changed = token();
            let (parent, field) = path.rsplit_once('/').expect("a path");
            match changed.pointer_mut(parent).expect("the parent exists") {
                Value::Array(entries) => entries.push(value),
                object => object[field] = value,
            }
            changed
        };
        let good = ["oidc-login", "get-token", "--oidc-issuer-url=https://issuer.example.com", "--oidc-client-id=far"];
        let login_with = |more: &str| login(&[&good[..], &[more]].concat());
        for (kubeconfig, rest, expected) in [
            (token(), &TOKEN[..], ""),
            (with_user(login(&good)), &OIDC[..], ""),
            (with_user(login_with("--oidc-extra-scope=groups")), &OIDC[..], ""),
            (with_user(login(&["x"])), &TOKEN[..], "users[0].user.exec"),
            (with("/users/0/user/exec", json!({"command": "touch"})), &TOKEN[..], "users[0].user.exec"),
            (with("/users/0/user/Exec", json!({"command": "touch"})), &TOKEN[..], "users[0].user.Exec"),
            (with("/users/0/user/auth-provider", json!({"name": "gcp"})), &TOKEN[..], "auth-provider"),
            (with_user(json!({"tokenFile": "/home/jane/.kube/token"})), &TOKEN[..], "tokenFile"),
            (with_user(json!({"token": "other"})), &TOKEN[..], "users[0].user.token is not"),
            (with("/users/1", json!({"name": "d", "user": {"exec": {}}})), &TOKEN[..], "users has 2 entries"),
            (with("/clusters/0/cluster/proxy-url", json!("http://x")), &TOKEN[..], "proxy-url"),
            (with("/clusters/0/cluster/insecure-skip-tls-verify", json!(true)), &TOKEN[..], "insecure"),
            (with("/clusters/0/cluster/certificate-authority", json!("/etc/x")), &TOKEN[..], "certificate-authority"),
            (with("/clusters/0/cluster/server", json!("https://other.example.com")), &TOKEN[..], "server is not"),
            (with("/clusters/0/cluster/certificate-authority-data", json!("eA==")), &TOKEN[..], "ca.crt"),
            (with("/contexts/0/context/cluster", json!("d")), &TOKEN[..], "current-context"),
            (with("/contexts/0/context/namespace", json!("\u{1b}[31m")), &TOKEN[..], "control characters"),
            (with("/clusters/0/cluster/tls-server-name", json!("a\r")), &TOKEN[..], "control characters"),
            (with_user(login_with("--oidc-extra-scope=\u{9b}31m")), &OIDC[..], "control characters"),
            (with("/preferences", json!({"colors": true})), &TOKEN[..], "preferences"),
            (with("/extensions", json!([])), &TOKEN[..], "extensions"),
            (with_user(json!({"token": "a.b.c"})), &OIDC[..], "users[0].user.token"),
            (with_user(login(&["oidc-login", "get-token"])), &OIDC[..], "--oidc-client-id=far"),
            (with_user(login_with("--token-cache-dir=/tmp")), &OIDC[..], "users[0].user.exec is not"),
            (with_user(login(&[&["-c"][..], &good[..]].concat())), &OIDC[..], "users[0].user.exec is not"),
        ] {
            let fault = kubeconfig_fault(&secret(&kubeconfig.to_string(), rest));
            assert_eq!(fault.is_some(), !expected.is_empty(), "{kubeconfig}: {fault:?}");
            assert!(fault.unwrap_or_default().contains(expected), "{kubeconfig}");
        }
        let mut exec = with_user(login(&good));
        exec["users"][0]["user"]["exec"]["command"] = json!("./kubectl");
        assert!(kubeconfig_fault(&secret(&exec.to_string(), &OIDC)).is_some());
        exec = with_user(login(&good));
        exec["users"][0]["user"]["exec"]["env"] = json!([{"name": "PATH", "value": "/tmp"}]);
        assert!(kubeconfig_fault(&secret(&exec.to_string(), &OIDC)).expect("env is rejected").contains("exec.env"));
        let duplicate_key = format!("{}\nkind: Config\n", "users: []\nkind: Config");
        for text in [duplicate_key.as_str(), "[]", "text", ": :", "{"] {
            assert!(kubeconfig_fault(&secret(text, &TOKEN)).is_some(), "{text}");
        }
        for (comment, is_valid) in [("\n# a\n", true), ("\n\u{feff}# a\n", false), ("\n# a\u{2028}b: c\n", false)] {
            let text = format!("{}{comment}", token());
            assert_eq!(kubeconfig_fault(&secret(&text, &TOKEN)).is_none(), is_valid, "{comment:?}");
        }
        let plain = [("issuer", "http://issuer.example.com"), ("clientID", "far")];
        assert!(kubeconfig_fault(&secret(&with_user(login(&good)).to_string(), &plain)).is_some());
    }
}

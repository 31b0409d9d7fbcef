//! Carries a user's edits over to the new version of a merged kubeconfig entry.

use allotment_machinery::json::{Map, Value};

use super::{EXTENSION_NAME, marker};

/// The fields that would conflict with the new CA bundle or credential.
const REPLACED_FIELDS: [&str; 13] = [
    "certificate-authority",
    "certificate-authority-data",
    "insecure-skip-tls-verify",
    "auth-provider",
    "client-certificate",
    "client-certificate-data",
    "client-key",
    "client-key-data",
    "exec",
    "password",
    "token",
    "tokenFile",
    "username",
];

/// Copies to `new` what the user may have set in `old`. The address, CA bundle and credential stay those of `new`.
pub(super) fn keep(old: &Value, new: &mut Value) {
    let merged_namespace = marker(old).and_then(|marker| marker.get("namespace"));
    for kind in ["cluster", "context", "user"] {
        if let (Some(Value::Object(old)), Some(Value::Object(new))) = (old.get(kind), new.get_mut(kind)) {
            keep_fields(old, new, merged_namespace);
        }
    }
}

fn keep_fields(old: &Map, new: &mut Map, merged_namespace: Option<&Value>) {
    for (field, value) in old.iter() {
        let is_kept = match (field, new.get_mut(field)) {
            ("extensions", Some(Value::Array(extensions))) => {
                let is_foreign = |named: &&Value| named.get("name").and_then(Value::as_str) != Some(EXTENSION_NAME);
                extensions.extend(value.as_array().into_iter().flatten().filter(is_foreign).cloned());
                false
            }
            ("exec", Some(Value::Object(exec))) => {
                if let Some(env) = value.get("env").filter(|env| !env.is_null()) {
                    exec.get_or_insert_with("env", || env.clone());
                }
                false
            }
            ("namespace", _) => Some(value) != merged_namespace,
            ("cluster" | "user", _) => true,
            // The name belongs to the address for which it was set.
            ("tls-server-name", None) => old.get("server") == new.get("server"),
            (_, found) => found.is_none() && !REPLACED_FIELDS.contains(&field),
        };
        if is_kept {
            new.insert(field, value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::yaml;

    use super::*;

    #[test]
    fn keeps_edits_and_replaces_what_the_platform_issued() {
        let check = |old: &str, new: &str, expected: &str| {
            let mut new = yaml::parse(new).unwrap();
            keep(&yaml::parse(old).unwrap(), &mut new);
            assert_eq!(new, yaml::parse(expected).unwrap(), "{old}");
        };
        let context = |namespace: &str, merged: &str| {
            format!(
                "context: {{namespace: {namespace}, extensions: [{{name: allotment, extension: {{namespace: {merged}}}}}]}}"
            )
        };
        check(&context("web", "a"), &context("b", "b"), &context("web", "b"));
        check(&context("a", "a"), &context("b", "b"), &context("b", "b"));
        check("context: {namespace: web, user: me}", "context: {user: a}", "context: {namespace: web, user: me}");
        check(
            "cluster: {server: a, proxy-url: p, tls-server-name: t, insecure-skip-tls-verify: true}",
            "cluster: {server: b}",
            "cluster: {server: b, proxy-url: p}",
        );
        check(
            "cluster: {server: a, tls-server-name: t}",
            "cluster: {server: a}",
            "cluster: {server: a, tls-server-name: t}",
        );
        check("user: {token: t, as: me}", "user: {exec: {command: a}}", "user: {exec: {command: a}, as: me}");
        check(
            "user: {exec: {command: a, env: [e]}}",
            "user: {exec: {command: b}}",
            "user: {exec: {command: b, env: [e]}}",
        );
        check(
            "user: {extensions: [{name: mine}, {name: allotment, extension: old}]}",
            "user: {extensions: [{name: allotment}]}",
            "user: {extensions: [{name: allotment}, {name: mine}]}",
        );
    }
}

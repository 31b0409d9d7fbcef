//! Validation of the built-in providers' ProviderConfigs.
//!
//! Problems that require probing a cluster or the host appear later, in the ClusterProvider's `ConfigsUsable`
//! condition.

use std::collections::BTreeSet;

use allotment_api::names;
use allotment_api::requests::{ExistingConfigSpec, KindConfigSpec, KubeconfigRef, OidcIssuer, ProviderConfigSpec};
use allotment_core::fleet::validate_release;
use allotment_core::requests::Version;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names::config_map_key;
use serde_json::Value;

use super::report::{Report, name, spec, with_spec};
use super::request::Request;
use super::traits;

/// The prefix that Kubernetes reserves for its own user names.
const SYSTEM_PREFIX: &str = "system:";

/// Validates a ProviderConfig. Its API group selects the provider.
pub(crate) fn check(request: &Request<'_>, object: &Value, report: &mut Report) {
    match request.group {
        names::EXISTING_GROUP => with_spec(object, report, existing),
        names::KIND_GROUP => with_spec(object, report, kind),
        _ => with_spec(object, report, local),
    }
}

fn provider(reference: &str, report: &mut Report) {
    name(reference, &spec().child("providerRef"), report);
}

fn local(config: &ProviderConfigSpec, report: &mut Report) {
    provider(&config.provider_ref, report);
    report.errors.extend(validate_release(config.release.as_ref()));
}

fn existing(config: &ExistingConfigSpec, report: &mut Report) {
    provider(&config.provider_ref, report);
    report.errors.extend(validate_release(config.release.as_ref()));
    kubeconfig(&config.kubeconfig_ref, &spec().child("kubeconfigRef"), report);
    trait_names(&config.traits, report);
    if let Some(issuer) = &config.oidc {
        oidc(issuer, &spec().child("oidc"), report);
    }
}

fn kubeconfig(reference: &KubeconfigRef, at: &Path, report: &mut Report) {
    name(&reference.name, &at.child("name"), report);
    let other_namespace = reference.namespace.as_deref().filter(|namespace| *namespace != names::PLANES_NAMESPACE);
    if let Some(namespace) = other_namespace {
        let detail = format!("admin credentials must be in namespace {}; omit this field", names::PLANES_NAMESPACE);
        report.errors.push(FieldError::invalid(&at.child("namespace"), namespace, detail));
    }
    if let Some(key) = &reference.key {
        let errors = config_map_key(key).into_iter();
        report
            .errors
            .extend(errors.map(|error| FieldError::invalid(&at.child("key"), key.as_str(), error.to_string())));
    }
}

fn oidc(issuer: &OidcIssuer, at: &Path, report: &mut Report) {
    // These are kube-apiserver's rules for `--oidc-issuer-url`. Tokens must match the URL exactly.
    let host = issuer.issuer.strip_prefix("https://").map(|rest| rest.split('/').next().unwrap_or_default());
    if host.is_none_or(str::is_empty) || issuer.issuer.contains(['?', '#', '@']) || !is_plain(&issuer.issuer) {
        let detail = "must be the URL of an issuer: https://HOST[:PORT][/PATH], without user, query and fragment";
        report.errors.push(FieldError::invalid(&at.child("issuer"), issuer.issuer.as_str(), detail));
    }
    if issuer.client_id.is_empty() || !is_plain(&issuer.client_id) {
        let detail = "must match the --oidc-client-id of the cluster's API server and contain no white space";
        report.errors.push(FieldError::invalid(&at.child("clientID"), issuer.client_id.as_str(), detail));
    }
    if issuer.username_prefix.is_empty() {
        report.warnings.push(format!(
            "{}: unset, so permissions go to the bare user name; by default, kube-apiserver adds the prefix \"{}#\" \
             unless the claim is email; set the prefix, or \"-\" for none",
            at.child("usernamePrefix"),
            issuer.issuer
        ));
    }
    let prefixes = [("usernamePrefix", &issuer.username_prefix), ("requesterPrefix", &issuer.requester_prefix)];
    for (field, prefix) in prefixes {
        if prefix.starts_with(SYSTEM_PREFIX) {
            let detail = "must not begin with \"system:\", which is reserved for Kubernetes";
            report.errors.push(FieldError::invalid(&at.child(field), prefix.as_str(), detail));
        } else if !is_plain(prefix) {
            let detail = "must not contain white space or control characters";
            report.errors.push(FieldError::invalid(&at.child(field), prefix.as_str(), detail));
        }
    }
    for (index, scope) in issuer.extra_scopes.iter().enumerate() {
        if scope.is_empty() || !is_plain(scope) {
            let detail = "must be one scope, without white space";
            report.errors.push(FieldError::invalid(&at.child("extraScopes").index(index), scope.as_str(), detail));
        }
    }
}

fn kind(config: &KindConfigSpec, report: &mut Report) {
    provider(&config.provider_ref, report);
    report.errors.extend(validate_release(config.release.as_ref()));
    trait_names(&config.traits, report);
    let mut seen = BTreeSet::new();
    for (index, entry) in config.versions.iter().enumerate() {
        let at = spec().child("versions").index(index);
        match Version::parse(&entry.version).filter(Version::is_full) {
            None => {
                let detail = "must be a full version, such as 1.34.0";
                report.errors.push(FieldError::invalid(&at.child("version"), entry.version.as_str(), detail));
            }
            Some(version) => {
                if !seen.insert(version) {
                    report.errors.push(FieldError::duplicate(&at.child("version"), entry.version.as_str()));
                }
            }
        }
        // The image becomes a command-line argument, where a leading hyphen would start a flag.
        if let Some(image) = entry.image.as_ref().filter(|image| image.starts_with('-') || !is_plain(image)) {
            let detail = "must be an image reference without white space";
            report.errors.push(FieldError::invalid(&at.child("image"), image.as_str(), detail));
        }
    }
}

fn trait_names(names: &[String], report: &mut Report) {
    let mut seen = BTreeSet::new();
    for (index, text) in names.iter().enumerate() {
        let at = spec().child("traits").index(index);
        if text.is_empty() {
            report.errors.push(FieldError::required(&at, ""));
        } else if !seen.insert(text) {
            report.errors.push(FieldError::duplicate(&at, text.as_str()));
        } else {
            traits::check_name(text, &at, report);
        }
    }
}

/// Returns whether `text` is free of white space and control characters.
fn is_plain(text: &str) -> bool {
    !text.chars().any(|c| c.is_whitespace() || c.is_control())
}

//! The platform's mutating and validating webhook configurations.
//!
//! They match only writes that concern the platform, so that an outage does not block other resources. The platform
//! replaces their `webhooks` lists as a whole, because an added condition or selector could disable admission.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names::{GROUP, SYSTEM_NAMESPACE};
use allotment_api::nodes::names::{HAS_LOCAL_NODES, MAY_USE_LOCAL_NODES};
use allotment_api::reasons::EventReason;
use allotment_fields::Fields as _;
use allotment_framework::{DesiredObject, EnsureOutcome, Env, emit_warning};
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::{
    MatchCondition, MutatingWebhook, MutatingWebhookConfiguration, RuleWithOperations, ServiceReference,
    ValidatingWebhook, ValidatingWebhookConfiguration, WebhookClientConfig,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::{ApiResource, DynamicObject, ObjectMeta};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tracing::warn;

use super::CrdWebhook;
use crate::admission::signatures::is_local_node_resource;
use crate::admission::signer::is_signed_resource;
use crate::admission::{BundledRoles, DependentsAdmission};
use crate::areas::{Area, cluster_roles};
use crate::error::{LandscapeError, call_failed};

/// URL path of the mutating webhook.
pub const MUTATE_PATH: &str = "/mutate";
/// URL path of the validating webhook.
pub const VALIDATE_PATH: &str = "/validate";
/// URL path of the webhooks that announce the reviews of the validating ones.
pub const ANNOUNCE_PATH: &str = "/announce";

/// Annotation with the identity of the leader that last wrote a configuration.
pub(crate) const LEADER_ANNOTATION: &str = "cluster.openmcp.cloud/kept-by";
/// Annotation with the [`digest`] of the webhooks that the leader wrote. Version 0.1 did not set it.
const DIGEST_ANNOTATION: &str = "cluster.openmcp.cloud/webhooks-digest";
/// Label that keeps AKS from adding its own namespace selectors, which the platform would remove again and again.
const AKS_OPT_OUT_LABEL: &str = "admissions.enforcer/disabled";
/// Label that keeps Gardener from setting a webhook's failure policy to `Ignore`, which would open its guard.
const GARDENER_OPT_OUT_LABEL: &str = "remediation.webhook.shoot.gardener.cloud/exclude";
/// Name of both configurations.
pub(crate) const NAME: &str = allotment_core::providers::WEBHOOK_CONFIGURATIONS;
/// The webhook for the kinds of disabled areas, and its Service, which does not exist. The API server's error quotes both.
const DISABLED_WEBHOOK: &str = "feature-is-disabled.cluster.openmcp.cloud";
const DISABLED_SERVICE: &str = "enable-the-feature-to-write";
/// Matches callers who could not delete the configuration. It exempts the garbage collector and the namespace controller.
const UNLESS_ADMINISTRATOR: &str = "!authorizer.group('admissionregistration.k8s.io')\
    .resource('validatingwebhookconfigurations').name('allotment').check('delete').allowed()";
const CLIENT_CONFIG: &str = "clientConfig";
const TAMPERED_MESSAGE: &str = "repaired modified webhooks; writes of the platform's kinds may have bypassed admission";
const DELETED_MESSAGE: &str =
    "recreated the deleted configuration; writes of the platform's kinds may have bypassed admission";
/// CEL expression for the platform's own writes that need validation.
///
/// Seeds are exempt, because the review of a Shoot writes its reservation there. If that write needed a review too,
/// concurrent Shoots would occupy all review slots and wait for it until they time out. No rule restricts these writes.
const VALIDATED_PLATFORM_WRITES: &str = "!has(request.subResource) && request.resource.resource != 'seeds'";
/// Webhook timeout. Lookups may use up to half of it.
const TIMEOUT_SECS: i32 = 10;

/// The address at which the API server reaches the webhooks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebhookAddress {
    /// `https://HOST:PORT`, no trailing slash.
    Url(String),
    /// A Service in front of all replicas.
    Service {
        /// The Service's namespace.
        namespace: String,
        /// The Service's name.
        name: String,
        /// The Service's port.
        port: u16,
    },
}

impl WebhookAddress {
    /// Returns the host name that the serving certificate must contain.
    pub fn server_name(&self) -> String {
        match self {
            WebhookAddress::Url(url) => {
                let host = url.trim_start_matches("https://").split('/').next().unwrap_or_default();
                match host.strip_prefix('[') {
                    Some(v6) => v6.split(']').next().unwrap_or_default().to_owned(),
                    None => host.rsplit_once(':').map_or(host, |(name, _)| name).to_owned(),
                }
            }
            WebhookAddress::Service { namespace, name, .. } => format!("{name}.{namespace}.svc"),
        }
    }

    fn client_config(&self, path: &str, bundle: &str) -> WebhookClientConfig {
        // The API server drops an empty bundle, which would change the digest.
        let ca_bundle = (!bundle.is_empty()).then(|| ByteString(bundle.as_bytes().to_vec()));
        match self {
            WebhookAddress::Url(url) => {
                WebhookClientConfig { url: Some(format!("{url}{path}")), ca_bundle, ..WebhookClientConfig::default() }
            }
            WebhookAddress::Service { namespace, name, port } => WebhookClientConfig {
                service: Some(ServiceReference {
                    namespace: namespace.clone(),
                    name: name.clone(),
                    path: Some(path.to_owned()),
                    port: Some(i32::from(*port)),
                }),
                ca_bundle,
                ..WebhookClientConfig::default()
            },
        }
    }
}

/// The URL paths of the webhooks. They can contain tokens, so they must not be logged.
pub(crate) struct Paths {
    pub(super) mutate: String,
    pub(super) validate: String,
    /// Set if the paths have tokens.
    pub(super) announce: Option<String>,
}

impl Paths {
    pub(crate) fn without_tokens() -> Self {
        Paths { mutate: MUTATE_PATH.to_owned(), validate: VALIDATE_PATH.to_owned(), announce: None }
    }

    /// Returns paths that yield the webhooks of a platform with tokens if these have none, and the reverse.
    fn switched(&self) -> Self {
        Paths { announce: self.announce.is_none().then(|| ANNOUNCE_PATH.to_owned()), ..Paths::without_tokens() }
    }
}

/// The inputs for reconciling both configurations.
#[derive(Clone)]
pub(crate) struct Configurations<'a> {
    pub(crate) client: &'a Client,
    pub(crate) env: &'a Env,
    pub(crate) manager: &'a str,
    /// The leader's identity. Each new leader writes it, so that a delayed write by an earlier leader conflicts.
    pub(crate) term: &'a str,
    pub(crate) address: &'a WebhookAddress,
    pub(crate) paths: &'a Paths,
    /// The platform's own user name.
    pub(crate) user: &'a str,
    /// The PEM bundle of CAs that may sign the webhook certificates.
    pub(crate) bundle: &'a str,
    pub(crate) areas: &'a [Area],
    /// The rules for the kinds that disabled areas have left behind.
    pub(crate) disabled: &'a [RuleWithOperations],
    pub(crate) crd_webhook: CrdWebhook,
    /// Whether the landscape was installed before, in which case a missing configuration was deleted.
    pub(crate) is_initialized: bool,
    /// Whether an earlier leader wrote the stored configurations. It may have had another version or other areas.
    pub(crate) is_takeover: bool,
}

impl Configurations<'_> {
    /// Creates or repairs both configurations. Emits a warning event if admission may have been bypassed.
    pub(crate) async fn apply(&self) -> Result<(), LandscapeError> {
        let rules: Vec<_> = self.areas.iter().flat_map(Area::webhook_rules).collect();
        let switched = Configurations { paths: &self.paths.switched(), ..self.clone() };
        self.ensure(&self.mutating(rules.clone()), &switched.mutating(rules.clone())).await?;
        self.ensure(&self.validating(rules.clone()), &switched.validating(rules)).await
    }

    /// Installs configurations for webhooks that no replica serves yet. They skip all writes of the platform's user, so
    /// only that user can write the platform's kinds.
    pub(crate) async fn apply_without_server(&self) -> Result<(), LandscapeError> {
        let rules: Vec<_> = self.areas.iter().flat_map(Area::webhook_rules).collect();
        let mut mutating = self.mutating(rules.clone());
        let mut validating = self.validating(rules);
        let conditions = || Some(vec![self.unless_platform("false")]);
        mutating.webhooks.iter_mut().flatten().for_each(|webhook| webhook.match_conditions = conditions());
        // The extra webhooks follow the main one, and do not reject the platform's writes.
        validating.webhooks.iter_mut().flatten().take(1).for_each(|webhook| webhook.match_conditions = conditions());
        self.ensure(&mutating, &mutating).await?;
        self.ensure(&validating, &validating).await
    }

    /// Writes `desired`. Replacing `switched`, which the platform has before it switches its defaults, is no repair.
    async fn ensure<K>(&self, desired: &K, switched: &K) -> Result<(), LandscapeError>
    where
        K: Resource<DynamicType = ()> + Serialize + DeserializeOwned,
    {
        let kind = K::kind(&());
        let plural = K::plural(&());
        let invalid = |error: serde_json::Error| LandscapeError::Manifest {
            kind: "webhook configuration",
            source: Box::new(error),
        };
        let mut object = serde_json::to_value(desired).map_err(invalid)?;
        let webhooks_digest = digest(object.field("webhooks"));
        object.set_entry("metadata.annotations", DIGEST_ANNOTATION, webhooks_digest);
        let api = Api::all_with(self.client.clone(), &ApiResource::erase::<K>(&()));
        let target = DesiredObject { object: &object, members: &["webhooks"], manager: self.manager };
        let outcome =
            target.ensure(&api).await.map_err(|error| call_failed(format!("reconcile {plural} {NAME}"), error))?;
        let known = [&object, &serde_json::to_value(switched).map_err(invalid)?];
        let (subject, text) = match outcome {
            EnsureOutcome::Mended(repaired)
                if known.iter().all(|it| self.is_suspect(&repaired.before, it.field("webhooks"))) =>
            {
                (repaired.after, TAMPERED_MESSAGE)
            }
            EnsureOutcome::Made(created) if self.is_initialized => (*created, DELETED_MESSAGE),
            EnsureOutcome::Same(_) | EnsureOutcome::Made(_) | EnsureOutcome::Mended(_) => return Ok(()),
        };
        warn!(%kind, name = NAME, "{text}");
        let subject: K = serde_json::to_value(&subject).and_then(serde_json::from_value).map_err(invalid)?;
        let emitted = emit_warning(self.client, self.env, &subject, EventReason::Repaired, text).await;
        emitted.map_err(|error| call_failed(format!("emit an event for {plural} {NAME}"), error))
    }

    /// Returns whether a client other than a leader changed the stored configuration in a way that matters.
    fn is_suspect(&self, stored: &DynamicObject, desired: &Value) -> bool {
        let before = stored.data.field("webhooks");
        let recorded = stored.annotations().get(DIGEST_ANNOTATION);
        let expects_change = self.is_takeover || self.crd_webhook == CrdWebhook::Missing;
        was_tampered(before, desired) && !(expects_change && is_intact(before, recorded.map(String::as_str), desired))
    }

    fn mutating(&self, rules: Vec<RuleWithOperations>) -> MutatingWebhookConfiguration {
        let webhook = MutatingWebhook {
            name: format!("mutate.{GROUP}"),
            client_config: self.address.client_config(&self.paths.mutate, self.bundle),
            rules: Some(rules),
            match_conditions: Some(vec![self.unless_platform(&mutated_platform_writes(self.areas))]),
            // `Fail` would show the token to the user. The validating webhook rejects an object that was not mutated.
            failure_policy: Some(if self.paths.announce.is_some() { "Ignore" } else { "Fail" }.to_owned()),
            match_policy: Some("Equivalent".to_owned()),
            namespace_selector: Some(LabelSelector::default()),
            object_selector: Some(LabelSelector::default()),
            reinvocation_policy: Some("IfNeeded".to_owned()),
            side_effects: "None".to_owned(),
            timeout_seconds: Some(TIMEOUT_SECS),
            admission_review_versions: vec!["v1".to_owned()],
        };
        MutatingWebhookConfiguration { metadata: self.metadata(), webhooks: Some(vec![webhook]) }
    }

    fn validating(&self, rules: Vec<RuleWithOperations>) -> ValidatingWebhookConfiguration {
        let webhook = ValidatingWebhook {
            name: format!("validate.{GROUP}"),
            client_config: self.address.client_config(&self.paths.validate, self.bundle),
            rules: Some(rules),
            match_conditions: Some(vec![self.unless_platform(VALIDATED_PLATFORM_WRITES)]),
            failure_policy: Some("Fail".to_owned()),
            match_policy: Some("Equivalent".to_owned()),
            namespace_selector: Some(LabelSelector::default()),
            object_selector: Some(LabelSelector::default()),
            // Admitting a `spec.seedName` reserves capacity on the Seed.
            side_effects: "NoneOnDryRun".to_owned(),
            timeout_seconds: Some(TIMEOUT_SECS),
            admission_review_versions: vec!["v1".to_owned()],
        };
        let mut webhooks = vec![webhook.clone()];
        webhooks.extend(self.areas.iter().flat_map(|area| (area.extra_webhooks)(&webhook)));
        webhooks.extend(self.crd_webhook.render(&webhook));
        webhooks.push(BundledRoles::webhook(&webhook, &cluster_roles(self.areas)));
        webhooks.push(DependentsAdmission::webhook(&webhook));
        if let Some(path) = &self.paths.announce {
            webhooks.extend(webhooks.clone().into_iter().map(|webhook| self.announcing(webhook, path)));
        }
        webhooks.extend((!self.disabled.is_empty()).then(|| self.rejecting(webhook)));
        ValidatingWebhookConfiguration { metadata: self.metadata(), webhooks: Some(webhooks) }
    }

    /// Returns the twin of a webhook, which receives the same reviews. It fails open, so no user sees its token.
    fn announcing(&self, webhook: ValidatingWebhook, path: &str) -> ValidatingWebhook {
        ValidatingWebhook {
            name: format!("announce.{}", webhook.name),
            client_config: self.address.client_config(path, self.bundle),
            failure_policy: Some("Ignore".to_owned()),
            side_effects: "None".to_owned(),
            ..webhook
        }
    }

    /// Returns a webhook that nothing serves, so that users cannot write the kinds of disabled areas.
    fn rejecting(&self, template: ValidatingWebhook) -> ValidatingWebhook {
        let namespace = SYSTEM_NAMESPACE.to_owned();
        let name = DISABLED_SERVICE.to_owned();
        let condition =
            MatchCondition { name: "unless-administrator".to_owned(), expression: UNLESS_ADMINISTRATOR.to_owned() };
        ValidatingWebhook {
            name: DISABLED_WEBHOOK.to_owned(),
            client_config: WebhookAddress::Service { namespace, name, port: 443 }.client_config(VALIDATE_PATH, ""),
            rules: Some(self.disabled.to_vec()),
            match_conditions: Some(vec![condition]),
            ..template
        }
    }

    fn metadata(&self) -> ObjectMeta {
        let term = BTreeMap::from([(LEADER_ANNOTATION.to_owned(), self.term.to_owned())]);
        let labels =
            BTreeMap::from([AKS_OPT_OUT_LABEL, GARDENER_OPT_OUT_LABEL].map(|key| (key.to_owned(), "true".to_owned())));
        ObjectMeta {
            name: Some(NAME.to_owned()),
            labels: Some(labels),
            annotations: Some(term),
            ..ObjectMeta::default()
        }
    }

    /// Matches all writes by other users, and the platform's own writes that satisfy `else_if`. This skips the
    /// platform's status updates, which are the most frequent writes and need no admission.
    fn unless_platform(&self, else_if: &str) -> MatchCondition {
        // A JSON string is also a valid CEL string literal.
        let user = Value::from(self.user);
        MatchCondition {
            name: format!("judged.{GROUP}"),
            expression: format!("request.userInfo.username != {user} || ({else_if})"),
        }
    }
}

/// Returns a CEL expression that matches the platform's own writes that need mutation, which are those of signed objects.
fn mutated_platform_writes(areas: &[Area]) -> String {
    let mut signed = Vec::new();
    for (group, plurals) in areas.iter().flat_map(Area::resources) {
        signed.extend(plurals.into_iter().filter(|plural| is_signed_resource(&group, plural)));
    }
    if signed.is_empty() {
        return "false".to_owned();
    }
    let (if_marked, always): (Vec<_>, Vec<_>) = signed
        .into_iter()
        .partition(|plural| is_local_node_resource(plural) && !["nodepools", "seeds"].contains(&plural.as_str()));
    format!(
        "!has(request.subResource) && (request.resource.resource in {} || request.resource.resource in {} \
         && object != null && has(object.metadata.annotations) \
         && ['{MAY_USE_LOCAL_NODES}', '{HAS_LOCAL_NODES}'].exists(key, key in object.metadata.annotations))",
        Value::from(always),
        Value::from(if_marked),
    )
}

/// Returns whether writes could have bypassed admission under the previous webhooks. Ignores the harmless changes of
/// address, token and CA bundle that come with restarts and renewals, and [`DISABLED_WEBHOOK`], which follows
/// the stored CRDs.
fn was_tampered(before: &Value, desired: &Value) -> bool {
    let (Some(before), Some(desired)) = (before.as_array(), desired.as_array()) else { return before != desired };
    let [before, desired] = [before, desired]
        .map(|webhooks| webhooks.iter().filter(|webhook| webhook.text("name") != DISABLED_WEBHOOK).collect::<Vec<_>>());
    let same = |(before, desired): (&Value, &Value)| {
        let mut before = before.clone();
        if reaches_only_platform(&before[CLIENT_CONFIG], &desired[CLIENT_CONFIG]) {
            before[CLIENT_CONFIG] = desired[CLIENT_CONFIG].clone();
        }
        before == *desired
    };
    before.len() != desired.len() || !before.into_iter().zip(desired).all(same)
}

/// Returns whether the webhooks are as an earlier leader left them. Without a recorded digest, its rules are unknown,
/// so only the other fields are compared.
fn is_intact(before: &Value, recorded: Option<&str>, desired: &Value) -> bool {
    if let Some(recorded) = recorded {
        return digest(before) == recorded;
    }
    let (Some(webhooks), Some(desired)) = (before.as_array(), desired.as_array()) else { return false };
    let expected = webhooks.iter().filter_map(|webhook| {
        let mut expected = desired.iter().find(|desired| desired.field("name") == webhook.field("name"))?.clone();
        for field in ["rules", "matchConditions"] {
            expected[field] = webhook[field].clone();
        }
        Some(expected)
    });
    !webhooks.is_empty() && !was_tampered(before, &expected.collect())
}

/// Returns the SHA-256 digest of the webhooks in hexadecimal.
fn digest(webhooks: &Value) -> String {
    let mut canonical = webhooks.clone();
    canonical.sort_all_objects();
    allotment_pki::hex(&allotment_pki::sha256(canonical.to_string().as_bytes()))
}

/// Returns whether only the platform could have responded: the stage is the same, and either the server is the same or
/// only the platform's CAs were trusted. Failed calls are safe, because validation fails closed.
fn reaches_only_platform(before: &Value, desired: &Value) -> bool {
    let Some(((server, stage), (desired_server, desired_stage))) = target(before).zip(target(desired)) else {
        return false;
    };
    stage == desired_stage && (server == desired_server || trusts_only_platform(before, desired))
}

/// Returns a webhook's server, and the first segment of its path. The second one is a token.
fn target(config: &Value) -> Option<(String, &str)> {
    let service = config.field("service");
    let (server, path) = match config.field("url").as_str() {
        Some(url) => url.strip_prefix("https://")?.split_once('/').map(|(host, path)| (host.to_owned(), path))?,
        None => {
            let server = format!("{}/{}:{}", service.field("namespace"), service.field("name"), service.field("port"));
            (server, service.field("path").as_str()?.strip_prefix('/')?)
        }
    };
    Some((server, path.split('/').next()?))
}

/// Returns whether `before` trusted only the platform's CAs. An empty bundle trusts the system roots.
fn trusts_only_platform(before: &Value, desired: &Value) -> bool {
    let (Some(before), Some(desired)) = (ca_certificates(before), ca_certificates(desired)) else { return false };
    !before.is_empty() && before.is_subset(&desired)
}

/// Splits a CA bundle into PEM certificates.
fn ca_certificates(config: &Value) -> Option<BTreeSet<String>> {
    let bundle = serde_json::from_value::<ByteString>(config.field("caBundle").clone()).ok()?;
    let text = String::from_utf8(bundle.0).ok()?;
    Some(
        text.split_inclusive("-----END CERTIFICATE-----")
            .map(|item| item.trim().to_owned())
            .filter(|item| !item.is_empty())
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::areas::{catalog, controlplanes, requests, write_rule};

    #[test]
    fn mutates_only_the_platform_writes_of_signed_kinds() {
        let expression = mutated_platform_writes(&[requests::AREA, catalog::AREA]);
        let (always, if_marked) = expression.split_once("||").unwrap();
        assert!(
            always.contains(r#"["accessrequests","privatecloudprofiles","namespacedcloudprofiles","shoots"]"#),
            "{always}"
        );
        assert!(if_marked.contains(r#"["purposes","clusters","clusterrequests"] &&"#), "{if_marked}");
        assert_eq!(mutated_platform_writes(&[controlplanes::AREA]), "false");
    }

    #[test]
    fn server_name_matches_address() {
        let url = |text: &str| WebhookAddress::Url(text.to_owned()).server_name();
        assert_eq!(url("https://127.0.0.1:9443"), "127.0.0.1");
        assert_eq!(url("https://[::1]:9443"), "::1");
        assert_eq!(url("https://hooks.example.com"), "hooks.example.com");
        let service = WebhookAddress::Service { namespace: "n".into(), name: "s".into(), port: 443 };
        assert_eq!(service.server_name(), "s.n.svc");
    }
    #[test]
    fn reports_only_changes_that_could_bypass_admission() {
        let pem = |name: &str| format!("-----BEGIN CERTIFICATE-----\n{name}\n-----END CERTIFICATE-----\n");
        let (ours, next, foreign) = (pem("ours"), pem("next"), pem("foreign"));
        let webhook = |address: &WebhookAddress, path: &str, bundle: &str| {
            let webhook = ValidatingWebhook {
                name: "w".to_owned(),
                client_config: address.client_config(path, bundle),
                rules: Some(vec![write_rule(&[GROUP], &["*/*"])]),
                ..ValidatingWebhook::default()
            };
            serde_json::to_value(webhook).expect("a webhook")
        };
        let url = |text: &str| WebhookAddress::Url(text.to_owned());
        let service = WebhookAddress::Service { namespace: "n".into(), name: "s".into(), port: 443 };
        let (current, before) = (url("https://127.0.0.1:40001"), url("https://127.0.0.1:9443"));
        let both = format!("{ours}{next}");
        let desired = Value::from(vec![webhook(&current, VALIDATE_PATH, &both)]);
        let check = |name: &str, webhook: Value, expect: bool| {
            assert_eq!(was_tampered(&Value::from(vec![webhook]), &desired), expect, "{name}");
        };
        check("unchanged", webhook(&current, VALIDATE_PATH, &both), false);
        check("previous process", webhook(&before, VALIDATE_PATH, &ours), false);
        check("previous token", webhook(&current, "/validate/0a1b", &both), false);
        check("token of the wrong stage", webhook(&current, "/mutate/0a1b", &both), true);
        check("previous Service", webhook(&service, VALIDATE_PATH, &both), false);
        check("before the renewal", webhook(&current, VALIDATE_PATH, &ours), false);
        check("same address, foreign CA", webhook(&current, VALIDATE_PATH, &foreign), false);
        check("another server", webhook(&before, VALIDATE_PATH, &foreign), true);
        check("additional foreign CA", webhook(&before, VALIDATE_PATH, &format!("{ours}{foreign}")), true);
        check("system roots", webhook(&before, VALIDATE_PATH, ""), true);
        check("wrong path at the previous address", webhook(&before, MUTATE_PATH, &ours), true);
        check("wrong path at the current address", webhook(&current, MUTATE_PATH, &both), true);
        let mut narrowed = webhook(&before, VALIDATE_PATH, &ours);
        narrowed["matchConditions"] = serde_json::json!([{"name": "never", "expression": "false"}]);
        check("a condition", narrowed, true);
        let item = webhook(&current, VALIDATE_PATH, &both);
        assert!(was_tampered(&Value::from(vec![item.clone(), item]), &desired), "one more");
        assert!(
            was_tampered(&Value::from(Vec::<Value>::new()), &desired) && was_tampered(&Value::Null, &desired),
            "none"
        );
    }

    #[test]
    fn tells_an_upgrade_from_tampering() {
        let webhook = |name: &str, rule: &str, policy: &str| {
            serde_json::json!({"name": name, "rules": [rule], "matchConditions": [], "failurePolicy": policy,
                "clientConfig": {"url": "https://127.0.0.1/validate"}})
        };
        let desired = Value::from(vec![webhook("a", "new", "Fail"), webhook("b", "new", "Fail")]);
        let written = digest(&Value::from(vec![webhook("a", "old", "Fail")]));
        for (stored, recorded, expected) in [
            (webhook("a", "old", "Fail"), Some(written.as_str()), true),
            (webhook("a", "narrowed", "Fail"), Some(written.as_str()), false),
            (webhook("a", "old", "Fail"), None, true),
            (webhook("a", "old", "Ignore"), None, false),
            (webhook("foreign", "old", "Fail"), None, false),
        ] {
            let stored = Value::from(vec![stored]);
            assert_eq!(is_intact(&stored, recorded, &desired), expected, "{stored}");
        }
    }
}

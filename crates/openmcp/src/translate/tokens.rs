//! Records the tokens that a delivered Secret has held, and warns before OpenMCP's copies of them stop working.
//!
//! OpenMCP does not watch the Secret, and the provider cannot see who holds a copy. Every renewal therefore leads to a
//! warning (docs/adr/access.md#tokens-for-openmcp).

use allotment_api::names::access_secret::{CA_CRT, EXPIRATION, HOST, KUBECONFIG, TOKEN};
use allotment_api::reasons::EventReason;
use allotment_controllers::tokens::{TokenFacts, signing_key_id};
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_framework::new_event;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Resource as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::plan::Input;
use super::secret;
use crate::kind::Kind;
use crate::names::{OPERATION_ANNOTATION, TOKENS_ANNOTATION};
use crate::settings::Settings;
use crate::state::State;
use crate::views::{Access, Secret, annotation, is_owned_by};

/// A warning lasts for this part of the lifetime: a quarter, which is over a week by default.
const NOTICE_DIVISOR: i32 = 4;
/// An API server keeps an Event for an hour by default.
const REPEAT_INTERVAL: SignedDuration = SignedDuration::from_mins(30);
/// Maximum superseded tokens in a record. Regular renewals leave only one.
const MAX_SUPERSEDED: usize = 8;
/// The most that a token's lifetime can lack without a warning. It covers the delivery of a token without claims.
const MAX_SHORTFALL_SECS: i64 = 60;

/// The Events that are due for an AccessRequest.
#[derive(Default)]
pub(crate) struct Warnings {
    pub(crate) events: Vec<Event>,
    /// The time at which Events are due again.
    pub(crate) again: Option<Timestamp>,
}

/// The value of [`TOKENS_ANNOTATION`].
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Record {
    /// The former tokens that had not expired at the last write, in the order of their expiry.
    superseded: Vec<Superseded>,
    /// The last time at which the address, the CA, the signing key or the identity changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaced_early_at: Option<Time>,
    /// The lifetime of the current token, if the cluster shortened it.
    #[serde(skip_serializing_if = "Option::is_none")]
    shortened_to_seconds: Option<i64>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Superseded {
    replaced_at: Time,
    expires_at: Time,
}

/// The properties of the token in a Secret.
struct Token {
    issued_at: Option<Timestamp>,
    /// The expiry of the token, or the end of `spec.ttl` if that is earlier.
    expires_at: Timestamp,
    prerequisites: Prerequisites,
}

/// The values that a cluster must keep for a kubeconfig to work.
#[derive(PartialEq)]
struct Prerequisites {
    host: Option<String>,
    ca: Option<String>,
    signing_key: Option<String>,
    service_account_uid: Option<String>,
}

impl Record {
    /// Reads a Secret's record. A damaged one causes no warning, and must not stop the delivery of tokens.
    fn of(secret: Secret<'_>) -> Option<Self> {
        serde_json::from_str(annotation(secret.0, TOKENS_ANNOTATION)?).ok()
    }
}

impl Token {
    /// Reads the data of a delivered Secret. Returns `None` for OIDC access.
    fn read(data: &Value) -> Option<Self> {
        let decoded = |key: &str| String::from_utf8(STANDARD.decode(data.get(key)?.as_str()?).ok()?).ok();
        let token = decoded(TOKEN)?;
        let expires_at = Timestamp::from_second(decoded(EXPIRATION)?.parse().ok()?).ok()?;
        // A provider that manages access can issue any kind of token.
        let facts = TokenFacts::read(&token);
        let issued_at = facts.as_ref().map(|facts| facts.issued_at);
        let prerequisites = Prerequisites {
            host: decoded(HOST),
            ca: decoded(CA_CRT),
            signing_key: signing_key_id(&token),
            service_account_uid: facts.map(|facts| facts.service_account_uid),
        };
        Some(Token { issued_at, expires_at, prerequisites })
    }
}

/// Returns the new value of [`TOKENS_ANNOTATION`] for a Secret that is about to get `data`, if the value changes.
pub(super) fn record(
    input: &Input<'_>,
    access: Access<'_>,
    stored: Option<Secret<'_>>,
    data: &Value,
) -> Option<String> {
    let old_data = stored.map_or(&Value::Null, |secret| secret.0.data.field("data"));
    if old_data.get(KUBECONFIG) == data.get(KUBECONFIG) {
        return None;
    }
    let now = Time(allotment_core::metadata::whole_seconds(input.now));
    let old_record = stored.and_then(Record::of).unwrap_or_default();
    let mut record = Record { shortened_to_seconds: None, ..old_record.clone() };
    if let Some(new) = Token::read(data) {
        if let Some(old) = Token::read(old_data) {
            record.superseded.push(Superseded { replaced_at: now.clone(), expires_at: Time(old.expires_at) });
            if old.prerequisites != new.prerequisites {
                record.replaced_early_at = Some(now);
            }
        }
        let seconds = new.expires_at.duration_since(new.issued_at.unwrap_or(input.now)).as_secs();
        if is_short(input.settings, seconds) && !lasts_until_end(access, new.expires_at) {
            record.shortened_to_seconds = Some(seconds);
        }
    }
    record.superseded.retain(|token| input.now < token.expires_at.0);
    record.superseded.sort_by_key(|token| token.expires_at.0);
    record.superseded.truncate(MAX_SUPERSEDED);
    if record == old_record {
        return None;
    }
    Some(json!(record).to_string())
}

/// Returns the Events about the tokens of the AccessRequest at `key`.
pub(crate) fn warnings(settings: &Settings, state: &State, key: &ObjectKey, now: Timestamp) -> Warnings {
    let mut warnings = Warnings::default();
    let Some(access) = state.get(Kind::Access, key) else { return warnings };
    let secret_key = secret::key(key);
    let Some(secret) = state.get(Kind::Secret, &secret_key).filter(|it| is_owned_by(it, access)) else {
        return warnings;
    };
    let Some(record) = Record::of(Secret(secret)) else { return warnings };

    let name = &secret_key.name;
    let notice = lifetime(settings) / NOTICE_DIVISOR;
    let fix = format!(
        "annotate the ControlPlane with {OPERATION_ANNOTATION}=reconcile, or restart the program that read the Secret"
    );
    let mut warn = |reason: EventReason, message: String| {
        let object = access.object_ref(&Kind::Access.resource());
        warnings.events.push(new_event(now, object, "Warning", reason, &message));
    };

    // The tokens are sorted, so the others are not due before this one.
    let needs_warning = |token: &&Superseded| {
        let expires_at = token.expires_at.0;
        now < expires_at && !lasts_until_end(Access(access), expires_at)
    };
    if let Some(token) = record.superseded.iter().find(needs_warning) {
        let replaced_at = token.replaced_at.0;
        let expires_at = token.expires_at.0;
        let start = expires_at.saturating_sub(notice).unwrap_or(Timestamp::MIN);
        if now < start {
            warnings.again = Some(start);
        } else {
            let message = format!(
                "the token that Secret {name} held until {replaced_at} expires at {expires_at}, and OpenMCP does not \
                 watch the Secret; unless you have done so since, {fix}"
            );
            warn(EventReason::SupersededTokenExpiring, message);
            warnings.again = Some(expires_at);
        }
    }
    if let Some(Time(replaced_at)) = record.replaced_early_at
        && now.duration_since(replaced_at) < notice
    {
        let message = format!(
            "the cluster's address, CA, signing key or identity changed, so the kubeconfig that Secret {name} held \
             until {replaced_at} can stop working at any time; unless you have done so since, {fix}"
        );
        warn(EventReason::TokenReplacedEarly, message);
    }
    if let Some(seconds) = record.shortened_to_seconds
        && is_short(settings, seconds)
    {
        let message = format!(
            "the cluster or its provider limits the token in Secret {name} to {:#}, which is less than \
             --openmcp-token-lifetime; raise that limit, such as kube-apiserver's \
             --service-account-max-token-expiration, or after each renewal {fix}",
            SignedDuration::from_secs(seconds)
        );
        warn(EventReason::TokenShortened, message);
    }

    if !warnings.events.is_empty() {
        let repetition = now.saturating_add(REPEAT_INTERVAL).unwrap_or(Timestamp::MAX);
        warnings.again = Some(warnings.again.map_or(repetition, |again| again.min(repetition)));
    }
    warnings
}

fn lifetime(settings: &Settings) -> SignedDuration {
    SignedDuration::try_from(settings.token_lifetime).unwrap_or(SignedDuration::MAX)
}

fn is_short(settings: &Settings, seconds: i64) -> bool {
    seconds.saturating_add(MAX_SHORTFALL_SECS) < lifetime(settings).as_secs()
}

/// Returns whether a token that expires at `expires_at` lasts until the end of `spec.ttl`.
fn lasts_until_end(access: Access<'_>, expires_at: Timestamp) -> bool {
    access.expiry().is_some_and(|end| end <= expires_at)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use allotment_core::write::merge_apply;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;
    use crate::translate::Action;

    const HOUR: i64 = 3600;
    const DAY: i64 = 24 * HOUR;

    /// An AccessRequest that was created at the Unix epoch, and its Secret. Tokens should last 30 days.
    struct Fixture {
        settings: Settings,
        access: Value,
        secret: Value,
    }

    impl Fixture {
        fn new(spec: Value) -> Self {
            let metadata = json!({"namespace": "mcp", "name": "dev", "uid": "1", "creationTimestamp": Time(at(0))});
            Fixture {
                settings: Settings { token_lifetime: Duration::from_secs(30 * 24 * 3600), ..Settings::default() },
                access: json!({"metadata": metadata, "spec": spec}),
                secret: Value::Null,
            }
        }

        fn state(&self) -> State {
            let mut state = State::default();
            state.cache(Kind::Access).apply(serde_json::from_value(self.access.clone()).unwrap());
            if !self.secret.is_null() {
                state.cache(Kind::Secret).apply(serde_json::from_value(self.secret.clone()).unwrap());
            }
            state
        }

        /// Delivers a token at the time of its issue.
        fn deliver(&mut self, key: &str, issued: i64, expires: i64) {
            let bound = json!({"namespace": "a", "serviceaccount": {"name": "a", "uid": "a"}});
            let claims =
                json!({"iat": issued, "nbf": issued, "exp": expires, "iss": "", "sub": "", "kubernetes.io": bound});
            let token = [json!({"kid": key}), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
            let token = STANDARD.encode(token);
            let data = json!({KUBECONFIG: token, TOKEN: token, EXPIRATION: STANDARD.encode(expires.to_string())});

            let state = self.state();
            let input = Input { settings: &self.settings, state: &state, now: at(issued), rejections: &[] };
            let access = Access(state.get(Kind::Access, &ObjectKey::new("mcp", "dev")).unwrap());
            let write = secret::ensure(&input, access, &data).unwrap_err();
            let (Action::Create(body) | Action::Patch(body)) = write.action else { panic!("an unexpected write") };
            merge_apply(&mut self.secret, &body);
            self.secret.set("metadata.namespace", "mcp");
        }

        /// Checks the reasons of the Events at `now`, and the time of the next ones.
        #[track_caller]
        fn check(&self, now: i64, reasons: &[&str], again: Option<i64>) {
            let warnings = warnings(&self.settings, &self.state(), &ObjectKey::new("mcp", "dev"), at(now));
            let actual: Vec<String> = warnings.events.into_iter().filter_map(|event| event.reason).collect();
            assert_eq!(actual, reasons);
            assert_eq!(warnings.again, again.map(at));
        }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn warns_in_the_last_quarter_of_each_superseded_token() {
        let mut fixture = Fixture::new(json!({}));
        fixture.deliver("a", 0, 30 * DAY);
        fixture.check(DAY, &[], None);
        fixture.deliver("a", 15 * DAY, 45 * DAY);
        let start = 22 * DAY + 12 * HOUR;
        fixture.check(start - 1, &[], Some(start));
        fixture.check(start, &["SupersededTokenExpiring"], Some(start + HOUR / 2));
        fixture.check(30 * DAY, &[], None);
        fixture.deliver("a", 30 * DAY, 60 * DAY);
        fixture.check(30 * DAY, &[], Some(start + 15 * DAY));
    }

    #[test]
    fn short_token_that_is_superseded_does_not_hide_a_long_one() {
        let mut fixture = Fixture::new(json!({}));
        fixture.deliver("a", 0, 30 * DAY);
        fixture.deliver("a", DAY, 2 * DAY);
        fixture.check(DAY, &["TokenShortened"], Some(DAY + HOUR / 2));
        fixture.deliver("a", DAY + HOUR, 31 * DAY + HOUR);
        fixture.check(2 * DAY - 1, &["SupersededTokenExpiring"], Some(2 * DAY));
        fixture.check(2 * DAY, &[], Some(22 * DAY + 12 * HOUR));
    }

    #[test]
    fn warns_at_once_of_a_new_signing_key() {
        let mut fixture = Fixture::new(json!({}));
        fixture.deliver("a", 0, 30 * DAY);
        fixture.deliver("b", DAY, 31 * DAY);
        fixture.check(DAY, &["TokenReplacedEarly"], Some(DAY + HOUR / 2));
        fixture.check(9 * DAY, &[], Some(22 * DAY + 12 * HOUR));
    }

    #[test]
    fn token_that_ends_with_the_ttl_needs_no_warning() {
        let mut fixture = Fixture::new(json!({"ttl": "8h"}));
        fixture.deliver("a", 0, 8 * HOUR);
        fixture.deliver("a", HOUR, 8 * HOUR);
        fixture.check(HOUR, &[], None);
    }

    #[test]
    fn damaged_record_is_replaced() {
        let mut fixture = Fixture::new(json!({}));
        fixture.deliver("a", 0, 30 * DAY);
        fixture.secret.set_entry("metadata.annotations", TOKENS_ANNOTATION, "[");
        fixture.check(DAY, &[], None);
        fixture.deliver("a", 29 * DAY, 59 * DAY);
        fixture.check(29 * DAY, &["SupersededTokenExpiring"], Some(29 * DAY + HOUR / 2));
    }
}

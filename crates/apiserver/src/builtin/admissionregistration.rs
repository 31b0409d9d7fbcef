//! Strategies for admission webhook configurations and admission policies.
//!
//! This server does not call webhooks or evaluate policies yet. It rejects them, because a stored one would appear to
//! be enforced. The kinds are still served, so clients can list and watch them. A configuration without webhooks is
//! accepted.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};

use crate::builtin::print::cells;
use crate::builtin::rules::accessors::list;
use crate::builtin::rules::{Errors, Rules};

pub(crate) const GROUP: &str = "admissionregistration.k8s.io";

const NO_WEBHOOKS: &str = "this server does not call admission webhooks yet, so it would not be enforced; leave it out, or enforce the rule elsewhere";
const NO_POLICIES: &str = "this server does not evaluate admission policies yet, so it would not be enforced; leave it out, or enforce the rule elsewhere";

pub(crate) const VALIDATING_WEBHOOKS: Rules = webhooks("admissionregistration/v1.ValidatingWebhookConfiguration");
pub(crate) const MUTATING_WEBHOOKS: Rules = webhooks("admissionregistration/v1.MutatingWebhookConfiguration");
pub(crate) const VALIDATING_POLICY: Rules = policy("admissionregistration/v1.ValidatingAdmissionPolicy");
pub(crate) const VALIDATING_BINDING: Rules = policy("admissionregistration/v1.ValidatingAdmissionPolicyBinding");
pub(crate) const MUTATING_POLICY: Rules = policy("admissionregistration/v1.MutatingAdmissionPolicy");
pub(crate) const MUTATING_BINDING: Rules = policy("admissionregistration/v1.MutatingAdmissionPolicyBinding");

const fn webhooks(message: &'static str) -> Rules {
    Rules {
        tracks_generation: true,
        validate: reject_webhooks,
        cells: Some(|object, now| {
            vec![cells::name(object), Value::from(list(object, "webhooks").len() as i64), cells::age(object, now)]
        }),
        ..Rules::new(message)
    }
}

const fn policy(message: &'static str) -> Rules {
    Rules { tracks_generation: true, validate: reject_policy, ..Rules::new(message) }
}

fn reject_webhooks(configuration: &Map, errors: &mut Errors) {
    for index in 0..list(configuration, "webhooks").len() {
        errors.push(FieldError::forbidden(&Path::new("webhooks").index(index), NO_WEBHOOKS));
    }
}

fn reject_policy(_: &Map, errors: &mut Errors) {
    errors.push(FieldError::forbidden(&Path::new("spec"), NO_POLICIES));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtin::rules::testing;

    #[track_caller]
    fn check(rules: &Rules, new: &str, expect: &[&str]) {
        let new = allotment_machinery::json::parse(new.as_bytes()).expect("valid JSON");
        testing::check(rules, None, new, expect);
    }

    #[test]
    fn rejects_unenforced_webhooks_and_policies() {
        let expected = format!("webhooks[0]: Forbidden: {NO_WEBHOOKS}");
        for rules in [VALIDATING_WEBHOOKS, MUTATING_WEBHOOKS] {
            check(&rules, r#"{"webhooks":[{"name":"a.example.com"}]}"#, &[&expected]);
            check(&rules, r#"{"webhooks":[]}"#, &[]);
            check(&rules, "{}", &[]);
        }
        let expected = format!("spec: Forbidden: {NO_POLICIES}");
        for rules in [VALIDATING_POLICY, VALIDATING_BINDING, MUTATING_POLICY, MUTATING_BINDING] {
            check(&rules, "{}", &[&expected]);
        }
    }
}

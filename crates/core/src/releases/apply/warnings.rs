//! Finds what OpenShift would reject or implement, and the updater only reports.

use allotment_api::reasons::{ConditionType, UpdaterReason};
use allotment_api::releases::{ClusterVersionStatus, UpdateState};
use allotment_machinery::text::truncate;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use semver::Version;
use serde_json::{Value, json};

use super::ClusterRecord;
use super::status::MAX_MESSAGE_BYTES;
use crate::conditions;
use crate::releases::ReleaseInfo;

/// The warnings about a pass.
#[derive(Clone, Debug, Default)]
pub struct Warnings {
    downgrade: Option<String>,
    /// The objections to the update. `None` if the pass keeps the version.
    update: Option<Vec<(UpdaterReason, String)>>,
    /// The ClusterOperators that forbid a minor update, with their messages.
    operators: Vec<String>,
    fields: Option<String>,
}

impl Warnings {
    /// Checks a pass with the release `new`. `spec` is the ClusterVersion's stored spec, with its unknown fields.
    pub fn new(record: &ClusterRecord, new: &ReleaseInfo, operators: &[Value], spec: &Value) -> Self {
        let operators: Vec<_> = operators.iter().filter_map(objection).collect();
        // The history changes in the same write as the condition, so a crash before it loses no warning.
        let status = record.status().filter(|it| it.history.first().is_some_and(|last| last.version != new.version));
        let update = status.map(|status| check_update(&Origin::of(status, &operators), new));
        let mut ignored = Vec::new();
        find_ignored("spec", spec, &json!(record.cluster_version.as_ref().map(|it| &it.spec)), &mut ignored);
        let fields = (!ignored.is_empty()).then(|| {
            format!("the updater ignores these fields of the ClusterVersion, so remove them: {}", ignored.join(", "))
        });
        Warnings { downgrade: record.downgrade_warning(&new.version), update, operators, fields }
    }

    /// Returns the warnings about the change of the version.
    pub fn of_update(&self) -> impl Iterator<Item = &String> {
        self.downgrade.iter().chain(self.update.iter().flatten().map(|(_, message)| message))
    }

    /// Returns all warnings.
    pub fn messages(&self) -> impl Iterator<Item = &String> {
        self.of_update().chain(&self.fields)
    }

    /// Adds the warnings to `status`, which replaces a status with the conditions `old`.
    pub fn report(&self, status: &mut ClusterVersionStatus, old: &[Condition], now: Timestamp) {
        let build = |kind: &str, is_true: bool, reason: UpdaterReason, message: &str| {
            let message = truncate(message, MAX_MESSAGE_BYTES);
            conditions::build(kind, Some(is_true), reason.as_str(), message, old, None, now)
        };
        let all = &mut status.conditions;
        let upgradeable = ConditionType::Upgradeable;
        if !self.operators.is_empty() && upgradeable.is_true(all) {
            let reason = UpdaterReason::OperatorNotUpgradeable;
            conditions::set(all, build(upgradeable.as_str(), false, reason, &self.operators.join("\n")));
        }
        let mut set = |kind: ConditionType, warning: Option<(UpdaterReason, String)>| match warning {
            Some((reason, message)) => conditions::set(all, build(kind.as_str(), true, reason, &message)),
            None => all.retain(|condition| condition.type_ != kind.as_str()),
        };
        set(ConditionType::FieldsIgnored, self.fields.clone().map(|it| (UpdaterReason::FieldNotImplemented, it)));
        if let Some(objections) = &self.update {
            let message = Vec::from_iter(objections.iter().map(|(_, message)| message.as_str())).join("\n");
            set(ConditionType::UpdateUnsupported, objections.first().map(|(reason, _)| (*reason, message)));
        }
    }
}

/// The state from which a cluster updates.
struct Origin<'a> {
    /// The last completed version, because a partial one may not have run its migrations.
    version: &'a str,
    /// The causes of `Upgradeable=False`.
    obstacles: Vec<(UpdaterReason, String)>,
}

impl<'a> Origin<'a> {
    fn of(status: &'a ClusterVersionStatus, operators: &[String]) -> Self {
        let completed = status.history.iter().find(|entry| entry.state == UpdateState::Completed);
        let version = completed.or(status.history.first()).map_or("", |entry| &entry.version);

        let mut obstacles =
            Vec::from_iter(operators.iter().map(|it| (UpdaterReason::OperatorNotUpgradeable, it.clone())));
        let own = conditions::find(&status.conditions, ConditionType::Upgradeable).filter(|it| it.status == "False");
        // The condition's copy of the operators' objections may be out of date.
        if let Some(own) = own
            && let Some(reason) = UpdaterReason::from_text(&own.reason)
            && reason != UpdaterReason::OperatorNotUpgradeable
        {
            obstacles.push((reason, format!("the ClusterVersion forbids a minor update: {}", own.message)));
        }
        Origin { version, obstacles }
    }
}

fn check_update(origin: &Origin<'_>, new: &ReleaseInfo) -> Vec<(UpdaterReason, String)> {
    let (Ok(from), Ok(to)) = (Version::parse(origin.version), Version::parse(&new.version)) else { return Vec::new() };
    let mut objections = Vec::new();
    if to.cmp_precedence(&from).is_le() {
        return objections;
    }
    // A payload without the list says nothing about updates.
    if !new.previous.is_empty() && !new.previous.iter().any(|previous| previous == origin.version) {
        let newest = new.previous.iter().max_by_key(|it| Version::parse(it).ok()).map_or("", String::as_str);
        let message =
            format!("{to} does not list {from} in `previous`; update through a listed version, such as {newest}");
        objections.push((UpdaterReason::NotInPrevious, message));
    }
    if (to.major, to.minor) != (from.major, from.minor) {
        objections.extend(origin.obstacles.iter().cloned());
    }
    objections
}

fn objection(operator: &Value) -> Option<String> {
    let is_blocking = |it: &&Value| it["type"] == ConditionType::Upgradeable.as_str() && it["status"] == "False";
    let condition = operator["status"]["conditions"].as_array()?.iter().find(is_blocking)?;
    let cause =
        ["message", "reason"].iter().find_map(|field| condition[field].as_str()).unwrap_or("it gives no reason");
    Some(format!("ClusterOperator {} forbids a minor update: {cause}", operator["metadata"]["name"].as_str()?))
}

/// Collects the paths of the fields that `stored` sets and its decoded form `known` lacks.
fn find_ignored(path: &str, stored: &Value, known: &Value, ignored: &mut Vec<String>) {
    let is_unset = |value: &Value| [Value::Null, json!(false), json!(""), json!([]), json!({})].contains(value);
    for (name, value) in stored.as_object().into_iter().flatten().filter(|(_, value)| !is_unset(value)) {
        match known.get(name) {
            Some(known) => find_ignored(&format!("{path}.{name}"), value, known, ignored),
            None => ignored.push(format!("{path}.{name}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_update_that_openshift_rejects_gets_a_warning() {
        use UpdaterReason::{NotInPrevious, OperatorNotUpgradeable};
        for (to, previous, expected) in [
            ("1.0.1", &[][..], &[][..]),
            ("1.0.2", &["1.0.1"], &[NotInPrevious]),
            ("1.1.0", &["1.0.0", "1.0.1"], &[OperatorNotUpgradeable]),
            ("2.0.0", &["1.1.0"], &[NotInPrevious, OperatorNotUpgradeable]),
            ("0.9.0", &["0.8.0"], &[]),
            ("", &[], &[]),
        ] {
            let previous = previous.iter().map(|it: &&str| (*it).to_owned()).collect();
            let new = ReleaseInfo { version: to.to_owned(), previous, ..ReleaseInfo::default() };
            let objections = check_update(&Origin::of(&status(&[("1.0.0", "Completed")]), &["dns".to_owned()]), &new);
            assert_eq!(Vec::from_iter(objections.into_iter().map(|(reason, _)| reason)), expected, "{to}");
        }
    }

    #[test]
    fn update_past_an_unfinished_version_or_an_override_gets_a_warning() {
        let mut status = status(&[("2.0.0", "Partial"), ("1.0.0", "Completed")]);
        let reason = UpdaterReason::ClusterVersionOverridesSet;
        status.conditions =
            vec![conditions::build("Upgradeable", Some(false), reason.as_str(), "", &[], None, Timestamp::UNIX_EPOCH)];

        let new = ReleaseInfo { version: "3.0.0".to_owned(), previous: vec!["2.0.0".to_owned()], ..Default::default() };
        let objections = check_update(&Origin::of(&status, &[]), &new);
        assert_eq!(Vec::from_iter(objections.into_iter().map(|it| it.0)), [UpdaterReason::NotInPrevious, reason]);
    }

    fn status(history: &[(&str, &str)]) -> ClusterVersionStatus {
        let entry = |(version, state): &(&str, &str)| {
            let entry = json!({"version": version, "state": state, "startedTime": "2027-01-01T00:00:00Z"});
            serde_json::from_value(entry).unwrap()
        };
        ClusterVersionStatus { history: history.iter().map(entry).collect(), ..ClusterVersionStatus::default() }
    }
}

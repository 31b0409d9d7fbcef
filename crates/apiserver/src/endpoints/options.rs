//! Parses and validates the `meta.k8s.io` request options (`k8s.io/apimachinery/pkg/apis/meta/v1/validation`). They
//! come from the query string, or for deletes also from the body.

use std::num::{IntErrorKind, ParseIntError};

use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::gotext::go_quote;
use allotment_machinery::json::Value;
use allotment_machinery::selector::{FieldSelector, FieldSelectorError, LabelSelector, SelectorParseError};

use crate::query::Query;
use crate::status::ApiError;

/// The treatment of unknown and duplicate fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FieldValidation {
    /// They are dropped.
    Ignore,
    /// They are dropped with a warning.
    #[default]
    Warn,
    /// The request is rejected.
    Strict,
}

/// Options that all writes share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WriteOptions {
    pub(crate) dry_run: bool,
    pub(crate) field_validation: FieldValidation,
    /// Whether the body changes a number's type between integer and float. Set during decoding.
    pub(crate) number_type_changed: bool,
}

const MAX_FIELD_MANAGER_BYTES: usize = 128;

impl WriteOptions {
    /// Reads `CreateOptions` or `UpdateOptions`.
    pub(crate) fn parse(query: &Query, kind: &'static str) -> Result<Self, ApiError> {
        let (options, errors) = WriteOptions::read(query);
        to_result(kind, &errors)?;
        Ok(options)
    }

    /// Reads `PatchOptions` of a patch that is not an apply.
    pub(crate) fn parse_patch(query: &Query) -> Result<Self, ApiError> {
        let (options, mut errors) = WriteOptions::read(query);
        if query.get("force").is_some() {
            errors.push(FieldError::forbidden(&Path::new("force"), "may not be specified for non-apply patch"));
        }
        to_result("PatchOptions", &errors)?;
        Ok(options)
    }

    /// Reads the `PatchOptions` of an apply. Also returns `force`.
    pub(crate) fn parse_apply(query: &Query) -> Result<(Self, bool), ApiError> {
        let (options, mut errors) = WriteOptions::read(query);
        if query.text("fieldManager").is_empty() {
            errors.insert(0, FieldError::required(&Path::new("fieldManager"), "is required for apply patch"));
        }
        to_result("PatchOptions", &errors)?;
        Ok((options, query.flag("force")))
    }

    fn read(query: &Query) -> (Self, Vec<FieldError>) {
        let mut errors = Vec::new();
        let manager = query.text("fieldManager");
        if manager.len() > MAX_FIELD_MANAGER_BYTES {
            errors.push(FieldError::too_long(&Path::new("fieldManager"), MAX_FIELD_MANAGER_BYTES));
        }
        if let Some((position, character)) = manager.chars().enumerate().find(|(_, c)| c.is_control()) {
            let detail = format!("invalid character U+{:04X} (at position {position})", u32::from(character));
            errors.push(FieldError::invalid(&Path::new("fieldManager"), quoted(manager), detail));
        }
        let dry_run: Vec<&str> = query.all("dryRun").collect();
        errors.extend(check_dry_run(&dry_run));
        let field_validation = match query.text("fieldValidation") {
            "" | "Warn" => FieldValidation::Warn,
            "Ignore" => FieldValidation::Ignore,
            "Strict" => FieldValidation::Strict,
            other => {
                let supported = ["", "Ignore", "Strict", "Warn"];
                errors.push(FieldError::not_supported(&Path::new("fieldValidation"), other, &supported));
                FieldValidation::Warn
            }
        };
        (WriteOptions { dry_run: !dry_run.is_empty(), field_validation, number_type_changed: false }, errors)
    }
}

/// Quotes a string like Go, which escapes BEL as `\a`.
fn quoted(text: &str) -> BadValue {
    if text.contains('\u{7}') {
        BadValue::raw(format!("\"{}\"", text.replace('\u{7}', "\\a")))
    } else {
        BadValue::from(text)
    }
}

fn check_dry_run(values: &[&str]) -> Option<FieldError> {
    let other = values.iter().any(|value| *value != "All");
    let all = Value::from(values.iter().map(|value| Value::from(*value)).collect::<Vec<_>>());
    other.then(|| FieldError::not_supported(&Path::new("dryRun"), &all, &["All"]))
}

fn to_result(kind: &'static str, errors: &[FieldError]) -> Result<(), ApiError> {
    if errors.is_empty() { Ok(()) } else { Err(ApiError::invalid("meta.k8s.io", kind, "", errors)) }
}

/// Parses an integer query parameter.
fn integer(query: &Query, name: &str) -> Result<Option<i64>, ApiError> {
    let Some(text) = query.get(name) else { return Ok(None) };
    text.parse().map(Some).map_err(|error: ParseIntError| {
        let reason = match error.kind() {
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => "value out of range",
            _ => "invalid syntax",
        };
        ApiError::bad_request(format!("strconv.ParseInt: parsing {}: {reason}", go_quote(text)))
    })
}

/// The value of `resourceVersionMatch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RevisionMatch {
    NotOlderThan,
    Exact,
}

/// The options of a list or watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListOptions {
    pub(crate) labels: LabelSelector,
    pub(crate) fields: FieldSelector,
    pub(crate) limit: usize,
    pub(crate) continue_token: String,
    pub(crate) resource_version: String,
    pub(crate) resource_version_match: Option<RevisionMatch>,
    pub(crate) timeout_seconds: Option<u64>,
    pub(crate) bookmarks: bool,
    pub(crate) send_initial_events: Option<bool>,
}

impl ListOptions {
    /// Reads the options of a list or watch. Parse errors take precedence over validation errors.
    pub(crate) fn parse(query: &Query) -> Result<Self, ApiError> {
        let timeout = integer(query, "timeoutSeconds")?;
        let limit = integer(query, "limit")?.unwrap_or_default();
        let labels = query.text("labelSelector").parse();
        let labels = labels.map_err(|error: SelectorParseError| ApiError::bad_request(error.to_string()))?;
        let fields = query.text("fieldSelector").parse();
        let fields = fields.map_err(|error: FieldSelectorError| ApiError::bad_request(error.to_string()))?;
        let mut options = ListOptions {
            labels,
            fields,
            // A negative limit means no limit.
            limit: usize::try_from(limit).unwrap_or_default(),
            continue_token: query.text("continue").to_owned(),
            resource_version: query.text("resourceVersion").to_owned(),
            resource_version_match: None,
            timeout_seconds: timeout.and_then(|seconds| u64::try_from(seconds).ok()),
            bookmarks: query.flag("allowWatchBookmarks"),
            send_initial_events: query.get("sendInitialEvents").map(|_| query.flag("sendInitialEvents")),
        };
        let watch = query.flag("watch");
        let mut version_match = query.text("resourceVersionMatch");
        // For compatibility, a watch with an unset or zero resourceVersion sends initial events.
        let from_now = matches!(options.resource_version.as_str(), "" | "0");
        if watch && from_now && options.send_initial_events.is_none() && version_match.is_empty() {
            (options.send_initial_events, version_match) = (Some(true), "NotOlderThan");
        }
        options.resource_version_match = match version_match {
            "NotOlderThan" => Some(RevisionMatch::NotOlderThan),
            "Exact" => Some(RevisionMatch::Exact),
            _ => None,
        };
        let errors = if watch { options.check_watch(version_match) } else { options.check(version_match) };
        to_result("ListOptions", &errors)?;
        Ok(options)
    }

    /// Rejects invalid combinations of options (`ValidateListOptions`).
    fn check(&self, version_match: &str) -> Vec<FieldError> {
        let path = Path::new("resourceVersionMatch");
        let forbidden = |detail: &str| FieldError::forbidden(&path, detail);
        let mut errors = Vec::new();
        if !version_match.is_empty() {
            if self.resource_version.is_empty() {
                errors.push(forbidden("resourceVersionMatch is forbidden unless resourceVersion is provided"));
            }
            if !self.continue_token.is_empty() {
                errors.push(forbidden("resourceVersionMatch is forbidden when continue is provided"));
            }
            if self.resource_version_match.is_none() {
                errors.push(FieldError::not_supported(&path, version_match, &["Exact", "NotOlderThan", ""]));
            }
            if self.resource_version_match == Some(RevisionMatch::Exact) && self.resource_version == "0" {
                let detail = "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"";
                errors.push(forbidden(detail));
            }
        }
        if self.send_initial_events.is_some() {
            let field_path = Path::new("sendInitialEvents");
            errors.push(FieldError::forbidden(&field_path, "sendInitialEvents is forbidden for list"));
        }
        errors
    }

    fn check_watch(&self, version_match: &str) -> Vec<FieldError> {
        let field_path = Path::new("resourceVersionMatch");
        let forbidden = |detail: &str| FieldError::forbidden(&field_path, detail);
        let mut errors = Vec::new();
        if self.send_initial_events.is_some() && version_match != "NotOlderThan" {
            errors.push(forbidden("sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"));
        }
        if version_match.is_empty() {
            return errors;
        }
        if self.send_initial_events.is_none() {
            errors.push(forbidden("resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"));
        }
        if version_match != "NotOlderThan" {
            errors.push(FieldError::not_supported(&field_path, version_match, &["NotOlderThan"]));
        }
        if !self.continue_token.is_empty() {
            errors.push(forbidden("resourceVersionMatch is forbidden when continue is provided"));
        }
        errors
    }
}

/// The deletion propagation policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Propagation {
    Foreground,
    Background,
    Orphan,
}

/// The options of a delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeleteOptions {
    pub(crate) dry_run: bool,
    pub(crate) propagation: Option<Propagation>,
    /// `gracePeriodSeconds`, which only Pods honor.
    pub(crate) grace_period: Option<i64>,
    pub(crate) uid: Option<String>,
    pub(crate) resource_version: Option<String>,
    /// Set by `orphanDependents: false`. A deletion that does not complete immediately then returns 202.
    pub(crate) respond_accepted: bool,
}

impl DeleteOptions {
    /// Reads the options from the body if there is one, otherwise from the query string.
    pub(crate) fn parse(query: &Query, body: Option<&Value>) -> Result<Self, ApiError> {
        let raw = match body {
            Some(body) => RawDeleteOptions::from_body(body)?,
            None => RawDeleteOptions::from_query(query)?,
        };
        raw.validate()
    }
}

/// Delete options before validation.
#[derive(Default)]
struct RawDeleteOptions {
    dry_run: Vec<String>,
    propagation: Option<String>,
    grace_period: Option<i64>,
    orphan: Option<bool>,
    uid: Option<String>,
    resource_version: Option<String>,
}

impl RawDeleteOptions {
    fn from_query(query: &Query) -> Result<Self, ApiError> {
        Ok(RawDeleteOptions {
            grace_period: integer(query, "gracePeriodSeconds")?,
            dry_run: query.all("dryRun").map(str::to_owned).collect(),
            propagation: query.get("propagationPolicy").map(str::to_owned),
            orphan: query.get("orphanDependents").map(|_| query.flag("orphanDependents")),
            uid: query.get("preconditions.uid").map(str::to_owned),
            resource_version: query.get("preconditions.resourceVersion").map(str::to_owned),
        })
    }

    fn from_body(body: &Value) -> Result<Self, ApiError> {
        let text = |path: &[&str]| body.at(path).and_then(Value::as_str).map(str::to_owned);
        if let Some(kind) = text(&["kind"]).filter(|kind| kind != "DeleteOptions") {
            let version = text(&["apiVersion"]).unwrap_or_default();
            let message = format!("no kind {kind:?} is registered for version {version:?}; expected DeleteOptions");
            return Err(ApiError::bad_request(message));
        }
        let dry_run = body.get("dryRun").and_then(Value::as_array).unwrap_or_default();
        Ok(RawDeleteOptions {
            dry_run: dry_run.iter().map(|value| value.as_str().unwrap_or_default().to_owned()).collect(),
            propagation: text(&["propagationPolicy"]),
            grace_period: body.get("gracePeriodSeconds").and_then(Value::as_i64),
            orphan: body.get("orphanDependents").and_then(Value::as_bool),
            uid: text(&["preconditions", "uid"]),
            resource_version: text(&["preconditions", "resourceVersion"]),
        })
    }

    fn validate(self) -> Result<DeleteOptions, ApiError> {
        let mut errors = Vec::new();
        let path = Path::new("propagationPolicy");
        let policy = self.propagation.as_deref();
        if let (Some(policy), Some(_)) = (policy, self.orphan) {
            let detail = "orphanDependents and deletionPropagation cannot be both set";
            errors.push(FieldError::invalid(&path, policy, detail));
        }
        let propagation = match policy {
            None => None,
            Some("Foreground") => Some(Propagation::Foreground),
            Some("Background") => Some(Propagation::Background),
            Some("Orphan") => Some(Propagation::Orphan),
            Some(other) => {
                let supported = ["Foreground", "Background", "Orphan", "nil"];
                errors.push(FieldError::not_supported(&path, other, &supported));
                None
            }
        };
        let dry_run: Vec<&str> = self.dry_run.iter().map(String::as_str).collect();
        errors.extend(check_dry_run(&dry_run));
        to_result("DeleteOptions", &errors)?;
        let from_orphan = self.orphan.map(|orphan| if orphan { Propagation::Orphan } else { Propagation::Background });
        Ok(DeleteOptions {
            dry_run: !dry_run.is_empty(),
            propagation: propagation.or(from_orphan),
            grace_period: self.grace_period,
            uid: self.uid.filter(|uid| !uid.is_empty()),
            resource_version: self.resource_version.filter(|version| !version.is_empty()),
            respond_accepted: self.orphan == Some(false),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check_list(query: &str, expect: Option<&str>) {
        let error = ListOptions::parse(&Query::parse(query)).err();
        let message = error.map(|error| error.message);
        let got = message.as_deref().map(|text| text.trim_start_matches("ListOptions.meta.k8s.io \"\" is invalid: "));
        assert_eq!(got, expect, "{query}");
    }

    #[test]
    fn rejects_conflicting_list_options() {
        const CONTINUED: &str =
            "resourceVersionMatch: Forbidden: resourceVersionMatch is forbidden when continue is provided";
        const SENT: &str = "sendInitialEvents: Forbidden: sendInitialEvents is forbidden for list";
        check_list("limit=5&resourceVersion=0", None);
        check_list("limit=-1", None);
        check_list(
            "resourceVersion=0&resourceVersionMatch=Exact",
            Some(
                "resourceVersionMatch: Forbidden: resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"",
            ),
        );
        check_list("sendInitialEvents=true", Some(SENT));
        check_list("watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan", None);
        check_list("watch=1&continue=x", Some(CONTINUED));
        check_list("watch=1&continue=x&resourceVersion=5", None);
        check_list("watch=0&sendInitialEvents=true", Some(SENT));
    }

    #[test]
    fn parse_errors_precede_validation_errors() {
        for (query, reason) in [
            ("limit=x", "strconv.ParseInt: parsing \"x\": invalid syntax"),
            ("limit=", "strconv.ParseInt: parsing \"\": invalid syntax"),
            ("limit=x&timeoutSeconds=99999999999999999999", "parsing \"99999999999999999999\": value out of range"),
            ("labelSelector=a%3D%3D%3Db", "unable to parse requirement"),
            ("fieldSelector=nope", "invalid selector"),
        ] {
            let error = ListOptions::parse(&Query::parse(&format!("{query}&sendInitialEvents=true"))).expect_err(query);
            assert!(error.code == 400 && error.message.contains(reason), "{query}: {}", error.message);
        }
    }

    #[test]
    fn delete_options_prefer_the_body() {
        let query = Query::parse("propagationPolicy=Orphan&dryRun=All");
        let from_query = DeleteOptions::parse(&query, None).expect("valid");
        assert_eq!((from_query.propagation, from_query.dry_run), (Some(Propagation::Orphan), true));
        let body = allotment_machinery::json!({"kind": "DeleteOptions", "propagationPolicy": "Background"});
        let from_body = DeleteOptions::parse(&query, Some(&body)).expect("valid");
        assert_eq!((from_body.propagation, from_body.dry_run), (Some(Propagation::Background), false));
    }

    #[test]
    fn validates_write_options() {
        let parse = |query: &str| WriteOptions::parse(&Query::parse(query), "CreateOptions");
        assert!(parse("dryRun=All&dryRun=All").expect("valid").dry_run);
        for query in ["dryRun=all", "dryRun=", "fieldValidation=strict", "fieldManager=%07"] {
            assert_eq!(parse(query).expect_err(query).code, 422);
        }
    }
}

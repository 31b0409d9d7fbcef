//! Reads and checks a Shoot's `spec.maintenance`, which has no schema, and its operation `maintain`.

use std::fmt;

use allotment_api::catalog::ShootSpec;
use allotment_fields::Fields as _;
use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::text::{join_and, truncate_with};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::spelling::intended_name;

const HOUR_SECS: i64 = 3600;
const DAY_SECS: i64 = 24 * HOUR_SECS;
/// Gardener's limits for the length of a window.
const MIN_WINDOW_SECS: i64 = HOUR_SECS / 2;
const MAX_WINDOW_SECS: i64 = 6 * HOUR_SECS;
/// The length up to which a stored window still applies. A longer one probably has swapped ends.
const MAX_STORED_WINDOW_SECS: i64 = 12 * HOUR_SECS;
/// The length of a time in the form `HHMMSS+ZONE`.
const TIME_LENGTH: usize = 11;
const TIME_FORM: &str = "the form HHMMSS+ZONE, such as 220000+0100";
/// Limits for the unknown fields of one object, because the errors stay in the cache.
const MAX_UNKNOWN_FIELDS: usize = 5;
const MAX_NAME_BYTES: usize = 64;

const MAINTAIN: &str = "maintain";
const OPERATION_SEPARATOR: &str = ";";

/// The value of `spec.maintenance`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub window: Option<Window>,
    /// The value of `autoUpdate.kubernetesVersion`.
    pub updates_kubernetes: bool,
    /// The value of `autoUpdate.machineImageVersion`.
    pub updates_images: bool,
    /// The errors that leave it unclear when an update is acceptable. A Shoot with one gets no maintenance.
    pub(super) mistakes: Vec<FieldError>,
    /// The error of a window that is outside the limits, but that earlier releases used as its author meant it.
    pub(super) length_error: Option<FieldError>,
}

/// A daily period, in seconds from midnight in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    begin: i64,
    length: i64,
}

impl Settings {
    /// Reads the settings of a Shoot.
    pub fn of(spec: &ShootSpec) -> Self {
        Settings::at(&Path::new("spec"), spec)
    }

    /// Reads the settings of a spec that is at `spec_path`, as in a template.
    pub fn at(spec_path: &Path, spec: &ShootSpec) -> Self {
        let mut settings = Settings::default();
        settings.check_neighbors(spec_path, spec);

        let path = spec_path.child("maintenance");
        let maintenance = spec.other.get("maintenance").unwrap_or(&Value::Null);
        let known = ["autoRotation", "autoUpdate", "confineSpecUpdateRollout", "timeWindow"];
        settings.check_object(&path, maintenance, &known);
        settings.read_flag(&path.child("confineSpecUpdateRollout"), maintenance.field("confineSpecUpdateRollout"));
        settings.check_object(&path.child("autoRotation"), maintenance.field("autoRotation"), &["credentials"]);
        settings.read_window(&path.child("timeWindow"), maintenance.field("timeWindow"));

        let path = path.child("autoUpdate");
        let updates = maintenance.field("autoUpdate");
        settings.check_object(&path, updates, &["kubernetesVersion", "machineImageVersion"]);
        settings.updates_kubernetes =
            settings.read_flag(&path.child("kubernetesVersion"), updates.field("kubernetesVersion"));
        settings.updates_images =
            settings.read_flag(&path.child("machineImageVersion"), updates.field("machineImageVersion"));
        settings
    }

    /// Returns the violations of Gardener's rules.
    pub fn errors(&self) -> impl Iterator<Item = &FieldError> {
        self.mistakes.iter().chain(&self.length_error)
    }

    /// Finds the settings that a typing mistake has put outside `maintenance`. The defaults would apply in their place.
    fn check_neighbors(&mut self, path: &Path, spec: &ShootSpec) {
        for (name, value) in &spec.other {
            if name == "maintenance" {
                continue;
            }
            self.check_misplaced(path, [name]);
            self.check_misplaced(&path.child(name), value.as_object().into_iter().flat_map(|fields| fields.keys()));
        }
        if let Some(kubernetes) = &spec.kubernetes {
            self.check_misplaced(&path.child("kubernetes"), kubernetes.other.keys());
        }
        if let Some(provider) = &spec.provider {
            let path = path.child("provider");
            self.check_misplaced(&path, provider.other.keys());
            for (index, worker) in provider.workers.iter().enumerate() {
                self.check_misplaced(&path.child("workers").index(index), worker.other.keys());
            }
        }
    }

    fn check_misplaced<'a>(&mut self, parent: &Path, names: impl IntoIterator<Item = &'a String>) {
        for name in names {
            let fix = if ["autoUpdate", "timeWindow"].contains(&name.as_str()) {
                "move it into maintenance"
            } else if name == "maintenance" {
                "correct its indentation, because it is a field of spec"
            } else if name.starts_with("maintenance") || intended_name(name, &["maintenance"]).is_some() {
                "use maintenance"
            } else {
                continue;
            };
            if self.mistakes.len() < MAX_UNKNOWN_FIELDS {
                self.add_unknown(parent, name, fix);
            }
        }
    }

    fn check_object(&mut self, path: &Path, value: &Value, known: &[&str]) {
        let Some(fields) = value.as_object() else {
            if !value.is_null() {
                self.add_wrong_type(path, value, format!("must be an object with the fields {}", join_and(known)));
            }
            return;
        };
        let unknown = fields.keys().filter(|name| !known.contains(&name.as_str()));
        for name in unknown.take(MAX_UNKNOWN_FIELDS) {
            let fix = match intended_name(name, known) {
                Some(intended) => format!("use {intended}"),
                None => format!("remove it, or correct its indentation; the fields are {}", join_and(known)),
            };
            self.add_unknown(path, name, &fix);
        }
    }

    fn read_flag(&mut self, path: &Path, value: &Value) -> bool {
        if !value.is_null() && !value.is_boolean() {
            self.add_wrong_type(path, value, "must be true or false, without quotes".to_owned());
        }
        value.as_bool().unwrap_or_default()
    }

    fn read_window(&mut self, path: &Path, value: &Value) {
        self.check_object(path, value, &["begin", "end"]);
        if !value.is_object() {
            return;
        }
        let begin = self.read_time(&path.child("begin"), value.field("begin"));
        let end = self.read_time(&path.child("end"), value.field("end"));
        let Some((begin, end)) = begin.zip(end) else { return };
        let length = (end - begin).rem_euclid(DAY_SECS);
        let is_usable = (1..=MAX_STORED_WINDOW_SECS).contains(&length);
        if is_usable {
            self.window = Some(Window { begin, length });
        }
        if (MIN_WINDOW_SECS..=MAX_WINDOW_SECS).contains(&length) {
            return;
        }

        let is_swapped = (MIN_WINDOW_SECS..=MAX_WINDOW_SECS).contains(&(DAY_SECS - length));
        let fix = if is_swapped { "swap begin and end" } else { "change begin or end" };
        let lasts = format!("{}h{:02}m", length / HOUR_SECS, length % HOUR_SECS / 60);
        let detail = format!("must last from 30 minutes to 6 hours, but lasts {lasts}; {fix}");
        let shown = format!("{} to {}", value.text("begin"), value.text("end"));
        let error = FieldError::invalid(path, &shown, detail);
        if is_usable {
            self.length_error = Some(error);
        } else {
            self.mistakes.push(error);
        }
    }

    fn read_time(&mut self, path: &Path, value: &Value) -> Option<i64> {
        let time = value.as_str().and_then(parse_time);
        match value {
            _ if time.is_some() => {}
            Value::Null => self.mistakes.push(FieldError::required(path, format!("set a time in {TIME_FORM}"))),
            Value::String(text) => {
                self.mistakes.push(FieldError::invalid(path, text, format!("must have {TIME_FORM}")))
            }
            _ => self.add_wrong_type(path, value, format!("must be a string in {TIME_FORM}")),
        }
        time
    }

    fn add_unknown(&mut self, parent: &Path, name: &str, fix: &str) {
        let name = truncate_with(name.escape_debug().to_string(), MAX_NAME_BYTES, "…");
        self.mistakes.push(FieldError::forbidden(&parent.child(&name), format!("unknown field; {fix}")));
    }

    fn add_wrong_type(&mut self, path: &Path, value: &Value, detail: String) {
        self.mistakes.push(FieldError::type_invalid(path, BadValue::raw(value.to_string()), detail));
    }
}

impl Window {
    /// Returns the window of a Shoot that specifies none. Like Gardener's, it is one hour that starts on the hour. It
    /// is not random, so that a dry run shows it and a replacement of the Shoot keeps it.
    pub fn default_for(namespace: &str, name: &str) -> Self {
        // FNV-1a, which no release of Rust changes.
        let mut hash = 0x811c_9dc5_u32;
        for byte in format!("{namespace}/{name}").bytes() {
            hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
        Window { begin: i64::from(hash % 24) * HOUR_SECS, length: HOUR_SECS }
    }

    /// Formats the start as `HHMMSS+0000`.
    pub fn begin(self) -> String {
        format_time(self.begin)
    }

    /// Formats the end as `HHMMSS+0000`.
    pub fn end(self) -> String {
        format_time((self.begin + self.length) % DAY_SECS)
    }

    /// Returns the start of the next period, unless `now` is within one.
    pub(super) fn next_begin(self, now: Timestamp) -> Option<Timestamp> {
        let elapsed = (now.as_second() - self.begin).rem_euclid(DAY_SECS);
        if elapsed < self.length {
            return None;
        }
        Timestamp::from_second(now.as_second() + DAY_SECS - elapsed).ok()
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.begin(), self.end())
    }
}

/// Returns whether a value of the annotation `gardener.cloud/operation` lists `maintain`.
pub fn lists_maintain(operations: &str) -> bool {
    operations.split(OPERATION_SEPARATOR).any(|operation| operation.trim() == MAINTAIN)
}

/// Returns that value without `maintain`, or `None` if it lists nothing else.
pub fn other_operations(operations: &str) -> Option<String> {
    let all = operations.split(OPERATION_SEPARATOR).map(str::trim);
    let others: Vec<&str> = all.filter(|operation| !["", MAINTAIN].contains(operation)).collect();
    (!others.is_empty()).then(|| others.join(OPERATION_SEPARATOR))
}

fn parse_time(text: &str) -> Option<i64> {
    if text.len() != TIME_LENGTH {
        return None;
    }
    let time = Timestamp::strptime("%F %H%M%S%z", format!("1970-01-02 {text}")).ok()?;
    Some(time.as_second().rem_euclid(DAY_SECS))
}

fn format_time(seconds: i64) -> String {
    format!("{:02}{:02}{:02}+0000", seconds / HOUR_SECS, seconds % HOUR_SECS / 60, seconds % 60)
}

//! Parses the Pod Security labels of a namespace.

use std::fmt;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Map;

use crate::builtin::accessors::object_at;

pub(crate) const LABEL_PREFIX: &str = "pod-security.kubernetes.io/";

/// The levels, from the least to the most restrictive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    #[default]
    Privileged,
    Baseline,
    Restricted,
}

impl Level {
    pub(super) fn parse(text: &str) -> Option<Self> {
        [Level::Privileged, Level::Baseline, Level::Restricted].into_iter().find(|level| level.name() == text)
    }

    fn name(self) -> &'static str {
        match self {
            Level::Privileged => "privileged",
            Level::Baseline => "baseline",
            Level::Restricted => "restricted",
        }
    }
}

/// A level as one version of Kubernetes defines it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standard {
    pub(crate) level: Level,
    /// The minor version, or `None` for the latest.
    pub(crate) minor: Option<u64>,
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.minor {
            Some(minor) => write!(f, "{}:v1.{minor}", self.level.name()),
            None => write!(f, "{}:latest", self.level.name()),
        }
    }
}

/// The standard of each mode in one namespace.
#[derive(Debug, Default)]
pub(crate) struct Policy {
    pub(crate) enforce: Standard,
    pub(crate) audit: Standard,
    pub(crate) warn: Standard,
    /// The invalid labels. An invalid level enforces `restricted`, and disables the other two modes.
    pub(crate) errors: Vec<FieldError>,
}

impl Policy {
    pub(crate) fn of(namespace: &Map) -> Self {
        let labels = object_at(namespace, &["metadata", "labels"]);
        let label = |name: &str| labels?.get(&format!("{LABEL_PREFIX}{name}"))?.as_str();
        let mut errors = Vec::new();
        let mut reject = |name: &str, value: &str, detail: &str| {
            let key = format!("{LABEL_PREFIX}{name}");
            errors.push(FieldError::invalid(&Path::new("metadata").child("labels").key(&key), value, detail));
        };
        let modes = [("enforce", Level::Restricted), ("audit", Level::Privileged), ("warn", Level::Privileged)];
        let [enforce, audit, mut warn] = modes.map(|(mode, fallback)| {
            let mut standard = Standard::default();
            if let Some(text) = label(mode) {
                standard.level = Level::parse(text).unwrap_or_else(|| {
                    reject(mode, text, "must be one of privileged, baseline, restricted");
                    fallback
                });
            }
            let name = format!("{mode}-version");
            if let Some(text) = label(&name).filter(|text| *text != "latest") {
                standard.minor = parse_minor(text);
                if standard.minor.is_none() {
                    reject(&name, text, "must be \"latest\" or \"v1.x\"");
                }
            }
            standard
        });
        // Without a level of its own, `warn` follows `enforce`, so that users learn of templates whose Pods will fail.
        if label("warn").is_none() && label("enforce").and_then(Level::parse).is_some() {
            warn =
                Standard { minor: if label("warn-version").is_some() { warn.minor } else { enforce.minor }, ..enforce };
        }
        Policy { enforce, audit, warn, errors }
    }
}

/// Parses `v1.MINOR`, without a sign or leading zeros.
fn parse_minor(text: &str) -> Option<u64> {
    let digits = text.strip_prefix("v1.")?;
    digits.parse().ok().filter(|minor: &u64| minor.to_string() == digits)
}

//! The results of `allot doctor`.

use serde::Serialize;

use crate::format;

/// The result of one check.
#[derive(Debug, Serialize)]
pub struct Finding {
    /// The checked part, such as `platform`.
    pub check: &'static str,
    pub status: Status,
    pub message: String,
    pub fix: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Status {
    #[serde(rename = "OK")]
    Ok,
    /// The check does not apply, or the user may not run it.
    Skipped,
    /// An optional feature is unavailable.
    Warning,
    /// A part that the user has set up does not work.
    Failed,
}

impl Status {
    /// Returns a finding with this status.
    pub fn of(self, check: &'static str, message: impl Into<String>) -> Finding {
        Finding { check, status: self, message: message.into(), fix: None }
    }

    fn as_str(self) -> &'static str {
        match self {
            Status::Ok => "OK",
            Status::Skipped => "Skipped",
            Status::Warning => "Warning",
            Status::Failed => "Failed",
        }
    }
}

impl Finding {
    #[must_use]
    pub fn with_fix(self, fix: impl Into<String>) -> Self {
        Finding { fix: Some(fix.into()), ..self }
    }
}

/// Renders each finding with its fix below it.
pub fn render(findings: &[Finding]) -> String {
    let mut lines = Vec::new();
    for finding in findings {
        let mut label = format!("{:9}{}", finding.status.as_str(), finding.check);
        let fix = finding.fix.as_ref().map(|fix| format!("fix: {fix}"));
        for line in finding.message.lines().chain(fix.as_deref()) {
            lines.push(format!("{:22}{line}", std::mem::take(&mut label)));
        }
    }
    format::lines(&lines)
}

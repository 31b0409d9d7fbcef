//! The short answer to a request that is not granted. The module `rejection` has the details.

use allotment_api::reasons::Verdict;
use allotment_api::requests::ClusterRequestStatus;
use allotment_core::spelling::SUGGESTION;

use crate::rejection::Rejections;

/// The deciding cause of a denied or pending request, and one next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// `Denied` or `Pending`.
    pub verdict: Verdict,
    /// The reason code.
    pub reason: String,
    /// One sentence.
    pub cause: String,
    /// One or two sentences. Commands are in backticks.
    pub next_step: Option<String>,
    /// Whether the request misspells a Purpose or a trait.
    pub is_typo: bool,
    /// Whether the next step comes from the scheduler, instead of being the general one for the reason.
    is_specific: bool,
}

impl Denial {
    /// Returns `None` if the request is granted or undecided.
    pub fn of(status: &ClusterRequestStatus) -> Option<Self> {
        Denial::new(status.status, &status.reason, &status.message, &Rejections::of(status))
    }

    /// The scheduler's messages have the form `cause` or `cause; fix`. Without a fix, the reason's remedy applies.
    pub(crate) fn new(verdict: Option<Verdict>, reason: &str, message: &str, rejections: &Rejections) -> Option<Self> {
        let verdict = verdict.filter(|verdict| *verdict != Verdict::Granted)?;
        let (cause, fix) = message.split_once("; ").unwrap_or((message, ""));
        let next_step = match fix {
            "" => rejections.remedies.first().map(|(_, remedy)| (*remedy).to_owned()),
            fix => Some(sentence(fix)),
        };
        let is_typo = fix.starts_with(SUGGESTION);
        Some(Denial {
            verdict,
            reason: reason.to_owned(),
            cause: sentence(cause),
            next_step,
            is_typo,
            is_specific: !fix.is_empty(),
        })
    }

    /// Replaces a general next step with the first line of [`crate::host::advice`].
    #[must_use]
    pub fn with_advice(self, advice: &[String]) -> Self {
        let advice = advice.first().filter(|_| !self.is_specific).cloned();
        Denial { next_step: advice.or(self.next_step), ..self }
    }

    /// Formats the answer as an error. `subject` is the request and a verb, such as `ClusterRequest a/b is`.
    pub fn as_error(&self, subject: &str) -> String {
        let hint = self.next_step.as_ref().map(|step| format!("\nhint: {step}")).unwrap_or_default();
        format!("{subject} {}: {} ({}){hint}", self.verdict, self.cause, self.reason)
    }

    /// Formats the answer as lines of an explanation.
    pub fn as_lines(&self) -> Vec<String> {
        let next = self.next_step.iter().map(|step| format!("  next       {step}"));
        std::iter::once(format!("  why        {}", self.cause)).chain(next).collect()
    }
}

/// Turns a message of the API into a sentence.
pub fn sentence(message: &str) -> String {
    let mut characters = message.chars();
    let Some(first) = characters.next() else { return String::new() };
    let end = if message.ends_with(['.', '?']) { "" } else { "." };
    format!("{}{}{end}", first.to_uppercase(), characters.as_str())
}

#[cfg(test)]
mod tests {
    use allotment_api::reasons::RequestReason;

    use super::*;

    fn answer(reason: RequestReason, message: &str) -> Option<Denial> {
        let (status, reason, message) = (Some(reason.verdict()), reason.as_str().to_owned(), message.to_owned());
        Denial::of(&ClusterRequestStatus { status, reason, message, ..ClusterRequestStatus::default() })
    }

    #[test]
    fn has_one_cause_and_one_step() {
        let advice = ["Add a host.".to_owned()];
        let typo = answer(RequestReason::NoProfileWithTrait, "no \"b\"; did you mean \"a/b\"?").unwrap();
        assert_eq!(
            typo.with_advice(&advice).as_error("r is"),
            "r is Denied: No \"b\". (NoProfileWithTrait)\nhint: Did you mean \"a/b\"?"
        );
        let plain = answer(RequestReason::NoProfileWithTrait, "no \"c\"").unwrap();
        assert!(!plain.is_typo && plain.as_lines()[1].contains("Remove the unmet traits"), "{plain:?}");
        assert_eq!(plain.with_advice(&advice).next_step.as_deref(), Some("Add a host."));
        assert_eq!(answer(RequestReason::Success, "Cluster is ready"), None);
    }
}

//! Explains why a Pod does not run. Its status often says only `ContainerCreating`, while an Event has the cause.

use allotment_fields::Fields as _;
use allotment_machinery::text::truncate;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::Value;

/// A Pod fails once it has had warnings for this long. A single error is common while a node starts.
const FAILURE_GRACE: SignedDuration = SignedDuration::from_secs(9);
/// Leaves room for the fix in the message of a condition.
const MAX_WARNING_BYTES: usize = 600;
const CONTAINER_ID_LENGTH: usize = 64;

/// The reasons of the Events about a Pod that has no sandbox.
const SANDBOX_EVENTS: [&str; 2] = ["FailedCreatePodSandBox", "FailedCreatePodContainer"];
/// The reasons of the Events that show that a Pod has got its sandbox.
const PROGRESS_EVENTS: [&str; 4] = ["Pulling", "Pulled", "Created", "Started"];
/// The reasons of the Events about a container that does not start or keeps exiting.
const CONTAINER_EVENTS: [&str; 4] = ["Failed", "BackOff", "ErrImageNeverPull", "InspectFailed"];
/// The reasons for which a container waits without an error.
const NORMAL_WAITS: [&str; 3] = ["", "ContainerCreating", "PodInitializing"];
/// The kubelet follows each failed pull with these warnings, which do not say why.
const SUMMARIES: [&str; 2] = ["Error: ErrImagePull", "Error: ImagePullBackOff"];

/// Why a Pod does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodWarning {
    /// The latest warning, without the parts that change with each attempt.
    pub message: String,
    /// Whether the Pod keeps failing, so that waiting is unlikely to help.
    pub is_failure: bool,
}

/// Why the kubelet lacks the image of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageFault {
    /// A pull has failed, and the kubelet repeats it.
    FailedPull,
    /// No attempt can pull the image.
    Unusable,
}

impl ImageFault {
    /// Returns the fault for which a container waits with `reason`.
    pub fn of_reason(reason: &str) -> Option<Self> {
        match reason {
            "ErrImagePull" | "ImagePullBackOff" => Some(Self::FailedPull),
            "ErrImageNeverPull" | "InvalidImageName" => Some(Self::Unusable),
            _ => None,
        }
    }
}

/// One Event about the Pod.
struct Event<'a> {
    is_warning: bool,
    reason: &'a str,
    message: &'a str,
    first: Timestamp,
    last: Timestamp,
}

impl PodWarning {
    /// Returns the latest warning of a Pod that is not ready.
    ///
    /// `events` may include those of other objects. Events from before `not_before` describe an earlier start of the node.
    pub fn of(pod: &Value, events: &[Value], not_before: Timestamp, now: Timestamp) -> Option<Self> {
        if is_ready(pod) || pod.field("metadata.deletionTimestamp").is_string() {
            return None;
        }
        let own = events.iter().filter(|event| event.field("involvedObject.uid") == pod.field("metadata.uid"));
        let mut events: Vec<Event<'_>> = own.map(Event::parse).filter(|event| event.last >= not_before).collect();
        events.sort_by_key(|event| event.last);
        match containers(pod).find(|container| has_failed(container)) {
            Some(container) => of_container(container, &events, now),
            None => of_sandbox(&events),
        }
    }
}

/// Returns the latest warning about one of a Pod's claims since its creation, such as a failure to provision a volume.
pub fn claim_warning(pod: &Value, events: &[Value]) -> Option<String> {
    let created: Timestamp = pod.text("metadata.creationTimestamp").parse().ok()?;
    let claims: Vec<&str> =
        pod.list("spec.volumes").iter().map(|it| it.text("persistentVolumeClaim.claimName")).collect();
    let is_about_claim = |event: &&Value| {
        event.text("involvedObject.kind") == "PersistentVolumeClaim"
            && claims.contains(&event.text("involvedObject.name"))
    };

    let own = events.iter().filter(is_about_claim).map(Event::parse);
    let latest = own.filter(|event| event.is_warning && event.last >= created).max_by_key(|event| event.last)?;
    Some(clean(latest.message))
}

/// Returns whether a Pod has the condition `Ready`.
pub fn is_ready(pod: &Value) -> bool {
    pod.list("status.conditions").iter().any(|it| it.text("type") == "Ready" && it.text("status") == "True")
}

/// Returns the statuses of a Pod's containers, in the order in which they start.
pub(super) fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    pod.list("status.initContainerStatuses").iter().chain(pod.list("status.containerStatuses"))
}

/// Returns whether the last attempt to pull the image of a container has failed.
pub(super) fn waits_for_image(container: &Value) -> bool {
    ImageFault::of_reason(container.text("state.waiting.reason")) == Some(ImageFault::FailedPull)
}

fn has_failed(container: &Value) -> bool {
    let state = container.field("state");
    let has_exited = state.int("terminated.exitCode").is_some_and(|code| code != 0);
    has_exited || !NORMAL_WAITS.contains(&state.text("waiting.reason"))
}

fn of_container(container: &Value, events: &[Event<'_>], now: Timestamp) -> Option<PodWarning> {
    let warnings: Vec<&Event<'_>> =
        events.iter().filter(|event| event.is_warning && CONTAINER_EVENTS.contains(&event.reason)).collect();
    let Some(first) = warnings.iter().map(|event| event.first).min() else {
        // After a restart of the node, its containers have exited, and the Pod waits for a new sandbox.
        return of_sandbox(events);
    };
    // Events expire, and the status then has the only copy of the cause.
    let latest = warnings.iter().rfind(|event| !SUMMARIES.contains(&event.message));
    let mut message = clean(latest.map_or(container.text("state.waiting.message"), |event| event.message));
    if latest.is_some_and(|event| event.reason == "BackOff") {
        message = describe_exit(container).unwrap_or(message);
    }
    // A network can drop one download. The kubelet tries again after ten seconds or more, so only that attempt decides.
    let failing_until = match latest {
        Some(failed_pull) if waits_for_image(container) => failed_pull.last,
        _ => now,
    };
    Some(PodWarning { message, is_failure: failing_until.duration_since(first) >= FAILURE_GRACE })
}

/// Describes a Pod whose containers have not failed. The kubelet reports no success, so only a repeated error counts.
fn of_sandbox(events: &[Event<'_>]) -> Option<PodWarning> {
    let progress = events.iter().rposition(|event| PROGRESS_EVENTS.contains(&event.reason));
    let current = &events[progress.map_or(0, |index| index + 1)..];
    let latest = current.iter().rfind(|event| event.is_warning)?;
    let errors = current.iter().filter(|event| SANDBOX_EVENTS.contains(&event.reason));
    let first = errors.clone().map(|event| event.first).min();
    let is_failure = errors
        .map(|event| event.last)
        .max()
        .zip(first)
        .is_some_and(|(last, first)| last.duration_since(first) >= FAILURE_GRACE);
    Some(PodWarning { message: clean(latest.message), is_failure })
}

/// Returns the exit code and the last output of a container that keeps exiting.
fn describe_exit(container: &Value) -> Option<String> {
    let ends = [container.field("state.terminated"), container.field("lastState.terminated")];
    let end = ends.into_iter().find(|end| end.is_object())?;
    let summary = format!("container {} keeps exiting with code {}", container.text("name"), end.field("exitCode"));
    Some(match end.text("message").trim().lines().last() {
        Some(line) => format!("{summary}: {}", clean(line)),
        None => summary,
    })
}

/// Removes what says nothing, and the ID that each new sandbox has. Each change of the message is a status write.
fn clean(message: &str) -> String {
    let message = message.trim_start_matches("(combined from similar events): ");
    let message = message.replace("rpc error: code = Unknown desc = ", "");
    let mut cleaned = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let words = message.split(|character: char| !character.is_ascii_alphanumeric() && character != ':');
    for id in words.filter(|word| word.len() == CONTAINER_ID_LENGTH && word.bytes().all(|it| it.is_ascii_hexdigit())) {
        cleaned = cleaned.replace(id, "…");
    }
    truncate(&cleaned, MAX_WARNING_BYTES).to_owned()
}

impl<'a> Event<'a> {
    fn parse(event: &'a Value) -> Self {
        let time = |text: &str| text.parse::<Timestamp>().ok();
        // The scheduler writes the fields of the newer Events API.
        let first = time(event.text("firstTimestamp")).or_else(|| time(event.text("eventTime"))).unwrap_or_default();
        Event {
            is_warning: event.text("type") == "Warning",
            reason: event.text("reason"),
            message: event.text("message"),
            first,
            last: time(event.text("lastTimestamp")).unwrap_or(first),
        }
    }
}

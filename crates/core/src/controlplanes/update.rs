//! Decides what a component runs: its version under the update policy and the skew limits, and its last good spec.
//!
//! The history that these decisions need is in the component's annotations, so it survives a wiped status.

use allotment_api::controlplanes::{Component, ComponentKind, ComponentSpec, UpdatePolicy, names};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_machinery::version::Version;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{BUILT_IN_VERSION, Problem, Readiness, Workload, WorkloadState};
use crate::metadata::annotation;

/// The oldest etcd that can update to 3.6. Older ones can keep stale members in their data, which stop 3.6 from starting.
const MIN_ETCD_FOR_3_6: Version = Version::new(3, 5, 26);

/// What a component should run, and why that differs from its spec.
#[derive(Clone, Debug, Default)]
pub struct UpdatePlan {
    /// The effective spec, which always has a version, and its workload. `None` leaves the workload as it is.
    pub target: Option<(ComponentSpec, Workload)>,
    /// The reason why the spec is unusable. The target is then the last good spec, if there is one.
    pub problem: Option<Problem>,
    /// The skew limit that holds back the requested version.
    pub blocked: Option<Problem>,
    /// A newer channel head that the update policy does not follow.
    pub available: Option<String>,
}

/// Decides what a component runs.
///
/// `head` is the head of its channel. `peer` is the component that limits its version most, with that version.
pub fn decide_update(
    component: &Component,
    head: Result<String, Problem>,
    peer: Option<(ComponentKind, &str)>,
    render: impl Fn(&ComponentSpec) -> Result<Workload, Problem>,
) -> UpdatePlan {
    let applied = applied_spec(component);
    let mut plan = UpdatePlan::default();
    let target = requested_version(component, applied.as_ref(), head).and_then(|(version, available)| {
        plan.available = available;
        let spec = ComponentSpec { version: Some(version.clone()), ..component.spec.clone() };
        let workload = render(&spec)?;
        if applied.as_ref().is_none_or(|applied| applied.version != spec.version) {
            plan.blocked = check_skew(component.kind, reached_version(component), &version, peer);
        }
        let Some(blocked) = &plan.blocked else { return Ok((spec, workload)) };
        // Only the version waits. Other changes, such as waking the component, still apply.
        let ComponentSpec { version, channel, .. } = applied.clone().ok_or_else(|| blocked.clone())?;
        let spec = ComponentSpec { version, channel, ..spec };
        render(&spec).map(|workload| (spec, workload))
    });
    match target {
        Ok(target) => UpdatePlan { target: Some(target), ..plan },
        Err(problem) => UpdatePlan { target: last_good(component, render), problem: Some(problem), ..plan },
    }
}

/// Returns the spec that was last passed to the runtime, and its workload.
pub fn last_good(
    component: &Component,
    render: impl Fn(&ComponentSpec) -> Result<Workload, Problem>,
) -> Option<(ComponentSpec, Workload)> {
    let spec = applied_spec(component)?;
    render(&spec).ok().map(|workload| (spec, workload))
}

/// Returns whether the API server's version takes the place of the component's channel head.
pub fn follows_apiserver(component: &Component) -> bool {
    component.kind == ComponentKind::Scheduler && component.spec.channel.as_ref().is_none_or(String::is_empty)
}

/// Returns whether the component's workload has ever been passed to the runtime.
pub fn has_started(component: &Component) -> bool {
    annotation(&component.metadata, names::APPLIED_SPEC).is_some()
}

/// Returns the version with which the component was last ready. External components report it only in their status.
pub(crate) fn reached_version(component: &Component) -> Option<&str> {
    annotation(&component.metadata, names::REACHED_VERSION).or_else(|| {
        let status = component.status.as_ref().filter(|status| status.common.is_ready())?;
        status.common.version.as_deref().filter(|version| *version != BUILT_IN_VERSION)
    })
}

/// Records the effective spec. It must be stored before the runtime receives the workload.
pub fn record_applied(metadata: &mut ObjectMeta, spec: &ComponentSpec) {
    let annotations = metadata.annotations.get_or_insert_default();
    annotations.insert(names::RESOLVED_VERSION.to_owned(), spec.version.clone().unwrap_or_default());
    annotations.insert(names::APPLIED_SPEC.to_owned(), serde_json::json!(spec).to_string());
}

/// Records the version of a ready workload.
pub fn record_reached(metadata: &mut ObjectMeta, state: &WorkloadState) {
    if let (Readiness::Ready, Some(version)) = (&state.readiness, &state.version) {
        metadata.annotations.get_or_insert_default().insert(names::REACHED_VERSION.to_owned(), version.clone());
    }
}

/// Copies the version of a deleted component to its control plane, because the data outlives the component.
pub fn remember_version(control_plane: &mut ObjectMeta, component: &Component) {
    if let Some(version) = annotation(&component.metadata, names::REACHED_VERSION) {
        control_plane.annotations.get_or_insert_default().insert(remembered_key(component.kind), version.to_owned());
    }
}

/// Gives a component that has never been ready the version of its predecessor, so that the skew limits apply to it.
pub fn inherit_version(component: &mut Component, control_plane: &ObjectMeta) {
    if let (None, Some(version)) =
        (reached_version(component), annotation(control_plane, &remembered_key(component.kind)))
    {
        component
            .metadata
            .annotations
            .get_or_insert_default()
            .insert(names::REACHED_VERSION.to_owned(), version.to_owned());
    }
}

fn remembered_key(role: ComponentKind) -> String {
    format!("{}-{}", names::REACHED_VERSION, role.suffix())
}

/// Returns whether the component's patches differ from those of its last good spec.
pub fn has_untried_patches(component: &Component) -> bool {
    applied_spec(component).is_some_and(|applied| applied.patches != component.spec.patches)
}

/// Returns the spec that [`record_applied`] stored.
pub fn applied_spec(component: &Component) -> Option<ComponentSpec> {
    serde_json::from_str(annotation(&component.metadata, names::APPLIED_SPEC)?).ok()
}

/// Returns the version that the spec asks for, and the channel head if that is newer.
fn requested_version(
    component: &Component,
    applied: Option<&ComponentSpec>,
    head: Result<String, Problem>,
) -> Result<(String, Option<String>), Problem> {
    let spec = &component.spec;
    if let Some(version) = spec.version() {
        return Ok((version.to_owned(), None));
    }
    let head = head?;
    // Choosing another channel is a manual update.
    let follows_head = spec.update_policy == Some(UpdatePolicy::FollowChannel)
        || follows_apiserver(component)
        || applied.is_some_and(|applied| applied.channel() != spec.channel());
    // `kubectl replace` drops the annotations, which must not cause an update.
    let resolved = annotation(&component.metadata, names::RESOLVED_VERSION).or_else(|| reached_version(component));
    Ok(match resolved {
        Some(resolved) if !follows_head => (resolved.to_owned(), (parse(&head) > parse(resolved)).then_some(head)),
        _ => (head, None),
    })
}

/// Returns the limit that a move from `reached` to `target` would exceed.
fn check_skew(
    kind: ComponentKind,
    reached: Option<&str>,
    target: &str,
    peer: Option<(ComponentKind, &str)>,
) -> Option<Problem> {
    let reached = reached.and_then(parse);
    let target = parse(target)?;
    let peer = peer.and_then(|(role, version)| Some((role, parse(version)?)));
    let blocked = |reason, why: String| Some(Problem::new(reason, format!("{} {target} {why}", kind.program())));
    if kind.is_client() {
        let (_, apiserver) = peer?;
        let fix = format!("set spec.version to {apiserver}");
        if minor(&target) > minor(&apiserver) {
            let why = format!("is newer than the API server; update the API server first, or {fix}");
            return blocked(Reason::WaitingForAPIServer, why);
        }
        if minor(&apiserver) > next_minor(&target) {
            let reason = if reached.as_ref() > Some(&target) { Reason::Downgrade } else { Reason::SkippedMinor };
            return blocked(reason, format!("is more than one minor version older than the API server; {fix}"));
        }
        return None;
    }
    let reached = reached?;
    // Etcd's storage format changes only between minor versions.
    let is_downgrade = if kind == ComponentKind::Etcd { minor(&target) < minor(&reached) } else { target < reached };
    if is_downgrade {
        return blocked(Reason::Downgrade, format!("would be a downgrade; set spec.version to {reached} or later"));
    }
    if minor(&target) > next_minor(&reached) {
        let (major, minor) = next_minor(&reached);
        let why = format!("skips a minor version after {reached}; set spec.version to a {major}.{minor} release first");
        return blocked(Reason::SkippedMinor, why);
    }
    if kind == ComponentKind::Etcd && minor(&target) == (3, 6) && reached < MIN_ETCD_FOR_3_6 {
        let why = format!(
            "may not start on the data of {reached}; set spec.version to {MIN_ETCD_FOR_3_6} or a later 3.5 release \
             from `allot controlplane templates` first"
        );
        return blocked(Reason::SkippedMinor, why);
    }
    let (peer, behind) = peer.filter(|(_, peer)| minor(&target) > next_minor(peer))?;
    let why =
        format!("is too new for {} {behind}; update the {} first", peer.program(), peer.suffix().replace('-', " "));
    blocked(Reason::WaitingForControllerManager, why)
}

pub(super) fn parse(version: &str) -> Option<Version> {
    version.trim_start_matches('v').parse().ok()
}

fn minor(version: &Version) -> (u64, u64) {
    (version.major, version.minor)
}

fn next_minor(version: &Version) -> (u64, u64) {
    (version.major, version.minor.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use ComponentKind::{ApiServer, ControllerManager, Etcd};

    use super::*;

    #[test]
    fn enforces_skew_limits() {
        for (kind, reached, target, peer, expected) in [
            (ApiServer, None, "1.30.0", None, None),
            (ApiServer, Some("1.35.4"), "1.36.3", Some("1.35.4"), None),
            (ApiServer, Some("1.36.3"), "1.36.2", None, Some(Reason::Downgrade)),
            (ApiServer, Some("1.34.0"), "1.36.3", None, Some(Reason::SkippedMinor)),
            (ApiServer, Some("1.35.4"), "1.36.3", Some("1.34.0"), Some(Reason::WaitingForControllerManager)),
            (ControllerManager, None, "1.36.3", Some("v1.35.4"), Some(Reason::WaitingForAPIServer)),
            (ControllerManager, Some("1.36.3"), "1.35.4", Some("1.36.3"), None),
            (ControllerManager, Some("1.36.3"), "1.34.0", Some("1.36.3"), Some(Reason::Downgrade)),
            (Etcd, Some("3.6.2"), "3.6.1", None, None),
            (Etcd, Some("3.6.2"), "3.5.21", None, Some(Reason::Downgrade)),
            (Etcd, Some("3.5.25"), "3.6.16", None, Some(Reason::SkippedMinor)),
            (Etcd, Some("3.5.21"), "3.5.32", None, None),
            (Etcd, Some("3.5.26"), "3.6.16", None, None),
            (Etcd, Some("3.5.21"), "3.7.0", None, Some(Reason::SkippedMinor)),
        ] {
            let reason = check_skew(kind, reached, target, peer.map(|peer| (ComponentKind::Scheduler, peer)))
                .map(|problem| problem.reason);
            assert_eq!(reason, expected, "{kind} from {reached:?} to {target} with {peer:?}");
        }
    }

    /// Returns an API server without a requested version that is ready at 1.35.4.
    fn running() -> Component {
        let (mut metadata, version) = (ObjectMeta::default(), Some("1.35.4".to_owned()));
        record_applied(&mut metadata, &ComponentSpec { version: version.clone(), ..ComponentSpec::default() });
        record_reached(&mut metadata, &WorkloadState { readiness: Readiness::Ready, version, ..Default::default() });
        Component { kind: ApiServer, metadata, spec: ComponentSpec::default(), status: None, control_plane: None }
    }

    /// Decides with the head 1.36.3, records the result and returns the effective spec. Every patch is invalid.
    fn apply(component: &mut Component) -> (ComponentSpec, UpdatePlan) {
        let plan = decide_update(component, Ok("1.36.3".to_owned()), None, |spec| match spec.patches.len() {
            0 => Ok(Workload {
                kind: ApiServer,
                version: String::new(),
                stateful_set: Default::default(),
                service: None,
            }),
            _ => Err(Problem::new(Reason::PatchInvalid, "")),
        });
        let (spec, _) = plan.target.clone().unwrap();
        record_applied(&mut component.metadata, &spec);
        (spec, plan)
    }

    #[test]
    fn follows_the_channel_only_on_request() {
        let (spec, plan) = apply(&mut running());
        assert_eq!((spec.version(), plan.available.as_deref()), (Some("1.35.4"), Some("1.36.3")));
        for spec in [
            ComponentSpec { update_policy: Some(UpdatePolicy::FollowChannel), ..ComponentSpec::default() },
            ComponentSpec { channel: Some("edge".to_owned()), ..ComponentSpec::default() },
        ] {
            let (spec, plan) = apply(&mut Component { spec, ..running() });
            assert_eq!((spec.version(), plan.available), (Some("1.36.3"), None));
        }
    }

    #[test]
    fn measures_skew_from_the_version_that_was_reached() {
        let mut component = running();
        for (replicas, requested, expected) in
            [(0, "1.36.3", "1.36.3"), (1, "1.37.0", "1.36.3"), (2, "1.35.4", "1.35.4")]
        {
            component.spec.version = Some(requested.to_owned());
            component.spec.replicas = Some(replicas);
            let (spec, plan) = apply(&mut component);
            assert_eq!((spec.version(), spec.replicas()), (Some(expected), replicas));
            assert_eq!(plan.blocked.is_some(), requested != expected);
        }
    }

    #[test]
    fn keeps_the_last_good_spec() {
        let mut component = running();
        component.spec.version = Some("1.36.3".to_owned());
        component.spec.patches = vec![serde_json::json!({})];
        let (spec, plan) = apply(&mut component);
        assert_eq!((Some(spec), plan.problem.unwrap().reason), (applied_spec(&running()), Reason::PatchInvalid));
    }
}

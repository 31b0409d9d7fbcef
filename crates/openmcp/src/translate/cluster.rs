//! Serves a Cluster through a native ClusterRequest.

use allotment_api::names::access_secret::HOST;
use allotment_core::requests::Version;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use super::native::{self, Grant, Owner};
use super::plan::{Input, Step, create, delete, ensure_metadata, patch, remove_finalizer};
use super::status::{ClusterOutput, Output, Problem, Report, ensure_status};
use super::{namespaces, profile};
use crate::kind::Kind;
use crate::names::{INFO_ANNOTATION, PROVIDER_LABEL, REQUEST_ANNOTATION, VERSION_LABEL, native_name};
use crate::views::{
    Access, Cluster, NativeAccess, NativeRequest, Secret, Status, has_finalizer, is_terminating, other_finalizers,
};

/// The result of serving a Cluster that is not terminating.
#[derive(Default)]
struct Outcome {
    /// The cause of `Ready=False`.
    ready: Option<Problem>,
    /// The cause of `SpecApplied=False`.
    applied: Option<Problem>,
    /// The URL of the API server.
    host: Option<String>,
    /// The message of `Ready=True`.
    notice: Option<String>,
}

pub(super) fn decide(input: &Input<'_>, key: &ObjectKey, cluster: Option<Cluster<'_>>) -> Step {
    let Some(cluster) = cluster else {
        // A Cluster that lost its finalizer leaves its request, and so its data, for a Cluster with the same name.
        native::revoke(input, Kind::Cluster, key)?;
        return Ok(());
    };
    let Some(purpose) = profile::purpose_of(input, cluster.profile()) else { return Ok(()) };
    if is_terminating(cluster.0) {
        return decide_deletion(input, key, cluster);
    }

    let request = native::request_of(input, cluster);
    ensure_labels(input, cluster, request)?;
    let outcome = match (namespaces::map(input, &key.namespace, request), request) {
        (Err(problem), _) => {
            native::revoke(input, Kind::Cluster, key)?;
            Outcome { ready: Some(problem), ..Outcome::default() }
        }
        (Ok(namespace), None) => {
            native::revoke(input, Kind::Cluster, key)?;
            let problem = create_request(input, key, cluster, namespace, purpose)?;
            Outcome { ready: Some(problem), ..Outcome::default() }
        }
        (Ok(namespace), Some(request)) => {
            let outcome = serve(input, key, cluster, request, purpose)?;
            Outcome { notice: describe_earlier_team(request, namespace), ..outcome }
        }
    };

    let ready = outcome.ready;
    let applied = outcome.applied.or_else(|| ignored_configs(cluster));
    let phase = if ready.is_none() && applied.is_none() { "Ready" } else { "Progressing" };
    let output = Output::Cluster(ClusterOutput {
        endpoints: render_endpoints(outcome.host.as_deref()),
        denial: access_denial(input, key, cluster),
        notice: outcome.notice,
    });
    ensure_status(input, Kind::Cluster, cluster.0, Report { phase, ready, applied, output })
}

/// Returns the native Secret with the address and the CA of a Cluster.
pub(super) fn endpoint<'a>(input: &Input<'a>, key: &ObjectKey) -> Result<Secret<'a>, Problem> {
    let all = input.state.children(Kind::Cluster, key, Kind::NativeAccess);
    match all.into_iter().find(|access| !is_terminating(access)) {
        Some(access) => native::secret_of(input, NativeAccess(access)),
        None => Err(Problem::waiting_for(&format!("the address of Cluster {key}"))),
    }
}

/// Serves a Cluster whose native request exists.
fn serve(
    input: &Input<'_>,
    key: &ObjectKey,
    cluster: Cluster<'_>,
    request: NativeRequest<'_>,
    purpose: &str,
) -> Step<Outcome> {
    let applied = ensure_spec(input, cluster, request, purpose)?;

    // Only a Secret tells a tenant the cluster's address, so the provider requests access without permissions.
    let owner =
        Owner { kind: Kind::Cluster, object: cluster.0, namespace: request.namespace(), request: request.key() };
    let access = native::ensure_access(input, &owner, &[Grant::default()])?;
    let endpoint = endpoint(input, key);
    let host = endpoint.as_ref().ok().and_then(|secret| secret.decoded(HOST));

    // Each of the three waits for the one before it, so the first problem is the cause.
    let ready = native::problem(Kind::NativeRequest, request.0).or(access.err()).or(endpoint.err());
    Ok(Outcome { ready, applied, host, notice: None })
}

/// Says that the request is not in the namespace `mapped`, which the current labels and mappings select.
fn describe_earlier_team(request: NativeRequest<'_>, mapped: &str) -> Option<String> {
    let actual = request.namespace();
    if actual == mapped {
        return None;
    }
    Some(format!(
        "the cluster stays in namespace {actual:?}, although the mapping now selects {mapped:?}; to get a new, empty \
         cluster there, re-create the Cluster or its ControlPlane"
    ))
}

/// Returns why an AccessRequest of the Cluster's ControlPlane is denied.
///
/// The ControlPlane's author cannot read the AccessRequest, but the ControlPlane repeats its Cluster's conditions.
fn access_denial(input: &Input<'_>, key: &ObjectKey, cluster: Cluster<'_>) -> Option<Problem> {
    // A false condition keeps a ControlPlane from becoming ready, so the requests of others must not cause one.
    if cluster.is_shared() {
        return None;
    }
    for access in input.state.children(Kind::Cluster, key, Kind::Access) {
        let access_key = ObjectKey::of(&access.metadata);
        if access_key.namespace == key.namespace
            && let Some(cause) = Access(access).control_plane_denial()
        {
            return Some(native::quote(&format!("AccessRequest {access_key} is denied"), cause));
        }
    }
    None
}

fn ignored_configs(cluster: Cluster<'_>) -> Option<Problem> {
    if !cluster.has_cluster_configs() {
        return None;
    }
    let message = "spec.clusterConfigs has no effect, because the Purpose of spec.profile configures the cluster; \
                   remove the field";
    Some(Problem::field_ignored(message.to_owned()))
}

fn render_endpoints(host: Option<&str>) -> Value {
    let Some(url) = host else { return Value::Null };
    json!([{"name": "apiserver-external", "url": url}, {"name": "apiserver-internal", "url": url}])
}

fn ensure_labels(input: &Input<'_>, cluster: Cluster<'_>, request: Option<NativeRequest<'_>>) -> Step {
    let provider = (PROVIDER_LABEL, input.settings.provider.as_str());
    let Some(request) = request.filter(|request| request.is_granted()) else {
        return ensure_metadata(Kind::Cluster, cluster.0, &[provider], &[]);
    };
    // A label cannot hold build metadata, as in `1.33.1+k3s1`.
    let version = request.granted_version().split('+').next().unwrap_or_default();
    let labels = [provider, (VERSION_LABEL, version)];
    let key = request.key().to_string();
    let info = format!("ClusterRequest {key}");
    let annotations = [(REQUEST_ANNOTATION, key.as_str()), (INFO_ANNOTATION, &info)];
    ensure_metadata(Kind::Cluster, cluster.0, &labels, &annotations)
}

/// Creates the native request, or returns why it cannot.
fn create_request(
    input: &Input<'_>,
    key: &ObjectKey,
    cluster: Cluster<'_>,
    namespace: &str,
    purpose: &str,
) -> Step<Problem> {
    // A new request would replace the lost cluster with an empty one, and the user would not notice.
    if let Some(lost) = cluster.recorded_request() {
        let message = format!(
            "ClusterRequest {lost} was deleted, or its lifetime ended; delete this Cluster, or remove its annotation \
             {REQUEST_ANNOTATION} to get a new, empty cluster"
        );
        return Ok(Problem::new("ClusterLost", message));
    }
    // OpenMCP's scheduler shares whole clusters, and its users know no name prefixes.
    let mut spec = json!({"purposes": [purpose], "dedicated": true});
    if !cluster.version().is_empty() {
        spec.set("kubernetes.version", cluster.version());
    }
    let request_key = ObjectKey::new(namespace, native_name(Kind::Cluster, key));
    let request = native::render(input, Kind::Cluster, key, spec);
    let rejection = input.attempt(create(Kind::NativeRequest, &request_key, request))?;
    Ok(Problem::rejected(rejection.expect("a create is planned unless it was rejected")))
}

/// Passes the version on to the request. Returns why the cluster differs from the spec.
fn ensure_spec(
    input: &Input<'_>,
    cluster: Cluster<'_>,
    request: NativeRequest<'_>,
    purpose: &str,
) -> Step<Option<Problem>> {
    let name = format!("ClusterRequest {}", request.key());
    if request.purpose() != purpose {
        let message = format!("spec.profile has no effect, because {name} has another Purpose; re-create the Cluster");
        return Ok(Some(Problem::field_ignored(message)));
    }

    let version = cluster.version();
    let requested = request.requested_version();
    if !version.is_empty() && version != requested && !is_terminating(request.0) {
        // Lowering the version could not stop an upgrade that has started.
        if request.is_granted() && is_downgrade(requested, version) {
            let message =
                format!("spec.kubernetes.version: {name} has {requested}, and cannot be downgraded; set that version");
            return Ok(Some(Problem::field_ignored(message)));
        }
        let step = patch(Kind::NativeRequest, request.0, json!({"spec": {"kubernetes": {"version": version}}}));
        return Ok(input.attempt(step)?.map(Problem::rejected));
    }

    let status = Status(request.0);
    if !status.is_current() {
        return Ok(Some(Problem::waiting_for(&name)));
    }
    match status.condition("VersionApplied") {
        Some(condition) if !condition.is_true() => Ok(Some(native::quote(&name, condition.cause()))),
        _ => Ok(None),
    }
}

fn is_downgrade(from: &str, to: &str) -> bool {
    let (Some(from), Some(to)) = (Version::parse(from), Version::parse(to)) else { return false };
    // A partial version, such as `1.33`, still matches `1.33.1`.
    to < from && !to.matches(&from)
}

fn decide_deletion(input: &Input<'_>, key: &ObjectKey, cluster: Cluster<'_>) -> Step {
    if !has_finalizer(cluster.0) {
        return Ok(());
    }
    let report = |problem: Option<Problem>, endpoints: Value| {
        let output = Output::Cluster(ClusterOutput { endpoints, ..ClusterOutput::default() });
        let report = Report { phase: "Terminating", ready: problem, applied: None, output };
        ensure_status(input, Kind::Cluster, cluster.0, report)
    };

    // Other controllers may need the cluster to clean up.
    let others = other_finalizers(cluster.0);
    if !others.is_empty() {
        let problem = Problem::new("Terminating", format!("waiting for the finalizers {}", others.join(", ")));
        return report(Some(problem), cluster.endpoints().clone());
    }

    let requests = input.state.children(Kind::Cluster, key, Kind::NativeRequest);
    let mut rejected = None;
    for request in &requests {
        if let Some(rejection) = input.attempt(delete(Kind::NativeRequest, request))? {
            rejected = Some(Problem::rejected(rejection));
        }
    }
    // The cluster keeps running, so it keeps its address.
    if rejected.is_some() {
        return report(rejected, cluster.endpoints().clone());
    }

    native::revoke(input, Kind::Cluster, key)?;
    match requests.first() {
        Some(request) => report(native::problem(Kind::NativeRequest, request), Value::Null),
        None => remove_finalizer(Kind::Cluster, cluster.0),
    }
}

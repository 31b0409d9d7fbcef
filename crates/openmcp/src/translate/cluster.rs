//! Serves a Cluster through a native ClusterRequest.

use allotment_api::names::access_secret::HOST;
use allotment_core::requests::Version;
use allotment_core::write::ObjectKey;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::native::{self, Grant};
use super::plan::{
    Input, Step, create, delete, ensure_metadata, has_finalizer, other_finalizers, patch, remove_finalizer,
};
use super::status::{Problem, Report, ensure_status};
use super::{profile, secret};
use crate::types::{
    INFO_ANNOTATION, Kind, PROVIDER_LABEL, REQUEST_ANNOTATION, VERSION_LABEL, annotation, is_terminating, items,
    native_name, text,
};

const VERSION: &str = "/spec/kubernetes/version";

pub(super) fn decide(input: &Input<'_>, key: &ObjectKey, cluster: Option<&DynamicObject>) -> Step {
    // A Cluster that lost its finalizer leaves its request, and so its data, for a Cluster with the same name.
    let Some(cluster) = cluster else { return native::revoke(input, Kind::Cluster, key).map(drop) };
    let Some(purpose) = profile::purpose_of(input, text(cluster, "/spec/profile")) else { return Ok(()) };
    if is_terminating(cluster) {
        return if has_finalizer(cluster) { decide_deletion(input, key, cluster) } else { Ok(()) };
    }
    let request = native::request_of(input, cluster);
    ensure_labels(input, cluster, request)?;
    let mut applied = (!items(&cluster.data["spec"]["clusterConfigs"]).is_empty()).then(|| {
        let message = "spec.clusterConfigs has no effect, because the Purpose of spec.profile configures the cluster; \
                       remove the field";
        Problem::new("FieldIgnored", message.to_owned())
    });
    let (ready, host) = match (input.settings.map(&key.namespace), request) {
        (None, _) => {
            native::revoke(input, Kind::Cluster, key)?;
            (Some(Problem::not_mapped(&key.namespace)), None)
        }
        (Some(namespace), None) => {
            native::revoke(input, Kind::Cluster, key)?;
            (Some(create_request(input, key, cluster, namespace, purpose)?), None)
        }
        (Some(_), Some(request)) => {
            applied = ensure_spec(input, cluster, request, purpose)?.or(applied);
            // Only a Secret tells a tenant the cluster's address, so the provider requests access without permissions.
            let namespace = request.metadata.namespace.as_deref().unwrap_or_default();
            let access =
                native::ensure_access(input, (Kind::Cluster, cluster), namespace, request, &[Grant::default()])?;
            let endpoint = endpoint(input, key);
            let host = endpoint.as_ref().ok().and_then(|it| secret::entry(it, HOST));
            (native::problem(Kind::NativeRequest, request).or(access.err()).or(endpoint.err()), host)
        }
    };
    let endpoints =
        host.map(|url| ["apiserver-external", "apiserver-internal"].map(|name| json!({"name": name, "url": url})));
    let phase = if ready.is_none() && applied.is_none() { "Ready" } else { "Progressing" };
    ensure_status(
        input,
        Kind::Cluster,
        cluster,
        Report { phase, ready, applied, field: ("endpoints", json!(endpoints)) },
    )
}

/// Returns the native Secret with the address and the CA of a Cluster.
pub(super) fn endpoint<'a>(input: &Input<'a>, key: &ObjectKey) -> Result<&'a DynamicObject, Problem> {
    let all = input.state.children(Kind::Cluster, key, Kind::NativeAccess);
    match all.into_iter().find(|access| !is_terminating(access)) {
        Some(access) => native::secret_of(input, access),
        None => Err(Problem::new("Pending", format!("waiting for the address of Cluster {key}"))),
    }
}

fn ensure_labels(input: &Input<'_>, cluster: &DynamicObject, request: Option<&DynamicObject>) -> Step {
    let provider = (PROVIDER_LABEL, input.settings.provider.as_str());
    let Some(request) = request.filter(|request| text(request, "/status/status") == "Granted") else {
        return ensure_metadata(Kind::Cluster, cluster, &[provider], &[]);
    };
    // A label cannot hold build metadata, as in `1.33.1+k3s1`.
    let version = text(request, "/status/granted/version").split('+').next().unwrap_or_default();
    let key = ObjectKey::of(&request.metadata).to_string();
    let info = format!("ClusterRequest {key}");
    let annotations = [(REQUEST_ANNOTATION, key.as_str()), (INFO_ANNOTATION, &info)];
    ensure_metadata(Kind::Cluster, cluster, &[provider, (VERSION_LABEL, version)], &annotations)
}

/// Creates the native request, or returns why it cannot.
fn create_request(
    input: &Input<'_>,
    key: &ObjectKey,
    cluster: &DynamicObject,
    namespace: &str,
    purpose: &str,
) -> Step<Problem> {
    if let Some(lost) = annotation(cluster, REQUEST_ANNOTATION) {
        let message = format!(
            "ClusterRequest {lost} was deleted, or its lifetime ended; delete this Cluster, or remove its annotation \
             {REQUEST_ANNOTATION} to get a new, empty cluster"
        );
        return Ok(Problem::new("ClusterLost", message));
    }
    // OpenMCP's scheduler shares whole clusters, and its users know no name prefixes.
    let mut spec = json!({"purposes": [purpose], "dedicated": true});
    if !text(cluster, VERSION).is_empty() {
        spec["kubernetes"] = json!({"version": text(cluster, VERSION)});
    }
    let native = ObjectKey::new(namespace, native_name(Kind::Cluster, key));
    let rejection =
        input.attempt(create(Kind::NativeRequest, &native, native::render(input, Kind::Cluster, key, spec)))?;
    Ok(Problem::rejected(rejection.expect("a create is planned unless it was rejected")))
}

/// Passes the version on to the request. Returns why the cluster differs from the spec.
fn ensure_spec(
    input: &Input<'_>,
    cluster: &DynamicObject,
    request: &DynamicObject,
    purpose: &str,
) -> Step<Option<Problem>> {
    let (name, version) = (format!("ClusterRequest {}", ObjectKey::of(&request.metadata)), text(cluster, VERSION));
    if text(request, "/spec/purposes/0") != purpose {
        let message = format!("spec.profile has no effect, because {name} has another Purpose; re-create the Cluster");
        return Ok(Some(Problem::new("FieldIgnored", message)));
    }
    if !version.is_empty() && version != text(request, VERSION) && !is_terminating(request) {
        // Lowering the version could not stop an upgrade that has started.
        let requested = text(request, VERSION);
        let versions = Version::parse(version).zip(Version::parse(requested));
        if text(request, "/status/status") == "Granted"
            && versions.is_some_and(|(own, other)| own < other && !own.matches(&other))
        {
            let message =
                format!("spec.kubernetes.version: {name} has {requested}, and cannot be downgraded; set that version");
            return Ok(Some(Problem::new("FieldIgnored", message)));
        }
        let step = patch(Kind::NativeRequest, request, json!({"spec": {"kubernetes": {"version": version}}}));
        return Ok(input.attempt(step)?.map(Problem::rejected));
    }
    if request.data["status"]["observedGeneration"].as_i64() != request.metadata.generation {
        return Ok(Some(Problem::new("Pending", format!("waiting for {name}"))));
    }
    let condition = native::condition(request, "VersionApplied").filter(|condition| condition["status"] != "True");
    Ok(condition.map(|condition| native::quote(&name, condition)))
}

fn decide_deletion(input: &Input<'_>, key: &ObjectKey, cluster: &DynamicObject) -> Step {
    let (others, mut endpoints) = (other_finalizers(cluster), cluster.data["status"]["endpoints"].clone());
    // Other controllers may need the cluster to clean up.
    let problem = if others.is_empty() {
        let mut rejected = None;
        let requests = input.state.children(Kind::Cluster, key, Kind::NativeRequest);
        for request in &requests {
            rejected = input.attempt(delete(Kind::NativeRequest, request))?.map(Problem::rejected).or(rejected);
        }
        if rejected.is_none() {
            native::revoke(input, Kind::Cluster, key)?;
            endpoints = Value::Null;
        }
        let Some(request) = requests.first() else { return remove_finalizer(Kind::Cluster, cluster) };
        rejected.or_else(|| native::problem(Kind::NativeRequest, request))
    } else {
        Some(Problem::new("Terminating", format!("waiting for the finalizers {}", others.join(", "))))
    };
    let report = Report { phase: "Terminating", ready: problem, applied: None, field: ("endpoints", endpoints) };
    ensure_status(input, Kind::Cluster, cluster, report)
}

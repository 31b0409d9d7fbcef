//! The `log`, `exec`, `attach`, `portforward` and `proxy` subresources of a tenant that runs no Pods. There is no
//! kubelet to connect to, but requests are validated as in `k8s.io/kubernetes/pkg/registry/core/pod`.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_macros::async_impl;
use allotment_store::Resource;

use super::super::create::authorize_create;
use super::super::store;
use super::{builtin_resource, key, pod, pod_subject};
use crate::builtin;
use crate::query::Query;
use crate::registry::Connect;
use crate::server::Context;
use crate::status::ApiError;

/// A streaming subresource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stream {
    Log,
    /// `exec` and `attach`.
    Container,
    PortForward,
    Proxy,
    ServiceProxy,
}

#[async_impl]
impl Connect for Stream {
    async fn create(&self, _cx: &Context, _object: Value, _dry_run: bool) -> Result<Value, ApiError> {
        Err(ApiError::method_not_allowed())
    }

    fn streams(&self) -> bool {
        true
    }

    async fn stream(&self, cx: &Context, query: &Query) -> Result<(), ApiError> {
        match self {
            Stream::Log => log(cx, query).await,
            Stream::Proxy => proxy(cx).await,
            Stream::ServiceProxy => service_proxy(cx).await,
            Stream::Container | Stream::PortForward => {
                // Require `create`, so read-only users cannot enter a container with a GET.
                if cx.info.verb != "create" {
                    authorize_create(cx).await?;
                }
                let resource = builtin_resource(cx, "", "pods")?;
                let (_, pod) = pod(cx, &resource).await?;
                if *self == Stream::Container {
                    check_container(&pod, query.text("container"))?;
                }
                let node = node_name(&pod);
                if node.is_empty() {
                    return Err(no_host_assigned(&cx.info.name));
                }
                connect_to_node(cx, node).await
            }
        }
    }
}

pub(crate) fn no_host_assigned(pod: &str) -> ApiError {
    ApiError::bad_request(format!("pod {pod} does not have a host assigned"))
}

fn node_name(pod: &Map) -> &str {
    pod.get("spec").and_then(|spec| spec.get("nodeName")).and_then(Value::as_str).unwrap_or_default()
}

/// Always fails: the node either does not exist or has no reachable address.
async fn connect_to_node(cx: &Context, node: &str) -> Result<(), ApiError> {
    let key = key(cx, Resource::new("nodes", ""), "", node);
    // kube-apiserver reports the missing node as a Pod.
    store::find(cx, &key).await?.ok_or_else(|| ApiError::not_found(pod_subject(node)))?;
    Err(ApiError::new(500, "", "no preferred addresses found; known addresses: []"))
}

/// Checks that the named container exists, or that the Pod has exactly one if `name` is empty.
pub(crate) fn check_container(pod: &Map, name: &str) -> Result<(), ApiError> {
    let pod_name = metadata_str(pod, "name").unwrap_or_default();
    let names = |list: &str| -> Vec<String> {
        let containers = pod.get("spec").and_then(|spec| spec.get(list)).and_then(Value::as_array).unwrap_or_default();
        containers
            .iter()
            .filter_map(|container| container.get("name").and_then(Value::as_str))
            .map(str::to_owned)
            .collect()
    };
    let all: Vec<String> =
        ["initContainers", "containers", "ephemeralContainers"].into_iter().flat_map(names).collect();
    if !name.is_empty() {
        return match all.iter().any(|container| container == name) {
            true => Ok(()),
            false => Err(ApiError::bad_request(format!("container {name} is not valid for pod {pod_name}"))),
        };
    }
    match names("containers").len() {
        1 => Ok(()),
        0 => Err(ApiError::bad_request(format!("a container name must be specified for pod {pod_name}"))),
        _ => Err(ApiError::bad_request(format!(
            "a container name must be specified for pod {pod_name}, choose one of: [{}]",
            all.join(" ")
        ))),
    }
}

/// Handles a log request. An unscheduled Pod has an empty log.
async fn log(cx: &Context, query: &Query) -> Result<(), ApiError> {
    check_log_options(cx, query)?;
    let resource = builtin_resource(cx, "", "pods")?;
    let (_, pod) = pod(cx, &resource).await?;
    check_container(&pod, query.text("container"))?;
    match node_name(&pod) {
        "" => Ok(()),
        node => connect_to_node(cx, node).await,
    }
}

pub(crate) fn check_log_options(cx: &Context, query: &Query) -> Result<(), ApiError> {
    let number = |name: &str| -> Result<Option<i64>, ApiError> {
        match query.text(name) {
            "" => Ok(None),
            text => text
                .parse()
                .map(Some)
                .map_err(|_| ApiError::bad_request(format!("strconv.ParseInt: parsing {text:?}: invalid syntax"))),
        }
    };
    let since = query.text("sinceTime");
    if !since.is_empty() && since.parse::<jiff::Timestamp>().is_err() {
        return Err(ApiError::bad_request(format!("parsing time {since:?}: expected the format of RFC 3339")));
    }
    let mut errors = Vec::new();
    if let Some(lines) = number("tailLines")?.filter(|lines| *lines < 0) {
        errors.push(FieldError::invalid(&Path::new("tailLines"), lines, "must be greater than or equal to 0"));
    }
    if let Some(bytes) = number("limitBytes")?.filter(|bytes| *bytes < 1) {
        errors.push(FieldError::invalid(&Path::new("limitBytes"), bytes, "must be greater than 0"));
    }
    match (number("sinceSeconds")?, since) {
        (Some(_), since) if !since.is_empty() => {
            let detail = "at most one of `sinceTime` or `sinceSeconds` may be specified";
            errors.push(FieldError::forbidden(&Path::new(""), detail));
        }
        (Some(seconds), _) if seconds < 1 => {
            errors.push(FieldError::invalid(&Path::new("sinceSeconds"), seconds, "must be greater than 0"));
        }
        _ => {}
    }
    // The gate PodLogsQuerySplitStreams is off by default.
    if query.get("stream").is_some() {
        errors.push(FieldError::forbidden(&Path::new("stream"), "may not be specified"));
    }
    if errors.is_empty() { Ok(()) } else { Err(ApiError::invalid("", "PodLogOptions", &cx.info.name, &errors)) }
}

/// Always fails, because a Service has no running Pods.
async fn service_proxy(cx: &Context) -> Result<(), ApiError> {
    let id = cx.info.name.as_str();
    let name = id.rsplit(':').nth(1).unwrap_or(id);
    let resource = builtin_resource(cx, "", "services")?;
    store::get(cx, &resource, &key(cx, resource.kind.resource(), &cx.info.namespace, name)).await?;
    let message = format!("no endpoints available for service {id:?}");
    Err(ApiError { details: None, ..ApiError::new(503, "ServiceUnavailable", message) })
}

/// Handles a proxy request to `NAME`, `NAME:PORT` or `SCHEME:NAME:PORT`. Special IPs, such as loopback, are rejected.
async fn proxy(cx: &Context) -> Result<(), ApiError> {
    let id = cx.info.name.as_str();
    let parts: Vec<&str> = id.split(':').collect();
    let (scheme, name, port) = match parts[..] {
        [name] => ("", name, ""),
        [name, port] => ("", name, port),
        [scheme, name, port] => (scheme, name, port),
        _ => ("?", "", ""),
    };
    if !matches!(scheme, "" | "http" | "https") || name.is_empty() {
        return Err(ApiError::bad_request(format!("invalid pod request {id:?}")));
    }
    let resource = builtin_resource(cx, "", "pods")?;
    let key = key(cx, Resource::new("pods", ""), &cx.info.namespace, name);
    let entry = store::find(cx, &key).await?.ok_or_else(|| ApiError::not_found(pod_subject(name)))?;
    let pod = store::decode(&resource, &entry.body())?;
    let address = pod.get("status").and_then(|status| status.get("podIP")).and_then(Value::as_str).unwrap_or_default();
    if !builtin::is_global_unicast(address) {
        return Err(ApiError::bad_request("address not allowed"));
    }
    let port = if port.is_empty() { String::new() } else { format!(":{port}") };
    let message =
        format!("error trying to reach service: cannot connect to {address}{port} because this cluster runs no Pods");
    Err(ApiError { details: None, ..ApiError::new(503, "ServiceUnavailable", message) })
}

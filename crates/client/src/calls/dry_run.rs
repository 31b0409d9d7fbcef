//! Previews the decision for a new or changed ClusterRequest with a dry run.

use std::sync::{Arc, Mutex};

use allotment_api::names;
use allotment_api::requests::{ClusterRequest, ClusterRequestStatus};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_views::preview::{Preview, describe};
use anyhow::anyhow;
use futures::future::LocalBoxFuture;
use kube::{Api, Resource};
use serde_json::{Value, json};

use crate::calls::errors;
use crate::connection::{OnWarning, PlatformClient};

/// The `generateName` prefix for requests without a name.
const GENERATE_NAME: &str = "dry-run-";

/// A connection that collects the warnings of one dry run at a time.
pub struct DryRun {
    pub platform: PlatformClient,
    pub received: Arc<Mutex<Vec<String>>>,
}

impl DryRun {
    pub fn new(platform: &PlatformClient) -> anyhow::Result<Self> {
        let received = Arc::default();
        Ok(DryRun { platform: platform.with_warnings(collect_into(&received))?, received })
    }

    /// Returns the warnings since the last call.
    pub fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut *self.received.lock().ignore_poison())
    }

    /// Returns the predicted decision and the request's Purposes, or `None` if an identical request exists.
    pub fn preview<'a>(
        &'a mut self,
        namespace: &'a str,
        name: Option<&'a str>,
        mut manifest: Value,
    ) -> LocalBoxFuture<'a, anyhow::Result<Option<(Preview, Value)>>> {
        Box::pin(async move {
            manifest["metadata"]["namespace"] = json!(namespace);
            match name {
                Some(name) => manifest["metadata"]["name"] = json!(name),
                None => manifest["metadata"]["generateName"] = json!(GENERATE_NAME),
            }
            let submitted = submit(&self.platform, &self.received, namespace, name, &manifest).await;
            let warnings = self.take_warnings();
            let Some(stored) = submitted? else { return Ok(None) };
            let preview = Preview::parse(warnings).ok_or_else(|| {
                anyhow!(
                    "the server returned no scheduling preview: admission is not configured, or its cache has not \
                 synced; check that the controllers are running, then retry"
                )
            })?;
            Ok(Some((preview, stored["spec"]["purposes"].clone())))
        })
    }
}

/// Makes the dry run of a manifest return the findings of all candidates, if the user is an administrator.
pub fn ask_for_all_findings(manifest: &mut Value) {
    manifest["metadata"]["annotations"][names::ALL_FINDINGS] = json!("true");
}

/// Adds the findings that a request's status omits, as far as a dry run shows them to the user.
pub async fn complete_findings(platform: &PlatformClient, request: &mut ClusterRequest) {
    let mut manifest = manifest_of(request);
    let is_current = |status: &&mut ClusterRequestStatus| status.observed_generation == request.metadata.generation;
    let Some(status) = request.status.as_mut().filter(is_current).filter(|status| status.findings_omitted > Some(0))
    else {
        return;
    };
    ask_for_all_findings(&mut manifest);
    let namespace = request.metadata.namespace.as_deref().unwrap_or_default();
    // A user who may only read requests still gets the status.
    if let Ok(mut dry_run) = DryRun::new(platform)
        && let Ok(Some((preview, _))) = dry_run.preview(namespace, None, manifest).await
    {
        preview.complete(status);
    }
}

/// Returns an unnamed manifest with the whole spec of a request.
pub(crate) fn manifest_of(request: &ClusterRequest) -> Value {
    json!({"apiVersion": names::API_VERSION, "kind": "ClusterRequest", "spec": request.spec})
}

pub fn collect_into(received: &Arc<Mutex<Vec<String>>>) -> OnWarning {
    let sink = received.clone();
    Box::new(move |text: &str| sink.lock().ignore_poison().push(text.to_owned()))
}

/// Dry-runs a create, or an update if the request exists. Returns the object that would be stored, or `None` if the
/// existing request has the same spec.
async fn submit(
    platform: &PlatformClient,
    received: &Mutex<Vec<String>>,
    namespace: &str,
    name: Option<&str>,
    manifest: &Value,
) -> anyhow::Result<Option<Value>> {
    let api_error = |error: &kube::Error| errors::about(&describe(namespace, name), error);
    let created = send(platform, "POST", namespace, None, manifest).await;
    let Some(name) = name.filter(|_| matches!(&created, Err(kube::Error::Api(status)) if status.code == 409)) else {
        return created.map(Some).map_err(|error| api_error(&error));
    };
    let requests = Api::<ClusterRequest>::namespaced(platform.client.clone(), namespace);
    let existing = requests.get(name).await.map_err(|error| api_error(&error))?;
    let mut changed = serde_json::to_value(&existing)?;
    changed["spec"] = manifest["spec"].clone();
    if changed["spec"].is_object()
        && changed["spec"]["lifetime"].is_null()
        && let Some(lifetime) = &existing.spec.lifetime
    {
        // It may be a Purpose's default, which the manifest does not repeat.
        changed["spec"]["lifetime"] = json!(lifetime);
    }
    let same =
        serde_json::from_value::<ClusterRequest>(changed.clone()).is_ok_and(|changed| changed.spec == existing.spec);
    if same {
        return Ok(None);
    }
    if let Some(value) = manifest["metadata"]["annotations"].get(names::ALL_FINDINGS) {
        changed["metadata"]["annotations"][names::ALL_FINDINGS] = value.clone();
    }
    // Discard the warnings from the failed create.
    received.lock().ignore_poison().clear();
    send(platform, "PUT", namespace, Some(name), &changed).await.map(Some).map_err(|error| api_error(&error))
}

/// Sends a dry run with strict field validation, so that a misspelled field cannot silently change the result.
async fn send(
    platform: &PlatformClient,
    method: &str,
    namespace: &str,
    name: Option<&str>,
    object: &Value,
) -> kube::Result<Value> {
    let mut url = format!("/apis/{}/namespaces/{namespace}/{}", names::API_VERSION, ClusterRequest::plural(&()));
    if let Some(name) = name {
        url = format!("{url}/{name}");
    }
    let url = format!("{url}?dryRun=All&fieldManager=allot&fieldValidation=Strict");
    let body = serde_json::to_vec(object).map_err(kube::Error::SerdeError)?;
    let request =
        http::Request::builder().method(method).uri(url).header("content-type", "application/json").body(body);
    platform.client.request(request.map_err(kube::Error::HttpError)?).await
}

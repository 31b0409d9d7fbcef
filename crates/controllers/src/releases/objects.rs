//! Requests for one object of any kind.

use std::time::Duration;

use allotment_api::releases::names::FIELD_MANAGER;
use allotment_core::releases::ObjectId;
use allotment_core::releases::apply::{ApplyError, Readiness, ReadinessCheck};
use allotment_framework::{
    Operation, error_chain, is_conflict, is_not_found, redacted_error, watch_object, with_timeout,
};
use allotment_machinery::backoff::exponential;
use futures::StreamExt;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ObjectMeta, Preconditions};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, Resource};

const MAX_RETRIES: u32 = 5;
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

type Metadata = PartialObjectMeta<DynamicObject>;

/// A handle to one object. Only readiness checks, repairs and dry runs transfer more than its metadata.
pub(super) struct Object<'a> {
    client: &'a Client,
    id: &'a ObjectId,
    resource: ApiResource,
    /// Whether [`Object::write`] stores nothing, and returns the whole object.
    pub(super) is_dry_run: bool,
}

impl<'a> Object<'a> {
    pub(super) fn new(client: &'a Client, id: &'a ObjectId, version: &str, plural: &str) -> Self {
        let kind = GroupVersionKind::gvk(&id.group, version, &id.kind);
        Object { client, id, resource: ApiResource::from_gvk_with_plural(&kind, plural), is_dry_run: false }
    }

    pub(super) async fn metadata(&self) -> Result<Option<ObjectMeta>, kube::Error> {
        Ok(optional(with_timeout(self.api::<Metadata>().get(&self.id.name)).await)?.map(|it| it.metadata))
    }

    pub(super) async fn get(&self) -> Result<Option<DynamicObject>, kube::Error> {
        optional(with_timeout(self.api::<DynamicObject>().get(&self.id.name)).await)
    }

    pub(super) async fn write(&self, operation: Operation<'_>) -> Result<DynamicObject, kube::Error> {
        self.write_as(FIELD_MANAGER, operation).await
    }

    pub(super) async fn write_as(&self, manager: &str, operation: Operation<'_>) -> Result<DynamicObject, kube::Error> {
        let path = self.api::<Metadata>().resource_url().to_owned();
        if self.is_dry_run {
            return operation.dry_run(self.client, manager, path, &self.id.name).await;
        }
        let send = || operation.send_to::<Metadata>(self.client, manager, path.clone(), &self.id.name);
        let metadata = retry(send).await?.map(|written| written.metadata).unwrap_or_default();
        Ok(DynamicObject { types: None, metadata, data: serde_json::Map::new().into() })
    }

    /// Returns whether the server would create `body` if its name were free.
    pub(super) async fn is_valid(&self, body: &str) -> bool {
        let path = self.api::<Metadata>().resource_url().to_owned();
        let created = Operation::Create(body).dry_run(self.client, FIELD_MANAGER, path, &self.id.name).await;
        created.err().is_none_or(|error| is_conflict(&error))
    }

    /// Deletes the object that `live` describes, with its dependents. Returns whether it no longer exists.
    pub(super) async fn delete(&self, live: &ObjectMeta) -> Result<bool, kube::Error> {
        let same = Preconditions { uid: live.uid.clone(), resource_version: None };
        let params = DeleteParams::background().preconditions(same);
        optional(with_timeout(self.api::<DynamicObject>().delete(&self.id.name, &params)).await)?;
        Ok(self.metadata().await?.is_none_or(|after| after.uid != live.uid))
    }

    pub(super) async fn readiness(&self, check: &ReadinessCheck) -> Result<Readiness, kube::Error> {
        Ok(evaluate(check, self.get().await?))
    }

    /// Watches the object until it is ready or has failed. Passes each reason for waiting to `on_wait`.
    pub(super) async fn wait(&self, check: &ReadinessCheck, on_wait: impl Fn(String)) -> Result<(), ApplyError> {
        let mut events = watch_object(self.api::<DynamicObject>(), &self.id.name);
        let mut failures = 0;
        while let Some(event) = events.next().await {
            match event.map(|live| evaluate(check, live)) {
                Ok(Readiness::Ready) => return Ok(()),
                Ok(Readiness::Failed(cause)) => return Err(ApplyError::failed(format!("{}: {cause}", self.id))),
                Ok(Readiness::Waiting(reason)) => on_wait(reason),
                Err(error) => {
                    on_wait(error_chain(&error));
                    tokio::time::sleep(backoff(failures)).await;
                    failures += 1;
                }
            }
        }
        Err(ApplyError::failed(format!("the watch of {} ended", self.id)))
    }

    /// Describes a failed request. Validation errors quote values, so their text is omitted for a Secret.
    pub(super) fn error(&self, verb: &str, error: &kube::Error) -> ApplyError {
        let cause = match self.id.is("", "Secret") {
            true => redacted_error(error) + "; see the details with `kubectl apply --server-side --dry-run=server`",
            false => error_chain(error),
        };
        ApplyError::failed(format!("cannot {verb} {}: {cause}", self.id))
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<DynamicType = ApiResource, Scope = kube::core::DynamicResourceScope>,
    {
        match self.id.namespace.as_str() {
            "" => Api::all_with(self.client.clone(), &self.resource),
            namespace => Api::namespaced_with(self.client.clone(), namespace, &self.resource),
        }
    }
}

/// Maps a 404 for the object or its whole resource to `None`.
pub(super) fn optional<T>(result: Result<T, kube::Error>) -> Result<Option<T>, kube::Error> {
    match result {
        Err(error) if is_not_found(&error) => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn has_code(error: &kube::Error, code: u16) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == code)
}

/// Returns a function that describes the failure of `action`.
pub(super) fn cannot(action: &'static str) -> impl Fn(kube::Error) -> ApplyError + Copy {
    move |error| ApplyError::failed(format!("cannot {action}: {}", error_chain(&error)))
}

pub(super) fn backoff(failures: u32) -> Duration {
    exponential(INITIAL_BACKOFF, MAX_BACKOFF, failures)
}

/// Repeats a write after a transient error. A 404 is one, because the server serves a new CRD with a short delay.
pub(super) async fn retry<T, F>(write: impl Fn() -> F) -> Result<T, kube::Error>
where
    F: Future<Output = Result<T, kube::Error>>,
{
    for retries in 0..MAX_RETRIES {
        match write().await {
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 429 | 500..) => {}
            result => return result,
        }
        tokio::time::sleep(backoff(retries)).await;
    }
    write().await
}

fn evaluate(check: &ReadinessCheck, live: Option<DynamicObject>) -> Readiness {
    match live {
        Some(live) => check.evaluate(&live.metadata, &live.data),
        None => Readiness::Failed("it was deleted while the updater was waiting for it".to_owned()),
    }
}

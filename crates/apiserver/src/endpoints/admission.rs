//! Runs admission for a write: the namespace lifecycle check and the in-process plugins.

use allotment_machinery::json::{Map, Value};
use allotment_store::{Entry, Key, Resource};
use memchr::memmem::Finder;
use std::sync::{Arc, LazyLock};

use super::{dynamic_admission, store};
use crate::auth;
use crate::registry::RegisteredResource;
use crate::server::{AdmissionGuard, AdmissionOperation, AdmissionRequest, Context, InProcessAdmission};
use crate::status::{ApiError, Cause, ErrorSubject};

/// The admission locks of a write, held until it is stored.
pub(super) type Locks = Vec<AdmissionGuard>;

/// The admission attributes of one write.
pub(super) struct Admission<'a> {
    pub(super) cx: &'a Context,
    pub(super) resource: &'a RegisteredResource,
    pub(super) operation: AdmissionOperation,
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
    pub(super) dry_run: bool,
    /// The plugins that covered the write when it began.
    plugins: Vec<&'a dyn InProcessAdmission>,
}

impl<'a> Admission<'a> {
    pub(super) fn new(
        cx: &'a Context,
        resource: &'a RegisteredResource,
        operation: AdmissionOperation,
        namespace: &'a str,
        name: &'a str,
        dry_run: bool,
    ) -> Self {
        let plugins = covering_plugins(cx, resource, namespace);
        Admission { cx, resource, operation, namespace, name, dry_run, plugins }
    }

    /// Replaces the name of a new object.
    pub(super) fn with_name(self, name: &'a str) -> Self {
        Admission { name, ..self }
    }

    /// Asks the plugins again before a validation. One may have begun to reject writes while this write waited for a
    /// lock or a webhook.
    fn current_plugins(&self) -> Vec<&'a dyn InProcessAdmission> {
        covering_plugins(self.cx, self.resource, self.namespace)
    }

    /// Acquires the plugins' locks, which the caller must hold until the write is stored. The stored object may change
    /// during the wait.
    pub(super) async fn lock(&self, object: Map, old: Option<&Value>) -> Result<(Map, Locks), ApiError> {
        self.run(&self.plugins, object, old, Phase::Lock).await
    }

    /// Returns whether the stored object changed while the write waited for its locks.
    pub(super) async fn is_stale(&self, locks: &Locks, current: &Entry) -> Result<bool, ApiError> {
        if locks.is_empty() {
            return Ok(false);
        }
        let latest = store::find(self.cx, &current.key(&self.cx.tenant.tenant)).await?;
        Ok(latest.is_none_or(|latest| latest.revision != current.revision))
    }

    /// Runs the mutating plugins, then the RBAC escalation check.
    pub(super) async fn mutate(&self, object: Map, old: Option<&Value>) -> Result<Map, ApiError> {
        let (object, _) = self.run(&self.plugins, object, old, Phase::Mutate).await?;
        let kind = &self.resource.kind;
        let old = old.and_then(Value::as_object);
        auth::check_escalation(self.cx, &kind.group, &kind.plural, &object, old).await?;
        Ok(object)
    }

    /// Runs the validating policies and webhooks, then the plugins' `validate` hooks, then their `complete` hooks.
    pub(super) async fn validate(&self, object: Map, old: Option<&Value>) -> Result<Map, ApiError> {
        let mut object = dynamic_admission::validate(self, object, old).await?;
        let kind = &self.resource.kind;
        auth::origin::admit(self.cx, (&kind.group, &kind.plural), &mut object, old, self.dry_run).await?;
        let plugins = self.current_plugins();
        let (object, _) = self.run(&plugins, object, old, Phase::Validate).await?;
        Ok(self.run(&plugins, object, old, Phase::Complete).await?.0)
    }

    /// Runs only the plugins' `validate` hooks, for a change that a write of another object causes.
    pub(super) async fn validate_side_effect(&self, object: Map, old: &Value) -> Result<Map, ApiError> {
        Ok(self.run(&self.plugins, object, Some(old), Phase::Validate).await?.0)
    }

    /// Runs the plugins' `reserve` hooks. The caller must hold the guards until the new object is stored.
    pub(super) async fn reserve(&self, object: Map) -> Result<(Map, Locks), ApiError> {
        self.run(&self.plugins, object, None, Phase::Reserve).await
    }

    async fn run(
        &self,
        plugins: &[&dyn InProcessAdmission],
        object: Map,
        old: Option<&Value>,
        phase: Phase,
    ) -> Result<(Map, Locks), ApiError> {
        if plugins.is_empty() {
            return Ok((object, Locks::new()));
        }
        let mut object = Value::Object(object);
        let locks = self.run_plugins(plugins, &mut object, old.unwrap_or(&Value::Null), phase).await?;
        match object {
            Value::Object(map) => Ok((map, locks)),
            _ => Err(ApiError::internal("an admission plugin returned a value that is not an object")),
        }
    }

    /// Acquires the plugins' locks for a deletion. The caller must hold them until it completes.
    pub(super) async fn lock_for_delete(&self, old: &Value) -> Result<Locks, ApiError> {
        self.run_plugins(&self.plugins, &mut Value::Null, old, Phase::Lock).await
    }

    /// Runs mutating and validating admission for a deletion.
    pub(super) async fn delete(&self, old: &Value) -> Result<(), ApiError> {
        let kind = &self.resource.kind;
        auth::origin::admit_deletion(self.cx, (&kind.group, &kind.plural), old, self.dry_run).await?;
        self.run_plugins(&self.plugins, &mut Value::Null, old, Phase::Mutate).await?;
        let plugins = self.current_plugins();
        self.run_plugins(&plugins, &mut Value::Null, old, Phase::Validate).await?;
        Ok(())
    }

    async fn run_plugins(
        &self,
        plugins: &[&dyn InProcessAdmission],
        object: &mut Value,
        old: &Value,
        phase: Phase,
    ) -> Result<Locks, ApiError> {
        let kind = &self.resource.kind;
        let mut locks = Locks::new();
        for plugin in plugins {
            let mut request = AdmissionRequest {
                tenant: &self.cx.tenant.tenant,
                user: &self.cx.user,
                operation: self.operation,
                group: &kind.group,
                version: &self.resource.version().name,
                kind: &kind.kind,
                resource: &kind.plural,
                subresource: &self.cx.info.subresource,
                namespace: self.namespace,
                name: self.name,
                dry_run: self.dry_run,
                object,
                old,
            };
            let warnings = match phase {
                Phase::Lock => {
                    locks.extend(plugin.turn(&request).await?);
                    Vec::new()
                }
                Phase::Reserve => {
                    locks.extend(plugin.reserve(&request).await?);
                    Vec::new()
                }
                Phase::Mutate => plugin.mutate(&mut request).await?,
                Phase::Validate => {
                    let warnings = plugin.validate(&request).await?;
                    for (key, value) in plugin.audit_annotations(&request) {
                        self.cx.annotate_audit(key, value);
                    }
                    warnings
                }
                Phase::Complete => plugin.complete(&mut request).await.map(|()| Vec::new())?,
            };
            warnings.into_iter().for_each(|text| self.cx.warn(text));
        }
        Ok(locks)
    }
}

/// Returns the plugins that handle writes to `resource` in `namespace`.
fn covering_plugins<'a>(
    cx: &'a Context,
    resource: &RegisteredResource,
    namespace: &str,
) -> Vec<&'a dyn InProcessAdmission> {
    let kind = &resource.kind;
    let mut covering: Vec<&'a dyn InProcessAdmission> = Vec::new();
    for plugin in cx.server.admission() {
        if plugin.covers(&kind.group, &kind.plural, namespace) {
            covering.push(plugin.as_ref());
        }
    }
    covering
}

/// An admission phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Lock,
    Mutate,
    Validate,
    Complete,
    Reserve,
}

/// Rejects a new object if its namespace does not exist (404) or is terminating (403).
pub(super) async fn check_namespace(
    cx: &Context,
    resource: &RegisteredResource,
    namespace: &str,
    name: &str,
) -> Result<(), ApiError> {
    static NAMESPACES: LazyLock<Resource> = LazyLock::new(|| Resource::new("namespaces", ""));
    let key = Key {
        tenant: cx.tenant.tenant.clone(),
        resource: NAMESPACES.clone(),
        namespace: Arc::default(),
        name: Arc::from(namespace),
    };
    let Some(entry) = store::find(cx, &key).await? else {
        return Err(ApiError::not_found(ErrorSubject { group: "", resource: "namespaces", name: namespace }));
    };
    if !is_terminating(&entry.body()) {
        return Ok(());
    }
    let reason = format!("unable to create new content in namespace {namespace} because it is being terminated");
    let mut error = ApiError::forbidden(store::subject(resource, name), &reason);
    error.details.get_or_insert_default().causes.push(Cause {
        reason: "NamespaceTerminating".to_owned(),
        message: format!("namespace {namespace} is being terminated"),
        field: "metadata.namespace".to_owned(),
    });
    Err(error)
}

/// Returns whether a stored object has a deletionTimestamp. A substring search avoids parsing in the common case.
fn is_terminating(body: &[u8]) -> bool {
    static FIELD: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(b"\"deletionTimestamp\""));
    FIELD.find(body).is_some()
        && allotment_machinery::json::parse(body)
            .is_ok_and(|object| object.at(&["metadata", "deletionTimestamp"]).is_some())
}

//! Validates objects that come from a file, as if they were created in a cluster that does not exist yet.
//!
//! Unlike a create, an import keeps an object's UID, times and status. It runs no admission, because webhooks and
//! policies are objects of the same file.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_fields::Fields as _;
use allotment_machinery::field::FieldError;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::metadata as rules;
use allotment_machinery::object::metadata_str;
use allotment_machinery::schema::Interner;
use allotment_store::TemplateEntry;

use super::metadata::format_time;
use super::store;
use super::{crds, create, decode, run_validation};
use crate::crd::{self, NamesInUse};
use crate::registry::{Kind, Operation, RegisteredResource};
use crate::server::{Context, version_marker};
use crate::shares::json_cost;
use crate::status::ApiError;

/// Maximum length of a UID. Generated ones have 36 characters.
const MAX_UID_BYTES: usize = 64;

/// The validator of one file's objects. It must get each CRD before the objects of its kind.
pub struct ImportValidator {
    cx: Context,
    /// The kinds of the established CRDs, by storage resource.
    custom: BTreeMap<String, Arc<Kind>>,
    /// The names that those kinds use, by group.
    names: BTreeMap<String, NamesInUse>,
    /// The kind that the last object defines, until the caller keeps that object.
    last_defined: Option<Kind>,
    interner: Interner,
}

impl ImportValidator {
    pub(crate) fn new(cx: Context) -> Self {
        ImportValidator {
            cx,
            custom: BTreeMap::new(),
            names: BTreeMap::new(),
            last_defined: None,
            interner: Interner::default(),
        }
    }

    /// Validates an object of a storage resource, and returns it with its defaults and without unknown fields.
    /// A CRD defines its kind only after [`ImportValidator::keep_last`].
    ///
    /// # Errors
    /// 429 if the user has no memory left. Any other error is about the object, and can quote it.
    pub async fn validate(&mut self, resource: &str, body: &[u8]) -> Result<TemplateEntry, ApiError> {
        self.last_defined = None;
        if let Some(marker) = version_marker().filter(|marker| marker.resource.as_str() == resource) {
            return Ok(marker);
        }
        store::check_size(body)?;
        let kind = self.find_kind(resource)?;
        let cost = json_cost(body);
        let defaults = kind.versions.iter().map(|version| version.schema.default_cost(cost)).max();
        let _memory = self.cx.share.reserve_parsing(cost + defaults.unwrap_or_default()).await?;
        let Validated { entry, defined } = self.cx.metered(Box::pin(self.validate_as(kind, body))).await??;
        self.last_defined = defined;
        Ok(entry)
    }

    /// Records that the import keeps the last object. The caller must count it, because a compiled CRD stays in memory.
    pub fn keep_last(&mut self) {
        if let Some(kind) = self.last_defined.take() {
            self.names.entry(kind.group.clone()).or_default().add_kind(&kind);
            self.custom.insert(kind.resource().as_str().to_owned(), Arc::new(kind));
        }
    }

    fn find_kind(&self, resource: &str) -> Result<Arc<Kind>, ApiError> {
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        let registry = self.cx.tenant.registry();
        let kind = registry.kinds_of(group, plural).first().or_else(|| self.custom.get(resource));
        let stored = kind.filter(|kind| kind.connect.is_none() && kind.resource().as_str() == resource);
        stored.cloned().ok_or_else(|| ApiError::bad_request("neither Kubernetes nor an earlier CRD defines its kind"))
    }

    async fn validate_as(&self, kind: Arc<Kind>, body: &[u8]) -> Result<Validated, ApiError> {
        let cx = &self.cx;
        cx.meter.spend(body.len()).await;
        let Ok(Value::Object(mut object)) = json::parse(body) else {
            return Err(ApiError::bad_request("it is not a JSON object"));
        };
        let resource = take_version(kind, &mut object)?;
        decode::normalize(&resource, &mut object, Vec::new()).map_err(|error| ApiError::bad_request(error.message))?;
        resource.version().schema.settle_numbers(&mut object);
        resource.version().schema.drop_gated_fields(None, &mut object);
        check_system_fields(&object)?;
        // Only a running Pod can get ephemeral containers.
        if resource.kind.resource().as_str() == "pods"
            && let Some(spec) = object.object_mut("spec")
        {
            spec.remove("ephemeralContainers");
        }
        let allocated = with_health_check_port(&resource, &object);
        run_validation(cx, &resource, || validate(cx, &resource, allocated.as_ref().unwrap_or(&object))).await?;
        resource.kind.strategy.canonicalise(&mut object);

        let mut defined = None;
        if crds::is_crd(&resource) && crd::is_established(&object) {
            self.accept_names(&mut object).await?;
            let kind = cx.compute(|| crd::kind_from_crd(&object, None, &self.interner)).await;
            defined = Some(kind.map_err(|errors| invalid(&resource, &object, &errors))?);
        }
        let body = store::encode_to_write(&resource, &mut object)?;
        store::check_size(&body.bytes)?;
        let namespace = metadata_str(&object, "namespace").unwrap_or_default().into();
        let name = metadata_str(&object, "name").unwrap_or_default().into();
        Ok(Validated { entry: TemplateEntry { resource: resource.kind.resource(), namespace, name, body }, defined })
    }

    /// Decides a CRD's accepted names again, because its kind is served under them.
    async fn accept_names(&self, object: &mut Map) -> Result<(), ApiError> {
        let group = object.get("spec").map_or("", |spec| spec.text("group")).to_owned();
        let mut others = NamesInUse::in_group(&self.cx, &group, "", &[]).await;
        if let Some(imported) = self.names.get(&group) {
            others.resources.extend(imported.resources.iter().cloned());
            others.kinds.extend(imported.kinds.iter().cloned());
        }
        if let Some(status) = object.object_mut("status") {
            status.remove("acceptedNames");
        }
        crd::establish(object, &others, &format_time(self.cx.server.clock().now()));
        if crd::has_name_conflict(object) {
            return Err(ApiError::bad_request("spec.names: another kind of the group has one of these names"));
        }
        Ok(())
    }
}

/// A valid object.
struct Validated {
    entry: TemplateEntry,
    /// The kind that it defines, if it is an established CRD.
    defined: Option<Kind>,
}

/// Converts a stored object to the form that a client sends, and returns its version.
fn take_version(kind: Arc<Kind>, object: &mut Map) -> Result<RegisteredResource, ApiError> {
    // With a conversion webhook, an object stays in the version in which it was written.
    let recorded = kind.strategy.conversion_webhook().map(|webhook| webhook.take_version(object));
    let index = kind.versions.iter().position(|version| match &recorded {
        Some(name) => version.name == *name,
        None => version.storage,
    });
    let index = index.ok_or_else(|| ApiError::bad_request("its kind lacks the version in which it is stored"))?;
    let resource = RegisteredResource::new(kind, index);
    resource.kind.strategy.to_shown(object);
    object.insert("apiVersion", resource.api_version());
    object.insert("kind", resource.kind.kind.as_str());
    Ok(resource)
}

/// Checks the metadata that the server sets in a create.
fn check_system_fields(object: &Map) -> Result<(), ApiError> {
    let uid = metadata_str(object, "uid").unwrap_or_default();
    let is_plain = uid.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !is_plain || !(1..=MAX_UID_BYTES).contains(&uid.len()) {
        return Err(ApiError::bad_request(format!(
            "metadata.uid: must be 1 to {MAX_UID_BYTES} letters, digits or '-'"
        )));
    }
    Ok(())
}

/// Returns a load balancer with a stand-in for the health check port, if its host has yet to allocate one.
fn with_health_check_port(resource: &RegisteredResource, object: &Map) -> Option<Map> {
    let spec = object.get("spec")?;
    let needs_port = resource.kind.resource().as_str() == "services"
        && spec.text("type") == "LoadBalancer"
        && spec.text("externalTrafficPolicy") == "Local";
    if !needs_port || spec.has("healthCheckNodePort") {
        return None;
    }
    let mut service = object.clone();
    service.object_mut("spec")?.insert("healthCheckNodePort", i64::from(u16::MAX));
    Some(service)
}

/// Validates an object like a create, and its status like a write of that subresource.
fn validate(cx: &Context, resource: &RegisteredResource, object: &Map) -> Result<(), ApiError> {
    // A CRD can have become stricter since its objects were stored. It comes from the same file, so it protects nothing.
    if resource.kind.custom {
        let metadata = object.get("metadata").and_then(Value::as_object).cloned().unwrap_or_default();
        let errors = rules::validate_create(&metadata, resource.kind.namespaced, resource.kind.strategy.name_rule());
        return if errors.is_empty() { Ok(()) } else { Err(invalid(resource, object, &errors)) };
    }

    create::validate(cx, resource, object)?;
    if !resource.version().subresources.status {
        return Ok(());
    }
    let errors = resource.kind.strategy.validate(Operation::Update { old: object, subresource: "status" }, object);
    if errors.is_empty() { Ok(()) } else { Err(invalid(resource, object, &errors)) }
}

fn invalid(resource: &RegisteredResource, object: &Map, errors: &[FieldError]) -> ApiError {
    let name = metadata_str(object, "name").unwrap_or_default();
    ApiError::invalid(resource.kind.storage_group(), &resource.kind.kind, name, errors)
}

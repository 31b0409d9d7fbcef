//! The write under admission, and its view in the API version that a webhook or policy matched.

use std::borrow::Cow;

use allotment_fields::Fields as _;
use allotment_machinery::apply::Managers;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_mut;
use tokio::sync::OnceCell;

use super::into_map;
use crate::auth::UserInfo;
use crate::builtin::{self, Message};
use crate::endpoints::admission::Admission;
use crate::endpoints::options::DeleteOptions;
use crate::endpoints::{conversion, decode, store};
use crate::registry::RegisteredResource;
use crate::server::{AdmissionOperation, Context};
use crate::shares::json_cost;
use crate::status::{ApiError, ErrorSubject};

/// Maximum size of a mutated object. It equals that of a request body.
const MAX_MUTATED_BYTES: usize = 3 << 20;

/// The attributes of a write that do not change during admission.
pub(super) struct Request<'a> {
    pub(super) cx: &'a Context,
    pub(super) resource: &'a RegisteredResource,
    pub(super) operation: &'static str,
    /// Empty for cluster-scoped objects, including Namespaces.
    pub(super) namespace: &'a str,
    name: &'a str,
    pub(super) dry_run: bool,
    options: Map,
    /// The existing object, or null.
    pub(super) old: &'a Value,
    /// The `apiVersion` and `kind` of a subresource whose objects are not those of its parent.
    own_kind: Option<(String, String)>,
    namespace_object: OnceCell<Value>,
}

/// A write as a webhook or policy sees it.
pub(super) struct View<'a> {
    /// The matched resource.
    pub(super) resource: RegisteredResource,
    pub(super) object: Cow<'a, Value>,
    pub(super) old: Cow<'a, Value>,
    /// The `AdmissionRequest` without its UID and objects.
    pub(super) attributes: Value,
}

impl<'a> Request<'a> {
    pub(super) fn new(admission: &Admission<'a>, old: Option<&'a Value>) -> Self {
        static NULL: Value = Value::Null;
        let Admission { cx, resource, operation, namespace, name, dry_run, .. } = *admission;
        let (operation, options_kind) = match operation {
            AdmissionOperation::Create => ("CREATE", "CreateOptions"),
            AdmissionOperation::Connect => ("CONNECT", ""),
            AdmissionOperation::Update => ("UPDATE", "UpdateOptions"),
            AdmissionOperation::Delete => ("DELETE", "DeleteOptions"),
        };
        let mut options = Map::new();
        options.insert("apiVersion", "meta.k8s.io/v1");
        options.insert("kind", options_kind);
        if dry_run {
            options.insert("dryRun", json!(["All"]));
        }
        let old = old.unwrap_or(&NULL);
        let namespace_object = OnceCell::new();
        Request { cx, resource, operation, namespace, name, dry_run, options, old, own_kind: None, namespace_object }
    }

    pub(super) fn with_delete_options(mut self, options: &DeleteOptions) -> Self {
        if let Some(propagation) = options.propagation {
            self.options.insert("propagationPolicy", format!("{propagation:?}"));
        }
        if let Some(seconds) = options.grace_period {
            self.options.insert("gracePeriodSeconds", seconds);
        }
        for (field, value) in [("uid", &options.uid), ("resourceVersion", &options.resource_version)] {
            if let Some(value) = value
                && let Some(preconditions) = self.options.object_mut("preconditions")
            {
                preconditions.insert(field, value.as_str());
            }
        }
        self
    }

    /// Marks the request as one for a subresource with the kind of `object`.
    pub(super) fn with_kind_of(self, object: &Value) -> Self {
        Request { own_kind: Some((object.text("apiVersion").to_owned(), object.text("kind").to_owned())), ..self }
    }

    /// Returns the object's name, which is empty until it has been generated.
    pub(super) fn name<'o>(&'o self, object: &'o Value) -> &'o str {
        match self.name {
            "" => object.text("metadata.name"),
            name => name,
        }
    }

    pub(super) fn is_for_namespace(&self) -> bool {
        self.resource.kind.group.is_empty() && self.resource.kind.plural == "namespaces"
    }

    /// Returns the built-in type of a subresource that has its own kind.
    pub(super) fn own_type(&self) -> Option<&'static Message> {
        self.own_kind.as_ref().and_then(|(api_version, kind)| builtin::message_for_kind(api_version, kind))
    }

    /// Builds a 403 error about the object.
    pub(super) fn forbidden(&self, object: &Value, detail: &str) -> ApiError {
        let generate_name = object.text("metadata.generateName");
        let name = Some(self.name(object)).filter(|name| !name.is_empty()).unwrap_or(generate_name);
        ApiError::forbidden(store::subject(self.resource, name), detail)
    }

    /// Returns the Namespace that contains the object, or null if the object is cluster-scoped.
    pub(super) async fn namespace_object(&self) -> Result<&Value, ApiError> {
        self.namespace_object.get_or_try_init(|| self.read_namespace()).await
    }

    async fn read_namespace(&self) -> Result<Value, ApiError> {
        if self.namespace.is_empty() {
            return Ok(Value::Null);
        }
        let missing = || ApiError::not_found(ErrorSubject { group: "", resource: "namespaces", name: self.namespace });
        let resource = self.cx.tenant.registry().find("", "v1", "namespaces").ok_or_else(missing)?;
        let entry = store::get(self.cx, &resource, &store::key(self.cx, &resource, "", self.namespace)).await?;
        store::decode(&resource, &entry.body()).map(Value::Object)
    }

    /// Converts the objects to the version of `resource`.
    pub(super) async fn view<'v>(
        &'v self,
        resource: RegisteredResource,
        object: &'v Value,
    ) -> Result<View<'v>, ApiError> {
        Ok(View {
            attributes: self.attributes(&resource, object),
            object: self.convert(object, &resource).await?,
            old: self.convert(self.old, &resource).await?,
            resource,
        })
    }

    async fn convert<'v>(&self, object: &'v Value, to: &RegisteredResource) -> Result<Cow<'v, Value>, ApiError> {
        match object {
            Value::Object(map) if self.own_kind.is_none() && object.text("apiVersion") != to.api_version() => {
                Ok(Cow::Owned(conversion::convert(self.cx, self.resource, to, map.clone()).await?.into()))
            }
            _ => Ok(Cow::Borrowed(object)),
        }
    }

    /// Converts an object that was mutated in the version of `from` back, and decodes it like a request body.
    pub(super) async fn restore(&self, from: &RegisteredResource, mutated: Value) -> Result<Value, ApiError> {
        let bytes = mutated.to_vec();
        self.cx.meter.spend(bytes.len() * 2).await;
        if bytes.len() > MAX_MUTATED_BYTES {
            return Err(ApiError::too_large(format_args!("the mutated object exceeds {MAX_MUTATED_BYTES} bytes")));
        }
        // A small patch can copy large values, or add list items that get defaults.
        let cost = json_cost(&bytes);
        self.cx.share.grow_to(cost + self.resource.version().schema.default_cost(cost))?;
        // Parsing enforces the depth limit, without which the stored object could not be read.
        let mut object = into_map(json::parse(&bytes).map_err(|error| ApiError::internal(error.to_string()))?)?;
        let (api_version, kind) = self.type_in(from);
        object.insert("apiVersion", api_version);
        object.insert("kind", kind);
        if self.own_kind.is_some() {
            let decoded = self.own_type().map(|message| builtin::decode_with_metadata(message, &mut object));
            decoded.transpose().map_err(|error| ApiError::internal(error.message))?;
            return Ok(object.into());
        }
        let mut object = conversion::convert(self.cx, from, self.resource, object).await?;
        decode::normalize(self.resource, &mut object, Vec::new()).map_err(|error| ApiError::internal(error.message))?;
        let schema = &self.resource.version().schema;
        schema.drop_empty(&mut object);
        schema.settle_numbers(&mut object);
        Ok(object.into())
    }

    /// Replaces `object` with the result of a mutation. Returns whether they differ.
    pub(super) fn replace(&self, object: &mut Value, mut mutated: Value) -> bool {
        if let Some(metadata) = mutated.as_object_mut().and_then(metadata_mut)
            && let Err(error) = Managers::decode(metadata.get("managedFields"))
        {
            self.cx.warn(format!(
                ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated \
                 mutating admission controller; please fix your requests: {error}"
            ));
            match object.at(&["metadata", "managedFields"]) {
                Some(before) => metadata.insert("managedFields", before.clone()),
                None => metadata.remove("managedFields"),
            };
        }
        let changed = *object != mutated;
        *object = mutated;
        changed
    }

    /// Returns the `apiVersion` and `kind` of the objects in the view of `resource`.
    fn type_in(&self, resource: &RegisteredResource) -> (String, String) {
        self.own_kind.clone().unwrap_or_else(|| (resource.api_version(), resource.kind.kind.clone()))
    }

    fn attributes(&self, matched: &RegisteredResource, object: &Value) -> Value {
        let mut attributes = Map::new();
        for (resource, [kind_field, resource_field]) in
            [(matched, ["kind", "resource"]), (self.resource, ["requestKind", "requestResource"])]
        {
            let (api_version, kind) = self.type_in(resource);
            let (group, version) = api_version.split_once('/').unwrap_or(("", &api_version));
            attributes.insert(kind_field, json!({"group": group, "version": version, "kind": kind}));
            let group = resource.kind.group.as_str();
            let version = resource.version().name.as_str();
            let plural = resource.kind.plural.as_str();
            attributes.insert(resource_field, json!({"group": group, "version": version, "resource": plural}));
        }
        let name = self.name(object);
        let subresource = self.cx.info.subresource.as_str();
        let namespace = if self.is_for_namespace() { name } else { self.namespace };
        let optional = [
            ("name", name),
            ("namespace", namespace),
            ("subResource", subresource),
            ("requestSubResource", subresource),
        ];
        for (field, value) in optional.into_iter().filter(|(_, value)| !value.is_empty()) {
            attributes.insert(field, value);
        }
        attributes.insert("operation", self.operation);
        attributes.insert("userInfo", user_info(&self.cx.user));
        attributes.insert("dryRun", self.dry_run);
        // The options of a connection are its object.
        attributes
            .insert("options", if self.operation == "CONNECT" { Value::Null } else { self.options.clone().into() });
        attributes.into()
    }
}

fn user_info(user: &UserInfo) -> Map {
    let list = |values: &[String]| Value::Array(values.iter().map(|value| value.as_str().into()).collect());
    let mut info = Map::new();
    info.insert("username", user.name.as_str());
    if !user.uid.is_empty() {
        info.insert("uid", user.uid.as_str());
    }
    if !user.groups.is_empty() {
        info.insert("groups", list(&user.groups));
    }
    if !user.extra.is_empty() {
        info.insert("extra", user.extra.iter().map(|(key, values)| (key.clone(), list(values))).collect::<Map>());
    }
    info
}

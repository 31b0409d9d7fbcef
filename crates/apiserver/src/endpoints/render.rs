//! Renders responses as full objects, Tables or PartialObjectMetadata, in JSON or YAML.

use std::sync::Arc;

use allotment_machinery::gotext::go_quote;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::{metadata_str, stored_metadata, type_prefix};
use allotment_store::{Entry, Revision};
use bytes::Bytes;
use jiff::Timestamp;

use super::list::ListPage;
use super::list_encoder::{self, Envelope};
use super::snapshot::{self, Snapshot};
use super::watch::{value_frame, write_stored_frame};
use super::{Call, Output, format, store, table};
use crate::body::{ResponseBody, Segment};
use crate::negotiation::{self, Accept, Form, Media};
use crate::registry::RegisteredResource;
use crate::shares::metered;
use crate::status::ApiError;

/// A function that builds a list's item from an object's JSON.
type BuildItem = Box<dyn Fn(&Bytes) -> Result<Value, ApiError> + Send>;

/// A rendered response.
pub(crate) struct Rendered {
    pub(crate) code: u16,
    pub(crate) content_type: &'static str,
    pub(crate) body: ResponseBody,
}

/// Renders a handler's result in the negotiated format.
pub(super) fn render(call: &Call<'_>, output: Output) -> Result<Rendered, ApiError> {
    let accept = call.accept;
    let content_type = accept.media.content_type();
    let (code, body) = match output {
        Output::NoContent => return Ok(Rendered { code: 204, content_type: "", body: ResponseBody::empty() }),
        Output::Value { code, value: Value::Object(scale) }
            if matches!(accept.form, Form::Table) && call.cx.info.subresource == "scale" =>
        {
            (code, scale_table(call, &scale)?)
        }
        Output::Value { code, value } => (code, encoded(&value, accept)),
        Output::Object { code, body } => (code, object(call, &body)?),
        Output::List(page) => (200, list(call, page)?),
        Output::Watch(frames) => match call.cx.share.holder() {
            Some(holder) => (200, ResponseBody::stream(metered(frames, Arc::clone(holder)))),
            None => (200, ResponseBody::stream(frames)),
        },
    };
    Ok(Rendered { code, content_type, body })
}

/// Encodes a value in the negotiated media type.
pub(crate) fn encoded(value: &Value, accept: Accept) -> ResponseBody {
    ResponseBody::full(format::document(value, accept))
}

fn form_mismatch(call: &Call<'_>, list: bool) -> ApiError {
    let kind = if list { &call.resource.kind.list_kind } else { &call.resource.kind.kind };
    // The Go package of the internal type is named after the group's first label.
    let package =
        call.resource.kind.storage_group().split('.').next().filter(|group| !group.is_empty()).unwrap_or("core");
    let (group, kind) = match (call.resource.kind.custom, list) {
        (true, true) => ("unstructured", "UnstructuredList"),
        (true, false) => ("unstructured", "Unstructured"),
        (false, _) => (package, kind.as_str()),
    };
    let message = if list {
        format!("you requested PartialObjectMetadata, but the requested object is a list (*{group}.{kind})")
    } else {
        format!("you requested PartialObjectMetadataList, but the requested object is not a list (*{group}.{kind})")
    };
    ApiError::new(406, "NotAcceptable", message)
}

fn object(call: &Call<'_>, body: &Bytes) -> Result<ResponseBody, ApiError> {
    let Call { resource, accept, .. } = *call;
    let body = &store::convert(resource, body)?;
    match accept.form {
        Form::Full if accept.media == Media::Json && !accept.pretty => {
            let prefix = type_prefix(&resource.api_version(), &resource.kind.kind);
            // A new buffer is cheaper than growing the prefix.
            let mut out = Vec::with_capacity(prefix.len() + body.len());
            out.extend_from_slice(&prefix);
            out.extend_from_slice(&body[1..]);
            out.push(b'\n');
            Ok(ResponseBody::full(out))
        }
        Form::Full => Ok(encoded(&full_object(resource, body)?, accept)),
        Form::Partial { list: true } => Err(form_mismatch(call, false)),
        Form::Partial { list: false } => Ok(encoded(&partial_from_stored(body, accept.meta_version)?, accept)),
        Form::Table => {
            let renderer = Renderer::for_table(call)?;
            let object = full_object_map(resource, body)?;
            let metadata = row_metadata(&object);
            let rows = vec![renderer.table_row(resource, &object)];
            Ok(encoded(&table::table(accept.meta_version, metadata, Some(table::columns(resource)), rows), accept))
        }
    }
}

fn scale_table(call: &Call<'_>, scale: &Map) -> Result<ResponseBody, ApiError> {
    let renderer = Renderer::for_table(call)?;
    let (columns, cells) = table::scale(scale, renderer.clock.now());
    let rows = vec![renderer.row_of(cells, scale)];
    Ok(encoded(&table::table(call.accept.meta_version, row_metadata(scale), Some(columns), rows), call.accept))
}

fn list(call: &Call<'_>, page: ListPage) -> Result<ResponseBody, ApiError> {
    let Call { resource, accept, .. } = *call;
    let metadata = list_metadata(resource, accept, &page);
    // kube-apiserver returns null for some empty lists, although a full list has an empty array.
    let (mut list, field, is_null_if_empty, item): (_, _, _, BuildItem) = match accept.form {
        Form::Full if accept.media == Media::Json && !accept.pretty => return json_list(call, &metadata, page.entries),
        Form::Full => {
            let kind = resource.kind.list_kind.as_str();
            let version = resource.api_version();
            let list = json!({"apiVersion": version, "kind": kind, "metadata": metadata});
            let resource = resource.clone();
            (list, "items", false, Box::new(move |body| item(&resource, body)))
        }
        Form::Partial { list: false } => return Err(form_mismatch(call, true)),
        Form::Partial { list: true } => {
            if let Some(body) = name_list(call, &metadata, &page.entries) {
                return Ok(body);
            }
            let version = format!("meta.k8s.io/{}", accept.meta_version);
            let list = json!({"kind": "PartialObjectMetadataList", "apiVersion": version, "metadata": metadata});
            (list, "items", true, Box::new(move |body| partial_from_stored(body, accept.meta_version)))
        }
        Form::Table => {
            let table = table::table(accept.meta_version, metadata, Some(table::columns(resource)), Vec::new());
            let renderer = Renderer::for_table(call)?;
            let own = resource.clone();
            let row = move |body: &Bytes| Ok(renderer.table_row(&own, &full_object_map(&own, body)?));
            (table, "rows", table::has_default_columns(resource), Box::new(row))
        }
    };
    if page.entries.is_empty() {
        let items = if is_null_if_empty { Value::Null } else { Value::Array(Vec::new()) };
        list.as_object_mut().map(|list| list.insert(field, items));
        return Ok(encoded(&list, accept));
    }
    let resource = resource.clone();
    let write_item = move |body: &Bytes, out: &mut Vec<u8>| {
        item(&store::convert(&resource, body)?).map(|item| format::write_item(item, accept, out))
    };
    let items = Snapshot::new(call.cx, page.entries)?;
    list_encoder::body(call, Envelope::of(list, field, accept), items, Box::new(write_item))
}

/// Renders a metadata list from the store's keys, without reading any object. Returns `None` unless the client passes
/// the hint `namesOnly`, which kube-apiserver ignores, and the response fits its share.
fn name_list(call: &Call<'_>, metadata: &Value, entries: &[Arc<Entry>]) -> Option<ResponseBody> {
    if !call.query.flag("namesOnly") || call.accept.media != Media::Json {
        return None;
    }
    let limit = call.cx.share.max_pinned();
    let mut out = type_prefix(&format!("meta.k8s.io/{}", call.accept.meta_version), "PartialObjectMetadataList");
    out.extend_from_slice(b"\"metadata\":");
    out.extend_from_slice(&metadata.to_vec());
    out.extend_from_slice(b",\"items\":[");
    for (index, entry) in entries.iter().enumerate() {
        out.extend((index > 0).then_some(b','));
        out.extend_from_slice(br#"{"metadata":{"name":"#);
        json::write_string(&entry.name, &mut out);
        out.extend_from_slice(br#","namespace":"#);
        json::write_string(&entry.namespace, &mut out);
        out.extend_from_slice(b"}}");
        if out.len() as u64 > limit {
            return None;
        }
    }
    out.extend_from_slice(b"]}\n");
    Some(ResponseBody::full(out))
}

/// Renders a list of full objects as compact JSON.
fn json_list(call: &Call<'_>, metadata: &Value, entries: Vec<Arc<Entry>>) -> Result<ResponseBody, ApiError> {
    let resource = call.resource;
    let mut head = type_prefix(&resource.api_version(), &resource.kind.list_kind);
    head.extend_from_slice(b"\"metadata\":");
    head.extend_from_slice(&metadata.to_vec());
    head.extend_from_slice(b",\"items\":[");
    // Custom resources get `apiVersion` and `kind` in place of their opening brace.
    let from = usize::from(resource.kind.custom);
    let prefix = resource.kind.custom.then(|| type_prefix(&resource.api_version(), &resource.kind.kind));
    let prefix = Bytes::from(prefix.unwrap_or_default());
    if store::needs_conversion(resource) || snapshot::size(&entries) > call.cx.share.max_pinned() {
        let resource = resource.clone();
        let write_item = move |body: &Bytes, out: &mut Vec<u8>| {
            out.extend_from_slice(&prefix);
            store::convert(&resource, body).map(|body| out.extend_from_slice(&body[from..]))
        };
        let envelope = Envelope { head, separator: ",", tail: b"]}\n".to_vec() };
        return list_encoder::body(call, envelope, Snapshot::new(call.cx, entries)?, Box::new(write_item));
    }
    let mut segments: Vec<Segment> = Vec::with_capacity(entries.len() * 3 + 2);
    segments.push(Bytes::from(head).into());
    for (index, entry) in entries.iter().enumerate() {
        if index > 0 {
            segments.push(Bytes::from_static(b",").into());
        }
        if from > 0 {
            segments.push(prefix.clone().into());
        }
        segments.push(Segment::from_entry(entry, from));
    }
    segments.push(Bytes::from_static(b"]}\n").into());
    Ok(ResponseBody::segments(segments))
}

fn list_metadata(resource: &RegisteredResource, accept: Accept, page: &ListPage) -> Value {
    let mut metadata = Map::new();
    metadata.insert("resourceVersion", page.revision.to_string());
    // As in Kubernetes, lists of custom resources always include `continue`, except as Tables.
    if (resource.kind.custom && accept.form == Form::Full) || !page.continue_token.is_empty() {
        metadata.insert("continue", page.continue_token.as_str());
    }
    if let Some(remaining) = page.remaining.and_then(|count| i64::try_from(count).ok()) {
        metadata.insert("remainingItemCount", remaining);
    }
    Value::Object(metadata)
}

fn parse_stored(body: &[u8]) -> Result<Map, ApiError> {
    match json::parse(body) {
        Ok(Value::Object(map)) => Ok(map),
        _ => Err(ApiError::internal("failed to decode a stored object")),
    }
}

fn full_object_map(resource: &RegisteredResource, body: &[u8]) -> Result<Map, ApiError> {
    let mut object = parse_stored(body)?;
    object.insert("apiVersion", resource.api_version());
    object.insert("kind", resource.kind.kind.as_str());
    Ok(object)
}

fn full_object(resource: &RegisteredResource, body: &[u8]) -> Result<Value, ApiError> {
    full_object_map(resource, body).map(Value::Object)
}

/// Decodes a list item. Items of built-in kinds omit `apiVersion` and `kind`.
fn item(resource: &RegisteredResource, body: &[u8]) -> Result<Value, ApiError> {
    if resource.kind.custom { full_object(resource, body) } else { parse_stored(body).map(Value::Object) }
}

/// Returns the metadata of a single-object Table. A dry-run result may have no resourceVersion.
fn row_metadata(object: &Map) -> Value {
    match metadata_str(object, "resourceVersion") {
        Some(version) => json!({ "resourceVersion": version }),
        None => json!({}),
    }
}

/// Builds a PartialObjectMetadata. Parses only the metadata, since the rest can be a hundred times larger.
fn partial_from_stored(body: &[u8], version: &str) -> Result<Value, ApiError> {
    match stored_metadata(body).and_then(|text| json::parse(text).ok()) {
        Some(metadata) => Ok(partial_from_metadata(metadata, version)),
        None => Ok(partial(&parse_stored(body)?, version)),
    }
}

fn partial(object: &Map, version: &str) -> Value {
    partial_from_metadata(object.get("metadata").cloned().unwrap_or_else(|| Value::Object(Map::new())), version)
}

fn partial_from_metadata(metadata: Value, version: &str) -> Value {
    let version = format!("meta.k8s.io/{version}");
    json!({"kind": "PartialObjectMetadata", "apiVersion": version, "metadata": metadata})
}

/// The `includeObject` option of a Table request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IncludeObject {
    None,
    Metadata,
    Object,
}

/// A renderer for watch events and Table rows.
pub(super) struct Renderer {
    accept: Accept,
    include: IncludeObject,
    clock: Arc<dyn allotment_machinery::env::Clock>,
    /// Whether the column definitions have been sent. Later events omit them.
    sent_columns: bool,
}

impl Renderer {
    fn for_table(call: &Call<'_>) -> Result<Self, ApiError> {
        let renderer = Renderer::new(call);
        let include = match call.query.text("includeObject") {
            "" | "Metadata" => IncludeObject::Metadata,
            "None" => IncludeObject::None,
            "Object" => IncludeObject::Object,
            other => {
                let other = go_quote(other);
                let message = format!(
                    "Unable to convert to Table as requested: includeObject: Invalid value: {other}: must be \
                     'Metadata', 'Object', 'None', or empty"
                );
                return Err(ApiError::bad_request(message));
            }
        };
        Ok(Renderer { include, ..renderer })
    }

    fn new(call: &Call<'_>) -> Self {
        let clock = Arc::clone(call.cx.server.clock());
        Renderer { accept: call.accept, include: IncludeObject::Metadata, clock, sent_columns: false }
    }

    /// Creates the renderer for a watch. Fails if the media type cannot be streamed.
    pub(super) fn for_watch(call: &Call<'_>) -> Result<Self, ApiError> {
        let renderer = match call.accept.form {
            Form::Table => Renderer::for_table(call)?,
            _ => Renderer::new(call),
        };
        negotiation::check_streams(call.accept)?;
        Ok(renderer)
    }

    /// Returns whether the client requested a list type, which no event can have. Such a watch is accepted and ends at
    /// its first event.
    pub(super) fn cannot_render_events(&self) -> bool {
        self.accept.form == Form::Partial { list: true }
    }

    /// Returns whether events can use the stored bytes unchanged.
    pub(super) fn is_as_stored(&self, resource: &RegisteredResource) -> bool {
        self.accept.form == Form::Full && !store::needs_conversion(resource)
    }

    /// Encodes a watch event.
    pub(super) fn event(&mut self, resource: &RegisteredResource, kind: &str, body: &Bytes) -> Bytes {
        // Stored objects were validated on write, so this should not fail. If it does, send an ERROR event.
        self.try_event(resource, kind, body).unwrap_or_else(|error| value_frame("ERROR", &error.to_value()))
    }

    fn try_event(&mut self, resource: &RegisteredResource, kind: &str, body: &Bytes) -> Result<Bytes, ApiError> {
        let body = store::convert(resource, body)?;
        Ok(match self.accept.form {
            Form::Full => {
                let mut out = Vec::new();
                write_stored_frame(&type_prefix(&resource.api_version(), &resource.kind.kind), kind, &body, &mut out);
                Bytes::from(out)
            }
            Form::Partial { .. } => value_frame(kind, &partial_from_stored(&body, self.accept.meta_version)?),
            Form::Table => {
                let object = full_object_map(resource, &body)?;
                value_frame(kind, &self.event_table(resource, &object))
            }
        })
    }

    fn event_table(&mut self, resource: &RegisteredResource, object: &Map) -> Value {
        let columns = (!std::mem::replace(&mut self.sent_columns, true)).then(|| table::columns(resource));
        let rows = vec![self.table_row(resource, object)];
        table::table(self.accept.meta_version, row_metadata(object), columns, rows)
    }

    /// Encodes a BOOKMARK event.
    pub(super) fn bookmark(&mut self, resource: &RegisteredResource, revision: Revision, ends_initial: bool) -> Bytes {
        let mut metadata = Map::new();
        metadata.insert("resourceVersion", revision.to_string());
        if ends_initial {
            metadata.insert("annotations", json!({"k8s.io/initial-events-end": "true"}));
        }
        let mut object = Map::new();
        if !resource.kind.custom {
            // Build the type's zero value, including fields that are never omitted. Decoding an empty object cannot
            // fail.
            let _ = resource.version().schema.decode(&mut object);
        }
        object.insert("apiVersion", resource.api_version());
        object.insert("kind", resource.kind.kind.as_str());
        object.insert("metadata", metadata);
        resource.kind.strategy.fill_bookmark(&mut object);
        let value = match self.accept.form {
            Form::Full => Value::Object(object),
            Form::Partial { .. } => partial(&object, self.accept.meta_version),
            Form::Table => self.event_table(resource, &object),
        };
        value_frame("BOOKMARK", &value)
    }

    /// Builds the Table row of an object.
    pub(super) fn table_row(&self, resource: &RegisteredResource, object: &Map) -> Value {
        let now: Timestamp = self.clock.now();
        self.row_of(table::cells(resource, object, now), object)
    }

    fn row_of(&self, cells: Vec<Value>, object: &Map) -> Value {
        let mut table_row = Map::new();
        table_row.insert("cells", cells);
        let included = match self.include {
            IncludeObject::None => Value::Null,
            IncludeObject::Metadata => partial(object, self.accept.meta_version),
            IncludeObject::Object => Value::Object(object.clone()),
        };
        table_row.insert("object", included);
        Value::Object(table_row)
    }
}

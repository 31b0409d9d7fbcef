//! Renders responses as full objects, Tables or PartialObjectMetadata, in JSON or YAML.

use std::sync::Arc;

use allotment_machinery::gotext::go_quote;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::{metadata_str, stored_metadata, type_prefix};
use allotment_store::Revision;
use bytes::Bytes;
use jiff::Timestamp;
use tokio::runtime::{Handle, RuntimeFlavor};

use super::list::ListPage;
use super::watch::{value_frame, write_stored_frame};
use super::{Call, Output, store, table};
use crate::body::{ResponseBody, Segment};
use crate::negotiation::{self, Accept, Form, Media};
use crate::registry::RegisteredResource;
use crate::status::ApiError;

/// Maximum size of a list that is re-encoded inline, roughly that of one large object. Larger lists are queued and
/// encoded on a blocking thread.
const MAX_INLINE_BYTES: usize = 1024 * 1024;

/// A rendered response.
pub(crate) struct Rendered {
    pub(crate) code: u16,
    pub(crate) content_type: &'static str,
    pub(crate) body: ResponseBody,
}

/// Renders a handler's result in the negotiated format.
pub(super) async fn render(call: &Call<'_>, output: Output) -> Result<Rendered, ApiError> {
    let accept = call.accept;
    let content_type = accept.media.content_type();
    let (code, body) = match output {
        Output::NoContent => return Ok(Rendered { code: 204, content_type: "", body: ResponseBody::empty() }),
        Output::Value { code, value } => (code, encoded(&value, accept)),
        Output::Object { code, body } => (code, object(call, &body)?),
        // Box the future, so other responses do not pay for its size.
        Output::List(page) if !is_cheap(call, &page) => (200, Box::pin(large_list(call, &page)).await?),
        Output::List(page) => (200, list(call, &page)?),
        Output::Watch(frames) => (200, ResponseBody::stream(frames)),
    };
    Ok(Rendered { code, content_type, body })
}

/// Encodes a value in the negotiated media type.
pub(crate) fn encoded(value: &Value, accept: Accept) -> ResponseBody {
    match accept.media {
        Media::Json if accept.pretty => ResponseBody::full(pretty(value)),
        Media::Json => {
            let mut bytes = value.to_vec();
            bytes.push(b'\n');
            ResponseBody::full(bytes)
        }
        Media::Yaml => ResponseBody::full(allotment_machinery::yaml::to_string(value)),
    }
}

/// Formats JSON with one field per line.
fn pretty(value: &Value) -> String {
    let mut out = String::new();
    pretty_into(value, 0, &mut out);
    out.push('\n');
    out
}

fn pretty_into(value: &Value, depth: usize, out: &mut String) {
    let line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", depth));
    };
    match value {
        Value::Array(items) if !items.is_empty() => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                line(out, depth + 1);
                pretty_into(item, depth + 1, out);
            }
            line(out, depth);
            out.push(']');
        }
        Value::Object(map) if !map.is_empty() => {
            out.push('{');
            for (index, (key, value)) in map.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                line(out, depth + 1);
                out.push_str(&Value::from(key).to_string());
                out.push_str(": ");
                pretty_into(value, depth + 1, out);
            }
            line(out, depth);
            out.push('}');
        }
        other => out.push_str(&other.to_string()),
    }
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
            let mut out = type_prefix(&resource.api_version(), &resource.kind.kind);
            out.reserve_exact(body.len());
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

/// Returns whether a list is cheap to render: it is small or needs no re-encoding.
fn is_cheap(call: &Call<'_>, page: &ListPage) -> bool {
    let Call { resource, accept, .. } = *call;
    let as_stored = accept.form == Form::Full && accept.media == Media::Json && !accept.pretty;
    (as_stored && !store::needs_conversion(resource))
        || page.entries.iter().map(|entry| entry.body_len()).sum::<usize>() <= MAX_INLINE_BYTES
}

/// Renders an expensive list without blocking the async workers. Concurrency is limited, with fair queuing by tenant
/// and user.
async fn large_list(call: &Call<'_>, page: &ListPage) -> Result<ResponseBody, ApiError> {
    let cx = call.cx;
    let _seat = cx.server.large_list_seats().acquire(&cx.tenant.tenant, &cx.user.name).await?;
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(|| list(call, page)),
        _ => list(call, page),
    }
}

fn list(call: &Call<'_>, page: &ListPage) -> Result<ResponseBody, ApiError> {
    let Call { resource, accept, .. } = *call;
    let metadata = list_metadata(resource, accept, page);
    let bodies = page.entries.iter().map(|entry| store::convert(resource, &entry.body()));
    match accept.form {
        Form::Full if accept.media == Media::Json && !accept.pretty => {
            // Skip the opening brace of custom resources, so `apiVersion` and `kind` can be prepended.
            let from = usize::from(resource.kind.custom);
            let items = page.entries.iter().map(|entry| store::convert_entry(call.cx, resource, entry));
            let items: Vec<Segment> =
                items.map(|entry| Ok(Segment::from_entry(&entry?, from))).collect::<Result<_, ApiError>>()?;
            Ok(ResponseBody::segments(list_segments(resource, &metadata, items)))
        }
        Form::Full => {
            let items: Result<Vec<Value>, ApiError> = bodies.map(|body| item(resource, &body?)).collect();
            let (kind, version) = (resource.kind.list_kind.as_str(), resource.api_version());
            Ok(encoded(&json!({"apiVersion": version, "kind": kind, "metadata": metadata, "items": (items?)}), accept))
        }
        Form::Partial { list: false } => Err(form_mismatch(call, true)),
        Form::Partial { list: true } => {
            let items = bodies.map(|body| partial_from_stored(&body?, accept.meta_version));
            let version = format!("meta.k8s.io/{}", accept.meta_version);
            let mut list = json!({"kind": "PartialObjectMetadataList", "apiVersion": version, "metadata": metadata});
            if page.entries.is_empty() {
                // kube-apiserver returns null here, although a full list has an empty array.
                list.as_object_mut().map(|list| list.insert("items", Value::Null));
                return Ok(encoded(&list, accept));
            }
            encode_list(list, "items", items, accept)
        }
        Form::Table => {
            let renderer = Renderer::for_table(call)?;
            let rows = bodies.map(|body| Ok(renderer.table_row(resource, &full_object_map(resource, &body?)?)));
            let mut table = table::table(accept.meta_version, metadata, Some(table::columns(resource)), Vec::new());
            if page.entries.is_empty() {
                if table::has_default_columns(resource) {
                    table.as_object_mut().map(|table| table.insert("rows", Value::Null));
                }
                return Ok(encoded(&table, accept));
            }
            encode_list(table, "rows", rows, accept)
        }
    }
}

/// Encodes `list` with `items` in its `field`. For compact JSON, each item is encoded as it is produced, which avoids
/// holding all parsed values or one large buffer.
fn encode_list(
    mut list: Value,
    field: &'static str,
    items: impl Iterator<Item = Result<Value, ApiError>>,
    accept: Accept,
) -> Result<ResponseBody, ApiError> {
    if accept.media != Media::Json || accept.pretty {
        let items: Vec<Value> = items.collect::<Result<_, _>>()?;
        list.as_object_mut().map(|list| list.insert(field, items));
        return Ok(encoded(&list, accept));
    }
    let items: Vec<Bytes> = items.map(|item| Ok(Bytes::from(item?.to_vec()))).collect::<Result<_, ApiError>>()?;
    list.as_object_mut().map(|list| list.remove(field));
    let mut head = list.to_vec();
    head.truncate(head.len() - 1);
    head.extend_from_slice(format!(",\"{field}\":[").as_bytes());
    let comma = Bytes::from_static(b",");
    let items = items.into_iter().enumerate();
    let items = items.flat_map(|(index, item)| [if index > 0 { comma.clone() } else { Bytes::new() }, item]);
    Ok(ResponseBody::segments([Bytes::from(head)].into_iter().chain(items).chain([Bytes::from_static(b"]}\n")])))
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

/// Assembles a list from its header, the stored items and its trailer. Items of custom resources must come without
/// their opening brace.
fn list_segments(resource: &RegisteredResource, metadata: &Value, items: Vec<Segment>) -> Vec<Segment> {
    let item_prefix =
        resource.kind.custom.then(|| Bytes::from(type_prefix(&resource.api_version(), &resource.kind.kind)));
    let mut head = type_prefix(&resource.api_version(), &resource.kind.list_kind);
    head.extend_from_slice(b"\"metadata\":");
    head.extend_from_slice(&metadata.to_vec());
    head.extend_from_slice(b",\"items\":[");
    let mut segments = Vec::with_capacity(items.len() * 3 + 2);
    segments.push(Bytes::from(head).into());
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            segments.push(Bytes::from_static(b",").into());
        }
        segments.extend(item_prefix.clone().map(Segment::from));
        segments.push(item);
    }
    segments.push(Bytes::from_static(b"]}\n").into());
    segments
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
        let mut table_row = Map::new();
        table_row.insert("cells", table::cells(resource, object, now));
        let included = match self.include {
            IncludeObject::None => Value::Null,
            IncludeObject::Metadata => partial(object, self.accept.meta_version),
            IncludeObject::Object => Value::Object(object.clone()),
        };
        table_row.insert("object", included);
        Value::Object(table_row)
    }
}

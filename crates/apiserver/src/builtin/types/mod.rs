//! Parser for the generated table of built-in types. Each message is parsed on first use.
//!
//! [`canonical`] handles the JSON encoding of these types, and [`crate::protobuf`] the protobuf encoding.

pub(super) mod canonical;
pub(super) mod conditional_defaults;
pub(super) mod defaults;
pub(super) mod expand;
pub(super) mod gojson;
pub(super) mod schema;

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::{LazyLock, OnceLock};

use allotment_machinery::json::{self, Value};

use super::Additions;

const TABLE: &str = include_str!("types.txt");

/// A protobuf message, which corresponds to a Go struct.
#[derive(Debug)]
pub(crate) struct Message {
    /// The qualified name, such as `core/v1.ConfigMap`.
    pub(crate) name: &'static str,
    /// Whether it has `apiVersion` and `kind`.
    pub(crate) is_kind: bool,
    /// Whether server-side apply treats the struct as a single value.
    pub(crate) atomic: bool,
    /// The fields, in the order of the Go source.
    pub(crate) fields: Box<[Field]>,
    /// The fields that earlier versions lack, including those of embedded messages.
    pub(crate) additions: Additions,
    /// The defaults that the type itself does not declare, by field name.
    defaults: &'static [(&'static str, Value)],
}

/// A field of a message.
#[derive(Debug)]
pub(crate) struct Field {
    /// The JSON name, or `.` for an embedded message whose fields are inlined.
    pub(crate) name: &'static str,
    /// The protobuf field number, or 0 if the field has none.
    pub(crate) number: u32,
    pub(crate) ty: Type,
    /// Whether the Go field is a pointer, which distinguishes unset from zero.
    pub(crate) pointer: bool,
    /// Whether the JSON tag has `omitempty`.
    pub(crate) omit_empty: bool,
    /// Whether the JSON tag has `omitzero`, which also omits structs.
    pub(crate) omit_zero: bool,
    /// Whether OpenAPI lists the field as required. Decoding does not enforce this.
    pub(crate) required: bool,
    /// The `+listType` marker.
    pub(crate) list: Option<List>,
    /// Whether server-side apply treats the map or struct as a single value. `None` inherits from the type.
    pub(crate) atomic: Option<bool>,
    /// Strategies of strategic merge patch.
    pub(crate) patch_strategies: Box<[&'static str]>,
    /// The merge key of strategic merge patch.
    pub(crate) patch_key: &'static str,
    /// The default that the type declares.
    pub(crate) default: Option<Value>,
    /// The allowed values if the field is an enum.
    pub(crate) values: Box<[&'static str]>,
}

/// `+listType`
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum List {
    /// A list that is replaced as a whole.
    Atomic,
    /// A list of unique scalars.
    Set,
    /// A list of objects that are identified by these keys.
    Map(Box<[&'static str]>),
}

/// The type of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    /// `string`, or a type defined as `string`.
    String,
    /// `bool`
    Bool,
    /// `int32`
    Int32,
    /// `int64`
    Int64,
    /// `float64`
    Double,
    /// `[]byte`: base64 in JSON.
    Bytes,
    /// A list.
    List(Box<Type>),
    /// A map with string keys.
    Map(Box<Type>),
    /// A message, by name.
    Message(&'static str),
    /// `metav1.Time`: seconds.
    Time,
    /// `metav1.MicroTime`: microseconds.
    MicroTime,
    /// `metav1.Duration`: a string in JSON.
    Duration,
    /// `intstr.IntOrString`
    IntOrString,
    /// `resource.Quantity`
    Quantity,
    /// `runtime.RawExtension`: any object.
    RawExtension,
    /// `metav1.FieldsV1`: a set of managed fields.
    FieldsV1,
    /// `apiextensions.JSON`: any value.
    Json,
    /// A string list that protobuf wraps in a message.
    Items,
    /// `JSONSchemaPropsOrArray`
    SchemaOrArray,
    /// `JSONSchemaPropsOrBool`
    SchemaOrBool,
    /// `JSONSchemaPropsOrStringArray`
    SchemaOrStrings,
}

struct LazyMessage {
    text: &'static str,
    parsed: OnceLock<Message>,
}

/// A map with fixed hash keys. Drawing random ones on first use would change the trace of a simulation.
type MessageIndex = HashMap<&'static str, LazyMessage, BuildHasherDefault<DefaultHasher>>;

/// An index of the table by message name, built in one pass. Each nested object of a write needs several lookups.
static MESSAGES: LazyLock<MessageIndex> = LazyLock::new(|| {
    let body = TABLE.find("\n=").map_or("", |start| &TABLE[start + 2..]);
    body.split("\n=")
        .map(|text| {
            let name = text.split([' ', '\n']).next().unwrap_or(text);
            (name, LazyMessage { text, parsed: OnceLock::new() })
        })
        .collect()
});

/// Looks up a message by qualified name, such as `core/v1.ConfigMap`.
pub(crate) fn message(name: &str) -> Option<&'static Message> {
    MESSAGES.get(name).map(|slot| slot.parsed.get_or_init(|| parse_message(slot.text)))
}

/// Looks up the message for a kind: `rbac.authorization.k8s.io/v1`, `Role` → `rbac/v1.Role`. Request options such as
/// `DeleteOptions` exist in every group.
pub(crate) fn message_for_kind(api_version: &str, kind: &str) -> Option<&'static Message> {
    if matches!(kind, "DeleteOptions" | "CreateOptions" | "UpdateOptions" | "PatchOptions") {
        return message(&format!("meta/v1.{kind}"));
    }
    let (group, version) = api_version.split_once('/').unwrap_or(("core", api_version));
    let package = group.split('.').next().unwrap_or(group);
    if group != package && !group.ends_with(".k8s.io") {
        return None;
    }
    message(&format!("{package}/{version}.{kind}")).filter(|message| message.is_kind)
}

fn parse_message(text: &'static str) -> Message {
    let mut lines = text.lines();
    let mut head = lines.next().unwrap_or_default().split(' ');
    let name = head.next().unwrap_or_default();
    let flags: Vec<&str> = head.collect();
    let fields = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).filter_map(parse_field).collect();
    Message {
        name,
        is_kind: flags.contains(&"kind"),
        atomic: flags.contains(&"atomic"),
        fields,
        additions: Additions::of(name),
        defaults: defaults::of_message(name),
    }
}

fn parse_field(line: &'static str) -> Option<Field> {
    let mut words = line.split(' ');
    let name = words.next()?;
    let number = words.next()?.parse().ok()?;
    let type_name = words.next()?;
    let (pointer, ty) = match type_name.strip_prefix('*') {
        Some(rest) => (true, parse_type(rest)?),
        None => (false, parse_type(type_name)?),
    };
    let mut field = Field {
        name,
        number,
        ty,
        pointer,
        omit_empty: false,
        omit_zero: false,
        required: false,
        list: None,
        atomic: None,
        patch_strategies: Box::default(),
        patch_key: "",
        default: None,
        values: Box::default(),
    };
    for word in words {
        match word.split_once('=') {
            None => match word {
                "e" => field.omit_empty = true,
                "z" => field.omit_zero = true,
                "r" => field.required = true,
                _ => return None,
            },
            Some(("l", list)) => field.list = Some(parse_list(list)?),
            Some(("a", map_type)) => field.atomic = Some(map_type == "atomic"),
            Some(("p", patch)) => {
                let (strategies, key) = patch.split_once(':').unwrap_or((patch, ""));
                field.patch_strategies = strategies.split(',').collect();
                field.patch_key = key;
            }
            Some(("d", default)) => field.default = Some(json::parse(default.as_bytes()).ok()?),
            Some(("v", values)) => field.values = values.split('|').collect(),
            Some(_) => return None,
        }
    }
    Some(field)
}

fn parse_list(text: &'static str) -> Option<List> {
    match text.split_once(':').unwrap_or((text, "")) {
        ("atomic", _) => Some(List::Atomic),
        ("set", _) => Some(List::Set),
        ("map", keys) => Some(List::Map(keys.split(',').collect())),
        _ => None,
    }
}

fn parse_type(text: &'static str) -> Option<Type> {
    if let Some(rest) = text.strip_prefix("[]") {
        return Some(Type::List(Box::new(parse_type(rest)?)));
    }
    if let Some(rest) = text.strip_prefix("{}") {
        return Some(Type::Map(Box::new(parse_type(rest)?)));
    }
    if let Some(name) = text.strip_prefix('@') {
        return Some(Type::Message(name));
    }
    Some(match text {
        "string" => Type::String,
        "bool" => Type::Bool,
        "int32" => Type::Int32,
        "int64" => Type::Int64,
        "double" => Type::Double,
        "bytes" => Type::Bytes,
        "time" => Type::Time,
        "microtime" => Type::MicroTime,
        "duration" => Type::Duration,
        "intorstring" => Type::IntOrString,
        "quantity" => Type::Quantity,
        "raw" => Type::RawExtension,
        "fieldsv1" => Type::FieldsV1,
        "json" => Type::Json,
        "items" => Type::Items,
        "schemaorarray" => Type::SchemaOrArray,
        "schemaorbool" => Type::SchemaOrBool,
        "schemaorstrings" => Type::SchemaOrStrings,
        _ => return None,
    })
}

/// Returns the raw type table, for use in digests.
pub(crate) fn table() -> &'static str {
    TABLE
}

/// The message for CRD schemas.
pub(crate) const SCHEMA_PROPS: &str = "apiextensions/v1.JSONSchemaProps";

/// Returns all message names, sorted.
#[cfg(test)]
pub(crate) fn names() -> Vec<&'static str> {
    let mut names: Vec<&str> = MESSAGES.keys().copied().collect();
    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn referenced_message(ty: &Type) -> Option<&'static str> {
        match ty {
            Type::List(inner) | Type::Map(inner) => referenced_message(inner),
            Type::Message(name) => Some(name),
            _ => None,
        }
    }

    #[test]
    fn table_parses_and_references_resolve() {
        let fields = TABLE.lines().filter(|line| !line.starts_with(['#', '='])).count();
        let mut parsed = 0;
        for name in MESSAGES.keys() {
            let message = message(name).expect("it is in the index");
            assert_eq!(message.name, *name);
            parsed += message.fields.len();
            for field in &message.fields {
                if let Some(target) = referenced_message(&field.ty) {
                    assert!(MESSAGES.contains_key(target), "{name}.{} is a {target}", field.name);
                }
            }
        }
        assert_eq!(parsed, fields);
        assert!(MESSAGES.len() > 400, "{}", MESSAGES.len());
    }

    #[test]
    fn finds_kinds_by_api_version() {
        let name = |api_version, kind| message_for_kind(api_version, kind).map(|message| message.name);
        assert_eq!(name("v1", "ConfigMap"), Some("core/v1.ConfigMap"));
        assert_eq!(name("rbac.authorization.k8s.io/v1", "Role"), Some("rbac/v1.Role"));
        assert_eq!(name("apps/v1", "DeleteOptions"), Some("meta/v1.DeleteOptions"));
        assert_eq!(name("v1", "PodSpec"), None, "PodSpec is not a kind");
        assert_eq!(name("v1", "Nope"), None);
        assert_eq!(name("core.example.com/v1", "ConfigMap"), None);
    }
}

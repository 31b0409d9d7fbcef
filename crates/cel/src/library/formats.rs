//! Named formats, such as `format.dns1123Label()`, which validate strings like the fields of built-in kinds.

use allotment_machinery::names;
use allotment_machinery::schema::matches_format;

use super::url::check_request_uri;
use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{Outcome, Value};

pub(super) const SIGNATURES: &str = "
    format.dns1123Label format.dns1123Subdomain format.dns1035Label format.qualifiedName format.labelValue() format
    format.dns1123LabelPrefix format.dns1123SubdomainPrefix format.dns1035LabelPrefix() format
    format.uri format.uuid format.byte format.date format.datetime() format
    format.named(string) optional<format>
    .validate(format, string) optional<list<string>>
";

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    if let [.., Value::String(text)] = arguments {
        budget.charge(text.len().saturating_mul(2))?;
    }
    match (name, arguments) {
        ("format.named", [Value::String(name)]) => Value::optional(named(&format!("format.{}", &**name))),
        ("validate", [Value::Format(format), Value::String(text)]) => {
            let problems = validate(format, text);
            budget.charge_items(problems.len())?;
            Value::optional((!problems.is_empty()).then(|| Value::list(problems)).transpose()?)
        }
        (_, []) => named(name).ok_or(EvalError::NoOverload),
        _ => Err(EvalError::NoOverload),
    }
}

fn named(function: &str) -> Option<Value<'static>> {
    let function = super::find(function).filter(|function| function.name != "format.named")?;
    function.name.strip_prefix("format.").map(Value::Format)
}

fn validate(format: &str, text: &str) -> Vec<Value<'static>> {
    if let Some(format) = format.strip_suffix("Prefix") {
        // A prefix may end with a dash. Kubernetes replaces that dash and the byte before it.
        return match text.strip_suffix('-').filter(|rest| !rest.is_empty()) {
            Some(rest) => validate(format, &format!("{}a", &rest[..rest.floor_char_boundary(rest.len() - 1)])),
            None => validate(format, text),
        };
    }
    let problems = match format {
        "dns1123Label" => names::dns1123_label(text),
        "dns1123Subdomain" => names::dns1123_subdomain(text),
        "dns1035Label" => names::dns1035_label(text),
        "qualifiedName" => names::qualified_name(text),
        "labelValue" => names::label_value(text),
        "uri" => return check_request_uri(text).err().map(Value::string).into_iter().collect(),
        _ if matches_format(format, text) => Vec::new(),
        "uuid" => vec!["does not match the UUID format"],
        "byte" => vec!["invalid base64"],
        "date" => vec!["invalid date"],
        _ => vec!["invalid datetime"],
    };
    problems.into_iter().map(Value::borrowed).collect()
}

//! Reproduces the cases in which kube-apiserver's evaluation departs from the CEL language
//! (docs/adr/cel-and-webhooks.md#cel-verdicts).
//!
//! The references are cel-go's `interpreter/attributes.go` and `k8s.io/apiserver/pkg/cel/common`.

mod calls;
mod equality;

use std::rc::Rc;

pub(crate) use calls::call;

use crate::value::{List, Map, Value};

/// Returns a value as cel-go sees it at the start of a chain of selections. cel-go converts the content of an optional
/// value to a Go value there, so a list or object loses its schema.
pub(crate) fn resolve(value: Value<'_>) -> Value<'_> {
    let Value::Optional(Some(content), depth) = &value else { return value };
    let untyped = match **content {
        Value::List(List::Json(items, Some(_))) => Value::List(List::Json(items, None)),
        Value::Map(Map::Json(fields, Some(_))) => Value::Map(Map::Json(fields, None)),
        _ => return value,
    };
    Value::Optional(Some(Rc::new(untyped)), *depth)
}

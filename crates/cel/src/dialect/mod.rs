//! Reproduces the cases in which kube-apiserver's evaluation departs from the CEL language
//! (docs/adr/cel-and-webhooks.md#cel-verdicts).
//!
//! The references are cel-go's `interpreter/attributes.go` and `k8s.io/apiserver/pkg/cel/common`.

mod calls;
mod equality;

use std::rc::Rc;

pub(crate) use calls::call;

use crate::value::{List, Map, Value};

/// The behavior of an evaluation where kube-apiserver departs from the CEL language.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Follows the language. Expressions that Allotment 0.2 and earlier stored can depend on this.
    #[default]
    Lenient,
    /// Follows kube-apiserver. For example, the fields of `oldSelf.value()` are plain JSON values.
    Kubernetes,
}

impl Dialect {
    /// Returns a value as cel-go sees it at the start of a chain of selections. cel-go converts the content of an
    /// optional value to a Go value there, so a list or object loses its schema.
    pub(crate) fn resolve(self, value: Value<'_>) -> Value<'_> {
        let (Dialect::Kubernetes, Value::Optional(Some(content), depth)) = (self, &value) else { return value };
        let untyped = match **content {
            Value::List(List::Json(items, Some(_))) => Value::List(List::Json(items, None)),
            Value::Map(Map::Json(fields, Some(_))) => Value::Map(Map::Json(fields, None)),
            _ => return value,
        };
        Value::Optional(Some(Rc::new(untyped)), *depth)
    }
}

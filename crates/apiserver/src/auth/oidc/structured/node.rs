//! A part of the file, with its path for messages.

use allotment_machinery::json::Value;

#[derive(Clone)]
pub(super) struct Node<'a> {
    pub(super) value: &'a Value,
    pub(super) path: String,
}

impl<'a> Node<'a> {
    pub(super) fn child(&self, field: &str) -> Node<'a> {
        let path = if self.path.is_empty() { field.to_owned() } else { format!("{}.{field}", self.path) };
        Node { value: self.value.get(field).unwrap_or(&Value::Null), path }
    }

    pub(super) fn describe(&self, cause: &str) -> String {
        format!("{}: {cause}", self.path)
    }

    fn fields(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.value.as_object().into_iter().flat_map(|map| map.iter()).map(|(name, _)| name)
    }

    /// Fails if the object has a field that is not `known`.
    pub(super) fn with_fields(self, known: &[&str]) -> Result<Self, String> {
        match self.fields().find(|name| !known.contains(name)) {
            Some(name) => Err(self.child(name).describe(&format!("is not supported; use only {}", known.join(", ")))),
            None => Ok(self),
        }
    }

    /// Returns a string field. It is empty if it is absent.
    pub(super) fn text(&self, field: &str) -> Result<&'a str, String> {
        let child = self.child(field);
        if child.value.is_null() {
            return Ok("");
        }
        child.value.as_str().ok_or_else(|| child.describe("must be a string; quote it"))
    }

    /// Returns the items of a list. It has none if it is absent.
    pub(super) fn items(&self, field: &str) -> Result<Vec<Node<'a>>, String> {
        let child = self.child(field);
        if child.value.is_null() {
            return Ok(Vec::new());
        }
        let items = child.value.as_array().ok_or_else(|| child.describe("must be a list"))?;
        let item = |(index, value)| Node { value, path: format!("{}[{index}]", child.path) };
        Ok(items.iter().enumerate().map(item).collect())
    }
}

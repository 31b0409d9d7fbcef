//! The decoded representation of `metadata.managedFields`.

use std::collections::BTreeMap;

use super::fields::FieldsError;
use super::scalar;
use super::set::FieldSet;
use crate::gotext::go_quote;
use crate::json::{Key, Map, Value};

/// Maximum number of update managers (`DefaultMaxUpdateManagers`). Older entries are merged, so that clients with
/// unique manager names cannot grow an object without limit.
const MAX_UPDATE_MANAGERS: usize = 10;
/// The manager name for merged old updates.
const OLD_UPDATES: &str = "ancient-changes";
/// The sort key for entries without a timestamp.
const EPOCH: &str = "1970-01-01T00:00:00Z";

/// The operation of a managed fields entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ManagerOperation {
    /// A server-side apply.
    Apply,
    /// A create, update or patch.
    Update,
}

impl ManagerOperation {
    fn as_str(self) -> &'static str {
        match self {
            ManagerOperation::Apply => "Apply",
            ManagerOperation::Update => "Update",
        }
    }
}

/// The identity of a managed fields entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManagerId {
    pub name: String,
    pub operation: ManagerOperation,
    /// Empty for appliers, whose identity does not depend on the API version.
    pub api_version: String,
    /// Empty for the main resource.
    pub subresource: String,
}

impl ManagerId {
    /// Returns the identity of an applier.
    pub fn applier(name: &str, subresource: &str) -> Self {
        ManagerId::new(name, ManagerOperation::Apply, "", subresource)
    }

    /// Returns the identity of a manager that creates, updates or patches in `api_version`.
    pub fn updater(name: &str, api_version: &str, subresource: &str) -> Self {
        ManagerId::new(name, ManagerOperation::Update, api_version, subresource)
    }

    fn new(name: &str, operation: ManagerOperation, api_version: &str, subresource: &str) -> Self {
        let text = str::to_owned;
        let api_version = text(api_version);
        ManagerId { name: text(name), operation, api_version, subresource: text(subresource) }
    }

    /// Returns the identifier that apimachinery sorts managers by: the entry's JSON without fields and time.
    pub(super) fn sort_key(&self) -> String {
        let mut out = String::from("{");
        let fields = [
            ("manager", &*self.name),
            ("operation", self.operation.as_str()),
            ("apiVersion", &*self.api_version),
            ("subresource", &*self.subresource),
        ];
        for (name, value) in fields.iter().filter(|(_, value)| !value.is_empty()) {
            if out.len() > 1 {
                out.push(',');
            }
            scalar::write_json_string(name, true, &mut out);
            out.push(':');
            scalar::write_json_string(value, true, &mut out);
        }
        out.push('}');
        out
    }

    /// Formats the manager for conflict messages: `"a" with subresource "scale" using apps/v1`.
    pub(super) fn display(&self) -> String {
        let mut out = go_quote(&self.name);
        if !self.subresource.is_empty() {
            out.push_str(" with subresource ");
            out.push_str(&go_quote(&self.subresource));
        }
        if self.operation == ManagerOperation::Update {
            out.push_str(" using ");
            out.push_str(&self.api_version);
        }
        out
    }
}

/// The versioned field set of one manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Managed {
    pub fields: FieldSet,
    /// The API version that the field paths refer to.
    pub api_version: String,
    /// The time of the manager's last change, in RFC 3339 UTC with second precision.
    pub time: Option<String>,
}

/// An error decoding `managedFields`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManagersError {
    /// An entry is not an object.
    #[error("managed fields entry {0} is not an object")]
    NoObject(usize),
    /// An entry has an unknown `operation`.
    #[error("operation must be `Apply` or `Update`")]
    Operation,
    /// An entry has no `apiVersion`.
    #[error("apiVersion must not be empty")]
    NoVersion,
    /// An entry has no `fieldsType`.
    #[error("missing fieldsType in managed fields entry {0}")]
    NoFieldsType(usize),
    /// An entry has an unknown `fieldsType`.
    #[error("invalid fieldsType {0:?} in managed fields entry {1}")]
    FieldsType(String, usize),
    /// An entry's fields are malformed.
    #[error("error decoding set: {0}")]
    Fields(FieldsError),
}

/// All managers of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Managers {
    entries: BTreeMap<ManagerId, Managed>,
}

impl Managers {
    /// Decodes `managedFields`. A missing value yields no managers.
    ///
    /// # Errors
    /// Fails if an entry is malformed or has an unknown operation or fields type.
    pub fn decode(entries: Option<&Value>) -> Result<Managers, ManagersError> {
        let mut managers = Managers::default();
        for (index, entry) in entries.and_then(Value::as_array).unwrap_or_default().iter().enumerate() {
            let Some(entry) = entry.as_object() else { return Err(ManagersError::NoObject(index)) };
            let (id, managed) = decode_entry(entry, index)?;
            managers.entries.insert(id, managed);
        }
        Ok(managers)
    }

    /// Encodes the entries as `managedFields`. Returns `None` if there are none.
    pub fn encode(&self) -> Option<Value> {
        let mut entries: Vec<(&ManagerId, &Managed)> = self.entries.iter().collect();
        entries.sort_by_key(|(id, managed)| {
            let time = managed.time.as_deref().unwrap_or(EPOCH);
            (id.operation, time, &id.name, &managed.api_version, &id.subresource)
        });
        let entries: Vec<Value> = entries.into_iter().map(|(id, managed)| encode_entry(id, managed)).collect();
        (!entries.is_empty()).then_some(Value::Array(entries))
    }

    /// Returns whether there are no managers.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns a manager's entry.
    pub fn get(&self, id: &ManagerId) -> Option<&Managed> {
        self.entries.get(id)
    }

    /// Inserts or replaces a manager's entry.
    pub fn insert(&mut self, id: ManagerId, managed: Managed) {
        self.entries.insert(id, managed);
    }

    /// Removes and returns a manager's entry.
    pub fn remove(&mut self, id: &ManagerId) -> Option<Managed> {
        self.entries.remove(id)
    }

    /// Iterates over the entries, sorted by identity.
    pub fn iter(&self) -> impl Iterator<Item = (&ManagerId, &Managed)> {
        self.entries.iter()
    }

    /// Retains the entries for which `keep` returns true. The callback may modify them.
    pub fn retain(&mut self, mut keep: impl FnMut(&ManagerId, &mut Managed) -> bool) {
        self.entries.retain(|id, managed| keep(id, managed));
    }

    /// Enforces [`MAX_UPDATE_MANAGERS`] by merging the oldest updaters into one entry per API version. That entry takes
    /// the latest merged timestamp.
    pub(super) fn merge_old_updates(&mut self) {
        let updaters = self.entries.keys().filter(|id| id.operation == ManagerOperation::Update);
        if updaters.clone().count() <= MAX_UPDATE_MANAGERS {
            return;
        }
        let mut updaters: Vec<ManagerId> = updaters.cloned().collect();
        let time = |id: &ManagerId| self.entries[id].time.clone().unwrap_or_else(|| EPOCH.to_owned());
        updaters.sort_by_cached_key(|id| (time(id), id.sort_key()));
        let mut first_of_version: BTreeMap<String, ManagerId> = BTreeMap::new();
        let mut remaining = updaters.len();
        for id in updaters {
            if remaining <= MAX_UPDATE_MANAGERS {
                break;
            }
            let version = self.entries[&id].api_version.clone();
            let Some(first) = first_of_version.get(&version) else {
                first_of_version.insert(version, id);
                continue;
            };
            let bucket = ManagerId::updater(OLD_UPDATES, &version, "");
            if !self.entries.contains_key(&bucket)
                && let Some(managed) = self.entries.remove(first)
            {
                self.entries.insert(bucket.clone(), managed);
            }
            if let Some(old) = self.entries.remove(&id)
                && let Some(merged) = self.entries.get_mut(&bucket)
            {
                merged.fields = old.fields.into_union(std::mem::take(&mut merged.fields));
                merged.time = old.time;
            }
            remaining -= 1;
        }
    }
}

fn decode_entry(entry: &Map, index: usize) -> Result<(ManagerId, Managed), ManagersError> {
    let text = |name: &str| entry.get(name).and_then(Value::as_str).unwrap_or_default();
    let operation = match text("operation") {
        "Apply" => ManagerOperation::Apply,
        "Update" => ManagerOperation::Update,
        _ => return Err(ManagersError::Operation),
    };
    let api_version = text("apiVersion");
    if api_version.is_empty() {
        return Err(ManagersError::NoVersion);
    }
    match text("fieldsType") {
        "FieldsV1" => {}
        "" => return Err(ManagersError::NoFieldsType(index)),
        other => return Err(ManagersError::FieldsType(other.to_owned(), index)),
    }
    let fields = match entry.get("fieldsV1") {
        Some(fields) => FieldSet::from_fields(fields).map_err(ManagersError::Fields)?,
        None => FieldSet::new(),
    };
    let id_version = if operation == ManagerOperation::Apply { "" } else { api_version };
    let id = ManagerId::new(text("manager"), operation, id_version, text("subresource"));
    let time = Some(text("time")).filter(|time| !time.is_empty()).map(str::to_owned);
    Ok((id, Managed { fields, api_version: api_version.to_owned(), time }))
}

fn encode_entry(id: &ManagerId, managed: &Managed) -> Value {
    let time = managed.time.as_deref().unwrap_or_default();
    let optional = [
        ("manager", id.name.as_str()),
        ("operation", id.operation.as_str()),
        ("subresource", id.subresource.as_str()),
        ("time", time),
    ];
    // A map copies its entries if they have spare capacity. Of the optional fields, only the subresource is often empty.
    let capacity = if id.subresource.is_empty() { 6 } else { 7 };
    let mut entry = Vec::with_capacity(capacity);
    entry.push((Key::const_new("apiVersion"), Value::from(managed.api_version.as_str())));
    entry.push((Key::const_new("fieldsType"), Value::from("FieldsV1")));
    entry.push((Key::const_new("fieldsV1"), managed.fields.to_fields()));
    for (name, value) in optional {
        if !value.is_empty() {
            entry.push((Key::new(name), Value::from(value)));
        }
    }
    Value::Object(Map::from_entries(entry))
}

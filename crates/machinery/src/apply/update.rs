//! Ownership changes, conflict detection and pruning, following structured-merge-diff's `merge` package.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::compare::Comparison;
use super::element::{PathElement, format_path};
use super::managers::{Managed, ManagerId, Managers};
use super::merge::merge;
use super::reconcile::reconcile;
use super::remove::remove;
use super::scalar;
use super::set::FieldSet;
use super::to_field_set::fields_of;
use super::types::TypeRef;
use super::validate::{Duplicates, validate};
use crate::json::Map;

/// The types and conversions for the API versions of a kind.
pub trait Versions {
    /// Returns the type for an API version, or `None` if the version no longer exists.
    fn type_of(&self, api_version: &str) -> Option<TypeRef<'_>>;

    /// Converts an object between API versions.
    ///
    /// # Errors
    /// Returns a message if the conversion fails.
    fn convert(&self, object: &Map, from: &str, to: &str) -> Result<Map, String>;

    /// Returns the fields that this endpoint resets. Writes through the endpoint never own them.
    fn reset_fields(&self, api_version: &str) -> Option<&FieldSet>;
}

/// An error from an update or apply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    /// The apply would change fields that other managers own.
    #[error("{0}")]
    Conflicts(Conflicts),
    /// Any other failure, with the upstream error message.
    #[error("{0}")]
    Failed(String),
}

/// A conflict on a field that another manager owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The field's current owner.
    pub manager: ManagerId,
    pub path: Vec<PathElement>,
}

/// All conflicts of an apply, sorted by manager.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conflicts(pub Vec<Conflict>);

impl Conflict {
    /// Returns the `StatusCause` message, such as `conflict with "a" using v1`.
    pub fn message(&self) -> String {
        format!("conflict with {}", self.manager.display())
    }

    /// Returns the field path, such as `.spec.replicas`.
    pub fn field(&self) -> String {
        format_path(&self.path.iter().collect::<Vec<_>>())
    }
}

/// Formats the `Status` message.
impl std::fmt::Display for Conflicts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let [only] = self.0.as_slice() {
            return write!(f, "Apply failed with 1 conflict: {}: {}", only.message(), only.field());
        }
        write!(f, "Apply failed with {} conflicts: ", self.0.len())?;
        let mut lines = Vec::new();
        for group in self.0.chunk_by(|left, right| left.manager == right.manager) {
            lines.extend(group.first().map(|first| format!("conflicts with {}:", first.manager.display())));
            lines.extend(group.iter().map(|conflict| format!("- {}", conflict.field())));
        }
        f.write_str(&lines.join("\n"))
    }
}

/// The merge logic for one endpoint: a resource or subresource in one API version.
#[derive(Clone, Copy)]
pub(super) struct Updater<'a> {
    pub(super) versions: &'a dyn Versions,
    /// The request's API version.
    pub(super) version: &'a str,
}

/// An object and its API version.
#[derive(Clone)]
struct Versioned<'a> {
    object: Cow<'a, Map>,
    version: Cow<'a, str>,
}

enum ConversionError {
    /// The target version no longer exists.
    MissingVersion,
    Failed(String),
}

impl<'a> Updater<'a> {
    /// Returns the type for the request's API version.
    pub(super) fn request_type(&self) -> Result<TypeRef<'a>, UpdateError> {
        let ty = self.versions.type_of(self.version);
        ty.ok_or_else(|| UpdateError::Failed(format!("no corresponding type for {}", self.version)))
    }

    fn reset(&self, version: &str) -> &'a FieldSet {
        static NONE: FieldSet = FieldSet::new();
        self.versions.reset_fields(version).unwrap_or(&NONE)
    }

    fn convert<'o>(&self, from: &Versioned<'o>, to: &str) -> Result<Versioned<'o>, ConversionError> {
        if from.version == to {
            return Ok(from.clone());
        }
        let ty = self.versions.type_of(to).ok_or(ConversionError::MissingVersion)?;
        let object = self.versions.convert(&from.object, &from.version, to).map_err(ConversionError::Failed)?;
        validate(&object, ty, Duplicates::Refused).map_err(|error| ConversionError::Failed(error.to_string()))?;
        Ok(Versioned { object: Cow::Owned(object), version: Cow::Owned(to.to_owned()) })
    }

    fn versioned<'o>(&'o self, object: &'o Map) -> Versioned<'o> {
        Versioned { object: Cow::Borrowed(object), version: Cow::Borrowed(self.version) }
    }

    /// Removes the fields that differ between `live` and `new` from all managers. Returns the added and modified
    /// fields, which the updater now owns.
    pub(super) fn update(&self, live: &Map, new: &Map, managers: &mut Managers) -> Result<FieldSet, UpdateError> {
        self.reconcile_all(live, managers)?;
        self.transfer_ownership(live, new, managers, None, true)
    }

    /// Applies `config` as the manager `id`. Returns the new object, or `None` if it equals `live`.
    pub(super) fn apply(
        &self,
        live: &Map,
        config: &Map,
        managers: &mut Managers,
        id: &ManagerId,
        force: bool,
    ) -> Result<Option<Map>, UpdateError> {
        let ty = self.request_type()?;
        self.reconcile_all(live, managers)?;
        let merged = merge(live, config, ty);
        let last = managers.remove(id);
        let fields = fields_of(config, ty).into_recursive_difference(self.reset(self.version));
        let time = last.as_ref().and_then(|last| last.time.clone());
        // Controllers usually apply the same fields again, which leaves nothing to prune.
        let last = last.filter(|last| last.api_version != self.version || !last.fields.is_subset(&fields));
        managers.insert(id.clone(), Managed { fields, api_version: self.version.to_owned(), time });
        let new = match last.filter(|last| !last.fields.is_empty()) {
            Some(last) => {
                let pruned = self.prune(&merged, managers, &last);
                pruned.map_err(|message| UpdateError::Failed(format!("failed to prune fields: {message}")))?
            }
            None => merged,
        };
        self.transfer_ownership(live, &new, managers, Some(id), force)?;
        Ok((!scalar::equal_maps(live, &new)).then_some(new))
    }

    /// Reconciles every field set with the current schema and drops managers whose API version no longer exists.
    fn reconcile_all(&self, live: &Map, managers: &mut Managers) -> Result<(), UpdateError> {
        let mut failure = None;
        let live = self.versioned(live);
        let mut converted: BTreeMap<String, bool> = BTreeMap::new();
        managers.retain(|_, managed| {
            let Some(ty) = self.versions.type_of(&managed.api_version) else { return false };
            if let Some(fields) = reconcile(&managed.fields, ty) {
                managed.fields = fields;
            }
            if managed.api_version == self.version {
                return true;
            }
            // Only the success of the conversion matters, not its result.
            *converted.entry(managed.api_version.clone()).or_insert_with(|| {
                match self.convert(&live, &managed.api_version) {
                    Ok(_) => true,
                    Err(ConversionError::MissingVersion) => false,
                    Err(ConversionError::Failed(message)) => {
                        failure = Some(message);
                        true
                    }
                }
            })
        });
        failure.map_or(Ok(()), |message| Err(UpdateError::Failed(message)))
    }

    /// Removes changed and deleted fields from all managers except `workflow`. Without `force`, changing another
    /// manager's field is a conflict. Returns the added and modified fields.
    fn transfer_ownership(
        &self,
        live: &Map,
        new: &Map,
        managers: &mut Managers,
        workflow: Option<&ManagerId>,
        force: bool,
    ) -> Result<FieldSet, UpdateError> {
        let own = Change::new(Comparison::of(live, new, self.request_type()?).excluding(self.reset(self.version)));
        let mut changes = Changes { updater: self, live, new, own, by_version: BTreeMap::new() };
        let mut conflicts = Vec::new();
        let mut failure = None;
        managers.retain(|id, managed| {
            if Some(id) == workflow {
                return !managed.fields.is_empty();
            }
            let change = match changes.in_version(&managed.api_version) {
                Ok(Some(change)) => change,
                Ok(None) => return false,
                Err(message) => {
                    failure.get_or_insert(message);
                    return true;
                }
            };
            if !force {
                let conflicting = managed.fields.intersection(&change.set);
                conflicts.extend(
                    conflicting
                        .paths()
                        .into_iter()
                        .map(|path| Conflict { manager: id.clone(), path: path.into_iter().cloned().collect() }),
                );
            }
            let fields = std::mem::take(&mut managed.fields);
            managed.fields = fields.into_difference(&change.set).into_difference(&change.removed);
            !managed.fields.is_empty()
        });
        if let Some(message) = failure {
            return Err(UpdateError::Failed(message));
        }
        if !conflicts.is_empty() {
            conflicts.sort_by_cached_key(|conflict| conflict.manager.sort_key());
            return Err(UpdateError::Conflicts(Conflicts(conflicts)));
        }
        Ok(changes.own.set)
    }

    /// Removes the fields that the applier previously owned and now omits, unless another manager owns them.
    fn prune(&self, merged: &Map, managers: &Managers, last: &Managed) -> Result<Map, String> {
        let version = last.api_version.as_str();
        let merged = match self.convert(&self.versioned(merged), version) {
            Ok(converted) => converted,
            Err(ConversionError::MissingVersion) => return Ok(merged.clone()),
            Err(ConversionError::Failed(message)) => {
                return Err(format!("failed to convert merged object to last applied version: {message}"));
            }
        };
        let Some(ty) = self.versions.type_of(version) else { return Ok(merged.object.into_owned()) };
        let last_fields = last.fields.with_named_fields(ty);
        let pruned = remove(&merged.object, &last_fields, ty);
        let pruned = Versioned { object: Cow::Owned(pruned), version: merged.version.clone() };
        let pruned = self.add_back_owned_items(&merged, pruned, managers)?;
        let pruned = match self.convert(&pruned, version) {
            Ok(converted) => converted,
            Err(ConversionError::MissingVersion) => merged.clone(),
            Err(ConversionError::Failed(message)) => {
                return Err(format!("failed to convert pruned object to last applied version: {message}"));
            }
        };
        // Add back dangling items: fields that were removed only because their parent was.
        let lost = fields_of(&merged.object, ty)
            .with_named_fields(ty)
            .difference(&fields_of(&pruned.object, ty).with_named_fields(ty));
        let result = remove(&merged.object, &lost.intersection(&last_fields), ty);
        let result = Versioned { object: Cow::Owned(result), version: merged.version.clone() };
        match self.convert(&result, self.version) {
            Ok(converted) => Ok(converted.object.into_owned()),
            Err(ConversionError::MissingVersion) => Err(format!("no corresponding type for {}", self.version)),
            Err(ConversionError::Failed(message)) => Err(message),
        }
    }

    /// Restores the pruned fields that some manager still owns, one API version at a time.
    fn add_back_owned_items<'o>(
        &self,
        merged: &Versioned<'o>,
        pruned: Versioned<'o>,
        managers: &Managers,
    ) -> Result<Versioned<'o>, String> {
        let mut owned: BTreeMap<&str, FieldSet> = BTreeMap::new();
        for (_, managed) in managers.iter() {
            let set = owned.entry(&managed.api_version).or_default();
            *set = std::mem::take(set).into_union(managed.fields.clone());
        }
        let mut merged = merged.clone();
        let mut pruned = pruned;
        let first = merged.version.to_string();
        let first_owned = owned.remove(first.as_str()).map(|set| (first.as_str(), set));
        for (version, owned) in first_owned.into_iter().chain(owned) {
            let failed = |role: &str, message: String| {
                format!("failed add back owned items: failed to convert {role} object at version {version}: {message}")
            };
            merged = match self.convert(&merged, version) {
                Ok(converted) => converted,
                Err(ConversionError::MissingVersion) => continue,
                Err(ConversionError::Failed(message)) => return Err(failed("merged", message)),
            };
            pruned = match self.convert(&pruned, version) {
                Ok(converted) => converted,
                Err(ConversionError::MissingVersion) => continue,
                Err(ConversionError::Failed(message)) => return Err(failed("pruned", message)),
            };
            let Some(ty) = self.versions.type_of(version) else { continue };
            let present = fields_of(&merged.object, ty).with_named_fields(ty);
            let kept = fields_of(&pruned.object, ty).with_named_fields(ty).into_union(owned.with_named_fields(ty));
            let object = remove(&merged.object, &present.difference(&kept), ty);
            pruned = Versioned { object: Cow::Owned(object), version: merged.version.clone() };
        }
        Ok(pruned)
    }
}

/// The changed fields in one API version.
struct Change {
    /// Modified or added fields.
    set: FieldSet,
    removed: FieldSet,
}

impl Change {
    fn new(Comparison { removed, modified, added }: Comparison) -> Self {
        Change { set: modified.into_union(added), removed }
    }
}

/// A per-version cache of the changes between two objects.
struct Changes<'a> {
    updater: &'a Updater<'a>,
    live: &'a Map,
    new: &'a Map,
    /// The changes in the request's version.
    own: Change,
    by_version: BTreeMap<String, Option<Change>>,
}

impl Changes<'_> {
    /// Returns the changes in `version`, or `None` if that version no longer exists.
    fn in_version(&mut self, version: &str) -> Result<Option<&Change>, String> {
        if version == self.updater.version {
            return Ok(Some(&self.own));
        }
        if !self.by_version.contains_key(version) {
            let change = self.compare(version)?;
            self.by_version.insert(version.to_owned(), change);
        }
        Ok(self.by_version.get(version).and_then(Option::as_ref))
    }

    fn compare(&self, version: &str) -> Result<Option<Change>, String> {
        let updater = self.updater;
        let Some(ty) = updater.versions.type_of(version) else { return Ok(None) };
        let mut converted = Vec::with_capacity(2);
        for (role, object) in [("old", self.live), ("new", self.new)] {
            match updater.convert(&updater.versioned(object), version) {
                Ok(object) => converted.push(object),
                Err(ConversionError::MissingVersion) => return Ok(None),
                Err(ConversionError::Failed(message)) => {
                    return Err(format!("failed to convert {role} object: {message}"));
                }
            }
        }
        let [live, new] = converted.as_slice() else { return Ok(None) };
        let comparison = Comparison::of(&live.object, &new.object, ty);
        Ok(Some(Change::new(comparison.excluding(updater.reset(version)))))
    }
}

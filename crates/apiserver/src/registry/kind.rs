//! The description of a registered kind and its versions.

use std::sync::Arc;

use super::{Connect, Schema, Strategy};

/// One kind, in all its versions.
#[derive(Clone, Debug)]
pub struct Kind {
    /// API group; empty for the core group.
    pub group: String,
    /// The kind, such as `ConfigMap`.
    pub kind: String,
    /// The list kind, such as `ConfigMapList`.
    pub list_kind: String,
    /// The plural resource name, such as `configmaps`.
    pub plural: String,
    /// The singular resource name, such as `configmap`.
    pub singular: String,
    /// Short names, such as `cm`.
    pub short_names: Vec<String>,
    /// Categories, such as `all`.
    pub categories: Vec<String>,
    /// Whether objects are namespaced.
    pub namespaced: bool,
    /// Whether a CRD defines this kind. If so, list items include `apiVersion` and `kind`, strategic merge patch is
    /// rejected (415), and updates require a resourceVersion.
    pub custom: bool,
    /// The versions, in the order in which discovery lists them.
    pub versions: Vec<Version>,
    /// The kind-specific behavior.
    pub strategy: Arc<dyn Strategy>,
    /// The storage resource, if it differs from `plural` and `group`. For example, `events.k8s.io` Events are stored as
    /// core Events.
    pub stored_as: Option<allotment_store::Resource>,
    /// The create handler of a virtual kind, such as a review.
    pub connect: Option<Arc<dyn Connect>>,
}

/// One version of a kind.
#[derive(Clone, Debug)]
pub struct Version {
    /// The version name, such as `v1`.
    pub name: String,
    /// Whether it is served.
    pub served: bool,
    /// Whether this is the storage version.
    pub storage: bool,
    /// The warning returned on every request, if the version is deprecated.
    pub deprecation_warning: Option<String>,
    /// The columns that `kubectl get` prints.
    pub columns: Vec<Column>,
    /// The enabled subresources.
    pub subresources: Subresources,
    /// Verbs of the resource, in the order in which discovery lists them.
    pub verbs: &'static [&'static str],
    /// The schema of its objects.
    pub schema: Arc<dyn Schema>,
    /// Fields that field selectors may name besides `metadata.name` and `metadata.namespace`, as dotted
    /// paths without a leading dot: `type`, `involvedObject.name`, `spec.color`.
    pub selectable_fields: Vec<String>,
}

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The heading.
    pub name: String,
    /// The OpenAPI type: `string`, `integer`, `number`, `boolean` or `date`.
    pub kind: String,
    /// An optional format, such as `name`.
    pub format: String,
    /// A human-readable description.
    pub description: String,
    /// Columns with a priority above 0 appear only in wide output.
    pub priority: i64,
    /// The JSONPath of the value, without braces, such as `.spec.version`. Unused if the strategy provides the cells.
    pub json_path: String,
}

/// The subresources of a version.
#[derive(Clone, Debug, Default)]
pub struct Subresources {
    /// Whether `/status` is enabled.
    pub status: bool,
    /// The field paths for `/scale`, if it is enabled.
    pub scale: Option<Scale>,
    /// Other subresources, such as `finalize`, `token` and `approval`.
    pub others: Vec<Subresource>,
}

/// The fields that back the scale subresource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scale {
    /// The JSONPath of the desired replica count.
    pub spec_replicas: String,
    /// The JSONPath of the observed replica count.
    pub status_replicas: String,
    /// The JSONPath of the label selector.
    pub label_selector: Option<String>,
}

/// A subresource that is neither status nor scale.
#[derive(Clone, Debug)]
pub struct Subresource {
    /// The name in the URL, such as `finalize`.
    pub name: &'static str,
    /// Its API group and version, if they differ from the parent's.
    pub group_version: Option<(&'static str, &'static str)>,
    /// Its kind, such as `Namespace` or `TokenRequest`.
    pub kind: &'static str,
    /// Its verbs, in the order in which discovery lists them.
    pub verbs: &'static [&'static str],
    /// A custom handler. If `None`, writes update the parent object through the strategy, with `Operation::Update {
    /// subresource, .. }`.
    pub connect: Option<Arc<dyn Connect>>,
}

impl Subresource {
    /// Returns whether this is a streaming subresource, such as `exec`.
    pub fn streams(&self) -> bool {
        self.connect.as_ref().is_some_and(|connect| connect.streams())
    }
}

impl Kind {
    /// Returns the resource under which objects are stored.
    pub fn resource(&self) -> allotment_store::Resource {
        self.stored_as.clone().unwrap_or_else(|| allotment_store::Resource::new(&self.plural, &self.group))
    }

    /// Returns the group of the storage resource, which validation errors report.
    pub(crate) fn storage_group(&self) -> &str {
        match &self.stored_as {
            Some(resource) => resource.as_str().split_once('.').map_or("", |(_, group)| group),
            None => &self.group,
        }
    }

    /// Returns whether any version is served.
    pub(crate) fn is_served(&self) -> bool {
        self.versions.iter().any(|version| version.served)
    }

    /// Returns the version `name` if it is served.
    pub fn served(&self, name: &str) -> Option<&Version> {
        self.versions.iter().find(|version| version.served && version.name == name)
    }
}

impl Version {
    /// Returns the `apiVersion` for this version in `group`.
    pub fn api_version(&self, group: &str) -> String {
        if group.is_empty() { self.name.clone() } else { [group, "/", self.name.as_str()].concat() }
    }
}

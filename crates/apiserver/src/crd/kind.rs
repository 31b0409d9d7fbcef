//! Converts a CRD into a [`Kind`] for the registry.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::gotext::go_quote;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::schema::{Interner, read_stored};
use allotment_pki::token_digest;
use allotment_store::Entry;
use base64::Engine;

use super::conversion::{self, ConversionWebhook, STORED_VERSION};
use super::schema::{CustomSchema, Source};
use super::spec::{self, VersionSpec};
use super::status::is_terminating;
use super::{rules, scale};
use crate::registry::{Column, Kind, Operation, Scale, Strategy, Subresources, Version, Warnings};

/// The strategy for custom resources.
#[derive(Debug)]
pub struct CustomStrategy {
    /// The `apiVersion` of each version that has the status subresource.
    with_status: Vec<String>,
    /// The `apiVersion` and field paths of each version that has the scale subresource.
    scales: Vec<(String, Scale)>,
    /// Whether the CRD is terminating. An object created now would outlive it.
    terminating: bool,
    webhook: Option<ConversionWebhook>,
    /// The storage version, if stored objects must record their version.
    recorded_version: Option<String>,
}

impl CustomStrategy {
    fn has_status_subresource(&self, object: &Map) -> bool {
        let api_version = spec::text(object, "apiVersion");
        self.with_status.iter().any(|version| version == api_version)
    }
}

impl Strategy for CustomStrategy {
    fn counts_generation(&self) -> bool {
        true
    }

    fn updates_unconditionally(&self) -> bool {
        false
    }

    fn takes_new(&self) -> bool {
        !self.terminating
    }

    fn conversion_webhook(&self) -> Option<&ConversionWebhook> {
        self.webhook.as_ref()
    }

    fn stores_other_form(&self) -> bool {
        self.recorded_version.is_some()
    }

    /// Records the version. With a conversion webhook, the object stays in the version that it has.
    fn to_stored(&self, object: &mut Map) {
        let own = self.webhook.as_ref().and_then(|_| spec::text(object, "apiVersion").rsplit('/').next());
        if let Some(version) = own.or(self.recorded_version.as_deref()).map(str::to_owned) {
            object.insert(STORED_VERSION, version);
        }
    }

    fn to_shown(&self, object: &mut Map) {
        object.remove(STORED_VERSION);
    }

    /// Warns about new finalizers that are not domain-qualified.
    fn warnings(&self, operation: Operation<'_>, object: &Map) -> Warnings {
        let old = match operation {
            Operation::Create => None,
            Operation::Update { old, .. } => Some(spec::list(spec::map(old, "metadata"), "finalizers")),
        };
        let old: BTreeSet<&str> = old.unwrap_or_default().iter().filter_map(Value::as_str).collect();
        let added = spec::strings(spec::map(object, "metadata"), "finalizers")
            .filter(|name| !name.contains('/') && !old.contains(name));
        added
            .map(|name| {
                format!(
                    "metadata.finalizers: {}: prefer a domain-qualified finalizer name to avoid accidental conflicts \
                     with other finalizer writers",
                    go_quote(name)
                )
            })
            .collect()
    }

    fn validate(&self, operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        let api_version = spec::text(object, "apiVersion");
        let Some((_, scale)) = self.scales.iter().find(|(version, _)| version == api_version) else {
            return Vec::new();
        };
        scale::check(scale, matches!(operation, Operation::Update { subresource: "status", .. }), object)
    }

    fn prepare(&self, operation: Operation<'_>, object: &mut Map) {
        // A schema can preserve unknown fields, but only `to_stored` may set this one.
        object.remove(STORED_VERSION);
        if !self.has_status_subresource(object) {
            return;
        }
        let old = match operation {
            Operation::Create => None,
            Operation::Update { old, subresource: "" } => old.get("status"),
            Operation::Update { .. } => return,
        };
        match old {
            Some(status) => object.insert("status", status.clone()),
            None => object.remove("status"),
        };
    }
}

/// Verbs of custom resources, in the order in which discovery lists them.
const VERBS: &[&str] = &["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"];

/// Builds the [`Kind`] that a CRD defines, using its accepted names. `interner` deduplicates schemas, and `stored` is
/// the CRD's store entry.
///
/// # Errors
/// A schema or the storage version is missing. This cannot happen for a CRD that passed validation.
pub(crate) fn kind_from_crd(
    crd: &Map,
    stored: Option<&Arc<Entry>>,
    interner: &Interner,
) -> Result<Kind, Vec<FieldError>> {
    let mut versions = Vec::new();
    for (index, version) in spec::versions(crd).enumerate() {
        let path = Path::new("spec").child("versions").index(index).child("schema").child("openAPIV3Schema");
        let schema = match version.schema() {
            Some(schema) => read_stored(schema),
            None => return Err(vec![FieldError::required(&path, "")]),
        };
        versions.push((version, interner.intern(schema)));
    }
    let storage = versions.iter().find(|(version, _)| version.is_storage()).map(|(_, schema)| Arc::clone(schema));
    let Some(storage) = storage else {
        let path = Path::new("spec").child("versions");
        return Err(vec![FieldError::required(&path, "must have one version marked as storage version")]);
    };
    // Stored objects may come from an older schema, or from another version with different defaults.
    let generation = spec::map(crd, "metadata").get("generation").and_then(Value::as_i64).unwrap_or(1);
    // With the status subresource, a create drops `status` after defaulting, so reads must restore its default.
    let drops_default = versions.iter().any(|(version, _)| version.has_status())
        && storage.property("status").is_some_and(|status| status.default.is_some());
    let changed = generation > 1 || drops_default || versions.iter().any(|(_, own)| !Arc::ptr_eq(own, &storage));
    let webhook = ConversionWebhook::of(crd);
    let storage_version = conversion::storage_version(crd);
    // A CRD without a webhook may get one later, which then needs the version of each object.
    let has_moved = generation > 1 && storage_version != conversion::original_version(crd);
    let recorded_version = (webhook.is_some() || has_moved).then(|| storage_version.to_owned());
    versions.sort_by(|(left, _), (right, _)| compare_versions(left.name(), right.name()));
    let names = accepted_names(crd);
    let list = |name: &str| spec::strings(names, name).map(str::to_owned).collect();
    let group = spec::group(crd);
    let with_status = versions.iter().filter(|(version, _)| version.has_status());
    let with_status = with_status.map(|(version, _)| format!("{group}/{}", version.name())).collect();
    let scales = versions.iter().filter_map(|(version, _)| Some((*version, scale_of(*version)?)));
    let scales = scales.map(|(version, scale)| (format!("{group}/{}", version.name()), scale)).collect();
    Ok(Kind {
        group: group.to_owned(),
        kind: spec::text(names, "kind").to_owned(),
        list_kind: spec::text(names, "listKind").to_owned(),
        plural: spec::text(names, "plural").to_owned(),
        singular: spec::text(names, "singular").to_owned(),
        short_names: list("shortNames"),
        categories: list("categories"),
        namespaced: spec::text(spec::of(crd), "scope") == "Namespaced",
        custom: true,
        versions: versions
            .into_iter()
            .map(|(version, own)| {
                let source = source(stored, version);
                let rules = version.schema().and_then(|written| rules::shared(written, &own, &source.name));
                let storage = Arc::clone(if webhook.is_some() { &own } else { &storage });
                let schema = CustomSchema { own, storage, rules, changed, source, defaults: Default::default() };
                build_version(crd, version, schema)
            })
            .collect(),
        strategy: Arc::new(CustomStrategy {
            with_status,
            scales,
            terminating: is_terminating(crd),
            webhook,
            recorded_version,
        }),
        stored_as: None,
        connect: None,
    })
}

/// Returns the accepted names, or the requested names if none are accepted yet.
fn accepted_names(crd: &Map) -> &Map {
    let accepted = spec::map(spec::map(crd, "status"), "acceptedNames");
    if spec::text(accepted, "kind").is_empty() { spec::names(crd) } else { accepted }
}

fn scale_of(version: VersionSpec<'_>) -> Option<Scale> {
    version.subresource("scale").map(|scale| Scale {
        spec_replicas: spec::text(scale, "specReplicasPath").to_owned(),
        status_replicas: spec::text(scale, "statusReplicasPath").to_owned(),
        label_selector: Some(spec::text(scale, "labelSelectorPath")).filter(|path| !path.is_empty()).map(str::to_owned),
    })
}

fn build_version(crd: &Map, version: VersionSpec<'_>, schema: CustomSchema) -> Version {
    let scale = scale_of(version);
    let selectable = spec::list(version.0, "selectableFields").iter().filter_map(Value::as_object);
    Version {
        name: version.name().to_owned(),
        served: version.flag("served"),
        storage: version.is_storage(),
        deprecation_warning: deprecation_warning(crd, version),
        columns: columns(version),
        subresources: Subresources { status: version.has_status(), scale, others: Vec::new() },
        verbs: VERBS,
        schema: Arc::new(schema),
        selectable_fields: selectable
            .map(|field| spec::text(field, "jsonPath").trim_start_matches('.').to_owned())
            .collect(),
    }
}

fn source(stored: Option<&Arc<Entry>>, version: VersionSpec<'_>) -> Source {
    let digest = token_digest(&version.schema().map(Value::to_vec).unwrap_or_default());
    let name = base64::engine::general_purpose::STANDARD.encode(digest);
    Source { crd: stored.map(Arc::clone), version: version.name().into(), name: name.into() }
}

fn deprecation_warning(crd: &Map, version: VersionSpec<'_>) -> Option<String> {
    if !version.flag("deprecated") {
        return None;
    }
    let declared = version.0.get("deprecationWarning").and_then(Value::as_str);
    Some(declared.map_or_else(
        || {
            let kind = spec::text(spec::names(crd), "kind");
            let group = spec::group(crd);
            let is_replacement = |other: &VersionSpec<'_>| other.flag("served") && !other.flag("deprecated");
            let newest = spec::versions(crd)
                .filter(is_replacement)
                .map(VersionSpec::name)
                .filter(|other| compare_versions(other, version.name()) == Ordering::Less)
                .min_by(|left, right| compare_versions(left, right));
            let hint = newest.map(|name| format!("; use {group}/{name} {kind}")).unwrap_or_default();
            format!("{group}/{} {kind} is deprecated{hint}", version.name())
        },
        str::to_owned,
    ))
}

const NAME_DESCRIPTION: &str = "Name must be unique within a namespace. Is required when creating resources, although \
    some resources may allow a client to request the generation of an appropriate name automatically. Name is primarily \
    intended for creation idempotence and configuration definition. Cannot be updated. More info: \
    https://kubernetes.io/docs/concepts/overview/working-with-objects/names#names";

const AGE_DESCRIPTION: &str = "CreationTimestamp is a timestamp representing the server time when this object was \
    created. It is not guaranteed to be set in happens-before order across separate operations. Clients may not set this \
    value. It is represented in RFC3339 form and is in UTC.\n\nPopulated by the system. Read-only. Null for lists. More \
    info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#metadata";

/// Returns the Name column and the version's printer columns, which default to Age.
fn columns(version: VersionSpec<'_>) -> Vec<Column> {
    let column = |name: &str, kind: &str, format: &str, description: String, priority: i64, json_path: &str| Column {
        name: name.to_owned(),
        kind: kind.to_owned(),
        format: format.to_owned(),
        description,
        priority,
        json_path: json_path.to_owned(),
    };
    let mut columns = vec![column("Name", "string", "name", NAME_DESCRIPTION.to_owned(), 0, ".metadata.name")];
    for declared in spec::list(version.0, "additionalPrinterColumns").iter().filter_map(Value::as_object) {
        let json_path = spec::text(declared, "jsonPath");
        let description = match spec::text(declared, "description") {
            "" => format!("Custom resource definition column (in JSONPath format): {json_path}"),
            text => text.to_owned(),
        };
        let priority = declared.get("priority").and_then(Value::as_i64).unwrap_or(0);
        let name = spec::text(declared, "name");
        let kind = spec::text(declared, "type");
        columns.push(column(name, kind, spec::text(declared, "format"), description, priority, json_path));
    }
    if columns.len() == 1 {
        columns.push(column("Age", "date", "", AGE_DESCRIPTION.to_owned(), 0, ".metadata.creationTimestamp"));
    }
    columns
}

/// Orders versions by priority: `v2`, `v1`, `v1beta2`, `v1beta1`, `v1alpha1`, then other names alphabetically.
fn compare_versions(left: &str, right: &str) -> Ordering {
    match (stability(left), stability(right)) {
        (Some(left), Some(right)) => Reverse(left).cmp(&Reverse(right)),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => left.cmp(right),
    }
}

/// Parses a Kubernetes-style version into its stage (2 is GA), major and minor number.
fn stability(name: &str) -> Option<(u8, u32, u32)> {
    let number =
        |text: &str| text.parse::<u32>().ok().filter(|_| text.starts_with(|first| ('1'..='9').contains(&first)));
    let rest = name.strip_prefix('v')?;
    for (word, stage) in [("alpha", 0), ("beta", 1)] {
        if let Some((major, minor)) = rest.split_once(word) {
            return Some((stage, number(major)?, number(minor)?));
        }
    }
    Some((2, number(rest)?, 0))
}

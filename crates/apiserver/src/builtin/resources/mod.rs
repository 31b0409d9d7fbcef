//! Registration of the built-in resources. The submodules list them.

mod access;
mod base;
pub(super) mod earlier;
mod infrastructure;
mod reviews;
mod workloads;

use std::sync::Arc;

use allotment_store::Resource;

use crate::builtin::Minor;
use crate::builtin::print::columns;
use crate::builtin::rules::Rules;
use crate::builtin::types::schema::TypeSchema;
use crate::registry::{Connect, Kind, Scale, Strategy, Subresources, Version};

const ALL_VERBS: &[&str] = &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];

/// Returns the built-in kinds, from which a registry is built.
pub fn kinds() -> Vec<Arc<Kind>> {
    let resources = base::resources()
        .into_iter()
        .chain(access::resources())
        .chain(workloads::resources())
        .chain(infrastructure::resources())
        .chain(reviews::resources());
    resources.map(|resource| Arc::new(resource.into_kind())).collect()
}

/// The settings that vary between built-in resources.
struct ResourceSpec {
    group: &'static str,
    version: &'static str,
    deprecated: Option<&'static str>,
    message: &'static str,
    plural: &'static str,
    namespaced: bool,
    strategy: Arc<dyn Strategy>,
    short_names: &'static [&'static str],
    categories: &'static [&'static str],
    verbs: &'static [&'static str],
    subresources: Subresources,
    selectable: &'static [&'static str],
    stored_as: Option<Resource>,
    connect: Option<Arc<dyn Connect>>,
}

/// Returns a namespaced `v1` resource that supports all verbs.
fn resource(group: &'static str, message: &'static str, plural: &'static str, strategy: impl Strategy) -> ResourceSpec {
    ResourceSpec {
        group,
        version: "v1",
        deprecated: None,
        message,
        plural,
        namespaced: true,
        strategy: Arc::new(strategy),
        short_names: &[],
        categories: &[],
        verbs: ALL_VERBS,
        subresources: Subresources::default(),
        selectable: &[],
        stored_as: None,
        connect: None,
    }
}

/// Returns a resource whose strategy is declared as [`Rules`].
fn with_rules(group: &'static str, plural: &'static str, rules: Rules) -> ResourceSpec {
    resource(group, rules.message, plural, rules)
}

/// Enables only the `/status` subresource.
fn status() -> Subresources {
    Subresources { status: true, ..Subresources::default() }
}

/// Enables `/status`, and `/scale` backed by `spec.replicas`.
fn status_and_scale() -> Subresources {
    let scale = Scale {
        spec_replicas: ".spec.replicas".to_owned(),
        status_replicas: ".status.replicas".to_owned(),
        label_selector: Some(".spec.selector".to_owned()),
    };
    Subresources { status: true, scale: Some(scale), ..Subresources::default() }
}

impl ResourceSpec {
    fn into_kind(self) -> Kind {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let kind = self.message.rsplit('.').next().unwrap_or_default();
        let version = Version {
            name: self.version.to_owned(),
            served: true,
            storage: true,
            deprecation_warning: self.deprecated.map(str::to_owned),
            columns: columns::for_resource(self.plural, self.group),
            subresources: self.subresources,
            verbs: self.verbs,
            schema: Arc::new(TypeSchema::new(self.message, Minor::NEWEST)),
            selectable_fields: owned(self.selectable),
        };
        Kind {
            group: self.group.to_owned(),
            kind: kind.to_owned(),
            list_kind: format!("{kind}List"),
            plural: self.plural.to_owned(),
            singular: kind.to_lowercase(),
            short_names: owned(self.short_names),
            categories: owned(self.categories),
            namespaced: self.namespaced,
            custom: false,
            versions: vec![version],
            strategy: self.strategy,
            stored_as: self.stored_as,
            connect: self.connect,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtin::types;

    #[test]
    fn resources_have_types_and_matching_columns() {
        for kind in kinds() {
            let version = &kind.versions[0];
            let message = types::message_for_kind(&version.api_version(&kind.group), &kind.kind);
            assert!(message.is_some(), "{} of {}", kind.kind, kind.group);
            let mut object = allotment_machinery::json::Map::new();
            version.schema.decode(&mut object).expect("an empty object decodes as any kind");
            if let Some(cells) = kind.strategy.cells(&object, jiff::Timestamp::UNIX_EPOCH) {
                assert_eq!(cells.len(), version.columns.len(), "{}", kind.kind);
            }
        }
    }
}

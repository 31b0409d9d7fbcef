//! The kinds whose objects a backup takes from an external API server.

use allotment_api::placement::ShootCertificate;
use allotment_core::crds::EmbeddedCrd;
use allotment_fields::Fields as _;
use allotment_store::Resource;
use kube::api::{ApiResource, GroupVersionKind};

use crate::areas::Area;

/// The resources that a restore creates last, in this order. Each follows those whose UIDs are in its spec.
const DEPENDENTS: [&str; 4] = ["clusterrequests", "clusters", "clusterrequestgrants", "accessrequests"];

/// The platform's own kinds.
pub(crate) struct Kinds(Vec<Area>);

impl Kinds {
    pub(crate) fn of(areas: &[Area]) -> Self {
        Kinds(areas.to_vec())
    }

    /// Returns the kinds in the order of their creation.
    pub(super) fn list(&self) -> Vec<ApiResource> {
        let all = self.0.iter().flat_map(Area::crds).map(resource_of);
        // A request for a certificate lasts minutes, and must not be answered again.
        let mut kinds: Vec<ApiResource> = all.filter(|kind| kind.plural != ShootCertificate::RESOURCE).collect();
        kinds.sort_by_key(|kind| DEPENDENTS.iter().position(|plural| *plural == kind.plural));
        kinds
    }

    /// Returns the ConfigMaps in the system namespace that keep deleted default objects from being created again.
    pub(super) fn markers(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().filter_map(|area| area.defaults).map(|defaults| defaults.marker)
    }

    pub(super) fn has(&self, area: &Area) -> bool {
        self.0.iter().any(|own| own.name == area.name)
    }
}

fn resource_of(crd: EmbeddedCrd) -> ApiResource {
    let (plural, group) = crd.plural_and_group();
    let (_, kind) = crd.group_and_kind();
    let definition = crd.parse();
    let stored = definition.list("spec.versions").iter().find(|version| version.flag("storage"));
    let version = stored.map_or("", |version| version.text("name"));
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural)
}

/// Returns the name under which the store has the objects of a resource.
pub(super) fn stored_name(resource: &ApiResource) -> Resource {
    Resource::new(&resource.plural, &resource.group)
}

//! Footprints: estimates of the memory that stored objects occupy in a server.

use std::collections::BTreeMap;

use crate::{EVENT_COST, Entry, Resource, Revision, Tenant, Usage};

/// The API groups whose objects an API server also keeps in parsed form.
const PARSED_GROUPS: [&str; 3] = ["rbac.authorization.k8s.io", "apiextensions.k8s.io", "admissionregistration.k8s.io"];
/// How many times the JSON of such an object counts.
const PARSED_FACTOR: u64 = 8;

/// A set of objects whose footprint the store tracks.
#[derive(Clone, Copy, Debug)]
pub enum Part<'a> {
    /// The objects of all tenants, less `template` bytes for each tenant that shares the memory of a template.
    All {
        template: u64,
    },
    Tenant(&'a Tenant),
    /// A tenant's objects with this [`crate::Key::prefix`].
    Prefix(&'a Tenant, &'a str),
    /// The objects in a namespace of the platform. The empty name selects its cluster-scoped objects.
    PlatformNamespace(&'a str),
}

impl Usage {
    /// Returns the footprint of this much data of one resource, in bytes.
    pub fn footprint(self, resource: &Resource) -> u64 {
        let is_parsed = resource.as_str().split_once('.').is_some_and(|(_, group)| PARSED_GROUPS.contains(&group));
        self.bytes * if is_parsed { PARSED_FACTOR } else { 1 } + self.objects * EVENT_COST as u64
    }
}

/// The old and the new object of a key. Either may be missing.
pub(crate) type Replacement<'a> = (Option<&'a Entry>, Option<&'a Entry>);

/// The footprints of all tenants. They are derived from the objects and never stored.
#[derive(Debug, Default)]
pub(crate) struct Footprints {
    total: u64,
    /// The number of tenants that are neither copies nor hidden.
    with_template: u64,
    tenants: BTreeMap<Tenant, TenantFootprint>,
}

#[derive(Debug, Default)]
struct TenantFootprint {
    total: u64,
    /// In a copy, the revision of the base's last object.
    base: Option<Revision>,
    by_prefix: BTreeMap<Box<str>, u64>,
    /// Empty for logical clusters.
    by_namespace: BTreeMap<Box<str>, u64>,
}

impl TenantFootprint {
    fn of(&self, entry: &Entry) -> u64 {
        match self.base.is_some_and(|base| entry.revision <= base) {
            true => entry.inherited_footprint(),
            false => entry.usage().footprint(&entry.resource),
        }
    }
}

impl Entry {
    /// Returns the footprint of a base's object in each copy. A copy shares the object and its parsed form, but has its
    /// own indexes, which hold the subjects of bindings.
    pub fn inherited_footprint(&self) -> u64 {
        let is_binding = self.resource.as_str().ends_with("bindings.rbac.authorization.k8s.io");
        EVENT_COST as u64 + if is_binding { self.usage().bytes } else { 0 }
    }
}

impl Footprints {
    /// Records that an empty tenant is a copy of a base whose last object has this revision.
    pub(crate) fn add_copy(&mut self, tenant: &Tenant, base: Revision) {
        self.tenants.insert(tenant.clone(), TenantFootprint { base: Some(base), ..TenantFootprint::default() });
    }

    pub(crate) fn of(&self, part: Part<'_>) -> u64 {
        let found = match part {
            Part::All { template } => Some(self.total.saturating_sub(template * self.with_template)),
            Part::Tenant(tenant) => self.tenants.get(tenant).map(|tenant| tenant.total),
            Part::Prefix(tenant, prefix) => self.tenants.get(tenant).and_then(|it| it.by_prefix.get(prefix).copied()),
            Part::PlatformNamespace(name) => {
                self.tenants.get(&Tenant::platform()).and_then(|it| it.by_namespace.get(name).copied())
            }
        };
        found.unwrap_or_default()
    }

    pub(crate) fn namespaces(&self) -> Vec<(String, u64)> {
        let sizes = self.tenants.get(&Tenant::platform()).into_iter().flat_map(|platform| &platform.by_namespace);
        sizes.filter(|(name, _)| !name.is_empty()).map(|(name, size)| (name.to_string(), *size)).collect()
    }

    pub(crate) fn replace(&mut self, tenant: &Tenant, replacements: &[Replacement<'_>]) {
        if replacements.iter().all(|(old, new)| old.or(*new).is_none()) {
            return;
        }
        let own = self.tenants.entry(tenant.clone()).or_insert_with(|| {
            self.with_template += u64::from(!tenant.is_hidden());
            TenantFootprint::default()
        });
        for &(old, new) in replacements {
            let Some(entry) = new.or(old) else { continue };
            let [freed, added] = [old, new].map(|entry| entry.map_or(0, |entry| own.of(entry)));
            let adjust = |sizes: &mut BTreeMap<Box<str>, u64>, key: &str| match sizes.get_mut(key) {
                Some(size) if *size + added > freed => *size = *size + added - freed,
                Some(_) => drop(sizes.remove(key)),
                None => drop(sizes.insert(key.into(), added)),
            };
            self.total = self.total + added - freed;
            own.total = own.total + added - freed;
            if let Some(prefix) = crate::usage::prefix(&entry.namespace, &entry.name) {
                adjust(&mut own.by_prefix, prefix);
            }
            if tenant.is_platform() {
                adjust(&mut own.by_namespace, &entry.namespace);
            }
        }
    }

    pub(crate) fn drop_tenant(&mut self, tenant: &Tenant) {
        let Some(dropped) = self.tenants.remove(tenant) else { return };
        self.total -= dropped.total;
        self.with_template -= u64::from(!tenant.is_hidden() && dropped.base.is_none());
    }
}

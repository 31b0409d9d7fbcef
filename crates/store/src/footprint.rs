//! Footprints: estimates of the memory that stored objects occupy in a server.

use std::collections::BTreeMap;

use crate::{EVENT_COST, Entry, Resource, Tenant, Usage};

/// The API groups whose objects an API server also keeps in parsed form.
const PARSED_GROUPS: [&str; 3] = ["rbac.authorization.k8s.io", "apiextensions.k8s.io", "admissionregistration.k8s.io"];
/// How many times the JSON of such an object counts.
const PARSED_FACTOR: u64 = 8;

/// A set of objects whose footprint the store tracks.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum Part<'a> {
    /// The objects of all tenants, less `template` bytes for each tenant. Tenants share their template's memory.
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
    #[doc(hidden)]
    pub fn footprint(self, resource: &Resource) -> u64 {
        let is_parsed = resource.as_str().split_once('.').is_some_and(|(_, group)| PARSED_GROUPS.contains(&group));
        self.bytes * if is_parsed { PARSED_FACTOR } else { 1 } + self.objects * EVENT_COST as u64
    }
}

/// The footprints of all tenants. They are derived from the objects and never stored.
#[derive(Debug, Default)]
pub(crate) struct Footprints {
    total: u64,
    tenants: BTreeMap<Tenant, TenantFootprint>,
}

#[derive(Debug, Default)]
struct TenantFootprint {
    total: u64,
    by_prefix: BTreeMap<Box<str>, u64>,
    /// Empty for logical clusters.
    by_namespace: BTreeMap<Box<str>, u64>,
}

impl Footprints {
    pub(crate) fn of(&self, part: Part<'_>) -> u64 {
        let found = match part {
            Part::All { template } => Some(self.total.saturating_sub(template * self.tenants.len() as u64)),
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

    /// Records that `new` has replaced `old`. Both have the same key, and either may be missing.
    pub(crate) fn replace(&mut self, tenant: &Tenant, old: Option<&Entry>, new: Option<&Entry>) {
        let Some(entry) = new.or(old) else { return };
        let [freed, added] = [old, new].map(|entry| entry.map_or(0, |entry| entry.usage().footprint(&entry.resource)));
        let adjust = |sizes: &mut BTreeMap<Box<str>, u64>, key: &str| match sizes.get_mut(key) {
            Some(size) if *size + added > freed => *size = *size + added - freed,
            Some(_) => drop(sizes.remove(key)),
            None => drop(sizes.insert(key.into(), added)),
        };
        self.total = self.total + added - freed;
        let own = self.tenants.entry(tenant.clone()).or_default();
        own.total = own.total + added - freed;
        if let Some(prefix) = crate::usage::prefix(&entry.namespace, &entry.name) {
            adjust(&mut own.by_prefix, prefix);
        }
        if tenant.is_platform() {
            adjust(&mut own.by_namespace, &entry.namespace);
        }
    }

    pub(crate) fn drop_tenant(&mut self, tenant: &Tenant) {
        self.total -= self.tenants.remove(tenant).map_or(0, |tenant| tenant.total);
    }
}

//! Bases: tenants that serve as the template of other tenants, their copies
//! (docs/adr/backups-and-snapshots.md#snapshot-storage).
//!
//! A base is written object by object, so it has no size limit, and it is encrypted and exported like any tenant. Its
//! objects can only be created, and while it has copies, it can neither grow nor be dropped. A write that
//! breaks one of these rules fails with [`StoreError::Conflict`].

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::history::SharedTemplate;
use crate::key::{BASE_PREFIX, is_base};
use crate::objects::{Objects, name_of};
use crate::shared::Proposal;
use crate::state::{KeySpace, State};
use crate::{Entry, Expect, Origin, Resource, Revision, StoreError, Tenant};

impl KeySpace {
    fn holds(&self, entry: &Arc<Entry>) -> bool {
        let found = self.collections.get(&entry.resource).and_then(|all| all.objects.get(name_of(entry)));
        found.is_some_and(|found| Arc::ptr_eq(found, entry))
    }
}

impl State {
    /// Returns a stored template, or the objects of the base that `id` names.
    pub(crate) fn template(&self, id: &str) -> Option<Arc<SharedTemplate>> {
        if !is_base(id) {
            return self.templates.get(id).cloned();
        }
        let base = self.spaces.get(id)?;
        let entries = || base.collections.values().flat_map(|all| all.objects.iter_from(0)).cloned().collect();
        Some(base.as_template.get_or_init(|| Arc::new(SharedTemplate::from_entries(id.to_owned(), entries()))).clone())
    }

    pub(crate) fn origin(&self, tenant: &Tenant) -> Option<Origin> {
        let origin = self.spaces.get(tenant)?.origin.as_ref().filter(|origin| !origin.entries.is_empty())?;
        Some(match is_base(&origin.id) {
            true => Origin::Base(self.tenant(&origin.id), origin.revision),
            false => Origin::Template(origin.usage),
        })
    }

    pub(crate) fn template_revision(&self, tenant: &Tenant) -> Option<Revision> {
        Some(self.spaces.get(tenant)?.origin.as_ref()?.revision)
    }

    /// Records what an empty tenant is created from.
    pub(crate) fn set_origin(&mut self, tenant: &Tenant, template: &Arc<SharedTemplate>) {
        self.space(tenant).origin = Some(template.clone());
        if let Some(base) = self.spaces.get_mut(template.id.as_str()).filter(|_| is_base(&template.id)) {
            base.copies += 1;
            self.footprints.add_copy(tenant, template.revision);
        }
    }

    /// Finds each tenant's template by the objects that they share, because a snapshot file names only bases.
    pub(crate) fn infer_origins(&mut self) {
        for space in self.spaces.values_mut().filter(|space| space.origin.is_none()) {
            let mut templates = self.templates.values();
            space.origin = templates.find(|template| template.entries.iter().any(|entry| space.holds(entry))).cloned();
        }
    }

    /// Returns a collection of a copy's base.
    pub(crate) fn base_objects(&self, copy: &Tenant, resource: &Resource) -> Option<&Objects> {
        self.spaces.get(copy)?.base()?.objects(resource)
    }

    pub(crate) fn bases(&self) -> Vec<Tenant> {
        let tenants = self.spaces.range(Tenant::logical(BASE_PREFIX)..).map(|(tenant, _)| tenant);
        tenants.take_while(|tenant| tenant.is_base()).cloned().collect()
    }

    pub(crate) fn bases_of_copies(&self) -> BTreeMap<Tenant, Arc<SharedTemplate>> {
        self.spaces.iter().filter_map(|(tenant, space)| Some((tenant.clone(), space.base()?.clone()))).collect()
    }

    /// Rejects a write that breaks the rules of bases.
    pub(crate) fn check_bases(&self, proposal: &Proposal) -> Result<(), StoreError> {
        let has_copies = |base: &Tenant| self.spaces.get(base).is_some_and(|space| space.copies > 0);
        let is_rejected = match proposal {
            Proposal::Put { key, expect, .. } => {
                key.tenant.is_base() && (*expect != Expect::Absent || has_copies(&key.tenant))
            }
            Proposal::Delete { key, .. } => key.tenant.is_base(),
            Proposal::DropTenant { tenant } => has_copies(tenant),
            Proposal::Instantiate { tenant, template } if is_base(&template.id) => {
                if !self.has_tenant(tenant) && !self.spaces.contains_key(template.id.as_str()) {
                    return Err(StoreError::NoTenant { tenant: Tenant::logical(&template.id) });
                }
                !tenant.as_str().starts_with(|first: char| first.is_ascii_alphanumeric())
            }
            Proposal::Instantiate { tenant, template } => tenant.is_base() && !template.entries.is_empty(),
        };
        if is_rejected { Err(StoreError::Conflict { current: None }) } else { Ok(()) }
    }
}

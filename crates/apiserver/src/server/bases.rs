//! Storage checks and shared kinds for bases, the hidden tenants that hold snapshots
//! (docs/adr/backups-and-snapshots.md#snapshot-storage).

use std::sync::Arc;

use allotment_cel::Dialect;
use allotment_store::{Entry, StoreError, Template, Tenant, Usage, Write};

use super::{ApiServer, Context, TenantConfig, TenantState};
use crate::auth::{AccessConfig, UserInfo};
use crate::builtin::Minor;
use crate::endpoints::ImportValidator;
use crate::shares::{Priority, RequestShare};

impl ApiServer {
    /// Checks that a base of `namespace` has room for these objects. `limit` covers all of its bases. `pending` is
    /// the footprint that other bases are about to add.
    ///
    /// # Errors
    /// A message that names the limit and the fix.
    #[doc(hidden)]
    pub fn check_base_storage(
        &self,
        namespace: &str,
        limit: Usage,
        entries: &[Arc<Entry>],
        pending: u64,
    ) -> Result<(), String> {
        let store = self.store();
        let added = entries.iter().fold(Usage::default(), |sum, entry| sum + entry.usage());
        let own = store.bases().into_iter().filter(|base| base.as_base().is_some_and(|(owner, _)| owner == namespace));
        let held = own.fold(Usage::default(), |sum, base| sum + store.usage(&base, &[]));
        for (unit, held, added, limit) in
            [("bytes", held.bytes, added.bytes, limit.bytes), ("objects", held.objects, added.objects, limit.objects)]
        {
            if held + added > limit {
                return Err(format!(
                    "exceeded quota: the snapshots of namespace {namespace} use {held} of their limit of {limit} {unit}, \
                     and this one adds {added}; delete snapshots and their copies, or ask an operator to raise \
                     --tenant-max-{unit}"
                ));
            }
        }
        // An object takes space in the log and in the store's next snapshot file.
        if store.disk_space().is_some_and(|space| space.available < space.reserved + 2 * (added.bytes + pending)) {
            return Err("the server's disk has no room for the snapshot; ask an operator to free space".to_owned());
        }
        self.check_base_share(
            namespace,
            entries.iter().map(|entry| entry.usage().footprint(&entry.resource)).sum(),
            pending,
        )
    }

    /// Returns a validator for the objects of a base of `namespace`, in the API of a Kubernetes version. The namespace
    /// takes turns with the clusters for the CPU, and the memory counts toward the share of `user`.
    #[doc(hidden)]
    pub fn import_validator(&self, namespace: &str, user: &UserInfo, version: &str) -> ImportValidator {
        // This tenant is never served, and has no key space.
        let config = TenantConfig {
            tenant: Tenant::base(namespace, "import"),
            version: version.to_owned(),
            server_url: String::new(),
            root_ca_pem: "".into(),
            access: AccessConfig::default(),
            template: Arc::new(Template::empty()),
        };
        let registry = Arc::new(self.registry_of(Minor::closest(version)));
        let state = Arc::new(TenantState::new(config, registry, Dialect::Kubernetes, self));
        let holder = self.find_holder(&Tenant::platform(), user.account(), None);
        let share = RequestShare::background(holder, Priority::Ordinary);
        ImportValidator::new(Context::background_with(self.clone(), state, share))
    }

    /// Gives the copies of a new base the kinds that `source` has compiled. Each pair is an object of the source and
    /// its counterpart in the base.
    #[doc(hidden)]
    pub fn share_kinds(&self, source: &TenantState, base: &Tenant, pairs: &[(Arc<Entry>, Arc<Entry>)]) {
        let last = pairs.iter().map(|(_, stored)| stored.revision).max().unwrap_or_default();
        let inherited = self.shared.bases.of_base(self.store().as_ref(), base.clone(), last);
        for (original, stored) in pairs {
            if let Some(kind) = source.compiled_kind(original) {
                inherited.share(stored, kind);
            }
        }
    }

    /// Drops a base and its parsed objects.
    ///
    /// # Errors
    /// [`StoreError::Conflict`] if the base has copies.
    #[doc(hidden)]
    pub async fn drop_base(&self, base: &Tenant) -> Result<(), StoreError> {
        self.store().commit(Write::DropTenant { tenant: base.clone() }).await?;
        self.shared.bases.prune(self.store().as_ref());
        Ok(())
    }
}

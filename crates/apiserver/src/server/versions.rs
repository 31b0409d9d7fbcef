//! Gives each tenant the built-in API of the Kubernetes version that it reports
//! (docs/adr/api-server.md#kubernetes-versions).

use std::collections::BTreeMap;
use std::sync::Mutex;

use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Key, Resource, TemplateEntry};
use allotment_store::{ListQuery, Scope, Tenant};

use super::{ApiServer, TenantConfig, TenantState};
use crate::builtin::Minor;
use crate::endpoints::api_error;
use crate::registry::{Kind, Operation, Registry};
use crate::status::ApiError;

/// The storage resource of the marker. It is in the core group, where no CRD can serve it.
const MARKER_RESOURCE: &str = "tenantsettings";
const MARKER_NAME: &str = "versioned-api";

/// The registries of the earlier versions that are in use. All tenants of a version share one.
pub(super) type EarlierRegistries = Mutex<BTreeMap<Minor, Registry>>;

/// Returns the object that marks a tenant whose API depends on its version. The tenants of Allotment 0.2 and earlier
/// lack it. They keep the newest API, because they may have stored any of its objects.
pub(crate) fn marker() -> Option<TemplateEntry> {
    let object = json!({"metadata": {"name": MARKER_NAME, "uid": "5c1d6f0e-7b0a-8c55-9d3e-0a0000007100"}});
    let resource = Resource::new(MARKER_RESOURCE, "");
    let body = Encoded::of(object.as_object()?)?;
    Some(TemplateEntry { resource, namespace: "".into(), name: MARKER_NAME.into(), body })
}

impl ApiServer {
    /// Returns the built-in kinds of a tenant whose key space exists.
    pub(super) async fn initial_registry(&self, config: &TenantConfig) -> Result<Registry, ApiError> {
        let minor = Minor::closest(&config.version);
        let tenant = config.tenant.clone();
        let resource = Resource::new(MARKER_RESOURCE, "");
        let key = Key { tenant, resource, namespace: "".into(), name: MARKER_NAME.into() };
        if self.store().get(&key).await.map_err(|error| api_error(&error))?.is_some() {
            return Ok(self.registry_of(minor));
        }
        if minor < Minor::NEWEST {
            tracing::warn!(
                tenant = config.tenant.as_str(),
                "this cluster reports Kubernetes {minor} but keeps the API of {}, because an earlier release \
                 created it; create a new cluster to get the API of {minor}",
                Minor::NEWEST
            );
        }
        Ok(self.registry_of(Minor::NEWEST))
    }

    /// Extends a tenant's API to that of `version`. It never removes anything, because objects may depend on it.
    pub(super) fn upgrade_registry(&self, tenant: &TenantState, version: &str) {
        let minor = Minor::closest(version);
        if minor > tenant.registry().minor() {
            tenant.set_builtin_kinds(&self.registry_of(minor));
        }
    }

    /// Describes the objects that the API of `version` would not serve, or would reject if they were created again.
    /// Returns `None` if this server does not have the tenant.
    pub async fn unserved_after_upgrade(&self, tenant: &Tenant, version: &str) -> Option<Vec<String>> {
        let current = self.tenant(tenant)?.registry();
        let target = self.registry_of(Minor::closest(version).max(current.minor()));
        let mut lines = Vec::new();
        // A CRD cannot have the name of a later built-in kind, so custom resources are not affected.
        for kind in current.kinds().filter(|kind| !kind.custom && kind.is_served()) {
            let later = target.kinds_of(&kind.group, &kind.plural).iter().find(|later| later.is_served());
            let scope = Scope { tenant: tenant.clone(), resource: kind.resource(), namespace: None };
            for entry in self.store().list(ListQuery { scope, at: None, after: None, limit: 0 }).await.ok()?.entries {
                let cause = match later {
                    Some(later) => find_new_error(kind, later, &entry.body()),
                    None => Some("its API is removed".to_owned()),
                };
                let name = format!("{}/{}", entry.namespace, entry.name);
                lines.extend(cause.map(|cause| format!("{} {}: {cause}", kind.kind, name.trim_start_matches('/'))));
                tokio::task::yield_now().await;
            }
        }
        Some(lines)
    }

    pub(super) fn registry_of(&self, minor: Minor) -> Registry {
        let newest = &self.shared.config.builtin;
        if minor == Minor::NEWEST {
            return newest.clone();
        }
        self.shared
            .earlier_registries
            .lock()
            .ignore_poison()
            .entry(minor)
            .or_insert_with(|| newest.as_of(minor))
            .clone()
    }
}

/// Returns an error that only the later kind reports for a stored object.
fn find_new_error(current: &Kind, later: &Kind, body: &[u8]) -> Option<String> {
    let object = json::parse(body).ok()?;
    let object = object.as_object()?;
    let validate = |kind: &Kind| {
        let schema = &kind.versions.iter().find(|version| version.storage)?.schema;
        let mut errors = schema.validate(None, object);
        errors.extend(kind.strategy.validate(Operation::Create, object));
        schema.drop_gated_errors(None, object, &mut errors);
        Some(errors.iter().map(ToString::to_string).collect::<Vec<_>>())
    };
    let errors = validate(later).filter(|errors| !errors.is_empty())?;
    let known = validate(current)?;
    errors.into_iter().find(|error| !known.contains(error))
}

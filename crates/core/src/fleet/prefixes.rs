//! Keeps a release out of the names that the tenants of a shared Cluster own.

use allotment_api::releases::names::NAMESPACE;
use allotment_api::requests::Cluster;

use crate::releases::ObjectId;
use crate::requests::owns;

/// Checks that no tenant would control one of a release's objects, such as an operator's ServiceAccount.
///
/// An unverified prefix does not count. Its tenant gets no access once the object exists.
///
/// # Errors
/// Returns a message that names the first such object.
pub fn check_prefixes(cluster: &Cluster, objects: &[ObjectId]) -> Result<(), String> {
    let inventory_namespace = ObjectId::new("", "Namespace", "", NAMESPACE);
    for id in objects.iter().chain([&inventory_namespace]) {
        let name = if id.namespace.is_empty() { &id.name } else { &id.namespace };
        if let Some(tenant) = cluster.spec.tenants.iter().find(|tenant| !tenant.unseen && owns(&tenant.prefix, name)) {
            let prefix = &tenant.prefix;
            return Err(format!(
                "{id} would belong to the tenant with the prefix {prefix:?}; rename it or remove the tenant"
            ));
        }
    }
    Ok(())
}

//! The reasons why a replica does not start, with their fixes.

use std::net::SocketAddr;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_system::exit::{Code, Failure};

use super::INSTALL_TIMEOUT;

/// Rejects a wildcard address, which cannot be advertised to clients.
pub(super) fn check_reachable(flag: &str, address: SocketAddr, instead: &str) -> Result<(), Failure> {
    if !address.ip().is_unspecified() {
        return Ok(());
    }
    let cause = format!("{flag}: cannot advertise the wildcard address {address} to clients; also pass {instead}");
    Err(Failure::new(Code::Usage, cause))
}

pub(super) fn install_timeout_message() -> String {
    format!(
        "timed out after {} s waiting for the API server to call the admission webhooks; check --webhook-listen, \
         --webhook-url or --webhook-service, and see the log for its errors",
        INSTALL_TIMEOUT.as_secs()
    )
}

pub(super) fn missing_permissions_message(user: &str, missing: &[String]) -> String {
    format!(
        "{user} is missing required permissions: {}. Run `kubectl apply -f deploy/controllers/rbac.yaml` to \
         grant them to ServiceAccount {SYSTEM_NAMESPACE}/allot-controllers with a ClusterRoleBinding (a \
         RoleBinding covers only one namespace)",
        missing.join("; ")
    )
}

//! Serves the AccessRequests whose tokens have their own lifetime (docs/adr/access.md#tokens-for-openmcp).

use allotment_api::names::ACCESS_NAMESPACE;
use allotment_api::requests::AccessRequest;
use allotment_api::restored::id_of;
use allotment_core::access::{OBJECT_PREFIX, TargetCluster};
use allotment_framework::ObjectKey;
use kube::Client;

use super::AccessController;
use crate::access::secret;
use crate::providers::{AdminAccess, Endpoint};
use crate::remote::rbac;
use crate::tokens::signing_key_id;

impl AccessController {
    /// Returns the lifetime to request for the tokens of `request`.
    pub(super) fn lifetime_secs_of(&self, request: &AccessRequest) -> i64 {
        match self.providers.own_token_lifetime(request) {
            Some(lifetime) => i64::try_from(lifetime.as_secs()).unwrap_or(i64::MAX),
            None => self.token_lifetime_secs,
        }
    }

    /// Returns the digest that an up-to-date Secret of `request` has.
    pub(super) fn digest(&self, request: &AccessRequest, endpoint: &Endpoint) -> String {
        secret::digest(request, endpoint, self.providers.own_token_lifetime(request))
    }

    /// Returns the client that requests the token.
    ///
    /// The admin certificate of a logical control plane gets no token that lasts over 24 hours. If this process serves
    /// the control plane, its own client does.
    pub(super) fn issuing_client(
        &self,
        request: &AccessRequest,
        target: &TargetCluster,
        admin: &AdminAccess,
    ) -> Client {
        let has_own_lifetime = self.providers.own_token_lifetime(request).is_some();
        // An address that the platform did not assign must not select a cluster of this process.
        if has_own_lifetime
            && !self.providers.may_be_proxied(&self.cache, &target.key)
            && let Some(client) = self.in_process_client(&admin.endpoint)
        {
            return client;
        }
        admin.client.clone()
    }

    fn in_process_client(&self, endpoint: &Endpoint) -> Option<Client> {
        let runtime = self.providers.logical_runtime()?;
        let tenants = runtime.tenants();
        // A logical control plane shares the platform's listener, and its TLS server name starts with its ID.
        let (id, _) = endpoint.tls_server_name.as_deref()?.split_once('.')?;
        if !tenants.is_served(id) || listener(&tenants.endpoint(id))? != listener(endpoint)? {
            return None;
        }
        Some(tenants.admin(id))
    }

    /// Returns whether the cluster now signs with another key than that of `token`.
    ///
    /// A cluster trusts its former key only for a while. That covers an ordinary token, so those are not checked.
    pub(super) async fn has_replaced_key(&self, request: &AccessRequest, admin: &AdminAccess, token: &str) -> bool {
        if self.providers.own_token_lifetime(request).is_none() {
            return false;
        }
        // The published keys do not say which one signs, but a new token does.
        let name = format!("{OBJECT_PREFIX}{}", id_of(&request.metadata));
        let account = ObjectKey::new(ACCESS_NAMESPACE, name);
        match rbac::issue_token(&admin.client, &account, admin.shortest_token_secs).await {
            Ok(probe) => signing_key_id(&probe.token) != signing_key_id(token),
            Err(_) => false,
        }
    }
}

/// Returns `HOST:PORT` of an endpoint.
fn listener(endpoint: &Endpoint) -> Option<String> {
    let url: http::Uri = endpoint.server.parse().ok()?;
    Some(format!("{}:{}", url.host()?, url.port_u16().unwrap_or(443)))
}

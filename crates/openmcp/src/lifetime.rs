//! Tells the platform which native AccessRequests get tokens with the lifetime for OpenMCP.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::requests::AccessRequest;
use allotment_controllers::tokens::TokenLifetimes;
use allotment_core::write::ObjectKey;
use kube::ResourceExt as _;

use crate::kind::Kind;
use crate::names::{MANAGED_LABEL, SOURCE_ANNOTATION, TENANT, native_name};
use crate::settings::Settings;

/// Returns the source of the lifetime of the tokens that the provider delivers.
pub fn token_lifetimes(settings: &Settings) -> Arc<dyn TokenLifetimes> {
    Arc::new(DeliveredTokens { provider: settings.provider.clone(), lifetime: settings.token_lifetime })
}

#[derive(Debug)]
struct DeliveredTokens {
    provider: String,
    lifetime: Duration,
}

impl TokenLifetimes for DeliveredTokens {
    fn lifetime_of(&self, request: &AccessRequest) -> Option<Duration> {
        // Admission sets this field, so a tenant cannot copy it.
        if request.spec.requested_by.as_ref()?.username != TENANT {
            return None;
        }
        // A tenant can edit the provider's request. Without this metadata, the provider would not undo that.
        if request.labels().get(MANAGED_LABEL) != Some(&self.provider) {
            return None;
        }
        let (kind, source) = request.annotations().get(SOURCE_ANNOTATION)?.split_once('/')?;
        // The request of a Cluster only finds its address, and OpenMCP never gets that token.
        if kind != Kind::Access.name() {
            return None;
        }
        let prefix = native_name(Kind::Access, &ObjectKey::parse(source)?);
        request.name_any().starts_with(&prefix).then_some(self.lifetime)
    }
}

#[cfg(test)]
mod tests {
    use allotment_core::write::merge_apply;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_requests_that_the_provider_still_manages_get_the_lifetime() {
        let lifetimes = DeliveredTokens { provider: "allotment".to_owned(), lifetime: Duration::from_secs(7) };
        let key = ObjectKey::new("mcp", "dev");
        let source = |value: &str| json!({"metadata": {"annotations": {SOURCE_ANNOTATION: value}}});
        let mut of_cluster = source("Cluster/mcp/dev");
        of_cluster["metadata"]["name"] = native_name(Kind::Cluster, &key).into();
        for (patch, expected) in [
            (json!({}), true),
            (json!({"spec": {"requestedBy": {"username": "eve", "groups": [TENANT]}}}), false),
            (json!({"spec": {"requestedBy": null}}), false),
            (json!({"metadata": {"labels": {MANAGED_LABEL: "other"}}}), false),
            (json!({"metadata": {"annotations": null}}), false),
            (source("AccessRequest/mcp/other"), false),
            (of_cluster, false),
        ] {
            let mut request = json!({
                "metadata": {"name": native_name(Kind::Access, &key), "labels": {MANAGED_LABEL: "allotment"}},
                "spec": {"requestedBy": {"username": TENANT}},
            });
            merge_apply(&mut request, &source("AccessRequest/mcp/dev"));
            merge_apply(&mut request, &patch);
            let request = serde_json::from_value(request).unwrap();
            assert_eq!(lifetimes.lifetime_of(&request).is_some(), expected, "{patch}");
        }
    }
}

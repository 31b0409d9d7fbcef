//! The webhook that keeps external providers to their own CRDs.
//!
//! It must fail closed. Gardener calls such a webhook for CRDs a risk to a Shoot's maintenance, whatever its conditions,
//! so the platform installs it only for the first external provider. That provider gets no role before.

use allotment_api::names::{SYSTEM_NAMESPACE, provider_object};
use allotment_core::providers::CRD_WEBHOOK;
use k8s_openapi::api::admissionregistration::v1::{ValidatingWebhook, ValidatingWebhookConfiguration};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use super::CONFIGURATIONS;
use crate::areas::requests::by_provider;
use crate::areas::write_rule;
use crate::error::{LandscapeError, call_failed};

/// The state of the webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrdWebhook {
    Unneeded,
    Missing,
    /// It stays, because a provider could get its own Lease deleted.
    Installed,
}

impl CrdWebhook {
    pub(crate) async fn observe(client: &Client) -> Result<Self, LandscapeError> {
        let stored = Api::<ValidatingWebhookConfiguration>::all(client.clone()).get_opt(CONFIGURATIONS).await;
        let stored = stored.map_err(|error| call_failed("read the webhook configuration".to_owned(), error))?;
        if stored.and_then(|it| it.webhooks).unwrap_or_default().iter().any(|webhook| webhook.name == CRD_WEBHOOK) {
            return Ok(CrdWebhook::Installed);
        }

        let leases = Api::<Lease>::namespaced(client.clone(), SYSTEM_NAMESPACE);
        let leases = leases.list_metadata(&ListParams::default()).await;
        let leases = leases.map_err(|error| call_failed("list the providers' Leases".to_owned(), error))?;
        let has_provider = leases.iter().any(|lease| is_provider_lease(&lease.name_any()));
        Ok(if has_provider { CrdWebhook::Missing } else { CrdWebhook::Unneeded })
    }

    pub(super) fn render(self, template: &ValidatingWebhook) -> Option<ValidatingWebhook> {
        (self != CrdWebhook::Unneeded).then(|| ValidatingWebhook {
            name: CRD_WEBHOOK.to_owned(),
            rules: Some(vec![write_rule(&["apiextensions.k8s.io"], &["customresourcedefinitions"])]),
            match_conditions: Some(vec![by_provider()]),
            ..template.clone()
        })
    }
}

pub(crate) fn is_provider_lease(name: &str) -> bool {
    name.starts_with(&provider_object(""))
}

//! Finds the kinds that an area has left behind after it was disabled.
//!
//! Users keep their roles for those kinds, but nothing admits their writes. The area would trust such objects when it is
//! enabled again, so a webhook rejects the writes.

use k8s_openapi::api::admissionregistration::v1::RuleWithOperations;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, Client, ResourceExt};

use super::conflicts::delegating_api_services;
use crate::admission::INSTALLED_BY;
use crate::areas::{self, Area, write_rule};
use crate::error::{LandscapeError, call_failed};

/// Returns webhook rules for the CRDs that the platform has installed for areas other than `enabled`.
pub(crate) async fn leftover_rules(
    client: &Client,
    enabled: &[Area],
) -> Result<Vec<RuleWithOperations>, LandscapeError> {
    let crds = Api::<CustomResourceDefinition>::all(client.clone());
    let mut rules = Vec::new();
    for area in areas::ALL.iter().filter(|area| enabled.iter().all(|other| other.name != area.name)) {
        let mut leftovers = Vec::new();
        for (group, plurals) in area.resources() {
            for plural in plurals {
                let name = format!("{plural}.{group}");
                let crd = crds.get_metadata_opt(&name).await;
                let crd = crd.map_err(|error| call_failed(format!("read CRD {name}"), error))?;
                if crd.is_some_and(|crd| crd.annotations().contains_key(INSTALLED_BY)) {
                    leftovers.push(write_rule(&[&group], &[&plural, &format!("{plural}/*")]));
                }
            }
        }
        // An APIService hides the CRDs, and the writes then belong to another system.
        if !leftovers.is_empty() && delegating_api_services(client, area).await?.is_none() {
            rules.append(&mut leftovers);
        }
    }
    Ok(rules)
}

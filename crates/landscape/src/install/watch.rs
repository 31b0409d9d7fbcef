//! Watches the installed webhook configurations, CRDs, webhook CA and admission key, and for new providers.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use allotment_api::names::{PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_core::crds::EmbeddedCrd;
use allotment_framework::{LogThrottle, log_failure, watch_events};
use futures::stream::{self, BoxStream, SelectAll};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::admission_key::KEY_SECRET;
use crate::areas::Area;
use crate::webhook::{CONFIGURATIONS, WEBHOOK_AUTHORITY, is_provider_lease};

/// Delay after a watch error. Periodic reconciliation covers any missed events.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A stream of change notifications.
pub(crate) struct Changes(SelectAll<BoxStream<'static, ()>>);

impl Changes {
    /// Waits for the next change.
    pub(crate) async fn next(&mut self) {
        // Watchers restart themselves, so the stream should never end.
        if self.0.next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits for `delay`, and discards the changes meanwhile. One reconciliation then covers them all.
    pub(crate) async fn skip_for(&mut self, delay: Duration) {
        self.0.by_ref().take_until(tokio::time::sleep(delay)).count().await;
    }
}

/// Starts watching the installed objects.
pub(crate) fn changes(client: &Client, areas: &[Area]) -> Changes {
    let throttle = LogThrottle::default();
    let named = |name: &str| watcher::Config::default().fields(&format!("metadata.name={name}"));
    let mutating = Api::<PartialObjectMeta<MutatingWebhookConfiguration>>::all(client.clone());
    let validating = Api::<PartialObjectMeta<ValidatingWebhookConfiguration>>::all(client.clone());
    let secrets = Api::<PartialObjectMeta<Secret>>::namespaced(client.clone(), PLANES_NAMESPACE);

    // A provider renews its Lease all the time, and only its arrival changes the webhooks.
    let leases = Api::<PartialObjectMeta<Lease>>::namespaced(client.clone(), SYSTEM_NAMESPACE);
    let mut providers = BTreeSet::new();
    let is_new_provider = move |name: String| is_provider_lease(&name) && providers.insert(name);

    Changes(stream::select_all([
        watch_kind(leases, watcher::Config::default(), is_new_provider, &throttle),
        watch_kind(mutating, named(CONFIGURATIONS), |_| true, &throttle),
        watch_kind(validating, named(CONFIGURATIONS), |_| true, &throttle),
        watch_kind(secrets.clone(), named(WEBHOOK_AUTHORITY), |_| true, &throttle),
        watch_kind(secrets, named(KEY_SECRET), |_| true, &throttle),
        crd_changes(client, areas, &throttle),
    ]))
}

/// Starts watching the CRDs of `areas`.
pub(crate) fn crd_changes(client: &Client, areas: &[Area], throttle: &LogThrottle) -> BoxStream<'static, ()> {
    let names: Vec<&str> = areas.iter().flat_map(Area::crds).map(EmbeddedCrd::name).collect();
    let crds = Api::<PartialObjectMeta<CustomResourceDefinition>>::all(client.clone());
    watch_kind(crds, watcher::Config::default(), move |name| names.contains(&name.as_str()), throttle)
}

/// Watches the objects of one kind whose name is relevant. A list produces a single notification.
fn watch_kind<K>(
    api: Api<PartialObjectMeta<K>>,
    config: watcher::Config,
    mut is_relevant: impl FnMut(String) -> bool + Send + 'static,
    throttle: &LogThrottle,
) -> BoxStream<'static, ()>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let throttle = throttle.clone();
    watch_events(api, config)
        .try_filter(move |event| {
            std::future::ready(match event {
                Event::Apply(object) | Event::Delete(object) => is_relevant(object.name_any()),
                // Events may have been missed before the relist.
                Event::InitDone => true,
                Event::Init | Event::InitApply(_) => false,
            })
        })
        .filter_map(move |event| {
            let throttle = throttle.clone();
            async move {
                match event {
                    Ok(_) => Some(()),
                    Err(error) => {
                        let message = format!("watch of {} failed, retrying", K::plural(&()));
                        log_failure(&throttle, &message, &error);
                        tokio::time::sleep(RETRY_DELAY).await;
                        None
                    }
                }
            }
        })
        .boxed()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn burst_of_changes_is_reported_once() {
        let later = stream::once(tokio::time::sleep(Duration::from_secs(2)));
        let mut changes = Changes(stream::select_all([stream::iter([(); 5]).chain(later).boxed()]));
        changes.next().await;
        changes.skip_for(Duration::from_secs(1)).await;
        assert_eq!(changes.next().now_or_never(), None);
        tokio::time::timeout(Duration::from_secs(2), changes.next()).await.expect("the later change");
    }
}

//! Watches the installed webhook configurations, CRDs and webhook CA on an external API server.

use std::fmt::Debug;
use std::time::Duration;

use allotment_api::catalog::GROUP as CATALOG_GROUP;
use allotment_api::names::{GROUP, PLANES_NAMESPACE};
use allotment_controllers::frame::{Troubles, tell};
use futures::StreamExt;
use futures::stream::{self, BoxStream, SelectAll};
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::PartialObjectMeta;
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::webhook::{CONFIGURATIONS, WEBHOOK_AUTHORITY};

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
}

/// Starts watching the installed objects.
pub(crate) fn changes(client: &Client) -> Changes {
    let throttle = Troubles::default();
    let named = |name: &str| watcher::Config::default().fields(&format!("metadata.name={name}"));
    let mutating = Api::<PartialObjectMeta<MutatingWebhookConfiguration>>::all(client.clone());
    let validating = Api::<PartialObjectMeta<ValidatingWebhookConfiguration>>::all(client.clone());
    let secrets = Api::<PartialObjectMeta<Secret>>::namespaced(client.clone(), PLANES_NAMESPACE);
    let crds = Api::<PartialObjectMeta<CustomResourceDefinition>>::all(client.clone());
    Changes(stream::select_all([
        watch_kind(mutating, named(CONFIGURATIONS), &throttle),
        watch_kind(validating, named(CONFIGURATIONS), &throttle),
        watch_kind(secrets, named(WEBHOOK_AUTHORITY), &throttle),
        watch_kind(crds, watcher::Config::default(), &throttle),
    ]))
}

/// Watches one kind. A list produces a single notification.
fn watch_kind<K>(api: Api<PartialObjectMeta<K>>, config: watcher::Config, throttle: &Troubles) -> BoxStream<'static, ()>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let throttle = throttle.clone();
    watcher(api, config)
        .filter_map(move |event| {
            let throttle = throttle.clone();
            async move {
                match event {
                    Ok(Event::Apply(object) | Event::Delete(object)) => is_ours(&object.name_any()).then_some(()),
                    // Events may have been missed before the relist.
                    Ok(Event::InitDone) => Some(()),
                    Ok(Event::Init | Event::InitApply(_)) => None,
                    Err(error) => {
                        let message = format!("watch of {} failed, retrying", K::plural(&()));
                        tell(&throttle, &message, &error);
                        tokio::time::sleep(RETRY_DELAY).await;
                        None
                    }
                }
            }
        })
        .boxed()
}

/// There may be many definitions of others.
fn is_ours(name: &str) -> bool {
    name == CONFIGURATIONS || name == WEBHOOK_AUTHORITY || name.ends_with(GROUP) || name.ends_with(CATALOG_GROUP)
}

//! Watches a cluster's name prefix policy and its binding, to detect changes and deletions immediately.

use std::time::Duration;

use allotment_framework::error_chain;
use futures::{Stream, StreamExt};
use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use kube::api::{ApiResource, DynamicObject, PartialObjectMeta, WatchEvent, WatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use tracing::debug;

/// Server-side watch timeout, below the limits of typical servers and proxies.
const WATCH_SECS: u32 = 240;
/// Client-side watch timeout, in case the connection dies silently.
pub(crate) const WATCH_TIMEOUT: Duration = Duration::from_secs(WATCH_SECS as u64 + 10);

/// The object that an event refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Policy,
    Binding,
}

/// Streams the resource version of each change after `versions`. The stream ends when either watch ends or fails, and
/// the next resync restarts both.
pub(crate) async fn changes(
    admin: &Client,
    name: &str,
    versions: &Versions,
) -> Result<impl Stream<Item = (Part, String)> + Send + use<>, kube::Error> {
    let policies = watch::<ValidatingAdmissionPolicy>(admin, name, &versions.policy).await?;
    let bindings = watch::<ValidatingAdmissionPolicyBinding>(admin, name, &versions.binding).await?;
    Ok(until_one_ends(policies, bindings))
}

/// Watches the metadata of one named object.
async fn watch<K: Resource<DynamicType = ()>>(
    admin: &Client,
    name: &str,
    since: &str,
) -> Result<
    impl Stream<Item = Result<WatchEvent<PartialObjectMeta<DynamicObject>>, kube::Error>> + Send + use<K>,
    kube::Error,
> {
    let api: Api<DynamicObject> = Api::all_with(admin.clone(), &ApiResource::erase::<K>(&()));
    let params = WatchParams::default().fields(&format!("metadata.name={name}")).timeout(WATCH_SECS);
    api.watch_metadata(&params, since).await
}

/// Merges both watches until either ends, because they are only ever restarted together.
fn until_one_ends<K: ResourceExt + Clone + std::fmt::Debug + Send>(
    policies: impl Stream<Item = Result<WatchEvent<K>, kube::Error>> + Send,
    bindings: impl Stream<Item = Result<WatchEvent<K>, kube::Error>> + Send,
) -> impl Stream<Item = (Part, String)> + Send {
    let policies = policies.map(|event| (Part::Policy, Some(event))).chain(ended(Part::Policy));
    let bindings = bindings.map(|event| (Part::Binding, Some(event))).chain(ended(Part::Binding));
    let changes = futures::stream::select(policies, bindings).map(|(part, event)| match event {
        Some(Ok(WatchEvent::Added(object) | WatchEvent::Modified(object) | WatchEvent::Deleted(object))) => {
            Some(object.resource_version().map(|version| (part, version)))
        }
        Some(Ok(WatchEvent::Bookmark(_))) => Some(None),
        // No events follow an error, such as an expired resource version.
        Some(Ok(WatchEvent::Error(status))) => {
            debug!(?part, code = status.code, "the policy watch ended with an error");
            None
        }
        Some(Err(error)) => {
            debug!(?part, error = %error_chain(&error), "the policy watch failed");
            None
        }
        None => None,
    });
    changes
        .take_while(|change| std::future::ready(change.is_some()))
        .filter_map(|change| std::future::ready(change.flatten()))
}

fn ended<E>(part: Part) -> impl Stream<Item = (Part, Option<E>)> {
    futures::stream::once(std::future::ready((part, None)))
}

/// The resource versions at which the policy and binding were last known to be correct.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Versions {
    pub(crate) policy: String,
    pub(crate) binding: String,
}

impl Versions {
    /// Returns whether `version` is newer than the recorded one.
    pub(crate) fn is_newer(&self, part: Part, version: &str) -> bool {
        let seen = match part {
            Part::Policy => &self.policy,
            Part::Binding => &self.binding,
        };
        // Resource versions are increasing numbers (KEP-5504). If they are not numeric, any difference counts.
        match (seen.parse::<u64>(), version.parse::<u64>()) {
            (Ok(seen), Ok(version)) => version > seen,
            _ => seen != version,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Collects the merged stream. Returns an empty list if the stream does not end.
    async fn collect_changes(
        policies: Vec<WatchEvent<DynamicObject>>,
        stays_open: bool,
        bindings: Vec<WatchEvent<DynamicObject>>,
    ) -> Vec<(Part, String)> {
        let all = |events: Vec<_>| futures::stream::iter(events.into_iter().map(Ok::<_, kube::Error>));
        let rest: futures::stream::BoxStream<'static, _> = match stays_open {
            true => futures::stream::pending().boxed(),
            false => futures::stream::empty().boxed(),
        };
        let bindings = all(bindings).chain(futures::stream::pending());
        let both = until_one_ends(all(policies).chain(rest), bindings).collect::<Vec<_>>();
        tokio::time::timeout(Duration::from_secs(1), both).await.unwrap_or_default()
    }

    #[tokio::test(start_paused = true)]
    async fn merges_watches_until_either_ends() {
        let object = |version: &str| {
            let object = serde_json::json!({"apiVersion": "v1", "kind": "K", "metadata": {"name": "n", "resourceVersion": version}});
            serde_json::from_value::<DynamicObject>(object).expect("an object")
        };
        let expired = || {
            let status = serde_json::json!({"type": "ERROR", "object": {"kind": "Status", "apiVersion": "v1",
                "metadata": {}, "status": "Failure", "code": 410, "reason": "Expired", "message": "too old"}});
            serde_json::from_value::<WatchEvent<DynamicObject>>(status).expect("an event")
        };
        let both = vec![(Part::Policy, "8".to_owned()), (Part::Binding, "9".to_owned())];
        let (changed, deleted) = (WatchEvent::Modified(object("8")), WatchEvent::Deleted(object("9")));
        assert_eq!(collect_changes(vec![changed.clone()], false, vec![deleted.clone()]).await, both, "one watch ended");
        assert_eq!(
            collect_changes(vec![changed.clone(), expired()], true, vec![deleted.clone()]).await,
            both,
            "an error ends the stream"
        );
        assert_eq!(collect_changes(vec![changed], true, vec![deleted]).await, [], "the stream stays open");
    }

    #[test]
    fn ignores_older_versions() {
        let seen = Versions { policy: "9".to_owned(), binding: "b".to_owned() };
        for (part, version, expected) in [
            (Part::Policy, "8", false),
            (Part::Policy, "9", false),
            (Part::Policy, "10", true),
            (Part::Binding, "b", false),
            (Part::Binding, "a", true),
        ] {
            assert_eq!(seen.is_newer(part, version), expected, "{part:?} {version}");
        }
    }
}

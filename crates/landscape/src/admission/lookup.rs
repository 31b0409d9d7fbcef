//! The driver that performs the lookups of pure admission rules, and the API calls that areas share.
//!
//! Lookups are reads and SubjectAccessReviews, so they never re-enter a plugin. They work the same way in both run
//! modes.

use std::fmt::{Debug, Display};
use std::time::Duration;

use allotment_admission::lookup::Results;
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::status::ApiError;
use allotment_framework::{error_chain, get_metadata};
use allotment_machinery::names::dns1123_subdomain;
use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::try_join_all;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec};
use kube::api::{ListParams, ObjectMeta, PostParams};
use kube::{Api, Client, Resource};
use serde::de::DeserializeOwned;

/// Timeout for one plugin's lookups in one stage: half of the webhook timeout.
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Limit that stops rules which never run out of lookups. The current rules need at most nine rounds.
const MAX_ROUNDS: usize = 12;
/// Objects per page of a list. One private profile can be a hundred kilobytes.
const PAGE_SIZE: u32 = 100;

/// The I/O behind one area's lookups.
#[async_trait]
pub(super) trait Resolver: Sync {
    type Lookup: Ord + Send + Sync;
    type Value: Send;

    async fn resolve(&self, lookup: &Self::Lookup) -> Result<Self::Value, LookupError>;
}

/// A failed lookup. It converts to a 503 response, so that the client retries.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LookupError {
    #[error("cannot look up {target}")]
    Request {
        target: String,
        #[source]
        source: kube::Error,
    },
    #[error("lookups timed out after {} s", LOOKUP_TIMEOUT.as_secs())]
    TimedOut,
    #[error("the platform is still starting")]
    NoClient,
    #[error("lookups did not finish within {MAX_ROUNDS} rounds")]
    TooManyRounds,
}

impl From<LookupError> for ApiError {
    fn from(error: LookupError) -> Self {
        let cause = error_chain(&error);
        ApiError::unavailable(format!("cannot validate the object: {cause}; no changes were saved, retry the request"))
    }
}

/// Returns a `map_err` function for a failed lookup of `target`.
pub(super) fn failed(target: impl Display) -> impl FnOnce(kube::Error) -> LookupError {
    move |source| LookupError::Request { target: target.to_string(), source }
}

/// Performs lookups until `required` returns none. The lookups of one round run concurrently.
pub(super) async fn resolve_all<R: Resolver>(
    resolver: &R,
    required: impl Fn(&Results<R::Lookup, R::Value>) -> Vec<R::Lookup>,
) -> Result<Results<R::Lookup, R::Value>, LookupError> {
    let rounds = async {
        let mut results = Results::default();
        for _ in 0..MAX_ROUNDS {
            let lookups = required(&results);
            if lookups.is_empty() {
                return Ok(results);
            }
            let values = try_join_all(lookups.iter().map(|lookup| resolver.resolve(lookup))).await?;
            lookups.into_iter().zip(values).for_each(|(lookup, value)| results.put(lookup, value));
        }
        Err(LookupError::TooManyRounds)
    };
    with_timeout(rounds).await
}

/// Runs lookups, or fails after [`LOOKUP_TIMEOUT`].
pub(super) fn with_timeout<T>(
    lookups: impl Future<Output = Result<T, LookupError>>,
) -> impl Future<Output = Result<T, LookupError>> {
    // An `async fn` would store `lookups` twice, and each stage of each write copies the plugin's future.
    tokio::time::timeout(LOOKUP_TIMEOUT, lookups).map(|result| result.unwrap_or(Err(LookupError::TimedOut)))
}

/// The result of [`get_latest`].
pub(super) enum Latest<K> {
    NotFound,
    /// The caller's cached copy is current.
    Cached,
    Fetched(K),
}

impl<K> Latest<K> {
    /// Converts a fetched object.
    pub(super) fn convert<T: From<K>>(self) -> Latest<T> {
        match self {
            Latest::NotFound => Latest::NotFound,
            Latest::Cached => Latest::Cached,
            Latest::Fetched(object) => Latest::Fetched(object.into()),
        }
    }
}

/// Reads an object's metadata, and fetches the whole object only if the `cached` copy is stale.
pub(super) async fn get_latest<K>(
    api: &Api<K>,
    name: &str,
    cached: Option<&ObjectMeta>,
) -> Result<Latest<K>, kube::Error>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    // The name comes from the user. In a URL path, an invalid name could resolve to another object.
    if !dns1123_subdomain(name).is_empty() {
        return Ok(Latest::NotFound);
    }
    let has_name = |metadata: &ObjectMeta| metadata.name.as_deref() == Some(name);
    let current = get_metadata(api, name).await?.filter(has_name);
    let Some(current) = current else { return Ok(Latest::NotFound) };
    if cached.is_some_and(|cached| cached.uid == current.uid && cached.resource_version == current.resource_version) {
        return Ok(Latest::Cached);
    }
    Ok(api.get_opt(name).await?.filter(|object| has_name(object.meta())).map_or(Latest::NotFound, Latest::Fetched))
}

/// Visits all objects, holding one page in memory at a time.
pub(crate) async fn for_each_object<K>(api: &Api<K>, mut visit: impl FnMut(K)) -> Result<(), kube::Error>
where
    K: Clone + DeserializeOwned + Debug,
{
    let mut page = ListParams::default().limit(PAGE_SIZE);
    loop {
        let list = api.list(&page).await?;
        list.items.into_iter().for_each(&mut visit);
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Ok(()),
        }
    }
}

/// A verb on an object, or on its `resource/subresource`. Empty fields are omitted from the review.
pub(crate) struct Permission<'a> {
    pub(crate) verb: &'a str,
    pub(crate) group: &'a str,
    pub(crate) resource: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
}

/// Checks with a SubjectAccessReview whether `user` has a permission.
pub(crate) async fn is_allowed(
    client: &Client,
    user: &UserInfo,
    permission: Permission<'_>,
) -> Result<bool, LookupError> {
    let Permission { verb, group, resource, namespace, name } = permission;
    let (main_resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    let non_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let attributes = ResourceAttributes {
        group: non_empty(group),
        name: non_empty(name),
        namespace: non_empty(namespace),
        resource: non_empty(main_resource),
        subresource: non_empty(subresource),
        verb: non_empty(verb),
        ..ResourceAttributes::default()
    };
    let spec = SubjectAccessReviewSpec {
        extra: (!user.extra.is_empty()).then(|| user.extra.clone()),
        groups: Some(user.groups.clone()),
        resource_attributes: Some(attributes),
        uid: non_empty(&user.uid),
        user: non_empty(&user.name),
        ..SubjectAccessReviewSpec::default()
    };
    let review = SubjectAccessReview { spec, ..SubjectAccessReview::default() };
    let response = Api::<SubjectAccessReview>::all(client.clone()).create(&PostParams::default(), &review).await;
    let response = response.map_err(failed(format!("whether {:?} has verb {verb} on {resource}", user.name)))?;
    Ok(response.status.is_some_and(|status| status.allowed))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use allotment_api::catalog::{CloudProfile, Stored};
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// Returns a client whose server always responds with CloudProfile `central`, and a request counter.
    fn server() -> (Client, Arc<AtomicUsize>) {
        let requests = Arc::<AtomicUsize>::default();
        let counted = requests.clone();
        let service = tower::service_fn(move |_: Request<Body>| {
            counted.fetch_add(1, Ordering::SeqCst);
            let central = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "CloudProfile",
                "metadata": {"name": "central"}, "spec": {"type": "local"}});
            async move { Ok::<_, Infallible>(Response::new(Body::from(central.to_string().into_bytes()))) }
        });
        (Client::new(service, "default"), requests)
    }

    #[tokio::test]
    async fn get_latest_requires_exact_valid_name() {
        for (name, exists, calls) in [
            ("central", true, 2),
            ("second", false, 1),
            ("central?", false, 0),
            ("central/status", false, 0),
            ("%63entral", false, 0),
            ("../cloudprofiles/central", false, 0),
            ("", false, 0),
        ] {
            let (client, requests) = server();
            let api = Api::<Stored<CloudProfile>>::all(client);
            let found = get_latest(&api, name, None).await.expect("a response");
            let is_found = matches!(found, Latest::Fetched(Stored::Read(_)));
            assert_eq!((is_found, requests.load(Ordering::SeqCst)), (exists, calls), "{name}");
        }
    }

    /// Resolves `n` to `n + 1` after `n` seconds.
    struct Successor;

    #[async_trait]
    impl Resolver for Successor {
        type Lookup = u64;
        type Value = u64;

        async fn resolve(&self, lookup: &u64) -> Result<u64, LookupError> {
            tokio::time::sleep(Duration::from_secs(*lookup)).await;
            Ok(lookup + 1)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn lookups_can_depend_on_earlier_results() {
        let required = |results: &Results<u64, u64>| results.missing([results.get(&1).copied().unwrap_or(1)]);
        assert_eq!(resolve_all(&Successor, required).await.unwrap().get(&2), Some(&3));
    }

    #[tokio::test(start_paused = true)]
    async fn limits_rounds_and_total_time() {
        assert!(matches!(resolve_all(&Successor, |_| vec![0]).await, Err(LookupError::TooManyRounds)));
        assert!(matches!(resolve_all(&Successor, |_| vec![2]).await, Err(LookupError::TimedOut)));
    }
}

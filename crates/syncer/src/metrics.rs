//! Fetches the resource usage of a host's Pods for all of its virtual clusters at once.
//!
//! # Guarantees
//! - A replica has at most one fetch for a host in each interval, even if it fails or its callers give up.
//! - Only a caller starts a fetch, and its result is freed after the interval.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::reasons::HostCondition;
use allotment_apiserver::server::PodSamples;
use allotment_framework::error_chain;
use allotment_machinery::json::Value;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_workloads::Object;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, WeakShared};
use http::Method;
use tokio::task::JoinSet;
use tracing::warn;

use crate::api::Api;
use crate::connections::{Connection, within_timeout};
use crate::names::{HOST, PLATFORM, VirtualCluster};
use crate::translate::metrics::HostSamples;

/// The time for which a result is reused. metrics-server measures every 15 seconds at best.
const FETCH_INTERVAL: Duration = Duration::from_secs(10);
const NOT_OFFERED: &str = "the cluster's host does not offer them; it needs metrics-server and nodes with cgroups, \
                           and then another run of `allot create host`";
const FAILED: &str = "the metrics-server of the cluster's host failed to report them; retry later";

/// A fetch, whose result is `None` after a failure.
type Fetch = BoxFuture<'static, Option<Arc<HostSamples>>>;

/// The current fetch of each host.
#[derive(Default)]
pub(crate) struct Metrics {
    fetches: Mutex<BTreeMap<String, WeakShared<Fetch>>>,
    /// The tasks that run the fetches, and keep each until it expires.
    keepers: Mutex<JoinSet<()>>,
}

struct ClusterSamples {
    host: Arc<HostSamples>,
    namespace: String,
}

impl PodSamples for ClusterSamples {
    fn of(&self, pod: &Object) -> Option<Value> {
        self.host.of(&self.namespace, pod)
    }
}

impl Metrics {
    /// Returns the samples of a cluster's Pods, or a message for its tenant.
    pub(crate) async fn samples(
        &self,
        cluster: VirtualCluster,
        host: &Connection,
    ) -> Result<Box<dyn PodSamples>, String> {
        if !host.offers(HostCondition::Metrics) {
            return Err(NOT_OFFERED.to_owned());
        }
        let host = self.current_fetch(&cluster, &host.api).await.ok_or(FAILED)?;
        Ok(Box::new(ClusterSamples { host, namespace: cluster.namespace }))
    }

    fn current_fetch(&self, cluster: &VirtualCluster, api: &Api) -> Shared<Fetch> {
        let mut fetches = self.fetches.lock().ignore_poison();
        if let Some(current) = fetches.get(&cluster.host).and_then(WeakShared::upgrade) {
            return current;
        }
        let new = fetch(api.clone(), cluster.platform.clone(), cluster.host.clone()).boxed().shared();
        fetches.retain(|_, fetch| fetch.upgrade().is_some());
        fetches.extend(new.downgrade().map(|weak| (cluster.host.clone(), weak)));
        let mut keepers = self.keepers.lock().ignore_poison();
        let kept = new.clone();
        while keepers.try_join_next().is_some() {}
        keepers.spawn(async move {
            kept.clone().await;
            tokio::time::sleep(FETCH_INTERVAL).await;
            drop(kept);
        });
        new
    }
}

async fn fetch(api: Api, platform: String, host: String) -> Option<Arc<HostSamples>> {
    let path = format!("/apis/metrics.k8s.io/v1beta1/pods?labelSelector={PLATFORM}%3D{platform},{HOST}%3D{host}");
    let list = within_timeout(api.send(Method::GET, &path, None)).await;
    let list = list.inspect_err(|error| warn!(host, error = error_chain(error), "failed to list the metrics of Pods"));
    Some(Arc::new(HostSamples::new(&*list.ok()?)))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

    use allotment_api::hosts::{HostConfig, HostConfigSpec};
    use futures::future::join_all;
    use http::{Request, Response};
    use kube::client::Body;
    use tokio::time::sleep;

    use super::*;
    use crate::translate::tests::cluster;

    /// A host whose metrics API responds after a second.
    #[derive(Default)]
    struct Host {
        requests: AtomicUsize,
        code: AtomicU16,
    }

    fn connect(host: &Arc<Host>) -> Connection {
        let host = Arc::clone(host);
        let service = tower::service_fn(move |_: Request<Body>| {
            host.requests.fetch_add(1, Ordering::Relaxed);
            let response = Response::builder().status(host.code.load(Ordering::Relaxed));
            let response = response.body(Body::from(br#"{"message": "secret-node"}"#.to_vec())).unwrap();
            sleep(Duration::from_secs(1)).map(|()| Ok::<_, Infallible>(response))
        });
        Connection::for_test(kube::Client::new(service, "default"), HostConfig::new("lab", HostConfigSpec::default()))
    }

    #[tokio::test(start_paused = true)]
    async fn all_clusters_share_one_fetch_in_each_interval() {
        let (host, metrics) = (Arc::new(Host::default()), Metrics::default());
        let mut connection = connect(&host);
        connection.settings.features = Vec::new();
        assert_eq!(metrics.samples(cluster(), &connection).await.err().as_deref(), Some(NOT_OFFERED));
        connection.settings.features = vec![HostCondition::Metrics];
        let ask = |index| metrics.samples(VirtualCluster { namespace: format!("n{index}"), ..cluster() }, &connection);
        for (requests, code, error) in [(1, 200, None), (2, 503, Some(FAILED)), (3, 200, None)] {
            host.code.store(code, Ordering::Relaxed);
            for _ in 0..3 {
                assert!(tokio::time::timeout(Duration::from_millis(10), ask(0)).await.is_err());
            }
            for _ in 0..5 {
                assert!(join_all((0..100).map(ask)).await.into_iter().all(|it| it.err().as_deref() == error));
                sleep(Duration::from_secs(2)).await;
            }
            sleep(100 * FETCH_INTERVAL).await;
            assert_eq!(host.requests.load(Ordering::Relaxed), requests);
            assert!(metrics.fetches.lock().unwrap().values().all(|fetch| fetch.upgrade().is_none()));
        }
    }
}

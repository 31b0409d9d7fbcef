//! Follows one request from its arrival to its response.

use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::ResponseBody;
use allotment_apiserver::listener::{ConnectionState, RequestHandler};
use allotment_framework::ObjectKey;
use allotment_lifecycle::Reception;
use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response, Version};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Incoming};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::delay::redirect_delay;
use super::observation::{IncompleteCache, Observation, find_cluster, observe_cluster};
use super::recorder::Recorder;
use super::request::{Client, client, host_name, location, original_path};
use super::response::{Notice, PROBE_PATH, render_automatic, render_notice, render_probe_answer, render_redirect};
use super::slots::{Slot, Slots};
use crate::replica::VirtualClusters;

/// The longest time before a response. By default, Envoy gives up after 15 seconds.
const WAIT_TIMEOUT: Duration = Duration::from_secs(14);
/// The time for which a request's body is read. Most other proxies give up after 60 seconds.
const BODY_TIMEOUT: Duration = Duration::from_secs(55);
/// The time for which a request waits for the cache before its cluster is known. It has no slot until then.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a program waits before it hears of a failure. CI often visits right after it has deployed the
/// correction, before the controllers have created its Pod.
const FAILURE_DELAY: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Discarding needs no memory, so this only has to end an endless upload.
const MAX_DISCARDED_BYTES: usize = 256 * 1024 * 1024;

/// The handler of one host's listener for visits. It records them in the background, until its last clone is dropped.
#[derive(Clone)]
pub struct VisitService {
    replica: Arc<VirtualClusters>,
    host: Arc<str>,
    slots: Slots,
    recorder: Recorder,
}

/// The next step of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Wait,
    RedirectAfter(Duration),
    Show(Notice),
}

impl VisitService {
    /// Creates the handler for the clusters of `host`, which is the name of a ProviderConfig.
    pub fn new(replica: Arc<VirtualClusters>, host: &str) -> Self {
        VisitService { replica, host: Arc::from(host), slots: Slots::default(), recorder: Recorder::default() }
    }

    /// Records a visit and returns its response, which can take up to 14 seconds.
    pub async fn visit(&self, request: &Parts) -> Response<String> {
        let mut slot = None;
        self.respond(request, &mut slot).await
    }

    /// Implements [`VisitService::visit`]. If the request has waited, `slot` has its slot afterwards.
    async fn respond(&self, request: &Parts, slot: &mut Option<Slot>) -> Response<String> {
        if request.uri.path() == PROBE_PATH {
            return render_probe_answer();
        }

        let arrived = Instant::now();
        let deadline = arrived + WAIT_TIMEOUT;
        let client = client(request);
        let key = match self.wait_for_cluster(request).await {
            Ok(key) => key,
            Err(notice) => return render_notice(notice, client),
        };
        if let Some(response) = render_automatic(&original_path(request)) {
            return response;
        }

        let mut is_recorded = false;
        loop {
            let observation = self.observe_and_record(&key);
            is_recorded |= observation.as_ref().is_some_and(|it| it.unreported.is_none());
            let step = observation.map_or(Step::Wait, |it| decide_step(&it, client, arrived.elapsed()));
            if let Step::Show(notice) = step {
                return render_notice(notice, client);
            }
            if slot.is_none() {
                *slot = self.admit(request, &key);
            }
            let now = Instant::now();
            if slot.is_none() {
                return render_notice(Notice::NotReady, client);
            }
            // The cluster is on its way, so the client goes on waiting with its next request.
            if now >= deadline {
                return if is_recorded {
                    render_redirect(&location(request))
                } else {
                    render_notice(Notice::NotReady, client)
                };
            }
            if let Step::RedirectAfter(delay) = step {
                sleep_until(deadline.min(now + delay)).await;
                return render_redirect(&location(request));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the Cluster that has published the requested name.
    async fn wait_for_cluster(&self, request: &Parts) -> Result<ObjectKey, Notice> {
        let name = host_name(request).ok_or(Notice::UnknownName)?;
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        while Instant::now() < deadline {
            match find_cluster(&self.replica, &self.host, &name) {
                Ok(key) => return key.ok_or(Notice::UnknownName),
                Err(IncompleteCache) => sleep(POLL_INTERVAL).await,
            }
        }
        Err(Notice::NotReady)
    }

    /// Returns `None` while the cache is incomplete.
    fn observe_and_record(&self, key: &ObjectKey) -> Option<Observation> {
        let observation = observe_cluster(&self.replica, key).ok()?;
        if observation.unreported.is_some() {
            self.recorder.record(&self.replica, key);
        }
        Some(observation)
    }

    /// Takes a slot for a request that must wait, and protects its connection from eviction.
    fn admit(&self, request: &Parts, key: &ObjectKey) -> Option<Slot> {
        let slot = self.slots.try_acquire(key)?;
        // An HTTP/1 connection closes after its response. With HTTP/2, which the listener's Service does not offer,
        // later requests would keep the protection without a slot.
        if request.version != Version::HTTP_2
            && let Some(connection) = request.extensions.get::<Arc<ConnectionState>>()
        {
            connection.mark_authenticated();
        }
        Some(slot)
    }
}

impl RequestHandler for VisitService {
    async fn answer(&self, request: Request<Incoming>) -> Response<ResponseBody> {
        let (request, body) = request.into_parts();
        // The slot outlasts a slow body, because the connection cannot be evicted until it has its response.
        let mut slot = None;
        let (response, ()) = futures::future::join(self.respond(&request, &mut slot), discard(body)).await;
        response.map(ResponseBody::full)
    }
}

fn decide_step(observation: &Observation, client: Client, waited: Duration) -> Step {
    let is_browser = client == Client::Browser;
    match observation.reception {
        Reception::Ready => Step::RedirectAfter(redirect_delay(observation.since_activity)),
        Reception::Asleep if is_browser => Step::Show(Notice::Waking),
        Reception::Starting if is_browser => Step::Show(Notice::Starting(observation.since_wake)),
        Reception::Asleep | Reception::Starting | Reception::Returning => Step::Wait,
        Reception::Failed if !is_browser && waited < FAILURE_DELAY => Step::Wait,
        Reception::Failed => Step::Show(Notice::Failed),
        Reception::Unavailable => Step::Show(Notice::Unavailable),
    }
}

/// Reads a request's body to its end, within limits.
///
/// Closing a socket with unread data resets the connection, and a proxy then reports an error in place of the response.
/// That also applies after `Expect: 100-continue`, because a proxy soon sends the body without being asked.
async fn discard(mut body: impl Body<Data = Bytes> + Unpin) {
    let read = async {
        let mut discarded = 0;
        while discarded < MAX_DISCARDED_BYTES {
            let Some(Ok(frame)) = body.frame().await else { break };
            discarded += frame.data_ref().map_or(0, Bytes::len);
        }
    };
    // The response is sent in any case, and may still arrive.
    let _ = timeout(BODY_TIMEOUT, read).await;
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::{StreamExt as _, stream};
    use http_body_util::StreamBody;
    use hyper::body::Frame;

    use super::*;

    type Chunk = Result<Frame<Bytes>, Infallible>;

    #[test]
    fn browser_gets_a_page_only_while_the_pods_do_not_run() {
        use Step::{RedirectAfter, Show, Wait};
        let since_wake = Duration::from_secs(7);
        let redirect = RedirectAfter(redirect_delay(Duration::ZERO));
        // The reception, and the steps of a browser and of another client.
        let cases = [
            (Reception::Ready, redirect, redirect),
            (Reception::Returning, Wait, Wait),
            (Reception::Asleep, Show(Notice::Waking), Wait),
            (Reception::Starting, Show(Notice::Starting(since_wake)), Wait),
            (Reception::Failed, Show(Notice::Failed), Show(Notice::Failed)),
            (Reception::Unavailable, Show(Notice::Unavailable), Show(Notice::Unavailable)),
        ];
        for (reception, of_browser, of_other) in cases {
            let observation = Observation { reception, unreported: None, since_activity: Duration::ZERO, since_wake };
            assert_eq!(decide_step(&observation, Client::Browser, Duration::ZERO), of_browser, "{reception:?}");
            assert_eq!(decide_step(&observation, Client::Other, FAILURE_DELAY), of_other, "{reception:?}");
            if reception == Reception::Failed {
                assert_eq!(decide_step(&observation, Client::Other, Duration::ZERO), Wait);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn body_is_discarded_up_to_a_size_and_a_time() {
        let mebibyte = Bytes::from(vec![0_u8; 1024 * 1024]);
        for (sent, unread) in [(3, 0), (300, 44)] {
            let mut chunks = stream::repeat_with(|| -> Chunk { Ok(Frame::data(mebibyte.clone())) }).take(sent);
            discard(StreamBody::new(&mut chunks)).await;
            assert_eq!(chunks.count().await, unread, "{sent} MiB");
        }
        let stalled = StreamBody::new(stream::pending::<Chunk>());
        assert!(timeout(BODY_TIMEOUT * 2, discard(stalled)).await.is_ok());
    }
}

//! Proves that the API server has sent a review to a webhook whose token users can see.
//!
//! The API server calls all validating webhooks of a write at once, with bodies that differ only in their UID. Each
//! webhook has a twin that fails open, and so keeps its token secret. The twin announces the digest of its body, and the
//! webhook handles only bodies that were announced. The two calls can reach different replicas, so a replica publishes
//! the announcements that it does not use itself in a Lease, which all replicas watch.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_framework::{Env, LogThrottle, log_failure, watch_object};
use allotment_machinery::sync::IgnorePoison;
use allotment_pki::sha256;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::StreamExt as _;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::review::API_VERSION;

/// The start of a large body, which is announced on its own so that a forged body is rejected before the rest is read.
pub const HEAD_BYTES: usize = 64 * 1024;
/// Name of the Lease in the system namespace, and the field manager that writes it.
const LEASE: &str = "admission-reviews";
/// Annotation with the publishing replica, a sequence number and the digests in base64, separated by spaces.
const ANNOTATION: &str = "cluster.openmcp.cloud/announced";
/// Time that a review waits for its announcement, and an announcement for its review: half of the webhook timeout.
const MATCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Time in which the review usually arrives if it goes to the same replica.
const PUBLISH_DELAY: Duration = Duration::from_millis(5);
/// Maximum number of unused announcements. They fit into one annotation.
const MAX_ANNOUNCEMENTS: usize = 4096;
const WATCH_RETRY_INTERVAL: Duration = Duration::from_secs(1);

type Digest = [u8; 32];

/// The reviews that the API server has announced, and that this replica has not received.
#[derive(Debug, Default)]
pub struct Announcements {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The announcements and their arrival times, oldest first. Used ones stay until they expire.
    arrivals: VecDeque<(Digest, Instant)>,
    /// The numbers of all and of the unused announcements in `arrivals`, by digest.
    counts: BTreeMap<Digest, (usize, usize)>,
    /// The announcements that arrived at this replica since it last published.
    own: Vec<Digest>,
}

impl Announcements {
    /// Records a review that an authenticated caller has sent, and returns the response that allows it.
    ///
    /// Returns `None` if the body is not a review.
    pub fn announce(&self, body: &[u8]) -> Option<Vec<u8>> {
        let (_, uid, _) = split(body)?;
        let head = if body.len() > HEAD_BYTES { Some(&body[..HEAD_BYTES]) } else { None };
        self.add(head.into_iter().chain([body]).filter_map(digest).collect(), true);
        let response = json!({"uid": String::from_utf8_lossy(uid), "allowed": true});
        Some(json!({"apiVersion": API_VERSION, "kind": "AdmissionReview", "response": response}).to_string().into())
    }

    /// Waits for the announcement of a body or of its head, and uses it up. Returns false if none arrives in time.
    pub async fn confirm(&self, body: &[u8]) -> bool {
        let Some(digest) = digest(body) else { return false };
        timeout(MATCH_TIMEOUT, self.wait_until(|state| state.take(&digest))).await.is_ok()
    }

    /// Publishes the announcements that this replica does not use, and receives those of the others, until dropped.
    /// Cancels `synced` once it receives them.
    pub(crate) async fn share(&self, client: &Client, env: &Env, synced: CancellationToken) {
        let leases = Api::<Lease>::namespaced(client.clone(), SYSTEM_NAMESPACE);
        let replica = env.entropy.uid();
        futures::future::join(self.publish(&leases, &replica), self.receive(&leases, &replica, synced)).await;
    }

    async fn publish(&self, leases: &Api<Lease>, replica: &str) {
        let params = PatchParams::apply(LEASE).force();
        let throttle = LogThrottle::default();
        for sequence in 0..=u64::MAX {
            self.wait_until(|state| !state.own.is_empty()).await;
            sleep(PUBLISH_DELAY).await;
            let digests = self.state.lock().ignore_poison().take_unused_own();
            if digests.is_empty() {
                continue;
            }
            let annotations =
                json!({ANNOTATION: format!("{replica} {sequence} {}", STANDARD.encode(digests.concat()))});
            let lease = Patch::Apply(json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
                "metadata": {"name": LEASE, "annotations": annotations}}));
            if let Ok(Err(error)) = timeout(MATCH_TIMEOUT, leases.patch(LEASE, &params, &lease)).await {
                log_failure(&throttle, "failed to announce admission reviews to the other replicas", &error);
            }
        }
    }

    async fn receive(&self, leases: &Api<Lease>, replica: &str, synced: CancellationToken) {
        let mut states = std::pin::pin!(watch_object(leases.clone(), LEASE));
        let throttle = LogThrottle::default();
        while let Some(state) = states.next().await {
            match state {
                // The first state is from before this replica served reviews.
                Ok(_) if !synced.is_cancelled() => synced.cancel(),
                Ok(lease) => {
                    let text = lease.as_ref().and_then(|lease| lease.annotations().get(ANNOTATION));
                    let encoded = text.filter(|text| !text.starts_with(replica)).and_then(|it| it.rsplit(' ').next());
                    let bytes = encoded.and_then(|encoded| STANDARD.decode(encoded).ok()).unwrap_or_default();
                    self.add(bytes.chunks(size_of::<Digest>()).filter_map(|it| it.try_into().ok()).collect(), false);
                }
                Err(error) => {
                    log_failure(&throttle, "failed to watch the announced admission reviews, retrying", &error);
                    sleep(WATCH_RETRY_INTERVAL).await;
                }
            }
        }
    }

    fn add(&self, digests: Vec<Digest>, is_own: bool) {
        let mut state = self.state.lock().ignore_poison();
        for digest in digests {
            state.arrivals.push_back((digest, Instant::now()));
            let (all, unused) = state.counts.entry(digest).or_default();
            *all += 1;
            *unused += 1;
            if is_own && state.own.len() < MAX_ANNOUNCEMENTS {
                state.own.push(digest);
            }
        }
        state.expire();
        self.added.notify_waiters();
    }

    async fn wait_until(&self, condition: impl Fn(&mut State) -> bool) {
        loop {
            let added = self.added.notified();
            if condition(&mut self.state.lock().ignore_poison()) {
                return;
            }
            added.await;
        }
    }
}

impl State {
    fn take(&mut self, digest: &Digest) -> bool {
        self.expire();
        let unused = self.counts.get_mut(digest).map(|(_, unused)| unused).filter(|unused| **unused > 0);
        let Some(unused) = unused else { return false };
        *unused -= 1;
        true
    }

    fn take_unused_own(&mut self) -> Vec<Digest> {
        let mut own = std::mem::take(&mut self.own);
        own.retain(|digest| self.counts.get(digest).is_some_and(|(_, unused)| *unused > 0));
        own
    }

    fn expire(&mut self) {
        while let Some(&(digest, at)) = self.arrivals.front()
            && (at.elapsed() > MATCH_TIMEOUT || self.arrivals.len() > MAX_ANNOUNCEMENTS)
        {
            self.arrivals.pop_front();
            if let Some((all @ 2.., unused)) = self.counts.remove(&digest) {
                self.counts.insert(digest, (all - 1, unused.min(all - 1)));
            }
        }
    }
}

/// Splits a review around the value of its first `uid`, which is that of the request.
fn split(body: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    const FIELD: &[u8] = br#""uid":""#;
    let (before, rest) = body.split_at(body.windows(FIELD.len()).position(|window| window == FIELD)? + FIELD.len());
    let (uid, after) = rest.split_at(rest.iter().position(|byte| !byte.is_ascii_alphanumeric() && *byte != b'-')?);
    Some((before, uid, after))
}

fn digest(body: &[u8]) -> Option<Digest> {
    let (before, _, after) = split(body)?;
    Some(sha256(&[sha256(before), sha256(after)].concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn review(uid: &str, user: &str) -> Vec<u8> {
        format!(r#"{{"request":{{"uid":"{uid}","userInfo":{{"username":"{user}"}}}}}}"#).into()
    }

    #[tokio::test(start_paused = true)]
    async fn announcement_confirms_one_equal_review_for_a_short_time() {
        let all = Announcements::default();
        let (early, _) = futures::join!(all.confirm(b"{\"uid\":\"1\"}"), async { all.announce(b"{\"uid\":\"2\"}") });
        assert!(early, "a review can arrive before its announcement");
        all.announce(&review("1", "ada")).unwrap();
        assert!(all.confirm(&review("2", "ada")).await);
        assert!(!all.confirm(&review("2", "ada")).await, "it is used up");
        for other in [review("2", "bob"), review(r#"2","dryRun":"x"#, "ada"), b"{}".to_vec()] {
            all.announce(&review("1", "ada")).unwrap();
            assert!(!all.confirm(&other).await);
        }
        sleep(MATCH_TIMEOUT * 2).await;
        assert!(!all.confirm(&review("2", "ada")).await, "it has expired");
        assert!(all.state.lock().unwrap().counts.is_empty());
    }
}

//! Remembers when the certificates of control planes expire, because only their Secrets have these dates.
//!
//! Only names and dates are kept. They are read in the background, one control plane at a time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::controlplanes::NestedControlPlane;
use allotment_client::clusters::certificates::read_certificates;
use allotment_core::write::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use jiff::Timestamp;
use kube::{Api, Client};
use tokio::task::spawn_local;
use tokio::time::{Instant, timeout};

/// Maximum number of control planes to check. Each takes one request for each of its Secrets.
const MAX_CONTROL_PLANES: usize = 100;
/// The time after which the Secrets of an unchanged control plane are read again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// The time that a view waits for the reads. A later rendering shows the rest.
const READ_TIMEOUT: Duration = Duration::from_millis(200);

/// The expiry of each certificate of a control plane with the name of its Secret, earliest first.
pub(crate) type Expiries = Vec<(Timestamp, String)>;

#[derive(Default)]
pub(crate) struct Certificates {
    entries: Mutex<BTreeMap<ObjectKey, Entry>>,
    /// Held by the task that reads Secrets.
    reader: Arc<tokio::sync::Mutex<()>>,
}

struct Entry {
    /// The resource version of the control plane. A rotation changes it.
    version: String,
    read_at: Instant,
    /// `None` if the Secrets cannot be read.
    expiries: Option<Expiries>,
}

impl Certificates {
    /// Returns the known expiries of the first control planes in `planes`, which have a key and a resource version.
    /// It must run in a `LocalSet`.
    pub(crate) async fn get(
        self: &Arc<Self>,
        client: &Client,
        planes: &[(&ObjectKey, &str)],
    ) -> Vec<(ObjectKey, Expiries)> {
        let planes: BTreeMap<&ObjectKey, &str> = planes.iter().take(MAX_CONTROL_PLANES).copied().collect();
        let stale = self.stale(&planes);
        if !stale.is_empty()
            && let Ok(reader) = self.reader.clone().try_lock_owned()
        {
            let this = self.clone();
            let client = client.clone();
            let task = spawn_local(async move {
                let _reader = reader;
                for (key, version) in stale {
                    let expiries = read(&client, &key).await;
                    this.entries().insert(key, Entry { version, read_at: Instant::now(), expiries });
                }
            });
            let _ = timeout(READ_TIMEOUT, task).await;
        }
        let mut entries = self.entries();
        entries.retain(|key, _| planes.contains_key(key));
        entries.iter().filter_map(|(key, entry)| Some((key.clone(), entry.expiries.clone()?))).collect()
    }

    fn stale(&self, planes: &BTreeMap<&ObjectKey, &str>) -> Vec<(ObjectKey, String)> {
        let entries = self.entries();
        let is_current = |key: &ObjectKey, version: &str| {
            entries.get(key).is_some_and(|entry| entry.version == version && entry.read_at.elapsed() < REFRESH_INTERVAL)
        };
        let stale = planes.iter().filter(|(key, version)| !is_current(key, version));
        stale.map(|(key, version)| (ObjectKey::clone(key), (*version).to_owned())).collect()
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<ObjectKey, Entry>> {
        self.entries.lock().ignore_poison()
    }
}

async fn read(client: &Client, key: &ObjectKey) -> Option<Expiries> {
    let ncp = Api::<NestedControlPlane>::namespaced(client.clone(), &key.namespace).get(&key.name).await.ok()?;
    let mut expiries = Expiries::new();
    for secret in read_certificates(client, &ncp).await.ok()? {
        expiries.extend(secret.certificates.iter().map(|certificate| (certificate.not_after, secret.name.clone())));
    }
    expiries.sort();
    Some(expiries)
}

//! Loads each payload once, and keeps it in memory while a fleet refers to it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use allotment_api::requests::FleetRelease;
use allotment_core::fleet::{Desired, Settings};
use allotment_core::releases::{ObjectId, Payload};
use allotment_machinery::sync::IgnorePoison;
use tokio::sync::OnceCell;

use super::FleetOptions;

type Slot = OnceCell<Arc<Payload>>;

/// A `spec.release` whose payload is parsed and has the profile.
pub(super) struct LoadedRelease {
    pub(super) payload: Arc<Payload>,
    pub(super) settings: Settings,
    pub(super) desired: Desired,
    /// The objects that the settings select.
    pub(super) objects: Vec<ObjectId>,
    /// Keeps the payload in the cache.
    _slot: Arc<Slot>,
}

/// The parsed payloads, by reference. Parsing does not depend on the filters, so fleets with different profiles share one.
pub(super) struct PayloadCache {
    options: FleetOptions,
    slots: Mutex<BTreeMap<String, Weak<Slot>>>,
}

impl PayloadCache {
    pub(super) fn new(options: FleetOptions) -> Self {
        PayloadCache { options, slots: Mutex::default() }
    }

    /// Loads and checks a release. The error is a message for conditions.
    pub(super) async fn load(&self, spec: &FleetRelease) -> Result<Arc<LoadedRelease>, String> {
        let source = self.options.source.as_ref().ok_or("this platform was started without a payload loader")?;
        let settings = Settings::parse(spec, &self.options.defaults).map_err(|error| error.to_string())?;
        let slot = self.slot(&spec.payload);
        let load = || async {
            let payload = source.load(&spec.payload).await.map_err(|error| {
                // The error names paths on the platform's host, and requesters read the conditions.
                tracing::warn!(error = ?error.to_string(), "failed to load a fleet's payload");
                "the payload cannot be loaded; see the platform's log, or run `allot release lint` on it".to_owned()
            })?;
            tracing::info!(version = %payload.info.version, digest = %payload.info.digest, "parsed a fleet's payload");
            Ok::<_, String>(payload)
        };
        let payload = slot.get_or_try_init(load).await?.clone();
        let release = payload.select(&settings.selector).map_err(|error| error.to_string())?;
        if let Some(cause) = payload.unknown_capability(&settings.selector) {
            return Err(format!("capabilities: {cause}"));
        }
        let objects = release.manifests.iter().map(|manifest| manifest.id.clone()).collect();
        let desired =
            Desired { revision: settings.revision(&payload.info), profile: settings.selector.profile.to_string() };
        Ok(Arc::new(LoadedRelease { payload, settings, desired, objects, _slot: slot }))
    }

    fn slot(&self, reference: &str) -> Arc<Slot> {
        let mut slots = self.slots.lock().ignore_poison();
        slots.retain(|_, slot| slot.strong_count() > 0);
        let slot = slots.get(reference).and_then(Weak::upgrade).unwrap_or_default();
        slots.insert(reference.to_owned(), Arc::downgrade(&slot));
        slot
    }
}

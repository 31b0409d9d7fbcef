//! A fixed set of private keys. Generating keys is slow, and their values do not affect a run.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use allotment_pki::{KeySource, PkiError, PrivateKey};

/// Test keys that are used nowhere else.
const PEM: &str = include_str!("keys.pem");
const END: &str = "-----END PRIVATE KEY-----\n";

/// A key source that cycles through the fixed set.
#[derive(Debug, Default)]
pub(crate) struct FixedKeys {
    next: AtomicUsize,
}

fn keys() -> &'static [PrivateKey] {
    static KEYS: OnceLock<Vec<PrivateKey>> = OnceLock::new();
    KEYS.get_or_init(|| {
        let texts = PEM.split_inclusive(END);
        texts.map(|text| PrivateKey::from_pem(text).expect("the embedded keys are valid")).collect()
    })
}

impl KeySource for FixedKeys {
    fn generate(&self) -> Result<PrivateKey, PkiError> {
        let keys = keys();
        Ok(keys[self.next.fetch_add(1, Ordering::Relaxed) % keys.len()].clone())
    }
}

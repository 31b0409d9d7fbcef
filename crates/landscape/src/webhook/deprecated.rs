//! Former names of public items.

use allotment_apiserver::status::ApiError;
use allotment_pki::Certificate;

use super::{Stage, Webhook, WebhookCa};

/// Former name of [`WebhookCa`].
#[deprecated(note = "use `WebhookCa`")]
pub type Authority = WebhookCa;

/// Calls [`super::needs_renewal`].
#[deprecated(note = "use `needs_renewal`")]
pub fn is_due(certificate: &Certificate, now: i64) -> bool {
    super::needs_renewal(certificate, now)
}

impl Webhook {
    /// Calls [`Self::handle`].
    #[deprecated(note = "use `handle`")]
    pub async fn answer(&self, stage: Stage, body: &[u8]) -> Result<Vec<u8>, ApiError> {
        self.handle(stage, body).await
    }
}

//! Builds the handlers of the admission webhooks, which every replica serves.

use std::sync::Arc;

use allotment_framework::Tasks;
use futures::future::join;
use tokio_util::sync::CancellationToken;

use super::ExternalLandscape;
use crate::admission::signer::{SignatureCheck, Signer};
use crate::admission::snapshots::{SnapshotAdmission, SnapshotSigner};
use crate::areas;
use crate::webhook::{Authenticator, Webhook};

impl ExternalLandscape {
    /// Returns the handler for admission reviews.
    pub fn webhook(&self) -> Webhook {
        let build = || {
            let chain = areas::admission_chain(&self.areas, &self.admission);
            let chain = chain.with_last(SignatureCheck(self.authenticator.key.clone()));
            Webhook::new(chain).with_claims(self.in_flight.clone()).with_restorer(&self.user)
        };
        self.webhook.get_or_init(build).clone()
    }

    /// Returns the handler for the mutating webhook, for callers that can get objects signed.
    pub fn signing_webhook(&self) -> Webhook {
        let key = self.authenticator.key.clone();
        let context = self.admission.clone();
        let chain = areas::admission_chain(&self.areas, &context);
        // The signer validates a write with a chain of its own.
        let rules = areas::admission_chain(&self.areas, &context);
        let chain = chain.with_last(SnapshotSigner(SnapshotAdmission(context.clone())));
        Webhook::new(chain.with_last(Signer { key, context, rules })).with_restorer(&self.user)
    }

    /// Lets the validating webhook hold the claims of catalog writes in `tasks`, until the API server has stored them.
    pub fn hold_claims_in(&self, tasks: &Tasks) {
        self.in_flight.run_in(tasks);
    }

    /// Returns the authenticator for the webhooks' callers.
    pub fn authenticator(&self) -> Arc<Authenticator> {
        self.authenticator.clone()
    }

    /// Keeps the authenticator current in `tasks`, and returns when it is ready.
    pub async fn start_authenticator(&self, tasks: &Tasks) {
        let authenticator = self.authenticator();
        let client = self.client.clone();
        let has_key = CancellationToken::new();
        let is_sharing = CancellationToken::new();
        let ready = join(has_key.clone().cancelled_owned(), is_sharing.clone().cancelled_owned());
        tasks.spawn(async move {
            join(authenticator.watch(&client, has_key), authenticator.share_announcements(&client, is_sharing)).await;
        });
        ready.await;
    }
}

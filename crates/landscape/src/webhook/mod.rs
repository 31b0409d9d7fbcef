//! Admission webhooks for an external API server: the review handler, the webhook configurations and the CA. The binary
//! provides sockets and TLS.

mod ca;
mod configuration;
mod deprecated;
mod review;

pub use ca::{WEBHOOK_AUTHORITY, WebhookCa, needs_renewal};
pub use configuration::{MUTATE_PATH, VALIDATE_PATH, WebhookAddress};
pub use deprecated::*;
pub use review::{Stage, Webhook};

pub(crate) use ca::CaStore;
pub(crate) use configuration::{Configurations, LEADER_ANNOTATION, NAME as CONFIGURATIONS};

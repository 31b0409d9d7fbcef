//! Admission webhooks for an external API server: the review handler, the webhook configurations, the CA and the
//! authentication of callers. The binary provides sockets and TLS.

mod announcements;
mod authenticator;
mod ca;
mod configuration;
mod provider_crds;
mod review;

pub use announcements::{Announcements, HEAD_BYTES};
pub use authenticator::Authenticator;
pub(crate) use ca::WEBHOOK_AUTHORITY;
pub use ca::{WebhookCa, needs_renewal};
pub use configuration::{ANNOUNCE_PATH, MUTATE_PATH, VALIDATE_PATH, WebhookAddress};
pub use review::{Route, Stage, Webhook};

pub(crate) use authenticator::redacting_client;
pub(crate) use ca::CaStore;
pub(crate) use configuration::{Configurations, LEADER_ANNOTATION, NAME as CONFIGURATIONS, Paths};
pub(crate) use provider_crds::{CrdWebhook, is_provider_lease};

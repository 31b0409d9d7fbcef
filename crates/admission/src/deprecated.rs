//! Former names of public items.

use serde_json::Value;

use crate::{Caller, Config, Denial, Request, RequiredStages};

/// Former name of [`RequiredStages`].
#[deprecated(note = "use `RequiredStages`")]
pub type Concerns = RequiredStages;

/// Calls [`crate::required_stages`].
#[deprecated(note = "use `required_stages`")]
pub fn concerns(config: &Config, caller: &Caller, kind: &str, subresource: &str) -> RequiredStages {
    crate::required_stages(config, caller, kind, subresource)
}

/// Calls [`crate::mutate`].
#[deprecated(note = "use `mutate`")]
pub fn stamp(config: &Config, request: &Request<'_>) -> Result<Option<Value>, Denial> {
    crate::mutate(config, request)
}

/// Calls [`crate::is_provider_restricted`].
#[deprecated(note = "use `is_provider_restricted`")]
pub fn is_watched(group: &str, resource: &str) -> bool {
    crate::is_provider_restricted(group, resource)
}

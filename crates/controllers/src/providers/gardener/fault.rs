//! Sorts the provider's errors into those to show to a Cluster's users, and those to retry.

use allotment_api::reasons::ClusterConditionReason as Reason;
use allotment_core::providers::gardener::quote_garden;
use allotment_framework::redacted_error;

use super::garden::Garden;
use crate::providers::ProviderError;

/// The reason why an operation stopped.
pub(super) enum Fault {
    /// A problem to show in the Cluster's status.
    Reported(Reason, String),
    Retry(ProviderError),
}

impl Fault {
    /// Returns the reason and message of a change that cannot be applied, which leaves the cluster usable.
    pub(super) fn into_rejection(self) -> Result<(Reason, String), Fault> {
        match self {
            Fault::Reported(reason, message) if reason != Reason::Unreachable => Ok((reason, message)),
            other => Err(other),
        }
    }
}

impl From<kube::Error> for Fault {
    fn from(error: kube::Error) -> Self {
        Fault::Retry(error.into())
    }
}

impl From<Fault> for ProviderError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Reported(_, message) => ProviderError::Unreachable(message),
            Fault::Retry(error) => error,
        }
    }
}

impl Garden {
    /// Describes a failed request to a Cluster's users. It quotes only the responses that can say what to change.
    pub(super) fn fault(&self, error: &kube::Error) -> Fault {
        let failed = |cause| Fault::Reported(Reason::Unreachable, format!("a request to the garden failed: {cause}"));
        let kube::Error::Api(status) = error else { return failed(redacted_error(error)) };

        let quote = quote_garden(&status.message, &self.namespace);
        match status.code {
            400 | 403 | 404 | 422 => unusable(format!("the garden rejected the request: {quote}")),
            409 => Fault::Retry(kube::Error::Api(status.clone()).into()),
            401 => {
                failed("it does not accept the provider's credentials; ask an administrator to renew them".to_owned())
            }
            // Some of Gardener's admission plugins report an invalid Shoot with this code.
            500 => failed(quote),
            _ => failed(redacted_error(error)),
        }
    }
}

pub(super) fn unusable(message: String) -> Fault {
    Fault::Reported(Reason::ConfigNotUsable, message)
}

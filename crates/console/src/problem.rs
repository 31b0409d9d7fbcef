//! The reasons why a view, a part of it or an action is not available.

use allotment_client::calls::errors;
use http::StatusCode;
use maud::{Markup, Render, html};

/// A failure that the user sees. It renders as an empty state, so a view can show it in place of one section.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// RBAC or admission does not allow the call.
    #[error("{0}")]
    Forbidden(String),
    /// The API server rejects the kubeconfig's credentials.
    #[error("{0}")]
    Unauthorized(String),
    /// The API server rejects the ID token of a shared console's session.
    #[error(
        "The platform does not accept your sign-in at the moment. It may be unable to reach your identity provider. \
         If this lasts, sign out and in again, or ask an administrator to check the platform's log."
    )]
    Unverified,
    /// The API server does not serve the kind.
    #[error("{0}")]
    NotServed(String),
    #[error("{0}")]
    NotFound(String),
    /// The input is invalid or conflicts with an object.
    #[error("{0}")]
    Invalid(String),
    /// The API server is unreachable or failed.
    #[error("{0}")]
    Failed(String),
}

impl Problem {
    pub fn title(&self) -> &'static str {
        match self {
            Problem::Forbidden(_) => "You do not have access",
            Problem::Unauthorized(_) => "Your credentials were rejected",
            Problem::Unverified => "Your sign-in cannot be verified",
            Problem::NotServed(_) => "Not installed on this platform",
            Problem::NotFound(_) => "Not found",
            Problem::Invalid(_) => "The input is not valid",
            Problem::Failed(_) => "Something went wrong",
        }
    }

    pub fn status(&self) -> StatusCode {
        match self {
            // 401 is reserved for the console's own token.
            Problem::Forbidden(_) | Problem::Unauthorized(_) | Problem::Unverified => StatusCode::FORBIDDEN,
            Problem::NotServed(_) | Problem::NotFound(_) => StatusCode::NOT_FOUND,
            Problem::Invalid(_) => StatusCode::UNPROCESSABLE_ENTITY,
            Problem::Failed(_) => StatusCode::BAD_GATEWAY,
        }
    }
}

impl From<kube::Error> for Problem {
    fn from(error: kube::Error) -> Self {
        let message = errors::explain(&error);
        match error {
            kube::Error::Api(status) => match status.code {
                401 => Problem::Unauthorized(message),
                403 => Problem::Forbidden(message),
                404 => Problem::NotFound(status.message.clone()),
                400 | 409 | 422 => Problem::Invalid(message),
                _ => Problem::Failed(message),
            },
            _ => Problem::Failed(message),
        }
    }
}

impl From<anyhow::Error> for Problem {
    fn from(error: anyhow::Error) -> Self {
        Problem::Failed(errors::describe(&error))
    }
}

impl Render for Problem {
    fn render(&self) -> Markup {
        html! {
            div.empty.problem {
                p.empty-title { (self.title()) }
                @if matches!(self, Problem::Forbidden(_)) {
                    p { "Your roles do not cover this. Ask an administrator of the platform for one that does." }
                    details { summary { "Details" } (self.to_string()) }
                } @else {
                    p { (self.to_string()) }
                }
                @if matches!(self, Problem::NotServed(_)) {
                    p { "Check that the kubeconfig selects an Allotment platform, and that this feature is on." }
                }
            }
        }
    }
}

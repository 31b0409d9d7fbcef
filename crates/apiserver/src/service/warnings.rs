//! The `Warning` headers of a response.

use http::Response;
use http::header::{self, HeaderMap, HeaderValue};
use http::request::Parts;

use super::{errors_accept, status_response};
use crate::body::ResponseBody;
use crate::registry::Warnings;
use crate::status::ApiError;

/// Adds `Warning: 299 - "…"` headers (RFC 7234, section 5.5) up to the size limit.
pub(super) fn add_warnings(headers: &mut HeaderMap, warnings: Warnings) {
    let mut remaining = crate::registry::MAX_WARNING_BYTES;
    for warning in warnings {
        let mut quoted = String::from("299 - \"");
        for character in warning.chars().filter(|character| !character.is_control()) {
            if matches!(character, '"' | '\\') {
                quoted.push('\\');
            }
            quoted.push(character);
        }
        quoted.push('"');
        let Some(rest) = remaining.checked_sub(quoted.len()) else { return };
        remaining = rest;
        if let Ok(value) = HeaderValue::from_bytes(quoted.as_bytes()) {
            headers.append(header::WARNING, value);
        }
    }
}

/// Repeats an error as a warning, because kubectl does not print the body of a failed discovery request.
pub(super) fn warn_and_refuse(error: &ApiError, parts: &Parts) -> Response<ResponseBody> {
    let mut response = status_response(error, errors_accept(parts));
    add_warnings(response.headers_mut(), [error.message.clone()].into_iter().collect());
    response
}

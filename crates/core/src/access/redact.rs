//! Redacts API server errors for users who must not see the original request.
//!
//! # Guarantees
//! Only the status code and a standard reason are passed on. An error message can echo the request: a rejected policy
//! lists all tenants, and a proxy may include the credential. The full message belongs in the log.

use allotment_machinery::status_reason;

/// Returns a summary that is safe to show to any user, such as `503 ServiceUnavailable`.
pub fn status_summary(code: u16, reason: &str) -> String {
    match status_reason::standard(reason) {
        Some(known) => format!("{code} {known}"),
        None => code.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_only_code_and_standard_reason() {
        for (code, reason, expect) in [
            (503, "ServiceUnavailable", "503 ServiceUnavailable"),
            (422, "Invalid", "422 Invalid"),
            (403, "Forbidden\nAuthorization: Bearer abc", "403"),
            (500, "Authorization: Bearer abc", "500"),
            (502, "", "502"),
            (404, "notfound", "404"),
        ] {
            assert_eq!(status_summary(code, reason), expect, "{code} {reason:?}");
        }
    }
}

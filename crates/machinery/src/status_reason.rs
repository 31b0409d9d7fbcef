//! The standard values of `metav1.StatusReason`.

const REASONS: [&str; 19] = [
    "AlreadyExists",
    "BadRequest",
    "Conflict",
    "Expired",
    "Forbidden",
    "Gone",
    "InternalError",
    "Invalid",
    "MethodNotAllowed",
    "NotAcceptable",
    "NotFound",
    "RequestEntityTooLarge",
    "ServerTimeout",
    "ServiceUnavailable",
    "StorageReadError",
    "Timeout",
    "TooManyRequests",
    "Unauthorized",
    "UnsupportedMediaType",
];

/// Returns `reason` if it is a standard one. Clients treat any other as unknown, and use the status code instead.
pub fn standard(reason: &str) -> Option<&'static str> {
    REASONS.into_iter().find(|known| *known == reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_only_the_exact_name() {
        assert_eq!(standard("NotFound"), Some("NotFound"));
        for reason in ["", "notfound", "NotFound ", "Teapot"] {
            assert_eq!(standard(reason), None, "{reason:?}");
        }
    }
}

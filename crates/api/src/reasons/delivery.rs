//! Reasons about the Secret of an AccessRequest.

string_enums! {
    /// Reasons for the Events about the Secret of an AccessRequest.
    DeliveryReason [non_exhaustive] {
        /// Another Secret has the usual name, so the credential is in the Secret that the status names.
        SecretNameTaken,
    }
}

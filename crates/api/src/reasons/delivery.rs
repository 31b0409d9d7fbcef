//! Reasons about the Secret of an AccessRequest.

string_enums! {
    /// Reasons for the Events about the Secret of an AccessRequest.
    DeliveryReason {
        /// Another Secret has the usual name, so the credential is in the Secret that the status names.
        SecretNameTaken,
        /// A token that OpenMCP may have copied expires soon. Reconcile the ControlPlane, or restart the reader.
        SupersededTokenExpiring,
        /// The cluster's address, CA, signing key or identity changed, so the copies in OpenMCP can fail early.
        TokenReplacedEarly,
        /// The cluster or its provider issued a token that is shorter than `--openmcp-token-lifetime`.
        TokenShortened,
    }
}

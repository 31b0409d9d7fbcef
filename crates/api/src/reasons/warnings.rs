//! The reason codes of the warnings that clients act on.

string_enums! {
    /// Codes that start a warning of a dry run, in the form `CODE: message`.
    WarningReason {
        /// ClusterRequest or Cluster: the requested Kubernetes version would not accept an object in the cluster.
        ObjectNotAccepted,
        /// ClusterRequest or Cluster: the cluster's objects could not be checked against the version. Retry later.
        ObjectsNotChecked,
        /// UserBlock, or deletion of an AccessRequest: a webhook or a token Secret depends on the access, and would stop.
        DependentStops,
        /// UserBlock: a group still gives the user access to a cluster or a team.
        GroupAccessWorks,
    }
}

impl WarningReason {
    /// Returns the warning with this code. The code comes first, because an API server cuts off the end of long warnings.
    pub fn warning(self, message: &str) -> String {
        format!("{self}: {message}")
    }

    /// Returns the code and the message of a warning, if it has a known code.
    pub fn parse(warning: &str) -> Option<(Self, &str)> {
        let (code, message) = warning.split_once(": ")?;
        Some((Self::from_text(code)?, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_code_counts() {
        let warning = WarningReason::DependentStops.warning("webhook a: b");
        assert_eq!(WarningReason::parse(&warning), Some((WarningReason::DependentStops, "webhook a: b")));
        assert_eq!(WarningReason::parse("spec.user: DependentStops: a"), None);
    }
}

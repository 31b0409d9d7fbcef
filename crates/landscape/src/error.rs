//! The error type of this crate.

use allotment_apiserver::status::ApiError;
use allotment_pki::PkiError;

/// An error while starting or installing a landscape.
#[derive(Debug, thiserror::Error)]
pub enum LandscapeError {
    /// The platform's own API cannot be served.
    #[error("cannot serve the platform's API")]
    Serve(#[source] ApiError),
    /// The platform's keys cannot be used.
    #[error("cannot use the platform's keys")]
    Keys(#[from] PkiError),
    /// A request to the API server failed.
    #[error("cannot {what}")]
    Call {
        /// The failed action, such as `create Purpose mcp`.
        what: String,
        /// The client error.
        #[source]
        source: kube::Error,
    },
    /// Waiting for the API server failed or timed out.
    #[error("failed to wait for {what}")]
    Wait {
        /// The subject of the wait, such as `CRD purposes.cluster.openmcp.cloud`.
        what: String,
        /// The last error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The API server did not report the platform's user name.
    #[error(
        "the API server's SelfSubjectReview returned no username, so admission cannot recognize the platform's \
         own writes; check the credentials in the kubeconfig"
    )]
    Nobody,
    /// Another system already serves the catalog's kinds.
    #[error(
        "another system manages kinds of core.gardener.cloud on this API server: {found}; start with \
         --without-catalog to leave CloudProfiles, PrivateCloudProfiles and Shoots to that system, remove them \
         first, or use another API server"
    )]
    ForeignCatalog {
        /// The conflicting objects.
        found: String,
    },
    /// Another server already serves kinds that the platform requires.
    #[error(
        "the API server delegates the platform's kinds to another server: {found}; remove that registration \
         first, or use another API server"
    )]
    Foreign {
        /// The conflicting objects.
        found: String,
    },
    /// The OIDC issuer would open an owner's host, whose Pods need the freedoms that it then withdraws.
    #[error(
        "an OIDC issuer opens host {host} to tenants, which would stop the Pods {pods}; start without the issuer \
         first, and run `allot create host {host} --owner-only=false`, with --keep for the freedoms that all people may \
         have, or with --yes to stop the Pods"
    )]
    IssuerStopsPods {
        /// The host's name.
        host: String,
        /// The Pods, with their clusters and the freedoms that they use.
        pods: String,
    },
    /// The Pods of a virtual cluster cannot be read.
    #[error("cannot read the Pods of a virtual cluster")]
    ReadPods(#[source] allotment_store::StoreError),
    /// A backup has objects of a kind that this installation does not serve.
    #[error(
        "the backup has objects of {resource}, whose feature is turned off; start the platform with the features and \
         permissions of the original"
    )]
    KindNotRestorable {
        /// The resource, with its API group.
        resource: String,
    },
    /// A step of a restore failed.
    #[error("cannot {what}")]
    Restore {
        /// The failed action.
        what: &'static str,
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// An embedded manifest is invalid.
    #[error("cannot decode the embedded {kind}")]
    Manifest {
        /// The manifest's kind.
        kind: &'static str,
        /// The decoding error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

pub(crate) fn call_failed(what: String, source: kube::Error) -> LandscapeError {
    LandscapeError::Call { what, source }
}

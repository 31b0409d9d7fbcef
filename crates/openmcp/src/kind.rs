//! The kinds that the provider watches. Their objects stay dynamic, which keeps the binary small.

use allotment_api::names::API_VERSION;
use kube::api::ApiResource;

const OPENMCP_API_VERSION: &str = "clusters.openmcp.cloud/v1alpha1";

/// A watched collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Profile,
    Cluster,
    Access,
    /// The Secret that the provider delivers for an [`Kind::Access`].
    Secret,
    Purpose,
    /// It is watched only if a mapping has a label.
    Namespace,
    NativeRequest,
    NativeAccess,
    NativeSecret,
}

impl Kind {
    pub(crate) const ALL: [Kind; 9] = [
        Kind::Profile,
        Kind::Cluster,
        Kind::Access,
        Kind::Secret,
        Kind::Purpose,
        Kind::Namespace,
        Kind::NativeRequest,
        Kind::NativeAccess,
        Kind::NativeSecret,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Profile => "ClusterProfile",
            Kind::Cluster => "Cluster",
            Kind::Access | Kind::NativeAccess => "AccessRequest",
            Kind::Secret | Kind::NativeSecret => "Secret",
            Kind::Purpose => "Purpose",
            Kind::Namespace => "Namespace",
            Kind::NativeRequest => "ClusterRequest",
        }
    }

    pub(crate) fn api_version(self) -> &'static str {
        match self {
            Kind::Profile | Kind::Cluster | Kind::Access => OPENMCP_API_VERSION,
            Kind::Secret | Kind::NativeSecret | Kind::Namespace => "v1",
            Kind::Purpose | Kind::NativeRequest | Kind::NativeAccess => API_VERSION,
        }
    }

    pub(crate) fn resource(self) -> ApiResource {
        let (group, version) = self.api_version().split_once('/').unwrap_or(("", self.api_version()));
        ApiResource {
            group: group.to_owned(),
            version: version.to_owned(),
            api_version: self.api_version().to_owned(),
            kind: self.name().to_owned(),
            plural: self.name().to_lowercase() + "s",
        }
    }
}

//! Condition types and machine-readable reasons. The doc comments become `docs/reference/reasons.md`.
//!
//! Status fields store reasons as strings, so older clients tolerate new reasons. Code matches only on the enums.

/// The doc comments of one enum, for the reference page.
pub(crate) struct EnumDoc {
    pub(crate) name: &'static str,
    pub(crate) doc: &'static str,
    /// The name and doc comment of each variant.
    pub(crate) variants: &'static [(&'static str, &'static str)],
}

/// Declares enums whose variant names are their API strings, and collects their doc comments in `ENUM_DOCS`.
macro_rules! string_enums {
    ($($(#[doc = $doc:literal])+ $name:ident { $($(#[doc = $variant_doc:literal])+ $variant:ident,)+ })+) => {
        $(
            $(#[doc = $doc])+
            #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
            #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
            pub enum $name { $($(#[doc = $variant_doc])+ $variant,)+ }

            impl $name {
                /// All values, in declaration order.
                pub const ALL: &'static [$name] = &[$($name::$variant,)+];

                /// Returns the string used in the API.
                pub const fn as_str(self) -> &'static str {
                    match self { $($name::$variant => stringify!($variant),)+ }
                }

                /// Parses the string used in the API. Returns `None` for an unknown value.
                pub fn from_text(text: &str) -> Option<Self> {
                    Self::ALL.iter().copied().find(|value| value.as_str() == text)
                }
            }

            impl std::fmt::Display for $name {
                fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str(self.as_str())
                }
            }
        )+

        pub(super) const ENUM_DOCS: &[super::EnumDoc] = &[$(super::EnumDoc {
            name: stringify!($name),
            doc: concat!($($doc),+),
            variants: &[$((stringify!($variant), concat!($($variant_doc),+)),)+],
        },)+];
    };
}

mod api_groups;
mod catalog;
mod common;
mod controlplanes;
mod hosts;
mod lifecycle;
mod nodes;
mod placement;
mod releases;
mod requests;
mod snapshots;
mod tenancy;
mod warnings;

pub use api_groups::ApiGroupReason;
pub use catalog::CatalogReason;
pub use common::{AdmissionReason, ConditionType, EventReason};
pub use controlplanes::{ControlPlanePhase, ControlPlaneReason};
pub use hosts::{HostCondition, HostReason, NetworkPolicyMode};
pub use lifecycle::{LifecycleCondition, LifecycleReason, MaintenanceReason};
pub use nodes::{NodeCondition, NodeReason};
pub use placement::{
    AgentReason, LocationReason, OperationState, OperationType, PlacementReason, ShootCertificateReason,
};
pub use releases::{FleetReason, UpdaterReason};
pub use requests::{
    AccessReason, ClusterConditionReason, FindingReason, PrefixReason, ProviderReason, RequestReadyReason,
    RequestReason, SparesReason, Verdict,
};
pub use snapshots::SnapshotReason;
pub use tenancy::{MembershipState, ProjectPhase, TenancyReason};
pub use warnings::WarningReason;

/// The enums of each module, in the order of the reference page.
pub(crate) const ENUM_DOCS: &[&[EnumDoc]] = &[
    common::ENUM_DOCS,
    requests::ENUM_DOCS,
    api_groups::ENUM_DOCS,
    lifecycle::ENUM_DOCS,
    snapshots::ENUM_DOCS,
    catalog::ENUM_DOCS,
    controlplanes::ENUM_DOCS,
    tenancy::ENUM_DOCS,
    placement::ENUM_DOCS,
    releases::ENUM_DOCS,
    hosts::ENUM_DOCS,
    nodes::ENUM_DOCS,
    warnings::ENUM_DOCS,
];

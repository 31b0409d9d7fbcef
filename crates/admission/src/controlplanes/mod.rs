//! Admission rules for NestedControlPlanes, their components and the ProviderConfigs of the provider `nested`.
//!
//! The rules check only what a write changes, so a stored mistake never blocks adoption or deletion. Status writes are
//! left to RBAC, because external controllers report on their own components.

mod component;
mod control_plane;
mod lookups;
mod provider_config;
mod request;
#[cfg(test)]
mod tests;

pub use lookups::LookupResults;
pub use request::ChangedSettings;
pub use request::ParsedRequest;

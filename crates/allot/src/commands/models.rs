//! The view models that the commands share with the console, and the interface through which they read objects.

pub(crate) use super::catalog::{Comparison, expiring_versions, format_value};
pub(crate) use super::certs::inventory::{SecretSummary, read as read_certificates};
pub(crate) use super::cp::objects::not_ready;
pub(crate) use super::explain::control_plane::{
    is_outdated, manager, member_state, phase, read_components, requested_version,
};
pub(crate) use super::explain::profile::{CloudProfileReport, PrivateProfileReport};
pub(crate) use super::explain::shoot::{ShootReport, candidate_detail, usage_detail, usage_verdict};
pub(crate) use super::listing::{ListError, NotServed};
pub(crate) use super::placement::explain::PlacementReport;
pub(crate) use super::placement::map::MapReport;
pub(crate) use super::profiles::CatalogView;
pub(crate) use super::reader::{Object, Reader};
pub(crate) use super::release::{rollout_hint, rollout_progress};
pub(crate) use super::versions::version_name;

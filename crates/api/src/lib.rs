//! Allotment's API types, condition types, reasons and CustomResourceDefinitions (CRDs).
//!
//! Doc comments on the types become CRD descriptions and reference pages. For an optional enum field, the CRD shows the
//! comment of the enum instead of the field. After a change, run `cargo run -p allotment-api --example generate`.
//!
//! Decision logic is in `allotment-core`, and admission rules are in `allotment-admission`.

#![warn(missing_docs)]

pub mod backups;
pub mod catalog;
pub mod controlplanes;
mod crds;
pub mod gardener;
pub mod hosts;
pub mod names;
pub mod nodes;
pub mod placement;
pub mod reasons;
mod reference;
pub mod releases;
pub mod requests;
pub mod restored;
pub mod state;
pub mod tenancy;
pub mod traits;

pub use crds::{crds, crds_yaml};
pub use reference::reference_pages;

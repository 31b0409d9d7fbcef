//! The controllers: observe → decide (in `allotment-core`) → apply, over any Kubernetes API. One folder
//! per area, one file per kind inside. They hold no state but copies of the API's objects.

mod access;
mod cache;
mod catalog;
mod clusters;
pub mod framework;
pub mod providers;
mod remote;
mod requests;
pub mod runtimes;
mod setup;

pub use access::kubeconfig_fault;
#[doc(hidden)]
pub use framework as frame;
pub use remote::take_out as take_prefixes_out;
pub use setup::{Controllers, Settings, observe, start};

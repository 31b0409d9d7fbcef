//! Downloads a backup from the running platform, and restores one to the platform of the Helm chart.

mod chart;
mod download;
mod restore_pod;

pub use chart::restore_to_chart;
pub use download::{download, record_success};

/// The name of the chart's Deployment, and the value of its Pods' label `app`.
const CONTROLLERS: &str = "allot-controllers";
const CONTROLLERS_SELECTOR: &str = "app=allot-controllers";

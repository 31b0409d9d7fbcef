//! `allot explain controlplane`: shows the state of a control plane and its components in one report.

use allotment_client::clusters::control_planes::{get_control_plane, read_components, read_pools};
use allotment_client::connection::{PlatformClient, Target};
use allotment_system::exit::Outcome;
use allotment_views::control_plane::{as_text, as_value};

use crate::cli::ExplainNcp;
use crate::output;

/// Explains one control plane. It reads no Secrets.
pub(crate) async fn run(target: &Target, arguments: ExplainNcp) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let namespace = arguments.namespace.as_deref().unwrap_or(&platform.namespace);
    let ncp = get_control_plane(&platform.client, namespace, &arguments.name).await?;
    let components = read_components(&platform, &ncp).await?;
    let pools = read_pools(&platform, &ncp).await;
    output::report(arguments.output, &as_value(&ncp, &components, &pools), || as_text(&ncp, &components, &pools))
}

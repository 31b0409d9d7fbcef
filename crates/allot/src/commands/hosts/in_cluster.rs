//! Reads the flags that `allot controllers` has for the host `in-cluster`.

use allotment_client::connection::{PlatformClient, Target};
use allotment_client::hosts::InClusterHost;
use allotment_system::exit::{Code, Failure};
use clap::{Args as _, Command, FromArgMatches as _};

use crate::cli::HostAdd;

const FLAG: &str = "--in-cluster-host-flag";

/// Returns the host that these flags of `allot create host` describe.
pub(crate) fn parse(target: &Target, flags: &[String]) -> Result<InClusterHost, Failure> {
    let invalid = |error: clap::Error| Failure::new(Code::Usage, format!("{FLAG}: {error}"));
    let command = HostAdd::augment_args(Command::new("allot create host")).no_binary_name(true);
    let words = std::iter::once(InClusterHost::NAME).chain(flags.iter().map(String::as_str));
    let matches = command.try_get_matches_from(words).map_err(invalid)?;
    let arguments = HostAdd::from_arg_matches(&matches).map_err(invalid)?;

    let has_source = arguments.host_kubeconfig.is_some() || arguments.cluster.is_some();
    if has_source || arguments.registry || arguments.dry_run {
        let message =
            format!("{FLAG}: --host-kubeconfig, --cluster, --registry and --dry-run do not apply to this host");
        return Err(Failure::new(Code::Usage, message));
    }
    let platform = PlatformClient::external(target)?;
    Ok(InClusterHost { platform, flags: flags.to_vec(), settings: super::settings(&arguments) })
}

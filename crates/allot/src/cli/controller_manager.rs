//! The flags of `allot controller-manager`.

use std::net::IpAddr;

use allotment_processes::control_planes::substitute_flags::IGNORED_BY_CONTROLLER_MANAGER;
use clap::Args;

use super::ignored::{IgnoredFlags, ignored};

/// `allot controller-manager`
#[derive(Clone, Debug, Args)]
#[command(args_override_self = true, args = ignored(IGNORED_BY_CONTROLLER_MANAGER), after_help = notes())]
pub(crate) struct ControllerManager {
    /// IP address on which to serve /healthz, with a self-signed certificate
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub(crate) bind_address: IpAddr,
    /// Port to listen on
    #[arg(long, value_name = "PORT", default_value_t = 10257)]
    pub(crate) secure_port: u16,
    /// Controllers to run. The list must contain `*` and disable none; other names have no effect
    #[arg(long = "controllers", value_name = "NAMES", value_parser = all_controllers)]
    _controllers: Option<String>,
    #[command(flatten)]
    pub(crate) ignored: IgnoredFlags,
}

fn all_controllers(list: &str) -> Result<String, &'static str> {
    let is_all = list.split(',').any(|name| name == "*") && !list.split(',').any(|name| name.starts_with('-'));
    is_all.then(|| list.to_owned()).ok_or("the built-in controllers cannot be disabled individually; use `*`")
}

fn notes() -> String {
    format!(
        "Examples:\n  allot controller-manager --kubeconfig=controller-manager.kubeconfig\n\n\
         Works only with `allot apiserver --built-in-controllers`, and exits with 1 on any other server. The \
         controllers run inside that server while this command renews its Lease, and /healthz succeeds only while \
         they run. They delete namespaces, collect garbage, and maintain default ServiceAccounts, token Secrets and \
         ResourceQuotas. There are no workload controllers.\
         \n\nThese flags of kube-controller-manager are accepted and have no effect: --{}.",
        IGNORED_BY_CONTROLLER_MANAGER.join(", --")
    )
}

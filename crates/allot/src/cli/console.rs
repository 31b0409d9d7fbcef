//! Arguments of `allot console`.

use std::net::SocketAddr;

use clap::Args;

use super::{address, namespace};

/// `allot console`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot console
  allot console --listen 127.0.0.1:8001 -n team-a -n team-b

Prints a URL and serves the console until you press Ctrl-C. The console acts with your kubeconfig, so keep the token \
in the URL private.")]
pub(crate) struct Console {
    /// Address to listen on. Port 0 picks a free port
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:0", value_parser = address)]
    pub(crate) listen: SocketAddr,
    /// Namespace to show if you cannot list all namespaces (repeatable), in addition to that of the kubeconfig context
    #[arg(short, long = "namespace", value_name = "NAMESPACE", value_parser = namespace)]
    pub(crate) namespaces: Vec<String>,
}

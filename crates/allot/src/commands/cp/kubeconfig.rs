//! `allot controlplane kubeconfig`: prints a control plane's admin kubeconfig.

use allotment_client::calls::wait::{self, WaitStatus};
use allotment_client::clusters::control_planes::{entry, get_control_plane, get_secret};
use allotment_client::connection::{PlatformClient, Target};
use allotment_core::controlplanes::SecretKind;
use allotment_system::exit::Outcome;
use allotment_views::control_plane::not_ready;
use anyhow::anyhow;
use kube::Api;

use crate::cli::CpKubeconfig;
use crate::output;

/// Prints the kubeconfig, with a warning if the control plane is not ready.
pub(crate) async fn run(target: &Target, arguments: CpKubeconfig) -> Outcome {
    let PlatformClient { client, namespace, .. } = PlatformClient::connect(target).await?;
    let namespace = arguments.namespace.unwrap_or(namespace);
    let name = arguments.name;
    let ncp = if arguments.wait {
        let api = Api::namespaced(client.clone(), &namespace);
        wait::until(api, &name, arguments.timeout, |ncp| not_ready(ncp).map_or(WaitStatus::Done, WaitStatus::Pending))
            .await?
    } else {
        get_control_plane(&client, &namespace, &name).await?
    };
    let secret = get_secret(&client, &ncp, SecretKind::Kubeconfig).await?;
    let Some(kubeconfig) = secret.as_ref().and_then(|secret| entry(secret, "value")) else {
        let cause =
            not_ready(&ncp).unwrap_or_else(|| "the controller of its API server has not written one".to_owned());
        return Err(anyhow!("NestedControlPlane {namespace}/{name} has no kubeconfig yet: {cause}").into());
    };
    if let Some(cause) = not_ready(&ncp) {
        output::note(&format!("warning: NestedControlPlane {namespace}/{name} is not ready: {cause}"));
    }
    output::credential(kubeconfig)
}

//! `allot shoot kubeconfig`: prints a short-lived admin kubeconfig.

use allotment_client::access::shoot_kubeconfig;
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;
use anyhow::Context as _;

use crate::cli::ShootKubeconfig;
use crate::output;

pub(crate) async fn run(target: &Target, ShootKubeconfig { object, ttl }: ShootKubeconfig) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let namespace = object.namespace.as_deref().unwrap_or(&platform.namespace);
    let name = &object.name;
    let issued = shoot_kubeconfig::issue(&platform, namespace, name, ttl).await;
    let (kubeconfig, expires) =
        issued.with_context(|| format!("cannot get a kubeconfig for Shoot {namespace}/{name}"))?;
    output::note(&format!("This kubeconfig has full access until {expires}, and cannot be revoked."));
    output::credential(&kubeconfig)
}

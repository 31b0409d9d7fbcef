//! Requests a rotation, waits for it, and checks that it replaced the keys.

use std::time::Duration;

use allotment_api::controlplanes::{NestedControlPlane, names};
use allotment_api::reasons::ConditionType;
use allotment_client::calls::wait::{self, WaitStatus};
use allotment_client::clusters::certificates::{self, SecretSummary};
use allotment_client::clusters::control_planes::explain;
use allotment_core::controlplanes::SecretKind;
use allotment_core::nodes::NodeNetwork;
use allotment_views::control_plane::{condition, not_ready};
use anyhow::{Context as _, Result, bail, ensure};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::cli::Rotation;
use crate::output::note;

/// The result of a rotation.
pub(super) struct Rotated {
    pub(super) plane: NestedControlPlane,
    /// The managed Secrets that kept their keys. Supplied ones do not count, because the user has chosen to own them.
    pub(super) skipped: Vec<String>,
}

/// Rotates the keys. If the same rotation is in progress, only waits for it.
pub(super) async fn run(
    client: &Client,
    ncp: &NestedControlPlane,
    rotation: Rotation,
    timeout: Duration,
) -> Result<Rotated> {
    let namespace = ncp.namespace().unwrap_or_default();
    let name = ncp.name_any();
    let target = rotation.as_str();
    check_preconditions(ncp, target).with_context(|| format!("cannot rotate {target} of {namespace}/{name}"))?;
    let api = Api::<NestedControlPlane>::namespaced(client.clone(), &namespace);
    let mut before = Vec::new();
    if !ncp.annotations().contains_key(names::ROTATE) {
        if let Some(network) = NodeNetwork::recorded(ncp).filter(|_| rotation == Rotation::Ca) {
            let warning = network.ca_rotation_warning();
            let key = names::ROTATE;
            ensure!(
                network.is_local,
                "{namespace}/{name} was not rotated: {warning}. To rotate anyway, run \
                 `kubectl annotate ncp {name} -n {namespace} {key}=ca`"
            );
            note(&format!("warning: {warning}"));
        }
        before = certificates::read_certificates(client, ncp).await?;
        before.retain(|secret| Rotation::of(secret.kind) == rotation);
        let patch = Patch::Merge(json!({"metadata": {"annotations": {names::ROTATE: target}}}));
        api.patch(&name, &PatchParams::default(), &patch).await.map_err(explain)?;
    }
    let check = |ncp: &NestedControlPlane| match not_ready(ncp) {
        _ if !ncp.annotations().contains_key(names::ROTATE) => WaitStatus::Done,
        Some(cause) => WaitStatus::Pending(format!("rotating {target}: {cause}")),
        None => WaitStatus::Pending(format!("rotating {target}")),
    };
    let ncp = wait::until(api, &name, timeout, check).await;
    let ncp = ncp.map_err(|failure| failure.error.context("stopped waiting, but the rotation continues"))?;
    let after = certificates::read_certificates(client, &ncp).await?;
    let skipped = report_skipped(&before, &after);
    ensure!(
        before.is_empty() || skipped.len() < before.len(),
        "nothing was rotated; replace the supplied Secrets yourself"
    );
    note(&format!("rotated {target} of {namespace}/{name}; {}", rotation.advice()));
    let managed = skipped.into_iter().filter(|secret| !secret.supplied);
    Ok(Rotated { plane: ncp, skipped: managed.map(|secret| secret.name.clone()).collect() })
}

/// Fails if the controller would not act on a request now.
fn check_preconditions(ncp: &NestedControlPlane, target: &str) -> Result<()> {
    ensure!(ncp.metadata.deletion_timestamp.is_none(), "the control plane is being deleted");
    ensure!(ncp.is_initialized(), "the control plane has not started yet; wait until it is ready");
    if let Some(found) = condition(ncp, ConditionType::Paused).or_else(|| condition(ncp, ConditionType::CAMissing)) {
        bail!("{}: {}", found.reason, found.message);
    }
    match ncp.annotations().get(names::ROTATE) {
        Some(other) if other != target => bail!("a rotation of {other} is in progress; try again when it is complete"),
        _ => Ok(()),
    }
}

/// Reports and returns the Secrets that kept their keys.
fn report_skipped<'a>(before: &[SecretSummary], after: &'a [SecretSummary]) -> Vec<&'a SecretSummary> {
    let is_unchanged =
        |new: &&SecretSummary| before.iter().any(|old| old.kind == new.kind && old.key_ids == new.key_ids);
    let skipped: Vec<_> = after.iter().filter(is_unchanged).collect();
    for secret in &skipped {
        let cause = match Rotation::of(secret.kind) {
            _ if secret.supplied => "it is supplied",
            Rotation::Ca => "a supplied certificate depends on it",
            _ => "its CA has no key, or its component is external",
        };
        note(&format!("Secret {} was not rotated, because {cause}", secret.name));
    }
    skipped
}

impl Rotation {
    fn of(kind: SecretKind) -> Self {
        match kind {
            SecretKind::Ca | SecretKind::ProxyCa | SecretKind::EtcdCa => Rotation::Ca,
            SecretKind::ServiceAccount => Rotation::Sa,
            _ => Rotation::Leaves,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Rotation::Leaves => "leaves",
            Rotation::Ca => "ca",
            Rotation::Sa => "sa",
        }
    }

    fn advice(self) -> &'static str {
        match self {
            Rotation::Leaves => "the old certificates stay valid until they expire",
            Rotation::Ca => "fetch kubeconfigs again",
            Rotation::Sa => {
                "old tokens stay valid for up to 24 hours, or until you rotate again; in that case, restart your Pods that use the API"
            }
        }
    }
}

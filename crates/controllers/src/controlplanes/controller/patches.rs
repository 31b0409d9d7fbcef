//! Tries changed patches on the process runtime, and returns to the last good spec if the program rejects them.
//!
//! Patches become part of the last good spec only once the workload has been ready with them. A rejection is stored
//! on the component, so that neither a restart, nor sleep, nor a rotation tries the same patches again.

use allotment_api::controlplanes::{Component, ComponentSpec};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::update::record_applied;
use allotment_core::controlplanes::{Problem, Readiness, Workload, WorkloadState};
use allotment_core::metadata::annotation;
use allotment_pki::sha256;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

use super::Pass;
use crate::controlplanes::RuntimeError;

/// The annotation with a hash of the rejected patches and their version, a space, and the message.
const REJECTED_PATCHES: &str = "controlplane.allotment.dev/rejected-patches";

impl Pass<'_> {
    /// Runs `spec`, whose patches differ from those of `last_good`, or else `last_good` with the replicas of `spec`.
    pub(super) async fn try_patches(
        &mut self,
        index: usize,
        (spec, workload): (ComponentSpec, Workload),
        last_good: ComponentSpec,
        revision: &str,
    ) -> Result<WorkloadState, RuntimeError> {
        let id = URL_SAFE_NO_PAD.encode(&sha256(json!([spec.version, spec.patches]).to_string().as_bytes())[..12]);
        let report = &self.report.components[index];
        let stored = annotation(&report.component.metadata, REJECTED_PATCHES);
        let mut rejection = stored.and_then(|text| text.strip_prefix(&id)).map(|message| message.trim().to_owned());
        // A program also exits while its dependency is down, which says nothing about the patches.
        if rejection.is_none() && report.waiting.is_none() {
            // The version is stored before it can run, so a later rejection never returns to an older one.
            self.record(index, &ComponentSpec { patches: last_good.patches.clone(), ..spec.clone() }, None).await?;
            match self.run_workload(index, spec.clone(), workload, revision).await {
                Ok(state) => {
                    if state.readiness == Readiness::Ready && state.secrets_revision.as_deref() == Some(revision) {
                        self.record(index, &spec, None).await?;
                    }
                    return Ok(state);
                }
                Err(RuntimeError::Blocked(Problem { reason: Reason::PatchInvalid, message })) => {
                    rejection = Some(message);
                }
                Err(error) => return Err(error),
            }
        }
        let fallback = ComponentSpec { replicas: spec.replicas, ..last_good };
        self.record(index, &fallback, rejection.as_ref().map(|message| format!("{id} {message}"))).await?;
        // Backups and migrations wait for the reason `Sleeping`.
        let problem = rejection.filter(|_| spec.replicas() > 0).map(|it| Problem::new(Reason::PatchInvalid, it));
        self.report.components[index].problem = problem;
        let workload = self.render(self.report.components[index].kind(), &fallback)?;
        self.run_workload(index, fallback, workload, revision).await
    }

    /// Stores the last good spec, and replaces or removes the stored rejection.
    pub(super) async fn record(
        &mut self,
        index: usize,
        spec: &ComponentSpec,
        rejection: Option<String>,
    ) -> Result<(), kube::Error> {
        let edit = |component: &mut Component| {
            record_applied(&mut component.metadata, spec);
            let annotations = component.metadata.annotations.get_or_insert_default();
            annotations.remove(REJECTED_PATCHES);
            annotations.extend(rejection.map(|text| (REJECTED_PATCHES.to_owned(), text)));
        };
        self.controller.writes.edit_component(&mut self.report.components[index].component, edit).await
    }
}

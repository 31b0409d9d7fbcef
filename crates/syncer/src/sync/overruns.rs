//! Keeps Pods away from a local volume that has outgrown its claim, while it endangers the disk of other tenants
//! (docs/adr/nodes.md#local-volumes).

use std::time::Duration;

use allotment_api::reasons::NodeReason;
use allotment_controllers::nodes::OVERRUN_LABEL;
use allotment_workloads::{Kind, Object, is_finished};

use super::{Result, Scope, Work};
use crate::names::Source;
use crate::settings::Audience;
use crate::views::Pod;

/// The message for Events and Pod conditions. It follows the name of the claim.
pub(super) const OVERRUN: &str = "holds more than it requests, and the host's disk is nearly full; delete the claim and \
                                  its Pods, or ask an administrator to free space on the disk";
/// The cache can lack a Pod that was created just before its claim got the label.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Scope<'_> {
    /// The owner of the machine only gets the claim's Event.
    pub(super) fn is_overrun(&self, claim_copy: &Object) -> bool {
        claim_copy.label(OVERRUN_LABEL).is_some() && self.settings.audience() == Audience::Tenant
    }

    /// Stops the Pods that mount an overrun claim. Transfer Pods write nothing to it, and continue.
    pub(super) async fn stop_overrun(&self, source: &Source) -> Result<()> {
        let name = source.copy_name();
        let work = Work::Object(source.clone());
        self.syncer.queue.add_after(work.key(&self.cluster.namespace), RECHECK_INTERVAL);

        let user = |copy: &Object| {
            let has_claim = Pod(copy).volumes().any(|volume| volume.claim_name() == name);
            let is_tenants = Source::of_copy(copy).is_some();
            (has_claim && is_tenants && !is_finished(copy)).then(|| copy.clone())
        };
        let message = format!("stopping the Pod, because persistentvolumeclaim {:?} {OVERRUN}", source.name);
        for copy in self.map_copies(Kind::Pod, user).await {
            self.stop_for_withdrawal(&copy, NodeReason::VolumeOverrun.as_str(), &message).await?;
        }
        Ok(())
    }
}

//! Notices when the start of local nodes fails, so that a command does not wait until its timeout.

use std::time::Duration;

use allotment_api::requests::ClusterRequest;
use allotment_core::providers::node_pool::NodesSummary;
use allotment_system::exit::Failure;
use anyhow::anyhow;
use tokio::time::{Instant, sleep};

use super::control_plane_of;
use crate::calls::scope::Scope;
use crate::clusters::request_status;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time for which the nodes must report a failure. They report only one that has repeated.
const NODES_GRACE: Duration = Duration::from_secs(3);
/// The time for which a control plane must report an error. It reports the first one.
const CONTROL_PLANE_GRACE: Duration = Duration::from_secs(15);

/// Whether a command can finish on nodes that cannot pull images.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pulls {
    Needed,
    Optional,
}

impl Pulls {
    /// Returns the failure of the nodes that ends a command.
    pub(super) fn failure(self, nodes: NodesSummary) -> Option<String> {
        match self {
            Pulls::Needed => nodes.start_failure.or(nodes.pull_failure),
            Pulls::Optional => nodes.start_failure,
        }
    }
}

/// An error of a cluster that is starting.
struct Fault {
    message: String,
    /// The time after which a command gives up.
    grace: Duration,
}

/// Runs `wait`, unless the control plane or the nodes of the request `name` keep failing first.
pub async fn unless_start_fails<T>(
    scope: &Scope,
    name: &str,
    pulls: Pulls,
    wait: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        biased;
        result = wait => result,
        cause = Box::pin(lasting_fault(scope, name, pulls)) => {
            let hint = "correct that and run this command again; `allot doctor` may say more";
            Err(anyhow!("cluster {name} cannot finish its start: {cause}\nhint: {hint}").into())
        }
    }
}

async fn lasting_fault(scope: &Scope, name: &str, pulls: Pulls) -> String {
    let mut last_healthy = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        match observe(scope, name, pulls).await {
            Some(fault) if last_healthy.elapsed() > fault.grace => return fault.message,
            Some(_) => {}
            None => last_healthy = Instant::now(),
        }
    }
}

/// Returns the current error, if there is one and the user can read it.
async fn observe(scope: &Scope, name: &str, pulls: Pulls) -> Option<Fault> {
    let request = scope.get::<ClusterRequest>(name).await.ok()??;
    let cluster = request_status::cluster(&scope.platform, &request).await?;
    if let Some(message) = NodesSummary::of(&cluster).and_then(|nodes| pulls.failure(nodes)) {
        return Some(Fault { message, grace: NODES_GRACE });
    }
    let status = control_plane_of(&scope.platform, &cluster).await.ok()??.status?;
    let message = status.common.errors.into_iter().next()?;
    Some(Fault { message, grace: CONTROL_PLANE_GRACE })
}

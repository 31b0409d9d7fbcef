//! `allot take-over`: makes the running platform replace its other instances.

use allotment_client::calls::errors;
use allotment_client::connection::{self, Target};
use allotment_controllers::instance::take_over;
use allotment_framework::is_not_found;
use allotment_system::exit::Outcome;
use anyhow::anyhow;
use jiff::Timestamp;

use crate::output::note;

/// The next step after a restore.
pub(super) const HINT: &str = "\
The restored platform serves its logical clusters, but leaves hosts, Seeds and all other clusters unchanged. If it \
replaces the original, run `allot take-over` once it has started.";

pub(crate) async fn run(target: &Target) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let server = &platform.server;
    match take_over(&platform.client, Timestamp::now()).await {
        Ok(()) => note(&format!(
            "The platform at {server} takes over each host, Seed and cluster as soon as it reaches it. Stop any other \
             instance, and check the result with `allot doctor`."
        )),
        Err(error) if is_not_found(&error) => note(&format!("The platform at {server} has nothing to take over.")),
        Err(kube::Error::Api(status)) if status.code == 403 => {
            return Err(anyhow!("cannot take over: {}; ask an administrator of the platform", status.message).into());
        }
        Err(error) => return Err(anyhow!("cannot take over: {}", errors::explain(&error)).into()),
    }
    Ok(())
}

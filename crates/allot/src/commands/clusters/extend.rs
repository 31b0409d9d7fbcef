//! `allot extend cluster`: postpones the expiry of a cluster.

use std::time::Duration;

use allotment_client::calls::scope::Scope;
use allotment_client::clusters::lifetimes::{Extension, extend};
use allotment_client::connection::{self, Target};
use allotment_system::exit::Outcome;

use crate::cli::ExtendCluster;
use crate::output::note;

/// The time for which the command retries after conflicting writes.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Raises the lifetime, and reports the deadline.
pub(crate) async fn run(target: &Target, arguments: ExtendCluster) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, arguments.object.namespace.as_deref(), RETRY_TIMEOUT);
    let extension = arguments.lifetime.map_or(Extension::By(arguments.by), Extension::FromNow);
    note(&extend(&scope, &arguments.object.name, extension).await?);
    Ok(())
}

//! Stops the leader of an almost empty platform cleanly, and kills that of another.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};

use super::installation::Installation;
use crate::end_to_end::load::grant_all;
use crate::end_to_end::platform::DEDICATED;
use crate::end_to_end::rounds::in_rounds;
use crate::figure::{Figure, seconds};
use crate::row::Row;
use crate::scale::scaled;

const HANDOVERS: usize = 3;

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let [time] = in_rounds(HANDOVERS, async || stop_leader(binary).await).await?;
    Row::new(format!("From the leader's SIGTERM to a grant by the next leader, p50 of {}", scaled(HANDOVERS)), time)
        .under(seconds(1.0))
        .report()?;
    super::revocation::after_kill(&mut Installation::start(binary, 3).await?).await?.report()
}

async fn stop_leader(binary: &Path) -> Result<[Figure; 1]> {
    let mut installation = Installation::start(binary, 3).await?;
    let admin = installation.replicas[1].ready_client().await?;
    grant_all(&admin, DEDICATED, 0..1, 1).await?;
    let stopped = Instant::now();
    // The old leader could still grant a request that arrives before its exit.
    ensure!(installation.replicas.remove(0).terminate()?.success(), "the leader did not stop cleanly");
    grant_all(&admin, DEDICATED, 1..2, 0).await?;
    Ok([stopped.elapsed().into()])
}

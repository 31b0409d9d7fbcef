//! The rate at which one replica on etcd creates dedicated clusters, each with a request and access.

use std::path::Path;

use anyhow::Result;

use super::installation::Installation;
use crate::end_to_end::rest::{store_revision, wait_for_last_write};
use crate::end_to_end::rounds::{BASELINE, with_baseline};
use crate::figure::{Figure, grouped, plain, rate};
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const CLUSTERS: usize = 2000;

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let [clusters, writes] = with_baseline(binary, 1, measure).await?;
    Row::new(format!("Creating {} clusters with access, on one replica", grouped(scaled(CLUSTERS))), clusters.0)
        .versus(BASELINE, clusters.1, Ratio::AtLeast(2.0))
        .report()?;
    Row::new("Writes to etcd for each", writes.0).beside(BASELINE, writes.1).report()
}

async fn measure(binary: &Path) -> Result<[Figure; 2]> {
    let mut installation = Installation::start(binary, 1).await?;
    let count = scaled(CLUSTERS);
    let admin = installation.replicas[0].client().await?;
    let before = store_revision(&admin).await?;
    let time = installation.add_clusters(count).await?;
    wait_for_last_write(&admin).await?;
    Ok([rate(count, time), plain((store_revision(&admin).await? - before) as f64).per(count)])
}

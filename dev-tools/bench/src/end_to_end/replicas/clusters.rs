//! The rate at which one replica on etcd creates dedicated clusters, each with a request and access.

use std::path::Path;

use anyhow::Result;

use super::installation::Installation;
use crate::end_to_end::rest::{store_revision, wait_for_last_write};
use crate::figure::{grouped, plain, rate};
use crate::row::Row;
use crate::scale::scaled;

const CLUSTERS: usize = 2000;

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let mut installation = Installation::start(binary, 1).await?;
    let count = scaled(CLUSTERS);
    let admin = installation.replicas[0].client().await?;
    let before = store_revision(&admin).await?;
    let time = installation.add_clusters(count).await?;
    wait_for_last_write(&admin).await?;
    let writes = store_revision(&admin).await? - before;
    Row::new(format!("Creating {} clusters with access, on one replica", grouped(count)), rate(count, time))
        .report()?;
    Row::new("Writes to etcd for each", plain(writes as f64).per(count)).report()
}

//! The time from a request to the first response of its new cluster.

use std::path::Path;

use anyhow::Result;
use tempfile::tempdir;

use super::platform::{remove, request_once, start_platform, watch_secrets};
use super::report;

const REQUESTS: usize = 300;

pub(super) async fn request(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (_server, client) = start_platform(binary, dir.path()).await?;
    let mut events = watch_secrets(&client).await?;
    let mut times = Vec::new();
    for index in 0..REQUESTS {
        let name = format!("r{index}");
        times.push(request_once(&client, &mut events, &name).await?.0);
        remove(&client, &name).await?;
    }
    report("request to 200 from the new cluster", &mut times);
    Ok(())
}

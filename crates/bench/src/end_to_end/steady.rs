//! Counts the writes and CPU time of a server whose control planes are idle. It needs the same programs as `process`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use anyhow::{Result, ensure};
use kube::Client;
use kube::api::{Api, ListParams};
use tokio::time::{sleep, timeout};

use super::platform::start_platform;
use super::process::request;
use super::server::Server;

const LOGICAL: usize = 100;
const SETTLE_TIME: Duration = Duration::from_secs(2);
const PERIOD: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) async fn run(binary: &Path) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    let measured = timeout(TIMEOUT, async {
        measure("no control planes", &server, &client).await?;
        for index in 0..LOGICAL {
            request(client.clone(), &format!("cp{index}"), RuntimeKind::Logical).await?;
        }
        request(client.clone(), "real", RuntimeKind::Process).await?;
        measure(&format!("{LOGICAL} logical control planes and a real one"), &server, &client).await
    })
    .await;
    drop(server);
    let down = Command::new(binary).args(["down", "--data-dir"]).arg(dir.path().join("data")).output()?;
    ensure!(down.status.success(), "allot down failed: {down:?}");
    measured?
}

async fn measure(name: &str, server: &Server, client: &Client) -> Result<()> {
    // A list returns the store's revision, which every write in any logical cluster increments.
    let revision = async || -> Result<u64> {
        let list = Api::<NestedControlPlane>::all(client.clone()).list(&ListParams::default().limit(1)).await?;
        Ok(list.metadata.resource_version.unwrap_or_default().parse()?)
    };
    sleep(SETTLE_TIME).await;
    let (first, cpu) = (revision().await?, server.cpu_time()?);
    sleep(PERIOD).await;
    println!("{name}: {} writes and {:.2} s of CPU in {PERIOD:?}", revision().await? - first, server.cpu_time()? - cpu);
    Ok(())
}

//! The time from starting `allot create cluster` to the first successful call with its kubeconfig. This includes
//! the credential plugin, which kube-rs runs three times for each new client.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use kube::config::Kubeconfig;
use tempfile::{TempDir, tempdir};

use super::rest::http_get;
use super::rounds::in_rounds;
use super::server::client;
use crate::figure::{Figure, millis, p50};
use crate::row::Row;
use crate::scale::scaled;

const STARTS: usize = 10;
const CLUSTERS_PER_START: usize = 5;

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let [cold, warm] = in_rounds(STARTS, async || measure(binary).await).await?;
    Row::new(format!("`allot create cluster` to first call, nothing running, p50 of {}", scaled(STARTS)), cold)
        .under(millis(500))
        .report()?;
    Row::new(format!("The same on a running platform, with {CLUSTERS_PER_START} clusters in each round"), warm)
        .under(millis(100))
        .report()
}

/// Returns the time for the first cluster, and the median of the others.
async fn measure(binary: &Path) -> Result<[Figure; 2]> {
    let home = Home { binary, dir: tempdir()? };
    let cold = home.first_call("first").await?;
    let mut warm = Vec::new();
    for number in 0..CLUSTERS_PER_START {
        warm.push(home.first_call(&format!("next-{number}")).await?);
    }
    Ok([cold.into(), p50(&warm)])
}

/// An empty home directory. Dropping it stops its platform.
struct Home<'a> {
    binary: &'a Path,
    dir: TempDir,
}

impl Home<'_> {
    fn allot(&self, arguments: &[&str]) -> Result<()> {
        let mut command = Command::new(self.binary);
        command.env("HOME", self.dir.path()).env_remove("KUBECONFIG").env_remove("XDG_DATA_HOME");
        let output = command.args(arguments).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    async fn first_call(&self, name: &str) -> Result<Duration> {
        let started = Instant::now();
        self.allot(&["create", "cluster", name])?;
        let kubeconfig = Kubeconfig::read_from(self.dir.path().join(format!(".kube/allot/{name}.kubeconfig")))?;
        client(kubeconfig).await?.request_text(http_get("/api/v1/namespaces")?).await?;
        Ok(started.elapsed())
    }
}

impl Drop for Home<'_> {
    fn drop(&mut self) {
        let _ = self.allot(&["down"]);
    }
}

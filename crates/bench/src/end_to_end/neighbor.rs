//! A neighbor's latency and the time of a revocation while one user takes all that it can get.

use std::path::Path;
use std::process::Command;

use allotment_testkit::neighbor::{Load, SERVER_LIMITS, Scenario, Size};
use anyhow::{Context as _, Result};
use tempfile::tempdir;

use super::report;
use super::server::Server;
use crate::procfs::status_field;
use crate::scale::scaled;

const SEED: u64 = 1;

pub(crate) async fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let mut command = Command::new("prlimit");
    command.args(SERVER_LIMITS).arg(binary);
    let server = Server::start_as(command, dir.path(), &[]).await?;
    let scenario = Scenario::set_up(&server.kubeconfig).await?;
    let size = if scaled(100) < 100 { Size::Short } else { Size::Long };
    let each = Load::ALL.iter().map(|load| (format!("{load:?}"), std::slice::from_ref(load)));
    let phases = [("quiet".to_owned(), &[][..])].into_iter().chain(each).chain([("all".to_owned(), &Load::ALL[..])]);
    for (name, loads) in phases {
        let mut observed = scenario.run(loads, SEED, size).await.with_context(|| format!("{name} failed"))?;
        report(&format!("{name}, neighbor"), &mut observed.latencies);
        report(&format!("{name}, revocation"), &mut observed.revocations);
        println!("{name}: peak RSS {} MiB, {:?}", status_field(server.child.id(), "VmHWM:")? / 1024, observed.statuses);
    }
    Ok(())
}

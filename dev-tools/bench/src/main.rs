//! The benchmarks of `docs/reference/benchmarks.md`. `cargo xtask bench` builds and runs them.

mod benchmarks;
mod callgrind;
mod end_to_end;
mod figure;
mod procfs;
mod row;
mod scale;

use anyhow::{Context as _, Result, bail, ensure};

use crate::benchmarks::BENCHMARKS;
use crate::figure::plain;
use crate::procfs::steal_ticks;
use crate::row::Row;

/// The steal time from which a benchmark's results need a warning.
const NOTABLE_STEAL_PERCENT: u64 = 5;

/// The allocator of `allot`.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> Result<()> {
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let names: Vec<_> = BENCHMARKS.iter().map(|benchmark| benchmark.name).collect();
    let usage = format!("usage: allotment-bench --list | NAME PATH_TO_ALLOT\nnames: {}", names.join(", "));
    match &arguments[..] {
        [flag] if flag == "--list" => Ok(serde_json::to_writer(std::io::stdout(), BENCHMARKS)?),
        [name, binary] => {
            let benchmark = BENCHMARKS.iter().find(|benchmark| benchmark.name == name.as_str()).context(usage)?;
            let before = steal_ticks()?;
            (benchmark.run)(&std::path::absolute(binary)?)?;
            ensure!(Row::has_reported(), "{name} has reported no row");
            report_steal(before, steal_ticks()?)
        }
        _ => bail!("{usage}"),
    }
}

/// Adds a row if other virtual machines took enough CPU time to distort the results.
fn report_steal(before: (u64, u64), after: (u64, u64)) -> Result<()> {
    let percent = 100 * after.0.saturating_sub(before.0) / after.1.saturating_sub(before.1).max(1);
    if percent < NOTABLE_STEAL_PERCENT {
        return Ok(());
    }
    Row::new("**Steal time** during this benchmark, in percent", plain(percent as f64)).report()
}

//! Internal to Allotment: the benchmarks of `docs/reference/benchmarks.md`. `cargo xtask bench` builds and runs them.

mod benchmarks;
mod components;
mod end_to_end;
mod figure;
mod procfs;
mod row;
mod scale;

use anyhow::{Context as _, Result, bail};

use crate::benchmarks::BENCHMARKS;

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
            (benchmark.run)(&std::path::absolute(binary)?)
        }
        _ => bail!("{usage}"),
    }
}

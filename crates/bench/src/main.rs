//! Internal to Allotment: the benchmarks of `docs/reference/benchmarks.md`. `cargo xtask bench` builds and runs them.

#![expect(clippy::print_stdout, reason = "the benchmarks print their results")]

mod components;
mod end_to_end;
mod procfs;
mod scale;

use std::path::Path;

use anyhow::{Result, anyhow, bail};

use crate::components::{admissions, decisions, empty_tenants, large, renders, throughput};

/// The allocator of `allot`.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["admissions", ..] => admissions::run().map_err(|error| anyhow!("{error}")),
        ["decisions", ..] => decisions::run().map_err(|error| anyhow!("{error}")),
        ["empty-tenants", ..] => empty_tenants::run().map_err(|error| anyhow!("{error}")),
        ["large", ..] => large::run(),
        ["renders", ..] => renders::run().map_err(|error| anyhow!("{error}")),
        ["throughput", ..] => throughput::run(),
        [name, binary] => end_to_end::run(name, Path::new(binary)),
        _ => bail!("usage: allotment-bench BENCHMARK PATH_TO_ALLOT; `cargo xtask bench --help` lists the benchmarks"),
    }
}

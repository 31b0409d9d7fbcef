//! Compares throughput with that of the `allot` binary in `ALLOT_BASELINE`, if that is set.

use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use super::server::Server;
use crate::scale::scaled;

/// Rounds differ by more than the 5% that the comparison must show, so it needs many.
const ROUNDS: usize = 9;

#[derive(Clone, Copy)]
pub(super) struct Throughput {
    per_second: f64,
    /// The server's CPU time for each operation, in microseconds.
    cpu: f64,
}

impl Throughput {
    /// Runs `work`, which consists of `count` operations.
    pub(super) async fn of(server: &Server, count: usize, work: impl Future<Output = Result<()>>) -> Result<Self> {
        let (started, cpu_before, count) = (Instant::now(), server.cpu_time()?, count as f64);
        work.await?;
        let per_second = count / started.elapsed().as_secs_f64();
        Ok(Throughput { per_second, cpu: (server.cpu_time()? - cpu_before) * 1e6 / count })
    }
}

/// Compares a binary with the baseline.
pub(super) async fn compare<const N: usize>(
    binary: &Path,
    operations: [&str; N],
    measure: impl AsyncFn(&Path) -> Result<[Throughput; N]>,
) -> Result<()> {
    let (binary, baseline) = (binary.to_string_lossy(), std::env::var("ALLOT_BASELINE").ok());
    let binaries: Vec<&str> = std::iter::once(&*binary).chain(baseline.as_deref()).collect();
    compare_sides(&binaries, operations, async |binary| measure(Path::new(binary)).await).await
}

/// Measures each side in each round, in alternating order. Prints the medians, and the first side's ratio to the second.
pub(super) async fn compare_sides<const N: usize>(
    sides: &[&str],
    operations: [&str; N],
    measure: impl AsyncFn(&str) -> Result<[Throughput; N]>,
) -> Result<()> {
    let mut sides: Vec<_> = sides.iter().map(|side| (*side, Vec::new())).collect();
    for round in 0..scaled(ROUNDS) {
        for turn in 0..sides.len() {
            let index = (round + turn) % sides.len();
            let (side, results) = &mut sides[index];
            results.push(measure(side).await?);
        }
    }
    for (index, operation) in operations.into_iter().enumerate() {
        for (side, results) in &sides {
            let [_, rate, _] = spread(results.iter().map(|it| it[index].per_second));
            let [_, cpu, _] = spread(results.iter().map(|it| it[index].cpu));
            println!("{operation}, {side}: {rate:.0}/s, {cpu:.1} µs of server CPU each");
        }
        if let [(_, ours), (_, theirs)] = &sides[..] {
            let ratios =
                ours.iter().zip(theirs).map(|(ours, theirs)| ours[index].per_second / theirs[index].per_second);
            let [lowest, median, highest] = spread(ratios);
            println!("{operation}: {median:.3} of the baseline's rate; rounds from {lowest:.3} to {highest:.3}");
        }
    }
    Ok(())
}

/// Returns the minimum, the median and the maximum.
fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    [0, values.len() / 2, values.len() - 1].map(|index| values[index])
}

//! Measures several sides in turns, such as this build and the last release.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::figure::{Figure, p50};
use crate::scale::scaled;

/// The name of the `allot` binary in `ALLOT_BASELINE`. The generated pages say which release that was.
pub(super) const BASELINE: &str = "the baseline";

pub(super) fn baseline_binary() -> Option<PathBuf> {
    std::env::var_os("ALLOT_BASELINE").map(PathBuf::from)
}

/// Returns the median of each figure for `binary`, and for the baseline if there is one.
pub(super) async fn with_baseline<const N: usize>(
    binary: &Path,
    rounds: usize,
    measure: impl AsyncFn(&Path) -> Result<[Figure; N]>,
) -> Result<[(Figure, Option<Figure>); N]> {
    let baseline = baseline_binary();
    let binaries: Vec<&Path> = std::iter::once(binary).chain(baseline.as_deref()).collect();
    let sides = in_turns(&binaries, rounds, async |binary| Ok(measure(binary).await?.to_vec())).await?;
    Ok(std::array::from_fn(|index| (sides[0][index], sides.get(1).map(|theirs| theirs[index]))))
}

/// Measures each side in each round, in rotating order. Returns the medians of each side's figures.
pub(super) async fn in_turns<S: Copy>(
    sides: &[S],
    rounds: usize,
    measure: impl AsyncFn(S) -> Result<Vec<Figure>>,
) -> Result<Vec<Vec<Figure>>> {
    let mut results: Vec<Vec<Vec<Figure>>> = vec![Vec::new(); sides.len()];
    for round in 0..scaled(rounds) {
        for turn in 0..sides.len() {
            let side = (round + turn) % sides.len();
            results[side].push(measure(sides[side]).await?);
        }
    }
    Ok(results.iter().map(|rounds| medians(rounds)).collect())
}

fn medians(rounds: &[Vec<Figure>]) -> Vec<Figure> {
    (0..rounds[0].len()).map(|index| p50(&rounds.iter().map(|round| round[index]).collect::<Vec<_>>())).collect()
}

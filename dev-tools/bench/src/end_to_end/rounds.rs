//! Repeats a measurement, alone or in turns with its peers.

use anyhow::Result;

use crate::figure::{Figure, p50};
use crate::scale::scaled;

/// Returns the median of each figure.
pub(super) async fn in_rounds<const N: usize>(
    rounds: usize,
    measure: impl AsyncFn() -> Result<[Figure; N]>,
) -> Result<[Figure; N]> {
    let mut results = Vec::new();
    for _ in 0..scaled(rounds) {
        results.push(measure().await?.to_vec());
    }
    let figures = medians(&results);
    Ok(std::array::from_fn(|index| figures[index]))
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

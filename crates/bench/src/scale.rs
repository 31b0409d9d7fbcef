//! Shrinks the benchmarks for a trial run.

/// Returns a size, reduced to the percentage in `ALLOT_BENCH_PERCENT`. A short run shows whether a benchmark works.
pub(crate) fn scaled(size: usize) -> usize {
    let percent = std::env::var("ALLOT_BENCH_PERCENT").ok().and_then(|percent| percent.parse().ok());
    (size * percent.unwrap_or(100)).div_ceil(100).max(1)
}

//! The time to open a new embedded store.

use std::time::Instant;

use allotment_store::{Embedded, Options};
use anyhow::Result;
use tempfile::tempdir;

use crate::figure::{millis, p50};
use crate::row::Row;

const SAMPLES: usize = 21;

#[tokio::main]
pub(crate) async fn run() -> Result<()> {
    let (dir, mut times) = (tempdir()?, Vec::new());
    for sample in 0..SAMPLES {
        let started = Instant::now();
        let store = Embedded::open(&dir.path().join(sample.to_string()), Options::default()).await?;
        times.push(started.elapsed());
        store.close().await;
    }
    Row::new(format!("Opening a new store, p50 of {SAMPLES}"), p50(&times)).under(millis(5)).report()
}

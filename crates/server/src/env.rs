//! The clock and the random source that a server injects into its components.

use std::sync::Arc;

use allotment_framework::Env;
use allotment_system::env::{RandomBytes, WallClock};

/// Returns the system clock and random source.
pub fn system_env() -> Env {
    Env { clock: Arc::new(WallClock), entropy: Arc::new(RandomBytes) }
}

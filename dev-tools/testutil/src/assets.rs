//! The files that `cargo xtask` installs for tests.

use std::path::PathBuf;

const DEFAULT_TRANSFER_IMAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/assets/transfer-image");

/// Returns the root directory with the programs of the transfer image.
pub fn transfer_image() -> PathBuf {
    std::env::var_os("ALLOTMENT_TRANSFER_IMAGE").map_or(DEFAULT_TRANSFER_IMAGE.into(), PathBuf::from)
}

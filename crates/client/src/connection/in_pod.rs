//! Connects with the ServiceAccount of a Pod.
//!
//! Its directory stands in for a kubeconfig file, so that a kubeconfig that `allot` writes there can name its source.

use std::path::{Path, PathBuf};

use allotment_framework::client::{ClientConfig, SERVICE_ACCOUNT_DIR};
use anyhow::Context as _;

use super::Selection;

const CONTEXT: &str = "in-cluster";

/// Returns the directory of the ServiceAccount, if this process runs in a Pod that has a token.
pub(super) fn locate() -> Option<PathBuf> {
    let dir = PathBuf::from(SERVICE_ACCOUNT_DIR);
    let is_in_pod = matches!(ClientConfig::in_cluster(), Ok(Some(_)));
    (is_in_pod && dir.join("token").exists()).then_some(dir)
}

pub(super) fn is_selected(files: &[PathBuf]) -> bool {
    files == [Path::new(SERVICE_ACCOUNT_DIR)]
}

pub(super) fn select() -> anyhow::Result<Selection> {
    let config = ClientConfig::in_cluster()?.context("no API server configured; pass --kubeconfig")?;
    let dir = PathBuf::from(SERVICE_ACCOUNT_DIR);
    Ok(Selection { config, context: CONTEXT.to_owned(), kubeconfig: dir.clone(), files: vec![dir] })
}

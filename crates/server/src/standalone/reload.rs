//! Notices when the certificate files of `allot apiserver` change, so that a renewal needs no restart.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{info, warn};

use super::authentication::{Authentication, serving_files};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The serving certificate and the CA files, with the content that was last loaded.
pub(super) struct CertificateFiles {
    paths: Vec<PathBuf>,
    loaded: Vec<Option<Vec<u8>>>,
}

impl CertificateFiles {
    /// Reads the files. Call it before they are first loaded, so that no change is missed.
    pub(super) fn read(flags: &Authentication) -> Self {
        let [(_, certificate), _] = serving_files(flags);
        let paths = [Some(certificate), flags.client_ca_file.clone(), flags.root_ca_file.clone()];
        let paths: Vec<_> = paths.into_iter().flatten().collect();
        CertificateFiles { loaded: contents(&paths), paths }
    }

    /// Calls `reload` after each change until it succeeds. It fails while a certificate and its key do not match.
    pub(super) async fn watch(mut self, reload: impl AsyncFn() -> anyhow::Result<()>) -> Infallible {
        let mut rejected = None;
        loop {
            sleep(POLL_INTERVAL).await;
            let current = contents(&self.paths);
            if current == self.loaded {
                continue;
            }
            match reload().await {
                Ok(()) => {
                    info!("reloaded the certificates");
                    self.loaded = current;
                }
                Err(_) if rejected.as_ref() == Some(&current) => {}
                Err(error) => {
                    warn!("failed to reload the certificates, retrying: {error:#}");
                    rejected = Some(current);
                }
            }
        }
    }
}

fn contents(paths: &[PathBuf]) -> Vec<Option<Vec<u8>>> {
    paths.iter().map(|path| allotment_pki::input::read_file(path).ok()).collect()
}

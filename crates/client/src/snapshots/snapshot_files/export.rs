//! Downloads the file of a snapshot, and verifies it on the way.

use allotment_core::snapshots::file::{self, Manifest, RecordError};
use allotment_framework::client::StreamResponse;
use allotment_store::Keyring;
use allotment_store::encrypted_file::Encryptor;
use allotment_system::exit::Failure;
use anyhow::{Context as _, anyhow};
use http_body_util::BodyExt as _;
use kube::client::Body;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

use super::verifier::{Flaw, Verifier};
use super::{Bar, connect, failure_of};
use crate::calls::errors;
use crate::calls::scope::Scope;

/// Writes the file of a snapshot, encrypted if there is a keyring, and returns its manifest. After an error, `out` has an
/// incomplete file.
pub async fn export(
    scope: &Scope,
    name: &str,
    keyring: Option<Keyring>,
    out: &mut (dyn AsyncWrite + Unpin),
) -> Result<Manifest, Failure> {
    let action = format!("cannot export snapshot {name}");
    let failed = |error: kube::Error| anyhow!("{action}: {}", errors::explain(&error));
    let flawed = |flaw: Flaw| match flaw {
        Flaw::Record(RecordError::Stopped(cause)) => anyhow!("{action}: {cause}"),
        _ => anyhow!("{action}: the download ended early or was damaged; run the command again"),
    };
    let request = http::Request::get(file::route(&scope.namespace, name)).extension(StreamResponse);
    let request = request.body(Body::empty())?;
    let response = connect(&scope.platform).await?.send(request).await.map_err(failed)?;
    if !response.status().is_success() {
        return Err(failure_of(&action, response).await);
    }

    let mut bar = Bar::start("exporting");
    let mut verifier = Verifier::new();
    let mut encryptor = keyring.map(Encryptor::new);
    let mut body = response.into_body();
    while let Some(frame) = body.frame().await {
        let Ok(piece) = frame.map_err(failed)?.into_data() else { continue };
        verifier.push(&piece).map_err(flawed)?;

        let encrypted = encryptor.as_mut().map(|encryptor| encryptor.push(&piece));
        out.write_all(encrypted.as_deref().unwrap_or(&piece)).await.context("cannot write the file")?;
        if let Some(manifest) = verifier.manifest() {
            bar.show(verifier.done(), manifest.total_bytes());
        }
    }
    let manifest = verifier.finish().map_err(flawed)?;

    let end = encryptor.map(Encryptor::finish).unwrap_or_default();
    out.write_all(&end).await.context("cannot write the file")?;
    out.flush().await.context("cannot write the file")?;
    Ok(manifest)
}

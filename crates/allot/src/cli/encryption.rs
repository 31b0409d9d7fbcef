//! The flags that select the keys for encryption at rest, and for exported files.

use std::fs::File;
use std::path::{Path, PathBuf};

use allotment_api::tenancy::login::LoginInfo;
use allotment_client::access::sign_in::login_info;
use allotment_client::connection::PlatformClient;
use allotment_pki::input::read_limited;
use allotment_store::Keyring;
use allotment_system::exit::{Code, Failure};
use allotment_system::paths::resolve;
use anyhow::Context as _;
use clap::Args;
use zeroize::Zeroizing;

/// Maximum size of a key file, which is enough for hundreds of keys.
const MAX_KEY_FILE_BYTES: usize = 64 << 10;

/// The encryption flag shared by the commands that open a store.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct EncryptionFlags {
    /// File with the keys that encrypt Secrets and the platform's private keys. `allot store new-key` creates it
    #[arg(long, value_name = "FILE")]
    pub(crate) encryption_key_file: Option<PathBuf>,
}

impl EncryptionFlags {
    /// Loads the key file, if there is one.
    pub(crate) fn keyring(&self) -> Result<Option<Keyring>, Failure> {
        read_keyring(self.encryption_key_file.as_deref())
    }

    /// Like [`EncryptionFlags::keyring`], but rejects a key file that every copy of `data_dir` would include.
    pub(crate) fn keyring_for(&self, data_dir: &Path) -> Result<Option<Keyring>, Failure> {
        if self.encryption_key_file.as_deref().is_some_and(|path| resolve(path).starts_with(resolve(data_dir))) {
            let message = format!("--encryption-key-file must be outside the data directory {}", data_dir.display());
            return Err(Failure::new(Code::Usage, message));
        }
        self.keyring()
    }
}

/// The flags of the commands that write a cluster's Secrets to a file (docs/adr/backups-and-snapshots.md#exported-files).
#[derive(Clone, Debug, Args)]
pub(crate) struct ExportKeyFlags {
    /// Encrypt with the first key of this file, which must not be the platform's. `allot store new-key` creates it
    #[arg(long, value_name = "FILE")]
    encryption_key_file: Option<PathBuf>,
    /// Write plain text, even if the platform is encrypted
    #[arg(long, conflicts_with = "encryption_key_file")]
    unencrypted: bool,
}

impl ExportKeyFlags {
    /// Returns the keys for a new file, or `None` if the file may be plain.
    pub(crate) async fn keyring_for_file(&self, platform: &PlatformClient) -> Result<Option<Keyring>, Failure> {
        if self.unencrypted {
            return Ok(None);
        }

        let keyring = read_keyring(self.encryption_key_file.as_deref())?;
        let info = login_info(platform).await;
        let info = info.context("cannot tell whether the platform is encrypted, so only --unencrypted works")?;

        match find_obstacle(&info, keyring.as_ref()) {
            Some(message) => Err(Failure::new(Code::Failed, message)),
            None => Ok(keyring),
        }
    }

    /// Like [`ExportKeyFlags::keyring_for_file`], but requires no key, because the next program can encrypt.
    pub(crate) async fn keyring_for_pipe(&self, platform: &PlatformClient) -> Result<Option<Keyring>, Failure> {
        if self.encryption_key_file.is_none() {
            return Ok(None);
        }
        self.keyring_for_file(platform).await
    }
}

/// Returns the reason why a file must not be written with these keys, or without any.
fn find_obstacle(info: &LoginInfo, keyring: Option<&Keyring>) -> Option<&'static str> {
    // A release that does not publish its version does not publish its keys either.
    if info.version.is_none() {
        return Some(
            "the platform runs an earlier release, which does not say whether it is encrypted, or with which keys; \
             upgrade the platform, or pass --unencrypted",
        );
    }

    match keyring {
        None if !info.encryption_keys.is_empty() => Some(
            "the platform is encrypted, and the cluster's Secrets would leave it in plain text; create a key of your \
             own with `allot store new-key FILE` and pass --encryption-key-file FILE, or pass --unencrypted",
        ),
        Some(keyring) if info.encryption_keys.contains(&keyring.current().to_string()) => Some(
            "--encryption-key-file has a key of the platform, with which the reader of this export could open all its \
             data; create a key of your own with `allot store new-key FILE`",
        ),
        _ => None,
    }
}

/// The flag of the commands that read a file for which [`ExportKeyFlags`] has chosen the key.
#[derive(Clone, Debug, Args)]
pub(crate) struct ImportKeyFlag {
    /// File with the key that encrypted the data, if it is encrypted
    #[arg(long, value_name = "FILE")]
    encryption_key_file: Option<PathBuf>,
}

impl ImportKeyFlag {
    /// Loads the key file, if there is one.
    pub(crate) fn keyring(&self) -> Result<Option<Keyring>, Failure> {
        read_keyring(self.encryption_key_file.as_deref())
    }
}

fn read_keyring(path: Option<&Path>) -> Result<Option<Keyring>, Failure> {
    path.map(|path| Ok(read_key_file(path)?.1)).transpose()
}

/// Returns the text of a key file and its keys.
pub(crate) fn read_key_file(path: &Path) -> Result<(Zeroizing<String>, Keyring), Failure> {
    let invalid =
        |cause: String| Failure::new(Code::Failed, format!("cannot use the key file {}: {cause}", path.display()));
    let bytes = File::open(path).and_then(|file| read_limited(file, MAX_KEY_FILE_BYTES));
    let bytes = Zeroizing::new(bytes.map_err(|error| invalid(error.to_string()))?);
    let text = Zeroizing::new(str::from_utf8(&bytes).map_err(|error| invalid(error.to_string()))?.to_owned());
    let keyring = Keyring::parse(&text).map_err(|error| invalid(error.to_string()))?;
    Ok((text, keyring))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platform_that_publishes_no_keys_counts_as_unencrypted_only_if_its_release_would() {
        let earlier = LoginInfo::default();
        let current = LoginInfo { version: Some("0.6.0".to_owned()), ..LoginInfo::default() };

        assert!(find_obstacle(&earlier, None).is_some_and(|message| message.contains("earlier release")));
        assert_eq!(find_obstacle(&current, None), None);
    }
}

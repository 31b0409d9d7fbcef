//! The flag that selects the keys for encryption at rest.

use std::fs::File;
use std::path::{Path, PathBuf};

use allotment_pki::input::read_limited;
use allotment_store::Keyring;
use allotment_system::exit::{Code, Failure};
use allotment_system::paths::resolve;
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
        self.encryption_key_file.as_deref().map(|path| Ok(read_key_file(path)?.1)).transpose()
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

//! The private key files in the data directory, which are encrypted if there is a keyring.

use std::fs;
use std::path::Path;

use allotment_store::{DecryptError, Keyring};
use zeroize::Zeroizing;

use super::{DataDir, unusable};
use crate::exit::{Code, Failure};
use crate::files::{sync_dir, write_private};

pub(super) const CA_KEY: &str = "ca.key";
pub(super) const SERVICE_ACCOUNT_KEY: &str = "sa.key";

impl DataDir {
    /// Returns the PEM text of the key file `name`.
    pub(crate) fn read_key(&self, name: &str) -> Result<Zeroizing<String>, Failure> {
        let path = self.pki().join(name);
        let mut bytes = Zeroizing::new(fs::read(&path).map_err(|error| unusable("read", &path, &error))?);
        if Keyring::is_sealed(&bytes) {
            let opened = Keyring::open_with(self.keyring(), name.as_bytes(), &bytes);
            bytes = Zeroizing::new(opened.map_err(|error| undecryptable(&path, &error))?);
        }
        Ok(Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub(crate) fn write_key(&self, name: &str, pem: &str) -> Result<(), Failure> {
        let path = self.pki().join(name);
        let sealed = self.keyring().map(|keyring| keyring.seal(name.as_bytes(), pem.as_bytes()));
        write_private(&path, sealed.as_deref().unwrap_or(pem.as_bytes()))
            .map_err(|error| unusable("write", &path, &error))
    }

    /// Encrypts the key files with the current key, unless they already are. The caller must hold the store's lock.
    pub fn encrypt_keys(&self) -> Result<(), Failure> {
        let Some(keyring) = self.keyring() else { return Ok(()) };
        for name in [CA_KEY, SERVICE_ACCOUNT_KEY] {
            if fs::read(self.pki().join(name)).is_ok_and(|bytes| !keyring.is_current(&Zeroizing::new(bytes))) {
                self.write_key(name, &self.read_key(name)?)?;
                sync_dir(&self.pki()).map_err(|error| unusable("write", &self.pki(), &error))?;
            }
        }
        Ok(())
    }

    /// Fails if the CA's key is encrypted with a key that is missing. A damaged store may have no readable frame that
    /// would show this.
    pub fn check_keyring(&self) -> Result<(), Failure> {
        let path = self.pki().join(CA_KEY);
        let bytes = Zeroizing::new(fs::read(&path).unwrap_or_default());
        match Keyring::open_with(self.keyring(), CA_KEY.as_bytes(), &bytes).map(Zeroizing::new) {
            Ok(_) | Err(DecryptError::Damaged) => Ok(()),
            Err(error) => Err(undecryptable(&path, &error)),
        }
    }
}

fn undecryptable(path: &Path, error: &DecryptError) -> Failure {
    let fix = if *error == DecryptError::Damaged { "; restore it from a backup" } else { "" };
    Failure::new(Code::DataDirUnusable, format!("cannot decrypt {}: {error}{fix}", path.display()))
}

//! The private key files in the data directory, which are encrypted if there is a keyring.

use std::fs;
use std::path::{Path, PathBuf};

use allotment_machinery::text::join_truncated;
use allotment_store::{DecryptError, Keyring, is_plain_copy};
use zeroize::Zeroizing;

use super::{DataDir, MIGRATED, PKI, unusable};
use crate::exit::{Code, Failure};
use crate::files::{sync_dir, write_private};

pub(super) const CA_KEY: &str = "ca.key";
pub(super) const SERVICE_ACCOUNT_KEY: &str = "sa.key";
/// The start of the names under which the store saves damaged data.
const DAMAGED_PREFIX: &str = "damaged-";
const MAX_NAMED_COPIES: usize = 5;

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

    /// Fails if there is a keyring, and a migration or a repair has set data aside in plain text.
    ///
    /// No server reads or rewrites those copies. They can hold the only trace of lost data, so only the user deletes them.
    pub fn check_no_plain_copies(&self) -> Result<(), Failure> {
        if self.keyring().is_none() {
            return Ok(());
        }

        let mut copies = Vec::new();
        if self.has_initialized_store() {
            copies = self.list_plain_damaged_copies()?;
        }

        let migrated = self.root().join(MIGRATED);
        if is_plain_key(&migrated.join(PKI)) {
            copies.push(migrated);
        }
        if copies.is_empty() {
            return Ok(());
        }

        let paths = join_truncated(copies.iter().map(|path| path.display()), MAX_NAMED_COPIES);
        let message = format!(
            "these copies from a migration, a repair or a crash would keep Secrets in plain text on the encrypted \
             platform: {paths}; delete them, or move them to a safe place outside the data directory"
        );
        Err(Failure::new(Code::DataDirUnusable, message))
    }

    fn list_plain_damaged_copies(&self) -> Result<Vec<PathBuf>, Failure> {
        // A store and its key files are encrypted by the same start, so the CA's key tells the state of both.
        let is_plain_store = is_plain_key(&self.pki());
        let store = self.store();
        let unreadable = |error| unusable("read", &store, &error);

        let mut copies = Vec::new();
        for entry in fs::read_dir(&store).map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            if !entry.file_name().to_string_lossy().starts_with(DAMAGED_PREFIX) {
                continue;
            }

            // An earlier release encrypted a store in spite of its copies, and a user can move one back.
            let path = entry.path();
            if is_plain_store || is_plain_copy(&path).map_err(|error| unusable("read", &path, &error))? {
                copies.push(path);
            }
        }
        copies.sort();
        Ok(copies)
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

fn is_plain_key(pki: &Path) -> bool {
    fs::read(pki.join(CA_KEY)).is_ok_and(|bytes| !Keyring::is_sealed(&Zeroizing::new(bytes)))
}

fn undecryptable(path: &Path, error: &DecryptError) -> Failure {
    let fix = if *error == DecryptError::Damaged { "; restore it from a backup" } else { "" };
    Failure::new(Code::DataDirUnusable, format!("cannot decrypt {}: {error}{fix}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_copies_keep_an_encrypted_platform_from_starting() {
        let temp = tempfile::tempdir().unwrap();
        let plain = DataDir::inspect(&temp.path().join("data")).unwrap();
        let encrypted = plain.clone().with_keyring(Some(Keyring::parse(&Keyring::generate_line()).unwrap()));
        let refusal = || encrypted.check_no_plain_copies().err().map(|failure| failure.error.to_string());
        let migrated = plain.root().join(MIGRATED);
        for dir in [&plain.store(), &plain.pki(), &migrated] {
            fs::create_dir_all(dir).unwrap();
        }
        fs::write(plain.store().join("FORMAT"), "").unwrap();
        plain.write_key(CA_KEY, "key").unwrap();
        assert_eq!(refusal(), None);

        fs::write(plain.store().join("damaged-log-1"), "").unwrap();
        assert!(plain.check_no_plain_copies().is_ok());
        assert!(refusal().unwrap().contains("damaged-log-1"));

        fs::rename(plain.pki(), migrated.join(PKI)).unwrap();
        assert!(refusal().unwrap().contains(MIGRATED));

        // In an encrypted store, only the content of a copy counts.
        for dir in [plain.pki(), migrated.join(PKI)] {
            fs::create_dir_all(&dir).unwrap();
            fs::write(dir.join(CA_KEY), encrypted.keyring().unwrap().seal(b"", b"key")).unwrap();
        }
        assert_eq!(refusal(), None);

        fs::write(plain.store().join("damaged-log-2"), r#"{"metadata":{"name":"secret"}}"#).unwrap();
        let refusal = refusal().unwrap();
        assert!(refusal.contains("damaged-log-2") && !refusal.contains("damaged-log-1"), "{refusal}");
    }
}

//! The URL and flags of the last start, which the data directory records for restarts and backups.

use std::fs;
use std::io::ErrorKind;

use super::{DataDir, unusable};
use crate::exit::{Code, Failure};
use crate::files::write_private;

const URL: &str = "url";
const FORMER_URLS: &str = "former-urls";
const FLAGS: &str = "flags";

impl DataDir {
    /// Returns the last `--url` of the embedded store's server.
    pub fn url(&self) -> Result<Option<String>, Failure> {
        self.read_setting(URL)
    }

    pub fn set_url(&self, url: Option<&str>) -> Result<(), Failure> {
        self.write_setting(URL, url)
    }

    /// Returns the earlier URLs of the embedded store's server, newest first.
    pub fn former_urls(&self) -> Result<Vec<String>, Failure> {
        Ok(self.read_setting(FORMER_URLS)?.unwrap_or_default().lines().map(str::to_owned).collect())
    }

    pub fn set_former_urls(&self, urls: &[String]) -> Result<(), Failure> {
        self.write_setting(FORMER_URLS, (!urls.is_empty()).then_some(&urls.join("\n")))
    }

    /// Returns the recorded flags of the last `allot up`.
    pub fn flags(&self) -> Result<Vec<String>, Failure> {
        let Some(text) = self.read_setting(FLAGS)? else { return Ok(Vec::new()) };
        serde_json::from_str(&text).map_err(|error| {
            let path = self.root().join(FLAGS);
            let message = format!("{}: {error}; run `allot up --reset` with your flags to replace it", path.display());
            Failure::new(Code::DataDirUnusable, message)
        })
    }

    pub fn set_flags(&self, flags: &[String]) -> Result<(), Failure> {
        let text = serde_json::to_string_pretty(flags)?;
        self.write_setting(FLAGS, (!flags.is_empty()).then_some(&text))
    }

    fn read_setting(&self, name: &str) -> Result<Option<String>, Failure> {
        let path = self.root().join(name);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(unusable("read", &path, &error)),
        }
    }

    /// Writes or removes the file, unless it is up to date. An unchanged setting therefore needs no disk space.
    fn write_setting(&self, name: &str, value: Option<&str>) -> Result<(), Failure> {
        if self.read_setting(name).is_ok_and(|current| current.as_deref() == value) {
            return Ok(());
        }
        let path = self.root().join(name);
        let written = match value {
            Some(value) => write_private(&path, format!("{value}\n").as_bytes()),
            None => fs::remove_file(&path),
        };
        written.map_err(|error| unusable("write", &path, &error))
    }
}

//! The flags that select an etcd store. They have the names of kube-apiserver's flags.

use std::path::PathBuf;
use std::time::Duration;

use allotment_store::{EtcdOptions, Keyring};
use allotment_system::duration;
use clap::Args;

/// The etcd flags shared by the commands that open a store.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct EtcdFlags {
    /// Client URLs of the etcd members that store the objects, separated by commas
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    pub(crate) etcd_servers: Vec<String>,
    /// CAs that sign etcd's serving certificates
    #[arg(long, value_name = "FILE", requires = "etcd_servers")]
    pub(crate) etcd_cafile: Option<PathBuf>,
    /// Client certificate for etcd
    #[arg(long, value_name = "FILE", requires_all = ["etcd_cafile", "etcd_keyfile"])]
    pub(crate) etcd_certfile: Option<PathBuf>,
    /// Key of --etcd-certfile
    #[arg(long, value_name = "FILE", requires = "etcd_certfile")]
    pub(crate) etcd_keyfile: Option<PathBuf>,
    /// Prefix of all keys in etcd [default: /allotment]
    #[arg(long, value_name = "PREFIX", requires = "etcd_servers")]
    pub(crate) etcd_prefix: Option<String>,
    /// Interval between compactions of etcd's whole history, or 0s to leave them to etcd [default: 5m]
    #[arg(long, value_name = "DURATION", requires = "etcd_servers", value_parser = duration::parse)]
    pub(crate) etcd_compaction_interval: Option<Duration>,
}

impl EtcdFlags {
    pub(crate) fn is_set(&self) -> bool {
        !self.etcd_servers.is_empty()
    }

    /// Returns the store's options, or `None` without `--etcd-servers`.
    pub(crate) fn options(&self, keyring: Option<Keyring>) -> Option<EtcdOptions> {
        if !self.is_set() {
            return None;
        }
        let mut options = EtcdOptions::new(self.etcd_servers.clone());
        options.ca_file.clone_from(&self.etcd_cafile);
        options.cert_file.clone_from(&self.etcd_certfile);
        options.key_file.clone_from(&self.etcd_keyfile);
        options.keyring = keyring;
        if let Some(prefix) = &self.etcd_prefix {
            options.prefix.clone_from(prefix);
        }
        if let Some(interval) = self.etcd_compaction_interval {
            options.compaction_interval = Some(interval).filter(|interval| !interval.is_zero());
        }
        Some(options)
    }
}

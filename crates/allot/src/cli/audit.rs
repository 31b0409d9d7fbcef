//! The flags of the audit log, which are those of kube-apiserver.

use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_apiserver::audit::{AuditFile, AuditLog, AuditPolicy, Rotation};
use allotment_pki::input::read_text;
use allotment_server::env::system_env;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use allotment_system::paths;
use anyhow::Context as _;
use clap::Args;

const SECONDS_PER_DAY: u64 = 24 * 3600;

/// Audit settings shared by `allot up`, `allot controllers` and `allot apiserver`.
#[derive(Clone, Debug, Args)]
pub(crate) struct AuditFlags {
    /// Append audit events to this file, or to stdout if it is `-`
    #[arg(long, value_name = "FILE")]
    audit_log_path: Option<PathBuf>,
    /// Audit policy (audit.k8s.io/v1) [default: log the metadata of requests]
    #[arg(long, value_name = "FILE", requires = "audit_log_path")]
    audit_policy_file: Option<PathBuf>,
    /// Format of the audit log
    #[arg(long = "audit-log-format", value_name = "FORMAT", value_parser = ["json"])]
    _format: Option<String>,
    /// API version of the audit events
    #[arg(long = "audit-log-version", value_name = "VERSION", value_parser = ["audit.k8s.io/v1"])]
    _version: Option<String>,
    /// Size in MiB at which the audit log is rotated, or 0 for no rotation
    #[arg(long, value_name = "MIB", default_value_t = 100)]
    audit_log_maxsize: u32,
    /// Number of rotated audit logs to keep, or 0 for no limit
    #[arg(long, value_name = "N", default_value_t = 10)]
    audit_log_maxbackup: usize,
    /// Days to keep rotated audit logs, or 0 for no limit
    #[arg(long, value_name = "DAYS", default_value_t = 366)]
    audit_log_maxage: u32,
}

impl AuditFlags {
    /// Reads the policy and opens the log if the flags name one.
    pub(crate) fn open(&self, data_dir: Option<&Path>) -> Result<Option<AuditLog>, Failure> {
        let Some(path) = &self.audit_log_path else { return Ok(None) };
        let policy = self.audit_policy_file.as_deref().map(read_policy).transpose()?.unwrap_or_default();
        // With only an audit log in it, a new data directory would count as foreign.
        if let Some(dir) = data_dir.filter(|dir| paths::resolve(path).starts_with(paths::resolve(dir))) {
            DataDir::inspect(dir)?.create()?;
        }
        let log = if path == Path::new("-") {
            AuditLog::start(policy, std::io::stdout())
        } else {
            AuditFile::open(path, self.rotation(), system_env().clock).and_then(|file| AuditLog::start(policy, file))
        };
        Ok(Some(log.with_context(|| format!("--audit-log-path: cannot write {}", path.display()))?))
    }

    fn rotation(&self) -> Rotation {
        Rotation {
            max_bytes: u64::from(self.audit_log_maxsize) << 20,
            max_backups: self.audit_log_maxbackup,
            max_age: Duration::from_secs(u64::from(self.audit_log_maxage) * SECONDS_PER_DAY),
        }
    }
}

fn read_policy(path: &Path) -> Result<AuditPolicy, Failure> {
    let name = path.display();
    let text = read_text(path).with_context(|| format!("--audit-policy-file: cannot read {name}"))?;
    AuditPolicy::parse(&text).map_err(|error| Failure::new(Code::Usage, format!("--audit-policy-file {name}: {error}")))
}

//! The flags of `allot envtest`, and of the two programs that it installs.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use allotment_apiserver::builtin::Minor;
use allotment_apiserver::server::ServiceRange;
use allotment_machinery::version::Version;
use allotment_processes::control_planes::substitute_flags::{IGNORED_BY_APISERVER, KUBERNETES_VERSION};
use allotment_server::standalone::plugins::Plugins;
use clap::{ArgAction, Args};

use super::audit::AuditFlags;
use super::ignored::{IgnoredFlags, ignored};
use super::oidc::OidcFlags;
use super::{EncryptionFlags, EtcdFlags};

/// Flags of etcd that have no meaning without storage and peers.
const IGNORED_BY_ETCD: &[&str] = &[
    "advertise-client-urls",
    "auto-compaction-mode",
    "auto-compaction-retention",
    "election-timeout",
    "heartbeat-interval",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "listen-peer-urls",
    "log-level",
    "log-outputs",
    "logger",
    "max-request-bytes",
    "max-txn-ops",
    "name",
    "quota-backend-bytes",
    "snapshot-count",
    "unsafe-no-fsync",
];

/// `allot envtest`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot envtest bin/envtest
  allot envtest bin/envtest-1.30 --version 1.30

Prints the directory's absolute path, which is the value for KUBEBUILDER_ASSETS. Its `kube-apiserver` and `etcd` run \
this executable, so repeat the command if you move it.")]
pub(crate) struct Envtest {
    /// Directory to create or update
    pub(crate) dir: PathBuf,
    /// Kubernetes version whose API to serve, such as 1.33 or 1.33.2 [default: the newest]
    #[arg(long, value_parser = served_version)]
    pub(crate) version: Option<String>,
}

/// Parses a full or partial version, also in the form `1.33.x` that setup-envtest takes.
fn served_version(text: &str) -> Result<String, String> {
    let version = Version::parse_short(text.trim_start_matches('v').trim_end_matches(".x")).map(|it| it.to_string());
    let served = version.ok().filter(|version| version.starts_with(&format!("{}.", Minor::closest(version))));
    served.ok_or_else(|| format!("expected a version from {} to {}", Minor::OLDEST, Minor::NEWEST))
}

/// `allot apiserver`
#[derive(Clone, Debug, Args)]
#[command(args_override_self = true, args = ignored(IGNORED_BY_APISERVER), after_help = apiserver_notes())]
#[command(mut_arg("etcd_servers", |arg| arg.required(true)))]
pub(crate) struct Apiserver {
    #[command(flatten)]
    pub(crate) etcd: EtcdFlags,
    #[command(flatten)]
    pub(crate) encryption: EncryptionFlags,
    /// IP address to listen on
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub(crate) bind_address: IpAddr,
    /// Port to listen on
    #[arg(long, value_name = "PORT", default_value_t = 6443)]
    pub(crate) secure_port: u16,
    /// Directory that contains the serving certificate `apiserver.crt` and its key `apiserver.key`
    #[arg(long, value_name = "DIR", required_unless_present = "tls_cert_file")]
    pub(crate) cert_dir: Option<PathBuf>,
    /// Serving certificate to use instead of the one in --cert-dir
    #[arg(long, value_name = "FILE", requires = "tls_private_key_file")]
    pub(crate) tls_cert_file: Option<PathBuf>,
    /// Key of --tls-cert-file
    #[arg(long, value_name = "FILE", requires = "tls_cert_file")]
    pub(crate) tls_private_key_file: Option<PathBuf>,
    /// CAs that sign client certificates
    #[arg(long, value_name = "FILE")]
    pub(crate) client_ca_file: Option<PathBuf>,
    /// Bearer tokens, as CSV lines of the form token,user,uid,"group1,group2"
    #[arg(long, value_name = "FILE")]
    pub(crate) token_auth_file: Option<PathBuf>,
    /// Treat requests without credentials as `system:anonymous`, which envtest's health check needs
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1, require_equals = true)]
    #[arg(default_value_t = true, default_missing_value = "true")]
    pub(crate) anonymous_auth: bool,
    /// Authorizers. `Node` has no effect
    #[arg(long, value_name = "MODES", value_delimiter = ',', value_parser = ["RBAC", "Node"])]
    pub(crate) authorization_mode: Vec<String>,
    /// Issuer of ServiceAccount tokens
    #[arg(long, value_name = "URL")]
    pub(crate) service_account_issuer: String,
    /// Key that signs ServiceAccount tokens
    #[arg(long, value_name = "FILE")]
    pub(crate) service_account_signing_key_file: PathBuf,
    /// Keys or certificates that verify ServiceAccount tokens; repeatable
    #[arg(long, value_name = "FILE")]
    pub(crate) service_account_key_file: Vec<PathBuf>,
    /// Audiences that tokens must be issued for [default: the issuer]
    #[arg(long, value_name = "AUDIENCES", value_delimiter = ',')]
    pub(crate) api_audiences: Vec<String>,
    #[command(flatten)]
    pub(crate) oidc: OidcFlags,
    #[command(flatten)]
    pub(crate) audit: AuditFlags,
    /// Range of cluster IPs, or an IPv4 and an IPv6 range separated by a comma
    #[arg(long, value_name = "CIDR", default_value = "10.0.0.0/24")]
    pub(crate) service_cluster_ip_range: ServiceRange,
    /// Range of node ports [default: 30000-32767]
    #[arg(long, value_name = "FIRST-LAST", value_parser = port_range)]
    pub(crate) service_node_port_range: Option<RangeInclusive<u16>>,
    /// Admission plugins to disable
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) disable_admission_plugins: Vec<String>,
    /// Admission plugins to run in addition to kube-apiserver's default ones
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) enable_admission_plugins: Vec<String>,
    /// Privileged containers are always allowed
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, value_parser = ["true"])]
    #[arg(default_missing_value = "true")]
    allow_privileged: Option<String>,
    /// Ignored with a warning: the feature gates have their default values
    #[arg(long, value_name = "GATES")]
    pub(crate) feature_gates: Vec<String>,
    /// Ignored with a warning: the default API versions are served
    #[arg(long, value_name = "APIS")]
    pub(crate) runtime_config: Vec<String>,
    /// Kubernetes version to report, and whose API to serve
    #[arg(long, value_name = "VERSION", default_value = KUBERNETES_VERSION, value_parser = version)]
    pub(crate) kubernetes_version: String,
    /// Run the built-in controllers while an `allot controller-manager` is connected
    #[arg(long, requires = "root_ca_file")]
    pub(crate) built_in_controllers: bool,
    /// CAs that the built-in controllers publish in `kube-root-ca.crt` and in token Secrets
    #[arg(long, value_name = "FILE", requires = "built_in_controllers")]
    pub(crate) root_ca_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) ignored: IgnoredFlags,
}

impl Apiserver {
    /// Checks the values that the parser cannot check alone, and returns the admission plugins.
    pub(crate) fn check(&self) -> Result<Plugins, String> {
        if !self.authorization_mode.is_empty() && !self.authorization_mode.iter().any(|mode| mode == "RBAC") {
            return Err("--authorization-mode must include RBAC".to_owned());
        }
        Plugins::parse(&self.enable_admission_plugins, &self.disable_admission_plugins)
    }
}

/// `allot etcd-stand-in`
#[derive(Clone, Debug, Args)]
#[command(args_override_self = true, args = ignored(IGNORED_BY_ETCD))]
pub(crate) struct EtcdStandIn {
    /// Loopback URL to listen on
    #[arg(long, value_name = "URL")]
    pub(crate) listen_client_urls: String,
    /// Directory that must not contain the data of a real etcd. Nothing is written to it
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) ignored: IgnoredFlags,
}

fn version(text: &str) -> Result<String, &'static str> {
    text.parse::<Version>().map(|version| version.to_string()).map_err(|_| "expected a version such as 1.36.3")
}

fn port_range(text: &str) -> Result<RangeInclusive<u16>, &'static str> {
    let range =
        text.split_once('-').and_then(|(first, last)| Some(first.parse::<u16>().ok()?.max(1)..=last.parse().ok()?));
    range.filter(|range| !range.is_empty()).ok_or("expected a range of ports such as 30000-32767")
}

fn apiserver_notes() -> String {
    format!(
        "Examples:\n  allot apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certs \
         --service-account-issuer=https://localhost --service-account-signing-key-file=certs/sa.key\n\n\
         Stores objects in etcd, or in memory if --etcd-servers is the `etcd` that `allot envtest` writes. Without \
         `allot controller-manager`, it collects no garbage and does not finish deleting namespaces. It reloads the \
         serving certificate and the CAs when their files change.\
         \n\nThese flags of kube-apiserver are accepted and have no effect: --{}.",
        IGNORED_BY_APISERVER.join(", --")
    )
}

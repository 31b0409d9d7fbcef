//! `allot apiserver`: serves one Kubernetes API with kube-apiserver's flags, and without a controller manager.

use std::net::SocketAddr;
use std::sync::Arc;

use allotment_apiserver::builtin;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, Component, ServerConfig, ServerOptions, TenantConfig};
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_controllers::framework::Tasks;
use allotment_store::{Etcd, Memory, Store, Tenant};

use super::{authentication, etcd, plugins};
use crate::cli::Apiserver;
use crate::commands::up::stop_signal;
use crate::exit::{Code, Failure, Outcome};
use crate::platform::{serve_api, system_env};

/// The version that `/version` reports.
const KUBERNETES_VERSION: &str = "1.36.3";

/// Runs the server until it receives a stop signal.
pub(in crate::commands) async fn run(flags: Apiserver) -> Outcome {
    let options = options(&flags).map_err(|message| Failure::new(Code::Usage, message))?;
    let certificate = authentication::serving_certificate(&flags)?;
    let tls = server_config(Arc::new(ServingCertificates::new(&certificate)?))?;
    let access = authentication::access(&flags)?;
    let (oidc, audit_log) = (flags.oidc.authenticator()?, flags.audit.open(None)?);
    let stop = stop_signal()?;
    // A client that connects from now on waits for its response instead of polling again.
    let socket = super::bind("--secure-port", SocketAddr::new(flags.bind_address, flags.secure_port)).await?;
    let url = format!("https://{}", socket.local_addr()?);
    let env = system_env();
    let template = Arc::new(options.bootstrap_template(env.now()));
    let builtin = Registry::new(builtin::kinds());
    let etcd = open_store(&flags).await?;
    let store: Arc<dyn Store> = match etcd.clone() {
        Some(etcd) => Arc::new(etcd),
        None => Arc::new(Memory::default()),
    };
    let (clock, entropy) = (env.clock, env.entropy);
    let config = ServerConfig { store, clock, entropy, builtin, admission: Vec::new(), readiness: Vec::new() };
    let server = ApiServer::start_with(config, options);
    server.set_oidc_authenticator(oidc);
    server.set_audit_log(audit_log);
    // A test suite serves its webhooks on loopback.
    server.set_webhook_allowed_addresses(vec!["127.0.0.0/8".parse()?, "::1/128".parse()?]);
    let tenant = TenantConfig {
        tenant: Tenant::platform(),
        version: KUBERNETES_VERSION.to_owned(),
        server_url: url.clone(),
        // Only the controller manager publishes it.
        root_ca_pem: Arc::from(""),
        access,
        template,
    };
    server.ensure_tenant(tenant).await?;
    let tasks = Tasks::default();
    serve_api(&tasks, socket, tls, &server);
    tracing::info!(url, "serving; objects are kept in {}", if etcd.is_some() { "etcd" } else { "memory" });
    // There is nothing to save, so open requests and watches end with the process.
    let outcome = tokio::select! {
        biased;
        cause = server.fatal_error() => Err(Failure::new(Code::Internal, format!("internal error: {cause}"))),
        () = stop => Ok(()),
    };
    server.flush_audit_log().await;
    if let Some(etcd) = etcd {
        etcd.close().await;
    }
    outcome
}

/// Opens etcd. Returns `None` only for envtest's stand-in, which permits a store that loses its data.
async fn open_store(flags: &Apiserver) -> Result<Option<Etcd>, Failure> {
    let keyring = flags.encryption.keyring()?;
    if etcd::claim(&flags.etcd.etcd_servers.join(",")).await? { Ok(None) } else { flags.etcd.open(keyring).await }
}

fn options(flags: &Apiserver) -> Result<ServerOptions, String> {
    if !flags.authorization_mode.is_empty() && !flags.authorization_mode.iter().any(|mode| mode == "RBAC") {
        return Err("--authorization-mode must include RBAC".to_owned());
    }
    for (flag, values) in [("--feature-gates", &flags.feature_gates), ("--runtime-config", &flags.runtime_config)] {
        if !values.is_empty() {
            tracing::warn!("ignoring {flag}={}; the defaults of Kubernetes 1.36 apply", values.join(","));
        }
    }
    let mut options = ServerOptions::default();
    options.disabled = plugins::disabled(&flags.enable_admission_plugins, &flags.disable_admission_plugins)?;
    options.disabled.insert(Component::ControllerManager);
    options.service_range = flags.service_cluster_ip_range;
    Ok(options)
}

//! `allot apiserver`: serves one Kubernetes API with kube-apiserver's flags.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use allotment_apiserver::builtin;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, Component, ServerConfig, ServerOptions, TenantConfig};
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_controllers::framework::Tasks;
use allotment_store::{Etcd, Memory, Store, Tenant};

use super::reload::CertificateFiles;
use super::{authentication, etcd, plugins};
use crate::cli::Apiserver;
use crate::commands::controller_manager::ControllerHost;
use crate::commands::up::stop_signal;
use crate::exit::{Code, Failure, Outcome};
use crate::platform::{serve_api, serve_handler, system_env};

/// Runs the server until it receives a stop signal.
pub(in crate::commands) async fn run(flags: Apiserver) -> Outcome {
    let options = options(&flags).map_err(|message| Failure::new(Code::Usage, message))?;
    let files = CertificateFiles::read(&flags);
    let certificates = Arc::new(ServingCertificates::new(&authentication::serving_certificate(&flags)?)?);
    let tls = server_config(certificates.clone())?;
    let (access, root_ca) = (authentication::access(&flags)?, authentication::root_ca(&flags)?);
    let (oidc, audit_log) = (flags.oidc.authenticator()?, flags.audit.open(None)?);
    let mut stop = pin!(stop_signal()?);
    // A client that connects from now on waits for its response instead of polling again.
    let socket = super::bind("--secure-port", SocketAddr::new(flags.bind_address, flags.secure_port)).await?;
    let url = format!("https://{}", socket.local_addr()?);
    let env = system_env();
    let template = Arc::new(options.bootstrap_template(env.now()));
    let builtin = Registry::new(builtin::kinds());
    let etcd = tokio::select! {
        biased;
        () = &mut stop => return Ok(()),
        etcd = open_store(&flags) => etcd?,
    };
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
    let tenant = |access, root_ca_pem| TenantConfig {
        tenant: Tenant::platform(),
        version: flags.kubernetes_version.clone(),
        server_url: url.clone(),
        root_ca_pem,
        access,
        template: template.clone(),
    };
    let host = flags.built_in_controllers.then(|| ControllerHost::paused(&server));
    server.ensure_tenant(tenant(access, root_ca)).await?;
    let tasks = Tasks::default();
    if let Some(host) = host {
        server.start_event_expiry();
        tasks.spawn(host.clone().watch_lease());
        serve_handler(&tasks, socket, tls, host);
    } else {
        serve_api(&tasks, socket, tls, &server);
    }
    let reload = async || {
        certificates.set_platform(&authentication::serving_certificate(&flags)?)?;
        server.apply_tenant(tenant(authentication::access(&flags)?, authentication::root_ca(&flags)?)).await?;
        anyhow::Ok(())
    };
    tracing::info!(url, "serving; objects are kept in {}", if etcd.is_some() { "etcd" } else { "memory" });
    // There is nothing to save, so open requests and watches end with the process.
    let outcome = tokio::select! {
        biased;
        cause = server.fatal_error() => Err(Failure::new(Code::Internal, format!("internal error: {cause}"))),
        () = stop => Ok(()),
        never = files.watch(reload) => match never {},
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
    options.disabled.extend((!flags.built_in_controllers).then_some(Component::ControllerManager));
    options.service_range = flags.service_cluster_ip_range;
    Ok(options)
}

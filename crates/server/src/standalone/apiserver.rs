//! `allot apiserver`: serves one Kubernetes API with kube-apiserver's flags.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use allotment_apiserver::audit::AuditLog;
use allotment_apiserver::auth::OidcAuthenticator;
use allotment_apiserver::builtin;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, ServerConfig, ServerOptions, TenantConfig};
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_framework::Tasks;
use allotment_store::{Etcd, EtcdOptions, Memory, Store, Tenant};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::net;
use allotment_system::signal::stop_signal;
use futures::future::LocalBoxFuture;

use super::authentication::{self, Authentication};
use super::controller_manager::ControllerHost;
use super::etcd;
use super::reload::CertificateFiles;
use crate::env::system_env;
use crate::etcd::open_optional;
use crate::service::{serve as serve_api, serve_handler};

/// The options of a standalone API server.
pub struct ApiserverOptions {
    pub address: SocketAddr,
    pub authentication: Authentication,
    pub server: ServerOptions,
    pub etcd: Option<EtcdOptions>,
    pub oidc: Option<Arc<OidcAuthenticator>>,
    pub audit_log: Option<AuditLog>,
    /// The version that the server reports.
    pub kubernetes_version: String,
    /// Whether `allot controller-manager` can make the server run its built-in controllers.
    pub built_in_controllers: bool,
}

/// Runs the server until it receives a stop signal.
pub fn run(options: ApiserverOptions) -> LocalBoxFuture<'static, Outcome> {
    Box::pin(async move {
        let ApiserverOptions {
            address,
            authentication: flags,
            server: mut options,
            etcd,
            oidc,
            audit_log,
            kubernetes_version,
            built_in_controllers,
        } = options;
        options.external_kubelets = true;
        let files = CertificateFiles::read(&flags);
        let certificates = Arc::new(ServingCertificates::new(&authentication::serving_certificate(&flags)?)?);
        let tls = server_config(certificates.clone())?;
        let access = authentication::access(&flags)?;
        let root_ca = authentication::root_ca(&flags)?;

        let mut stop = pin!(stop_signal()?);
        // A client that connects from now on waits for its response instead of polling again.
        let socket = net::bind_flag("--secure-port", address).await?;
        let url = format!("https://{}", socket.address);
        let env = system_env();
        let template = Arc::new(options.bootstrap_template(env.now()));
        let builtin = Registry::new(builtin::kinds());
        let etcd = tokio::select! {
            biased;
            () = &mut stop => return Ok(()),
            etcd = open_store(etcd) => etcd?,
        };
        let store: Arc<dyn Store> = match etcd.clone() {
            Some(etcd) => Arc::new(etcd),
            None => Arc::new(Memory::default()),
        };
        let clock = env.clock;
        let entropy = env.entropy;
        let config = ServerConfig { store, clock, entropy, builtin, admission: Vec::new(), readiness: Vec::new() };
        let server = ApiServer::start_with(config, options);
        server.set_oidc_authenticator(oidc);
        server.set_audit_log(audit_log);
        // A test suite serves its webhooks on loopback.
        server.set_webhook_allowed_addresses(vec!["127.0.0.0/8".parse()?, "::1/128".parse()?]);
        let tenant = |access, root_ca_pem| TenantConfig {
            tenant: Tenant::platform(),
            version: kubernetes_version.clone(),
            server_url: url.clone(),
            root_ca_pem,
            access,
            template: template.clone(),
        };
        let host = built_in_controllers.then(|| ControllerHost::paused(&server));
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
    })
}

/// Opens etcd. Returns `None` only for envtest's stand-in, which permits a store that loses its data.
async fn open_store(options: Option<EtcdOptions>) -> Result<Option<Etcd>, Failure> {
    let servers = options.as_ref().map(|options| options.endpoints.join(",")).unwrap_or_default();
    if etcd::claim(&servers).await? { Ok(None) } else { open_optional(options).await }
}

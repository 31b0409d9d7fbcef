//! Runs Allotment's API server in process, with an on-disk store and only the built-in kinds and controllers.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use allotment_apiserver::auth::{AccessConfig, GROUP_MASTERS, ServiceAccountIssuer, UserInfo};
use allotment_apiserver::builtin;
use allotment_apiserver::listener;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{
    ApiServer, Component, ServerConfig, ServerOptions, TenantConfig, bootstrap_template,
};
use allotment_apiserver::service::ApiService;
use allotment_machinery::env::{Clock, Entropy};
use allotment_pki::{CertificateAuthority, KeySource, RandomKeys, ServiceAccountKeys};
use allotment_store::{Embedded, Options, Tenant};
use anyhow::{Context, Result};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::target::{ADMIN, Target};

/// A fixed admin token. The server listens only on loopback and only during a test.
const TOKEN: &str = "administrator";
/// CA lifetime in seconds; longer than any test run.
const LIFETIME: i64 = 7 * 24 * 60 * 60;

/// A running Allotment API server. It stops when dropped.
#[derive(Debug)]
pub struct EmbeddedServer {
    target: Target,
    stop: CancellationToken,
    server: ApiServer,
    tasks: JoinSet<()>,
    dir: PathBuf,
}

#[derive(Debug)]
struct WallClock;

impl Clock for WallClock {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }
}

#[derive(Debug)]
struct Random;

impl Entropy for Random {
    fn fill(&self, out: &mut [u8]) {
        aws_lc_rs::rand::fill(out).expect("the system random source is available");
    }
}

impl EmbeddedServer {
    /// Starts the server with a store in `dir`, which is emptied first and removed on drop.
    ///
    /// # Errors
    /// Fails if the store cannot be opened or the server cannot start.
    pub async fn start(dir: &Path) -> Result<EmbeddedServer> {
        EmbeddedServer::start_with(dir, ServerOptions::default()).await
    }

    pub(crate) async fn start_with(dir: &Path, options: ServerOptions) -> Result<EmbeddedServer> {
        EmbeddedServer::start_as(dir, options, "1.36.3").await
    }

    pub(crate) async fn start_as(dir: &Path, mut options: ServerOptions, version: &str) -> Result<EmbeddedServer> {
        let _ = std::fs::remove_dir_all(dir);
        let store = Embedded::open(dir, Options::default()).await.context("cannot open a store")?;
        let keys = RandomKeys;
        let now = WallClock.now();
        let ca = CertificateAuthority::new("testkit", keys.generate()?, now.as_second(), LIFETIME)?;
        let socket = tokio::net::TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await?;
        let address = socket.local_addr()?;
        // The reference server runs without this controller, because its writes are asynchronous.
        options.disabled.insert(Component::ResourceQuotaController);
        let config = ServerConfig {
            store: Arc::new(store),
            clock: Arc::new(WallClock),
            entropy: Arc::new(Random),
            builtin: Registry::new(builtin::kinds()),
            admission: Vec::new(),
            readiness: Vec::new(),
        };
        let server = ApiServer::start_with(config, options);
        let admin = UserInfo {
            name: ADMIN.to_owned(),
            groups: vec![GROUP_MASTERS.to_owned(), "system:authenticated".to_owned()],
            ..UserInfo::default()
        };
        let access = AccessConfig {
            static_tokens: vec![(TOKEN.to_owned(), admin)],
            client_authorities: ca.bundle(),
            service_accounts: Some(ServiceAccountIssuer {
                issuer: "https://kubernetes.default.svc".to_owned(),
                keys: ServiceAccountKeys::new(keys.generate()?, &[])?,
                audiences: Vec::new(),
            }),
            anonymous: false,
        };
        server
            .ensure_tenant(TenantConfig {
                tenant: Tenant::platform(),
                version: version.to_owned(),
                server_url: format!("http://{address}"),
                root_ca_pem: Arc::from(ca.certificate().to_pem()),
                access,
                template: Arc::new(bootstrap_template(now)),
            })
            .await
            .map_err(|error| anyhow::anyhow!("cannot create the platform tenant: {error:?}"))?;
        let stop = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let serving =
            listener::serve(socket, None, ApiService::new(server.clone()), listener::Limits::default(), stop.clone());
        tasks.spawn(async move {
            // A listener error shows up as failed requests.
            let _ = serving.await;
        });
        let target = Target { name: "ours", address, tls: None, token: TOKEN.into() };
        Ok(EmbeddedServer { target, stop, server, tasks, dir: dir.to_owned() })
    }

    /// Returns the address and admin credentials.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Stops the server and waits for its tasks.
    pub async fn stop(mut self) {
        self.stop.cancel();
        self.server.stop().await;
        self.tasks.shutdown().await;
    }
}

impl Drop for EmbeddedServer {
    fn drop(&mut self) {
        self.stop.cancel();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

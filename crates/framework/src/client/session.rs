//! A client's current credential and connections. Both are renewed from the files or the plugin that provide them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use allotment_pki::Zeroizing;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::HeaderValue;
use tokio::sync::Mutex;
use tracing::warn;

use super::config::{ClientConfig, Credentials, Retry, Source, is_token, read_file};
use super::connector::{self, Pool};
use super::error::{ConfigError, RequestError, invalid};
use super::exec::Issued;
use super::tls::{self, Material};

/// Interval between reads of token, certificate and CA files, which other programs rotate.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);
/// How long before its expiry a plugin's credential is replaced, so that it does not expire in flight.
const EXPIRY_MARGIN: Duration = Duration::from_secs(10);

/// The source of a client's sessions.
pub(super) struct Sessions {
    pub(super) config: ClientConfig,
    /// The lock is held during a renewal, so that concurrent requests run the plugin only once.
    state: Mutex<State>,
}

struct State {
    current: Option<Arc<Session>>,
    /// A run of the plugin whose request was cancelled. The next request continues it.
    unfinished: Option<BoxFuture<'static, Result<Issued, RequestError>>>,
}

/// A credential with the connections that use it.
pub(super) struct Session {
    pub(super) authorization: Option<HeaderValue>,
    pub(super) pool: Pool,
    material: Material,
    /// A wall clock time, because credentials also expire while the machine sleeps.
    renew_at: Option<SystemTime>,
    is_rejected: AtomicBool,
}

impl Sessions {
    /// Loads a static credential at once, to report its errors early. A plugin runs at the first request.
    pub(super) fn new(config: ClientConfig) -> Result<Self, ConfigError> {
        let is_static = config.credentials.plugin.is_none();
        let first = is_static.then(|| Session::new(&config, None, None).map(Arc::new)).transpose()?;
        Ok(Sessions { config, state: Mutex::new(State { current: first, unfinished: None }) })
    }

    pub(super) async fn current(&self) -> Result<Arc<Session>, RequestError> {
        let mut state = self.state.lock().await;
        let State { current, unfinished } = &mut *state;
        if let Some(session) = current.as_ref().filter(|session| !session.is_due()) {
            return Ok(session.clone());
        }
        let issued = match &self.config.credentials.plugin {
            // Controllers cancel requests after a few seconds, so a slower plugin would never finish. Commands exit
            // after a cancellation, and must not leave the plugin running.
            Some(plugin) if self.config.retry == Retry::Reads => {
                let plugin = plugin.clone();
                let issued = unfinished.get_or_insert_with(|| async move { plugin.run().await }.boxed()).await;
                *unfinished = None;
                Some(issued?)
            }
            Some(plugin) => Some(plugin.run().await?),
            None => None,
        };
        let renewed = match (Session::new(&self.config, issued, current.as_deref()), current.as_deref()) {
            (Ok(session), _) => session,
            // A file can be missing or incomplete while it is rotated.
            (Err(error), Some(previous)) if self.config.credentials.plugin.is_none() => {
                warn!(%error, "failed to reload the kubeconfig's files, keeping the previous credential");
                previous.extended()
            }
            (Err(error), _) => return Err(RequestError::Config(error)),
        };
        Ok(current.insert(Arc::new(renewed)).clone())
    }
}

impl Session {
    fn new(config: &ClientConfig, issued: Option<Issued>, previous: Option<&Session>) -> Result<Self, ConfigError> {
        let (token, identity, expires) = match issued {
            Some(Issued { token, identity, expires }) => (token, identity, expires),
            None => (static_token(&config.credentials)?, config.credentials.identity.clone(), None),
        };
        let has_files = config.credentials.token_file.is_some()
            || identity.as_ref().is_some_and(|(certificate, key)| certificate.is_file() || key.is_file())
            || config.credentials.plugin.is_none() && config.authority.as_ref().is_some_and(Source::is_file);
        let material = Material {
            authority: config.authority.as_ref().map(Source::read).transpose()?,
            identity: match identity {
                Some((certificate, key)) => Some((certificate.read()?, key.read()?)),
                None => None,
            },
        };
        // An open connection keeps the client certificate of its handshake, so a new one needs new connections.
        let pool = match previous.filter(|previous| previous.material == material) {
            Some(previous) => previous.pool.clone(),
            None => connector::pool(config, tls::configure(config, &material)?)?,
        };
        let now = wall_clock();
        let early = |at: SystemTime| at - EXPIRY_MARGIN.min(at.duration_since(now).unwrap_or_default() / 2);
        let renew_at = expires.map(early).or(has_files.then(|| now + RELOAD_INTERVAL));
        let authorization = token.and_then(|token| bearer(&token));
        Ok(Session { authorization, pool, material, renew_at, is_rejected: AtomicBool::new(false) })
    }

    /// Records that the server rejected the credential, so that the next request renews it.
    pub(super) fn reject(&self) {
        self.is_rejected.store(true, Ordering::Relaxed);
    }

    fn is_due(&self) -> bool {
        self.is_rejected.load(Ordering::Relaxed) || self.renew_at.is_some_and(|at| at <= wall_clock())
    }

    fn extended(&self) -> Self {
        Session {
            authorization: self.authorization.clone(),
            pool: self.pool.clone(),
            material: self.material.clone(),
            renew_at: Some(wall_clock() + RELOAD_INTERVAL),
            is_rejected: AtomicBool::new(false),
        }
    }
}

fn static_token(credentials: &Credentials) -> Result<Option<Zeroizing<String>>, ConfigError> {
    let Some(path) = &credentials.token_file else { return Ok(credentials.token.clone()) };
    let from_file = read_file(path).and_then(|bytes| {
        let token = str::from_utf8(&bytes).ok().map(str::trim).filter(|token| is_token(token));
        let token = token.ok_or_else(|| invalid(format!("needs the file {}, which holds no token", path.display())))?;
        Ok(Zeroizing::new(token.to_owned()))
    });
    from_file.or_else(|error| credentials.token.clone().ok_or(error)).map(Some)
}

fn bearer(token: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}

#[expect(clippy::disallowed_methods, reason = "simulations open no real connections")]
fn wall_clock() -> SystemTime {
    SystemTime::now()
}

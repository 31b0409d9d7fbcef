//! `GET /backup`: streams a backup file with all storage tenants to an administrator of the platform.

use allotment_machinery::object::Encoded;
use allotment_machinery::rbac::ResourceRequest;
use allotment_store::{Key, Keyring};
use http::Response;

use super::{ApiServer, Context};
use crate::auth::{self, Action, ActionTarget, Decision};
use crate::body::ResponseBody;
use crate::service::response;
use crate::status::ApiError;

/// An object that a backup holds in addition to the store's, or the reason why it cannot be built.
type Extra = Result<(Key, Encoded), String>;

/// The settings for backups.
pub(super) struct BackupConfig {
    extra: Box<dyn Fn() -> Extra + Send + Sync>,
    keyring: Option<Keyring>,
}

impl ApiServer {
    /// Serves backups, encrypted if there is a keyring. Each holds the store's objects and the result of `extra`, which
    /// is for the caller's state outside the store. Only the first call has an effect.
    pub fn serve_backups(&self, extra: impl Fn() -> Extra + Send + Sync + 'static, keyring: Option<Keyring>) {
        self.shared.backup.get_or_init(|| BackupConfig { extra: Box::new(extra), keyring });
    }
}

impl Context {
    /// Responds with a backup, or returns `None` if the server offers none.
    pub(crate) async fn backup(&self) -> Result<Option<Response<ResponseBody>>, ApiError> {
        let Some(BackupConfig { extra, keyring }) = self.server.shared.backup.get() else {
            return Ok(None);
        };
        // A backup holds every credential, and roles for monitoring often allow all non-resource URLs.
        let everything = ResourceRequest { verb: "*", api_group: "*", resource: "*", subresource: "", name: "" };
        let action = Action { namespace: "", target: ActionTarget::Resource(everything) };
        if let Decision::NoOpinion { .. } = auth::decide(&self.server, &self.tenant, &self.user, &action).await {
            let message = format!("user {:?} cannot take a backup: it needs the cluster-admin role", self.user.name);
            return Err(ApiError::new(403, "Forbidden", message));
        }
        let (key, body) = extra().map_err(ApiError::internal)?;
        let export = self.server.store().export().await;
        let mut export = export.map_err(|error| ApiError::unavailable(error.to_string()))?;
        tracing::info!(user = self.user.name, revision = export.revision().0, "sending a backup");
        export.put(key, body);
        let body = ResponseBody::stream(futures::stream::iter(export.into_archive(keyring.clone())));
        Ok(Some(response(200, "application/octet-stream", body)))
    }
}

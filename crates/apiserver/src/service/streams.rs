//! The routes of the server's owner that stream their bodies. Their handler authorizes each caller.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison as _;
use allotment_pki::{CaBundle, Certificate};
use allotment_store::Tenant;
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use http::Response;
use http::request::Parts;
use http_body_util::BodyExt as _;

use super::{Preauthorized, RequestBody, authenticate_and_authorize, response, routes, status_response};
use crate::audit::Audit;
use crate::auth::{self, GROUP_AUTHENTICATED, PeerCertificates, UserInfo};
use crate::body::ResponseBody;
use crate::listener::ConnectionState;
use crate::negotiation::Accept;
use crate::query::Query;
use crate::request::RequestInfo;
use crate::server::ApiServer;
use crate::shares::RequestShare;
use crate::status::ApiError;

/// The body of a request or a response. An error in a response aborts it.
pub type StreamBody = BoxStream<'static, Result<Bytes, ApiError>>;

/// A handler for the paths below one prefix. Pods and the connections of a single cluster do not reach it.
#[async_trait]
pub trait StreamRoutes: Send + Sync + 'static {
    /// Returns the first segment of the paths, with its leading slash.
    fn prefix(&self) -> &'static str;

    /// Returns the body of the response. The handler must limit the size of `body`, and its time to arrive.
    async fn handle(&self, request: &StreamRequest<'_>, body: StreamBody) -> Result<StreamBody, ApiError>;
}

/// A request for one of the [`StreamRoutes`].
pub struct StreamRequest<'a> {
    pub server: &'a ApiServer,
    pub parts: &'a Parts,
    /// The caller after impersonation. It is unset if another server has the platform API.
    pub user: Option<Arc<UserInfo>>,
    /// The authenticated user, if that is not [`StreamRequest::user`].
    pub impersonator: Option<Arc<UserInfo>>,
    info: &'a RequestInfo,
    audit: Mutex<Audit>,
    share: Mutex<RequestShare>,
}

impl StreamRequest<'_> {
    /// Returns the request's token.
    pub fn bearer_token(&self) -> Option<&str> {
        auth::bearer_token(self.parts)
    }

    /// Returns the client's address.
    pub fn peer(&self) -> Option<IpAddr> {
        self.parts.extensions.get::<Arc<ConnectionState>>()?.peer()
    }

    /// Returns whether the client has presented a certificate.
    pub fn has_certificate(&self) -> bool {
        self.parts.extensions.get::<PeerCertificates>().is_some()
    }

    /// Returns the user in the client's certificate, if one of `authorities` has signed it.
    pub fn certificate_user(&self, authorities: &CaBundle) -> Option<UserInfo> {
        let chain = self.parts.extensions.get::<PeerCertificates>()?.chain();
        authorities.verify_client(chain, self.server.clock().now().as_second()).ok()?;
        let leaf = Certificate::from_der(chain.first()?).ok().filter(|leaf| !leaf.common_name().is_empty())?;
        let name = leaf.common_name().to_owned();
        let mut user = UserInfo { name, groups: leaf.organizations().to_vec(), ..UserInfo::default() };
        user.add_group(GROUP_AUTHENTICATED);
        Some(user)
    }

    /// Names the caller in the audit event. Call it once if [`StreamRequest::user`] is unset.
    pub fn audit_user(&self, user: Option<&UserInfo>) {
        self.audit.lock().ignore_poison().authenticated(user, self.info);
    }

    /// Names the user whom the caller impersonates in the audit event.
    pub fn audit_impersonation(&self, user: &UserInfo) {
        self.audit.lock().ignore_poison().impersonated(user, None);
    }

    /// Adds an annotation to the audit event. It must contain no secret.
    pub fn audit(&self, key: &str, value: &str) {
        self.audit.lock().ignore_poison().annotate(key, value);
    }

    /// Charges the request to the user's shares until its response ends. This protects its connection from eviction.
    ///
    /// # Errors
    /// 429 with the limit.
    pub fn admit(&self, user: &UserInfo) -> Result<(), ApiError> {
        if let Some(connection) = self.parts.extensions.get::<Arc<ConnectionState>>() {
            connection.mark_user();
        }
        let holder = self.server.find_holder(&Tenant::platform(), user.account(), None);
        *self.share.lock().ignore_poison() = RequestShare::admit(holder, self.parts, self.info)?;
        Ok(())
    }
}

/// Returns the owner's handler, if the request is for it.
pub(super) fn of(server: &ApiServer, parts: &Parts) -> Option<Arc<dyn StreamRoutes>> {
    server.stream_routes(|prefix| routes::is_below(prefix, parts))
}

pub(super) async fn serve(
    server: &ApiServer,
    handler: &dyn StreamRoutes,
    parts: &mut Parts,
    body: RequestBody,
) -> Response<ResponseBody> {
    parts.extensions.insert(Preauthorized);
    let parts = &*parts;
    let info = RequestInfo::parse(&parts.method, parts.uri.path(), &Query::parse(""));
    let mut audit = Audit::begin(server, &Tenant::platform(), parts, &info);
    let mut user = None;
    let mut impersonator = None;
    if let Some(platform) = server.tenant(&Tenant::platform()) {
        match authenticate_and_authorize(server, &platform, parts, &info, &mut audit).await {
            Ok((authenticated, effective)) => {
                if authenticated != effective {
                    impersonator = Some(authenticated);
                }
                user = Some(effective);
            }
            Err(error) => return audit.responded(status_response(&error, Accept::default())),
        }
    }
    let request = StreamRequest {
        server,
        parts,
        user,
        impersonator,
        info: &info,
        audit: Mutex::new(audit),
        share: Mutex::default(),
    };
    let body = body.into_data_stream().map_err(|()| ApiError::bad_request("the request body ended unexpectedly"));
    let mut response = match handler.handle(&request, body.boxed()).await {
        Ok(frames) => response(200, "application/octet-stream", ResponseBody::relayed(frames)),
        Err(error) => status_response(&error, Accept::default()),
    };
    let StreamRequest { audit, share, .. } = request;
    share.into_inner().ignore_poison().respond(response.body_mut(), false);
    audit.into_inner().ignore_poison().responded(response)
}

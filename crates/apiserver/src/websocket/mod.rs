//! The WebSocket handshake (RFC 6455, section 4.2), for watches and for tokens that browsers send as a subprotocol.

mod frames;

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::{StreamExt as _, stream};
use http::header::{
    AUTHORIZATION, CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION,
    UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use crate::body::ResponseBody;
use crate::listener::ConnectionState;
use crate::service::{response, text};
use crate::status::ApiError;

/// The prefix of the subprotocol that holds a bearer token.
const TOKEN_PROTOCOL: &str = "base64url.bearer.authorization.k8s.io.";

/// Moves a token from the subprotocols to the `Authorization` header, unless that is set. The rest of the server then
/// knows only one place for a token (`k8s.io/apiserver/pkg/authentication/request/websocket`).
pub(crate) fn extract_token(headers: &mut HeaderMap) {
    let (tokens, others): (Vec<&str>, Vec<&str>) =
        list(headers, &SEC_WEBSOCKET_PROTOCOL).partition(|protocol| protocol.starts_with(TOKEN_PROTOCOL));
    let token = match tokens[..] {
        [] => return,
        // The response must name a subprotocol, and it cannot be the token.
        [token] if !others.is_empty() => URL_SAFE_NO_PAD.decode(&token[TOKEN_PROTOCOL.len()..]).ok(),
        _ => None,
    };
    let credential = token.and_then(|token| HeaderValue::from_bytes(&[&b"Bearer "[..], &token[..]].concat()).ok());
    match HeaderValue::try_from(others.join(", ")) {
        Ok(others) if !others.is_empty() => headers.insert(SEC_WEBSOCKET_PROTOCOL, others),
        _ => headers.remove(SEC_WEBSOCKET_PROTOCOL),
    };
    if is_requested(headers) && !headers.contains_key(AUTHORIZATION) {
        // A malformed token must fail authentication, and not make the request anonymous.
        let mut credential = credential.unwrap_or(HeaderValue::from_static("Bearer"));
        credential.set_sensitive(true);
        headers.insert(AUTHORIZATION, credential);
    }
}

/// Responds to a watch whose body is `events`. Over a WebSocket, each event becomes a text message.
pub(crate) fn respond_to_watch(
    parts: &Parts,
    content_type: &'static str,
    events: ResponseBody,
) -> Result<Response<ResponseBody>, ApiError> {
    let client = parts.extensions.get::<OnUpgrade>();
    let Some(client) = client.filter(|_| parts.method == Method::GET && is_requested(&parts.headers)).cloned() else {
        return Ok(response(200, content_type, events));
    };
    let headers = accept(&parts.headers)?;
    let connection = parts.extensions.get::<Arc<ConnectionState>>().cloned();
    let serve = async move {
        let Ok(client) = client.await else { return };
        connection.inspect(|connection| connection.keep_write_timeout());
        if let Err(error) = Box::pin(frames::send_events(TokioIo::new(client), events)).await {
            tracing::debug!(%error, "a watch over WebSocket ended with an error");
        }
    };
    // The listener reads this body to serve the connection, which thus keeps the request's shares and audit record.
    let body = ResponseBody::stream(stream::once(serve).filter_map(|()| std::future::ready(None)));
    let mut response = response(101, "", body);
    *response.headers_mut() = headers;
    Ok(response)
}

/// Returns the headers that accept a handshake.
fn accept(request: &HeaderMap) -> Result<HeaderMap, ApiError> {
    let key = request.get(SEC_WEBSOCKET_KEY).filter(|_| text(request, &SEC_WEBSOCKET_VERSION) == Some("13"));
    let proof = key.and_then(|key| HeaderValue::try_from(derive_accept_key(key.as_bytes())).ok()).ok_or_else(|| {
        ApiError::bad_request("a WebSocket request needs the headers Sec-WebSocket-Key and Sec-WebSocket-Version: 13")
    })?;
    let mut headers = HeaderMap::from_iter([
        (CONNECTION, HeaderValue::from_static("Upgrade")),
        (UPGRADE, HeaderValue::from_static("websocket")),
        (SEC_WEBSOCKET_ACCEPT, proof),
    ]);
    // The subprotocol has no effect on a watch, but a browser fails unless the server selects one.
    if let Some(protocol) = list(request, &SEC_WEBSOCKET_PROTOCOL).find_map(|it| HeaderValue::from_str(it).ok()) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    Ok(headers)
}

fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name: &HeaderName, item: &str| list(headers, name).any(|it| it.eq_ignore_ascii_case(item));
    has(&UPGRADE, "websocket") && has(&CONNECTION, "upgrade")
}

/// Returns the items of a comma-separated header.
fn list<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'a str> + use<'a> {
    let items = headers.get_all(name).into_iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    items.filter_map(|item| str::from_utf8(item).ok()).map(str::trim).filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_never_stays_among_the_subprotocols() {
        let all = [(CONNECTION, "keep-alive, Upgrade"), (UPGRADE, "WebSocket"), (AUTHORIZATION, "Bearer other")];
        for (offered, count, authorization, kept) in [
            ("#c2VjcmV0, v5", 2, Some("Bearer secret"), Some("v5")),
            ("v5, v4", 2, None, Some("v5, v4")),
            ("#c2VjcmV0, v5", 3, Some("Bearer other"), Some("v5")),
            ("#c2VjcmV0, v5", 0, None, Some("v5")),
            ("#c2VjcmV0", 2, Some("Bearer"), None),
            ("#c2VjcmV0, #c2VjcmV0, v5", 2, Some("Bearer"), Some("v5")),
            ("#!, v5", 2, Some("Bearer"), Some("v5")),
        ] {
            let others = all[..count].iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value)));
            let mut headers: HeaderMap = others.collect();
            headers.insert(SEC_WEBSOCKET_PROTOCOL, offered.replace('#', TOKEN_PROTOCOL).parse().unwrap());
            extract_token(&mut headers);
            let found = [AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL].map(|name| text(&headers, &name));
            assert_eq!(found, [authorization, kept], "{offered}");
        }
    }
}

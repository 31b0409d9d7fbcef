//! Builds an AdmissionReview and verifies the response (`k8s.io/apiserver/pkg/admission/plugin/webhook/request`).

use allotment_fields::Fields as _;
use allotment_machinery::gotext::go_quote;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::patch::json::JsonPatch;
use allotment_machinery::status_reason;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::request::View;
use crate::builtin::accessors::{flag, int, is_set, items, object, string, strings};
use crate::shares::json_cost;
use crate::status::{ApiError, Cause, Details};

const V1: &str = "admission.k8s.io/v1";

/// The verified `response` of a review.
pub(super) struct Response(Map);

/// Encodes the review that is sent to a webhook.
///
/// As with kube-apiserver, the request starts with its UID, so that a webhook can find it without decoding the objects.
pub(super) fn request(api_version: &str, uid: &str, view: &View<'_>) -> Vec<u8> {
    let mut request = view.attributes.as_object().cloned().unwrap_or_default();
    request.remove("uid");
    request.insert("object", Value::clone(&view.object));
    request.insert("oldObject", Value::clone(&view.old));

    // A map sorts its keys, so this replaces its opening brace.
    let start = format!(r#"{{"kind":"AdmissionReview","apiVersion":"{api_version}","request":{{"uid":"{uid}","#);
    let fields = Value::Object(request).to_vec();
    [start.as_bytes(), &fields[1..], b"}"].concat()
}

impl Response {
    /// Checks that `review` answers the request. As in Kubernetes, `v1beta1` is checked only for a response.
    pub(super) fn verify(mut review: Value, api_version: &str, uid: &str, is_mutating: bool) -> Result<Self, String> {
        let Some(Value::Object(mut response)) = review.get_mut("response").map(std::mem::take) else {
            return Err("webhook response was absent".to_owned());
        };
        if api_version != V1 {
            response.insert("patchType", "JSONPatch");
            return Ok(Response(response));
        }
        if string(&response, "uid") != uid {
            return Err(format!("expected response.uid={}, got {}", go_quote(uid), go_quote(string(&response, "uid"))));
        }
        let version = review.text("apiVersion");
        let kind = review.text("kind");
        if (version, kind) != (V1, "AdmissionReview") {
            return Err(format!("expected webhook response of {V1}, Kind=AdmissionReview, got {version}, Kind={kind}"));
        }
        let problem = match (is_mutating, !string(&response, "patch").is_empty(), is_set(&response, "patchType")) {
            (true, true, false) => "webhook returned response.patch but not response.patchType",
            (true, false, true) => "webhook returned response.patchType but not response.patch",
            (false, true, _) => "validating webhook may not return response.patch",
            (false, _, true) => "validating webhook may not return response.patchType",
            _ => return Ok(Response(response)),
        };
        Err(problem.to_owned())
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = &str> {
        strings(&self.0, "warnings")
    }

    /// Returns the error for the client if the webhook denied the request.
    pub(super) fn denial(&self, webhook: &str) -> Option<ApiError> {
        if flag(&self.0, "allowed") {
            return None;
        }
        let unset = Map::new();
        let status = object(&self.0, "status").unwrap_or(&unset);
        let explanation = match (string(status, "message"), string(status, "reason")) {
            ("", "") => " without explanation".to_owned(),
            ("", text) | (text, _) => format!(": {text}"),
        };
        let code = int(status, "code").and_then(|code| u16::try_from(code).ok());
        Some(ApiError {
            code: code.filter(|code| (400..600).contains(code)).unwrap_or(400),
            reason: status_reason::standard(string(status, "reason")).unwrap_or_default(),
            message: format!("admission webhook {} denied the request{explanation}", go_quote(webhook)),
            details: object(status, "details").map(|fields| Box::new(details(fields))),
        })
    }

    /// Returns the memory for parsing and applying the patch.
    pub(super) fn patch_cost(&self) -> u64 {
        json_cost(&STANDARD.decode(string(&self.0, "patch")).unwrap_or_default())
    }

    /// Returns the patch, unless it is absent or empty.
    pub(super) fn patch(&self) -> Result<Option<JsonPatch>, String> {
        fn undecodable(error: impl std::fmt::Display) -> String {
            format!("received undecodable patch in webhook response: {error}")
        }
        let bytes = STANDARD.decode(string(&self.0, "patch")).map_err(undecodable)?;
        let patch = if bytes.is_empty() { Value::Null } else { json::parse(&bytes).map_err(undecodable)? };
        if patch.is_null() || patch.as_array().is_some_and(<[Value]>::is_empty) {
            return Ok(None);
        }
        match string(&self.0, "patchType") {
            "JSONPatch" => JsonPatch::decode(patch).map(Some).map_err(undecodable),
            other => Err(format!("unsupported patch type {}", go_quote(other))),
        }
    }
}

fn details(fields: &Map) -> Details {
    let [name, group, kind, uid] = ["name", "group", "kind", "uid"].map(|field| string(fields, field).to_owned());
    let causes = items(fields, "causes").map(|(_, cause)| {
        let [reason, message, field] = ["reason", "message", "field"].map(|field| string(cause, field).to_owned());
        Cause { reason, message, field }
    });
    let retry_after_seconds = int(fields, "retryAfterSeconds").and_then(|seconds| seconds.try_into().ok()).unwrap_or(0);
    Details { name, group, kind, uid, causes: causes.collect(), retry_after_seconds, ..Details::default() }
}

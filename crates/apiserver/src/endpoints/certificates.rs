//! Admission for CertificateSigningRequests (`k8s.io/kubernetes/plugin/pkg/admission/certificates`).

use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_machinery::rbac::ResourceRequest;

use super::metadata::format_time;
use super::store::subject;
use crate::auth::{self, Action, ActionTarget, Decision, GROUP_MASTERS};
use crate::builtin::certificates;
use crate::registry::{Operation, RegisteredResource};
use crate::server::{Component, Context};
use crate::status::ApiError;

const GROUP: &str = "certificates.k8s.io";
const CLIENT_SIGNER: &str = "kubernetes.io/kube-apiserver-client";

/// Prepares a request for storage, and checks that the user may approve or sign it. Does nothing for other kinds.
pub(super) async fn before_write(
    cx: &Context,
    resource: &RegisteredResource,
    operation: Operation<'_>,
    request: &mut Map,
) -> Result<(), ApiError> {
    if resource.kind.group != GROUP || resource.kind.custom {
        return Ok(());
    }
    certificates::prepare(operation, request, &cx.user, &format_time(cx.server.clock().now()));
    let signer =
        request.get("spec").and_then(|spec| spec.get("signerName")).and_then(Value::as_str).unwrap_or_default();
    let forbidden = |reason: String| {
        Err(ApiError::forbidden(subject(resource, metadata_str(request, "name").unwrap_or_default()), &reason))
    };
    let is_enabled = |plugin| cx.server.options().is_enabled(plugin);
    let (verb, plugin) = match operation {
        Operation::Create
            if is_enabled(Component::CertificateSubjectRestriction)
                && signer == CLIENT_SIGNER
                && names_masters(request) =>
        {
            return forbidden(format!("use of {CLIENT_SIGNER} signer with {GROUP_MASTERS} group is not allowed"));
        }
        Operation::Update { subresource: "approval", .. } => ("approve", Component::CertificateApproval),
        Operation::Update { old, subresource: "status" } if certificates::changes_status(old, request) => {
            ("sign", Component::CertificateSigning)
        }
        _ => return Ok(()),
    };
    if !is_enabled(plugin) || is_allowed_for_signer(cx, verb, signer).await {
        return Ok(());
    }
    forbidden(format!("user not permitted to {verb} requests with signerName {signer:?}"))
}

/// Returns whether the requested subject is in `system:masters`. Validation rejects a request that cannot be parsed.
fn names_masters(request: &Map) -> bool {
    certificates::parse_request(request).is_ok_and(|parsed| parsed.organizations().iter().any(|it| it == GROUP_MASTERS))
}

/// Authorizes `verb` on the signer, or on all signers of its domain.
async fn is_allowed_for_signer(cx: &Context, verb: &str, signer: &str) -> bool {
    let wildcard = format!("{}/*", signer.split('/').next().unwrap_or_default());
    for name in [signer, &wildcard] {
        let request = ResourceRequest { verb, api_group: GROUP, resource: "signers", subresource: "", name };
        let action = Action { namespace: "", target: ActionTarget::Resource(request) };
        if matches!(auth::decide(&cx.server, &cx.tenant, &cx.user, &action).await, Decision::Allow { .. }) {
            return true;
        }
    }
    false
}

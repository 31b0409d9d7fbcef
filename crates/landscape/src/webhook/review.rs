//! Runs the admission chain for an `AdmissionReview` (admission.k8s.io/v1).

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::restored::UNFINISHED;
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission as _};
use allotment_apiserver::status::ApiError;
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Map, Value};
use allotment_store::Tenant;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::admission::Chain;
use crate::admission::in_flight::InFlightWrites;

pub(super) const API_VERSION: &str = "admission.k8s.io/v1";

/// The webhook that the API server calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Runs before schema validation and may change the object.
    Mutate,
    /// Runs on the final object.
    Validate,
}

/// One of the webhooks that a replica serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The webhook that runs the admission rules of a stage.
    Rules(Stage),
    /// The mutating webhook, for a caller that can get objects signed.
    Sign,
    /// The validating webhook, for a caller whose reviews must be announced.
    ValidateAnnounced,
    /// The webhook that announces reviews.
    Announce,
}

/// A handler for admission reviews.
#[derive(Clone, Debug)]
pub struct Webhook {
    chain: Arc<Chain>,
    in_flight: Option<Arc<InFlightWrites>>,
    /// The user whose restores are admitted as they are.
    restorer: Option<String>,
}

impl Webhook {
    pub(crate) fn new(chain: Chain) -> Self {
        Webhook { chain: Arc::new(chain), in_flight: None, restorer: None }
    }

    /// Admits the writes with which `user` restores an object. The rules would take them for a new request.
    pub(crate) fn with_restorer(self, user: &str) -> Self {
        Webhook { restorer: Some(user.to_owned()), ..self }
    }

    /// Makes the validating stage reject catalog writes that conflict with concurrent ones.
    pub(crate) fn with_claims(self, in_flight: Arc<InFlightWrites>) -> Self {
        Webhook { in_flight: Some(in_flight), ..self }
    }

    /// Handles one JSON-encoded `AdmissionReview` and returns the response body.
    ///
    /// # Errors
    /// Returns 400 if `body` is not a valid `AdmissionReview`.
    pub async fn handle(&self, stage: Stage, body: &[u8]) -> Result<Vec<u8>, ApiError> {
        let malformed = |reason: String| ApiError::bad_request(format!("not an AdmissionReview: {reason}"));
        let mut review = json::parse(body).map_err(|error| malformed(error.to_string()))?;
        if review.get("apiVersion").and_then(Value::as_str) != Some(API_VERSION) {
            return Err(malformed(format!("apiVersion is not {API_VERSION}")));
        }
        let input = review.as_object_mut().and_then(|review| review.remove("request"));
        let input = input.ok_or_else(|| malformed("it has no request".to_owned()))?;
        let uid = input.get("uid").and_then(Value::as_str).ok_or_else(|| malformed("request.uid is missing".into()))?;
        let mut response = Map::default();
        response.insert("uid", uid);
        match self.admit(stage, &input).await {
            Ok(Admitted { warnings, patch, audit }) => {
                response.insert("allowed", true);
                if !patch.is_empty() {
                    response.insert("patchType", "JSONPatch");
                    response.insert("patch", STANDARD.encode(Value::Array(patch).to_vec()));
                }
                if !audit.is_empty() {
                    response.insert("auditAnnotations", audit);
                }
                if !warnings.is_empty() {
                    response.insert("warnings", warnings.into_iter().map(Value::from).collect::<Vec<_>>());
                }
            }
            Err(error) => {
                response.insert("allowed", false);
                response.insert("status", error.to_value());
            }
        }
        let mut envelope = Map::default();
        envelope.insert("apiVersion", API_VERSION);
        envelope.insert("kind", "AdmissionReview");
        envelope.insert("response", Value::Object(response));
        Ok(Value::Object(envelope).to_vec())
    }

    fn is_restore(&self, input: &Value) -> bool {
        let is_unfinished = |object: &Value| object.entry("metadata.annotations", UNFINISHED).is_some();
        self.restorer.as_deref() == Some(input.text("userInfo.username"))
            && (is_unfinished(input.field("object")) || is_unfinished(input.field("oldObject")))
    }

    async fn admit(&self, stage: Stage, input: &Value) -> Result<Admitted, ApiError> {
        let operation = match input.text("operation") {
            "CREATE" => AdmissionOperation::Create,
            "UPDATE" => AdmissionOperation::Update,
            "DELETE" => AdmissionOperation::Delete,
            "CONNECT" => AdmissionOperation::Connect,
            other => return Err(ApiError::bad_request(format!("operation {other:?} is unknown"))),
        };
        // The kind of a subresource can be in another group, as Scale is.
        let group = input.text("resource.group");
        if !self.chain.covers(group, input.text("resource.resource"), input.text("namespace")) {
            return Ok(Admitted::default());
        }
        if self.is_restore(input) {
            return Ok(Admitted::default());
        }
        let user = UserInfo {
            name: input.text("userInfo.username").to_owned(),
            uid: input.text("userInfo.uid").to_owned(),
            groups: strings(input.field("userInfo.groups")),
            extra: extra(input),
        };
        let sent = input.field("object");
        let old = input.field("oldObject");
        let mut object = sent.clone();
        let mut request = AdmissionRequest {
            // An external API server hosts only the platform API.
            tenant: &Tenant::platform(),
            user: &user,
            operation,
            group,
            version: input.text("kind.version"),
            kind: input.text("kind.kind"),
            resource: input.text("resource.resource"),
            subresource: input.text("subResource"),
            namespace: input.text("namespace"),
            name: input.text("name"),
            dry_run: input.flag("dryRun"),
            object: &mut object,
            old,
        };
        match stage {
            Stage::Mutate => {
                let warnings = self.chain.mutate(&mut request).await?;
                let mut patch = Vec::new();
                diff("", sent, &object, &mut patch);
                Ok(Admitted { warnings, patch, audit: Map::new() })
            }
            Stage::Validate => {
                let warnings = self.chain.validate(&request).await?;
                if let Some(in_flight) = &self.in_flight {
                    in_flight.admit(&request).await?;
                }
                let mut audit = Map::new();
                for (key, value) in self.chain.audit_annotations(&request) {
                    // The API server puts the webhook's name before the key.
                    audit.insert(key.trim_start_matches("allotment.dev/"), value);
                }
                Ok(Admitted { warnings, patch: Vec::new(), audit })
            }
        }
    }
}

fn strings(list: &Value) -> Vec<String> {
    list.texts("").into_iter().map(str::to_owned).collect()
}

/// Returns the caller's `userInfo.extra`.
fn extra(input: &Value) -> BTreeMap<String, Vec<String>> {
    let fields = input.map("userInfo.extra");
    let entries = fields.into_iter().flat_map(Map::iter);
    entries.map(|(name, values)| (name.to_owned(), strings(values))).collect()
}

/// The result of admitting a write.
#[derive(Debug, Default)]
struct Admitted {
    warnings: Vec<String>,
    /// Operations of a JSON patch (RFC 6902).
    patch: Vec<Value>,
    /// Annotations for the API server's audit event.
    audit: Map,
}

/// Appends the JSON patch operations that turn `before` into `after`. Compares objects by field and replaces other
/// values as a whole.
fn diff(path: &str, before: &Value, after: &Value, patch: &mut Vec<Value>) {
    if before == after {
        return;
    }
    let (Some(old), Some(new)) = (before.as_object(), after.as_object()) else {
        patch.push(operation("replace", path, Some(after)));
        return;
    };
    for key in old.keys().filter(|key| !new.contains_key(key)) {
        patch.push(operation("remove", &pointer(path, key), None));
    }
    for (key, value) in new.iter() {
        match old.get(key) {
            Some(before) => diff(&pointer(path, key), before, value, patch),
            None => patch.push(operation("add", &pointer(path, key), Some(value))),
        }
    }
}

/// Appends a key to a JSON pointer (RFC 6901).
fn pointer(path: &str, key: &str) -> String {
    format!("{path}/{}", key.replace('~', "~0").replace('/', "~1"))
}

fn operation(name: &str, path: &str, value: Option<&Value>) -> Value {
    let mut operation = Map::default();
    operation.insert("op", name);
    operation.insert("path", path);
    if let Some(value) = value {
        operation.insert("value", value.clone());
    }
    Value::Object(operation)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admission::Context;
    use crate::areas;
    use allotment_machinery::env::Clock;
    use allotment_machinery::json;
    use jiff::Timestamp;

    const PLATFORM: &str = "system:serviceaccount:allot-system:allot-controllers";

    #[derive(Debug)]
    struct FixedClock;

    impl Clock for FixedClock {
        fn now(&self) -> Timestamp {
            Timestamp::UNIX_EPOCH
        }
    }

    fn webhook() -> Webhook {
        let context = Arc::new(Context::new(PLATFORM, Arc::new(FixedClock)));
        let denies_every_review = tower::service_fn(|_: http::Request<kube::client::Body>| async {
            let review = json!({"metadata": {}, "spec": {}, "status": {"allowed": false}});
            http::Response::builder().body(kube::client::Body::from(review.to_vec()))
        });
        context.set_client(kube::Client::new(denies_every_review, "default"));
        Webhook::new(areas::admission_chain(areas::ALL, &context))
    }

    async fn send(stage: Stage, request: Value) -> Value {
        let mut review = Map::default();
        review.insert("apiVersion", API_VERSION);
        review.insert("kind", "AdmissionReview");
        review.insert("request", request);
        let webhook = webhook();
        let response = webhook.handle(stage, &Value::Object(review).to_vec()).await;
        json::parse(&response.expect("a response")).expect("JSON").get("response").expect("a response").clone()
    }

    fn access(user: &str, object: Value) -> Value {
        json!({"uid": "u-1", "operation": "CREATE", "namespace": "n", "name": "a",
            "kind": {"group": "cluster.openmcp.cloud", "version": "v1", "kind": "AccessRequest"},
            "resource": {"group": "cluster.openmcp.cloud", "version": "v1", "resource": "accessrequests"},
            "userInfo": {"username": (user), "uid": "7", "groups": ["team"]}, "object": (object)})
    }

    fn rules() -> Value {
        json!([{"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}])
    }

    #[tokio::test]
    async fn patches_requested_by_and_rejects_unmutated_objects() {
        let unmutated = json!({"metadata": {"name": "a"},
            "spec": {"requestRef": {"name": "r"}, "permissions": (rules())}});
        let response = send(Stage::Mutate, access("alice", unmutated.clone())).await;
        assert_eq!(response.at(&["allowed"]).and_then(Value::as_bool), Some(true));
        let patch = STANDARD.decode(response.get("patch").and_then(Value::as_str).expect("a patch")).expect("base64");
        let expect = json!([{"op": "add", "path": "/spec/requestedBy",
            "value": {"username": "alice", "uid": "7", "groups": ["team"]}}]);
        assert_eq!(json::parse(&patch).expect("JSON"), expect);

        let denied = send(Stage::Validate, access("alice", unmutated)).await;
        assert_eq!(denied.at(&["allowed"]).and_then(Value::as_bool), Some(false));
        assert_eq!(denied.at(&["status", "code"]).and_then(Value::as_i64), Some(403));
        let forged = json!({"metadata": {"name": "a"}, "spec": {"requestRef": {"name": "r"},
            "permissions": (rules()), "requestedBy": {"username": "bob"}}});
        let denied = send(Stage::Validate, access("alice", forged)).await;
        assert_eq!(denied.at(&["allowed"]).and_then(Value::as_bool), Some(false));
    }

    #[tokio::test]
    async fn denial_lists_invalid_fields() {
        let request = json!({"uid": "u-2", "operation": "CREATE", "name": "p",
            "kind": {"group": "cluster.openmcp.cloud", "version": "v1alpha1", "kind": "Purpose"},
            "resource": {"group": "cluster.openmcp.cloud", "version": "v1alpha1", "resource": "purposes"},
            "userInfo": {"username": "alice"}, "object": {"metadata": {"name": "p"}, "spec": {"idleGrace": "soon"}}});
        let response = send(Stage::Validate, request).await;
        assert_eq!(response.at(&["uid"]).and_then(Value::as_str), Some("u-2"));
        assert_eq!(response.at(&["status", "code"]).and_then(Value::as_i64), Some(422));
        let causes = response.at(&["status", "details", "causes"]).and_then(Value::as_array).expect("causes");
        assert_eq!(causes[0].get("field").and_then(Value::as_str), Some("spec.idleGrace"));
    }

    #[tokio::test]
    async fn rejects_malformed_reviews() {
        let webhook = webhook();
        for (body, expect) in [
            ("{", "not an AdmissionReview"),
            ("{}", "apiVersion is not"),
            (r#"{"apiVersion":"admission.k8s.io/v1"}"#, "it has no request"),
            (r#"{"apiVersion":"admission.k8s.io/v1","request":{}}"#, "request.uid is missing"),
        ] {
            let error = webhook.handle(Stage::Validate, body.as_bytes()).await;
            let message = error.expect_err("rejected").message;
            assert!(message.contains(expect), "{body}: {message}");
        }
    }

    #[test]
    fn patch_contains_only_changes() {
        let check = |before: Value, after: Value, expect: Value| {
            let mut patch = Vec::new();
            diff("", &before, &after, &mut patch);
            assert_eq!(Value::Array(patch), expect);
        };
        check(json!({"a": 1}), json!({"a": 1}), json!([]));
        check(
            json!({"a": {"b/c": 1}}),
            json!({"a": {"b/c": 2, "~": 3}}),
            json!([
            {"op": "replace", "path": "/a/b~1c", "value": 2}, {"op": "add", "path": "/a/~0", "value": 3}]),
        );
        check(
            json!({"a": [1], "b": 2}),
            json!({"a": [1, 2]}),
            json!([
            {"op": "remove", "path": "/b"}, {"op": "replace", "path": "/a", "value": [1, 2]}]),
        );
    }
}

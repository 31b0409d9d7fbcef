//! The result that `create cluster` and `connect cluster` print.

use std::path::{Path, PathBuf};

use allotment_api::requests::ClusterRequest;
use allotment_client::access::own_access::Entrance;
use allotment_client::access::role_access::Granted;
use allotment_client::calls::scope::Scope;
use allotment_system::exit::Outcome;
use allotment_views::lifetimes::{deadline, describe};
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::cli::Format;
use crate::output::{self, note};

/// A usable cluster, as `--output` describes it.
pub(super) struct Summary<'a> {
    pub(super) name: &'a str,
    pub(super) granted: &'a Granted,
    pub(super) entrance: &'a Entrance,
    /// The kubeconfig, unless it was only merged.
    pub(super) path: Option<PathBuf>,
    /// The address of the cluster's Ingresses.
    pub(super) url: Option<String>,
    /// The report of `--payload`.
    pub(super) release: Option<Value>,
    pub(super) request: Option<&'a ClusterRequest>,
}

impl Summary<'_> {
    /// Prints the summary to stdout, if the user has chosen a format.
    pub(super) fn print(self, scope: &Scope, format: Option<Format>) -> Outcome {
        if format.is_none() {
            return Ok(());
        }
        let mut result = json!({
            "name": self.name,
            "namespace": scope.namespace,
            "role": self.granted.role(),
            "prefix": self.granted.grant.spec.prefix,
            "server": self.entrance.server(),
            "context": scope.context_name(self.name),
            "kubeconfig": self.path.as_deref().map(Path::to_string_lossy),
        });
        if let Some(url) = self.url {
            result["url"] = json!(url);
        }
        if let Some(release) = self.release {
            result["release"] = release;
        }
        if let Some(deadline) = self.request.and_then(deadline) {
            result["expiresAt"] = json!(deadline);
        }
        let as_text = || format!("{}/{}: {}", scope.namespace, self.name, self.granted.describe());
        output::object(&result, format, self.name, as_text)
    }
}

/// Says when the cluster expires, if it has a lifetime.
pub(super) fn report_expiry(scope: &Scope, request: &ClusterRequest) {
    let Some(deadline) = describe(request, Timestamp::now()) else { return };
    let extend = format!("allot extend cluster {}", scope.arguments(&request.name_any()));
    note(&format!("It expires {deadline}. To keep it longer, run `{extend}`."));
}

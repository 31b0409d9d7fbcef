//! The set-up of docs/tasks/provide-clusters-to-openmcp.md. It is read from that page's examples.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_machinery::yaml;
use allotment_testutil::polling::eventually;
use anyhow::Result;
use kube::Client;
use serde_json::{Value, json};

use super::names::SYSTEM_NAMESPACE;
use super::resource::{Resource, apply};

const CRDS: &str = include_str!("../../../../examples/openmcp/crds.yaml");
const SETUP: &str = include_str!("../../../../examples/openmcp/setup.yaml");
const VALUES: &str = include_str!("../../../../examples/openmcp/values.yaml");
const OPERATOR_CONFIG: &str = include_str!("../../../../examples/openmcp/operator-config.yaml");
const RBAC: &str = include_str!("../../../../deploy/openmcp/rbac.yaml");

/// Returns the flags that start the provider.
pub fn mapping_flags() -> Vec<String> {
    parse(VALUES).texts("extraArgs").into_iter().map(str::to_owned).collect()
}

/// Returns the time after which openmcp-operator reconciles a ready ControlPlane again, if it does.
pub fn reconcile_interval() -> Option<Duration> {
    let days = parse(OPERATOR_CONFIG).int("managedControlPlane.reconcileMCPEveryXDays")?;
    (days > 0).then(|| Duration::from_secs(days.unsigned_abs() * 24 * 3600))
}

/// Applies the page's manifests and OpenMCP's CRDs, and waits until the provider has published the profiles.
pub async fn install(platform: &Client) -> Result<()> {
    for manifests in [RBAC, SETUP, CRDS] {
        apply(platform, manifests).await?;
    }
    Resource::new(platform, "v1", "Namespace", "").ensure(json!({"metadata": {"name": SYSTEM_NAMESPACE}})).await?;
    let profiles = Resource::openmcp(platform, "ClusterProfile", "");
    for purpose in ["onboarding", "mcp"] {
        let template = cluster_template(purpose);
        eventually(async || profiles.get(template.text("spec.profile")).await).await;
    }
    // The provider does not watch this kind, so the profiles do not show that it is served.
    eventually(async || Resource::openmcp(platform, "ClusterRequest", "").list().await).await;
    Ok(())
}

/// Returns the scheduler's template for a purpose, or null.
pub(super) fn cluster_template(purpose: &str) -> Value {
    parse(OPERATOR_CONFIG)["scheduler"]["purposeMappings"][purpose]["template"].clone()
}

fn parse(text: &str) -> Value {
    let document = yaml::parse(text).expect("the example is YAML");
    serde_json::from_slice(&document.to_vec()).expect("YAML converts to JSON")
}

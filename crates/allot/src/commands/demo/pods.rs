//! `allot demo --pods`: makes a local node a host, and runs a Pod in a virtual cluster.

use std::path::Path;
use std::time::Duration;

use allotment_api::controlplanes::NestedConfig;
use allotment_api::names::access_secret;
use allotment_api::requests::ClusterRequest;
use allotment_api::traits::COMPUTE;
use allotment_client::access::credentials;
use allotment_client::access::role_access::RoleAccess;
use allotment_client::access::roles::Role;
use allotment_client::calls::scope::{Scope, post_params};
use allotment_client::calls::wait::{WaitStatus, until};
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::hosts::{Addition, Settings};
use allotment_core::nodes::images::OPTIONAL_ADD_ONS;
use allotment_system::exit::Outcome;
use anyhow::anyhow;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{LogParams, Patch, PatchParams};
use serde_json::json;

use super::{NAMESPACE, Steps, request_cluster};
use crate::commands::hosts::local_host::{self, BUSYBOX_IMAGE};
use crate::commands::local;
use crate::output::data;

/// The time for all steps, which start about ten programs.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The ProviderConfig of clusters with local nodes.
const LOCAL_NODES_CONFIG: &str = "local-nodes";
const POD: &str = "hello";
/// Listens only after it has printed, so that a ready Pod has a log.
const SCRIPT: &str = "echo Hello from Pod $HOSTNAME; exec busybox httpd -f -p 8080 -h /dev/shm";

/// Fails if this machine cannot run the demo.
pub(super) fn check_machine() -> anyhow::Result<()> {
    local::check_machine(&[])?;
    local_host::find_busybox(&[]).map(drop)
}

pub(super) async fn run(kubeconfig: &Path, steps: &mut Steps) -> Outcome {
    let target = Target { kubeconfig: Some(kubeconfig.to_owned()), context: None };
    let scope = Scope::new(PlatformClient::connect(&target).await?, Some(NAMESPACE), TIMEOUT);
    add_host(&scope, steps).await?;
    let spec = json!({"purposes": ["mcp"], "traits": [{"trait": COMPUTE}]});
    request_cluster(&scope.platform.client, steps, serde_json::from_value(spec)?).await?;
    let request = &scope.api::<ClusterRequest>().get("build").await?;
    let desired = RoleAccess {
        name: "build",
        request,
        role: None,
        default_role: Role::ClusterAdmin,
        ttl: None,
        subject: None,
        is_shared_file: false,
        allows_root: false,
    };
    let kubeconfig = credentials::text(desired.ensure(&scope).await?.secret()?, access_secret::KUBECONFIG)?;
    steps.done("granted access to this virtual cluster, whose Pods run on the host");

    let pods = Api::<Pod>::namespaced(connection::from_text(&kubeconfig)?, "default");
    let container = json!({"name": POD, "image": BUSYBOX_IMAGE, "args": ["sh", "-c", SCRIPT],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1}});
    let pod =
        json!({"metadata": {"name": POD}, "spec": {"containers": [container], "terminationGracePeriodSeconds": 1}});
    pods.create(&post_params(), &serde_json::from_value(pod)?).await?;
    until(pods.clone(), POD, scope.deadline(), readiness).await?;
    steps.done(&format!("Pod {POD} is running, and has logged:"));
    data(pods.logs(POD, &LogParams::default()).await?.trim_end())
}

async fn add_host(scope: &Scope, steps: &mut Steps) -> Outcome {
    omit_optional_add_ons(scope).await?;
    let mut settings = Settings::default();
    let source = local_host::prepare(scope, &mut settings).await?;
    steps.done("started Kubernetes with one node on this machine");
    steps.done(&format!("built the image {BUSYBOX_IMAGE} from this machine's busybox"));
    let host = Addition { name: local_host::NAME, source, settings }.run(scope).await?;
    if let Some(failure) = host.summary.failure() {
        return Err(anyhow!("the host is not ready: {}", failure.message).into());
    }
    steps.done("made that cluster a host, and checked it with two Pods");
    Ok(())
}

/// The demo needs none of them, and the host would wait for their images.
async fn omit_optional_add_ons(scope: &Scope) -> anyhow::Result<()> {
    let patch = json!({"spec": {"nodePool": {"addOns": {"disabled": OPTIONAL_ADD_ONS}}}});
    let configs = Api::<NestedConfig>::all(scope.platform.client.clone());
    configs.patch(LOCAL_NODES_CONFIG, &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

fn readiness(pod: &Pod) -> WaitStatus {
    let container = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref()?.first());
    if container.is_some_and(|container| container.ready) {
        return WaitStatus::Done;
    }
    let reason = container.and_then(|container| container.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    WaitStatus::Pending(format!("waiting for Pod {POD}: {}", reason.unwrap_or("starting")))
}

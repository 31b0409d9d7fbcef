//! Finds the address at which the Pods of a cluster on this machine reach the platform.
//!
//! Docker Desktop and Colima run their nodes in a virtual machine that has no route from here. Their Pods can resolve a
//! name whose address leads to this machine's loopback interface. On Linux, kind's nodes have a route, and need no name.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use allotment_api::reasons::HostReason;
use allotment_core::nodes::pins;
use allotment_system::exit::Failure;
use allotment_system::terminal::note;
use anyhow::{Context as _, anyhow};
use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::{Added, Addition, HostTarget, Source};
use crate::calls::errors;
use crate::calls::scope::{Scope, post_params};
use crate::calls::wait::{WaitStatus, until};

/// The names of the surrounding machine in Docker Desktop and Colima, in Lima and Rancher Desktop, and in Podman.
const MACHINE_NAMES: &str = "host.docker.internal host.lima.internal host.containers.internal";
/// Writes the IPv4 addresses of the names, one on each line. The first address that `nslookup` prints is the server's.
const RESOLVE_SCRIPT: &str = r#"for name in $NAMES; do
  busybox nslookup -type=a -timeout=2 "$name." 2> /dev/null | busybox sed -n '/^Name:/,$s/^Address: *//p'
done > /dev/termination-log"#;
/// The time for the Pod, which may have to pull its image.
const POD_TIMEOUT: Duration = Duration::from_secs(60);
/// The host keeps its port, so it must be outside the range from which the system assigns ports.
const PORTS: std::ops::Range<u16> = 7444..7544;

impl Addition<'_> {
    /// Works like [`Addition::run`], and first looks for the addresses to use. The source must be a kubeconfig.
    pub async fn run_with_found_address(&mut self, scope: &Scope) -> Result<Added, Failure> {
        let Source::Kubeconfig(target) = &self.source else { return self.run(scope).await };
        let image = self.settings.busybox_image.clone().filter(|image| !image.is_empty());
        let image = image.unwrap_or_else(|| pins::BUSYBOX.reference(pins::DEFAULT_REGISTRY));
        // The checks of the host explain why a Pod cannot run.
        let address = resolve_machine(target, &image, scope).await.unwrap_or_else(|failure| {
            note(&format!(
                "warning: cannot ask a Pod for this machine's address: {}",
                errors::describe(&failure.error)
            ));
            None
        });
        if let Some(address) = address {
            let port = PORTS.into_iter().find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
            let port = port.with_context(|| format!("no port in {PORTS:?} is free; pass --platform-address"))?;
            self.settings.platform_address = Some(format!("{address}:{port}"));
            self.settings.listen_address = Some(format!("{}:{port}", Ipv4Addr::LOCALHOST));
            let added = self.run(scope).await?;
            if added.summary.failure().is_none_or(|check| check.reason != HostReason::PlatformUnreachable.as_str()) {
                return Ok(added);
            }
        }
        // Empty addresses restore the default, which is this machine's address towards the nodes.
        self.settings.platform_address = Some(String::new());
        self.settings.listen_address = Some(String::new());
        self.run(scope).await
    }
}

/// Runs a Pod with the user's own credentials, and returns the address that it has found for this machine.
async fn resolve_machine(target: &HostTarget, image: &str, scope: &Scope) -> Result<Option<Ipv4Addr>, Failure> {
    let pods = Api::<Pod>::namespaced(target.client()?, "default");
    let pod =
        pods.create(&post_params(), &render_pod(image)?).await.map_err(|error| anyhow!(errors::explain(&error)))?;
    let has_ended = |pod: &Pod| match pod.status.as_ref().and_then(|status| status.phase.as_deref()) {
        Some("Succeeded" | "Failed") => WaitStatus::Done,
        _ => WaitStatus::Pending("waiting for a Pod that looks for this machine's address".to_owned()),
    };
    let ended = until(pods.clone(), &pod.name_any(), POD_TIMEOUT.min(scope.remaining()), has_ended).await;
    if let Err(error) = pods.delete(&pod.name_any(), &DeleteParams::default().grace_period(0)).await {
        note(&format!("warning: cannot delete Pod default/{}: {}", pod.name_any(), errors::explain(&error)));
    }
    let status = json!(ended?.status);
    let report = status["containerStatuses"][0]["state"]["terminated"]["message"].as_str().unwrap_or_default();
    // A Pod's loopback address is its own.
    Ok(report.lines().filter_map(|line| line.trim().parse::<Ipv4Addr>().ok()).find(|address| !address.is_loopback()))
}

fn render_pod(image: &str) -> serde_json::Result<Pod> {
    let container = json!({
        "name": "resolver",
        "image": image,
        "command": ["busybox", "sh", "-c", RESOLVE_SCRIPT],
        "env": [{"name": "NAMES", "value": MACHINE_NAMES}],
        "securityContext": {
            "runAsUser": 65534,
            "runAsNonRoot": true,
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    });
    serde_json::from_value(json!({
        "metadata": {"generateName": "allot-find-address-"},
        "spec": {
            "containers": [container],
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "activeDeadlineSeconds": POD_TIMEOUT.as_secs(),
        },
    }))
}

//! Gives the platform its narrow credentials on a host that is one of its own Clusters.

use allotment_api::hosts::HostConfig;
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::HostReason;
use allotment_controllers::providers::host_role;
use allotment_fields::Fields as _;
use allotment_framework::{ObjectKey, error_chain};
use allotment_machinery::json;
use allotment_pki::Kubeconfig;
use allotment_workloads::Kind;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::{Resource as _, ResourceExt as _};

use crate::api::Api;
use crate::connections::{Problem, secret_of};
use crate::sync::Leader;

/// Returns whether new credentials could solve a problem.
pub(super) fn may_help(problem: &Problem) -> bool {
    matches!(problem.reason, HostReason::InvalidConfig | HostReason::HostUnavailable | HostReason::MissingPermissions)
}

/// Installs the role with the Cluster's admin access, and stores a kubeconfig that every replica can read.
pub(super) async fn provision(leader: &Leader, config: &HostConfig) -> Result<(), Problem> {
    let Some((reference, (name, field))) = config.spec.host.cluster_ref.as_ref().zip(secret_of(config)) else {
        return Ok(());
    };
    let key = ObjectKey::new(reference.namespace.clone().unwrap_or_default(), &reference.name);
    let unavailable = |error: &(dyn std::error::Error + 'static)| {
        let message =
            format!("cannot install the role on Cluster {key}: {}; check that it is ready", error_chain(error));
        Problem::new(HostReason::HostUnavailable, message)
    };
    let found = leader.controllers().and_then(|controllers| Some((controllers.cluster(&key)?, controllers)));
    let Some((cluster, controllers)) = found else {
        let message = format!("spec.host.clusterRef: Cluster {key} does not exist; see `allot get clusters`");
        return Err(Problem::new(HostReason::InvalidConfig, message));
    };
    let admin = controllers.admin_access(&cluster).await.map_err(|error| unavailable(&error))?;
    let user = host_role::install(&admin.client).await.map_err(|error| unavailable(&error))?;
    let kubeconfig = Kubeconfig {
        name: config.name_any(),
        server: admin.endpoint.server,
        ca_pem: Some(admin.endpoint.certificate_authority),
        tls_server_name: admin.endpoint.tls_server_name,
        namespace: None,
        user,
    };
    let owner = json!({
        "apiVersion": (&*HostConfig::api_version(&())), "kind": (&*HostConfig::kind(&())),
        "name": (config.name_any()), "uid": (config.uid().unwrap_or_default()),
    });
    let mut secret = json!({
        "metadata": {"name": (name.as_str()), "namespace": PLANES_NAMESPACE, "ownerReferences": [owner]},
        "data": {field: (STANDARD.encode(kubeconfig.to_yaml().as_bytes()))},
    });
    let platform = Api::new(leader.platform.clone());
    let written = async {
        match platform.get(Kind::Secret, PLANES_NAMESPACE, &name).await? {
            Some(current) => {
                secret.set("metadata.resourceVersion", current.text("metadata.resourceVersion"));
                platform.update(Kind::Secret, "", secret).await
            }
            None => platform.create(Kind::Secret, secret).await,
        }
    };
    written.await.map(drop).map_err(|error| unavailable(&error))
}

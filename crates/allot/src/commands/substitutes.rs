//! `allot apiserver` and `allot controller-manager`: the substitutes for the programs of Kubernetes.

use std::net::SocketAddr;

use allotment_apiserver::server::{Component, ServerOptions};
use allotment_client::connection::{self, Target};
use allotment_server::standalone::apiserver::ApiserverOptions;
use allotment_server::standalone::authentication::Authentication;
use allotment_system::exit::{Code, Failure, Outcome};

use crate::cli::{Apiserver, ControllerManager};

pub(super) async fn apiserver(flags: Apiserver) -> Outcome {
    let oidc = flags.oidc.authenticator()?;
    let options = ApiserverOptions {
        address: SocketAddr::new(flags.bind_address, flags.secure_port),
        server: server_options(&flags).map_err(|message| Failure::new(Code::Usage, message))?,
        oidc,
        audit_log: flags.audit.open(None)?,
        etcd: flags.etcd.options(flags.encryption.keyring()?),
        kubernetes_version: flags.kubernetes_version,
        built_in_controllers: flags.built_in_controllers,
        authentication: Authentication {
            cert_dir: flags.cert_dir,
            tls_cert_file: flags.tls_cert_file,
            tls_private_key_file: flags.tls_private_key_file,
            client_ca_file: flags.client_ca_file,
            root_ca_file: flags.root_ca_file,
            token_auth_file: flags.token_auth_file,
            anonymous_auth: flags.anonymous_auth,
            service_account_issuer: flags.service_account_issuer,
            service_account_signing_key_file: flags.service_account_signing_key_file,
            service_account_key_file: flags.service_account_key_file,
            api_audiences: flags.api_audiences,
        },
    };
    allotment_server::standalone::apiserver::run(options).await
}

pub(super) async fn controller_manager(target: &Target, flags: ControllerManager) -> Outcome {
    if target.kubeconfig.is_none() {
        return Err(Failure::new(Code::Usage, "--kubeconfig is required; pass the kubeconfig of an `allot apiserver`"));
    }
    flags.ignored.warn();
    let address = SocketAddr::new(flags.bind_address, flags.secure_port);
    allotment_server::standalone::controller_manager::run(connection::connect_lazily(target)?, address).await
}

fn server_options(flags: &Apiserver) -> Result<ServerOptions, String> {
    let plugins = flags.check()?;
    flags.ignored.warn();
    if flags.authorization_mode.iter().any(|mode| mode == "Node") {
        tracing::warn!(
            "--authorization-mode: Node has no effect; nodes have only the permissions that RBAC gives them"
        );
    }
    for (flag, values) in [("--feature-gates", &flags.feature_gates), ("--runtime-config", &flags.runtime_config)] {
        if !values.is_empty() {
            tracing::warn!("ignoring {flag}={}; the defaults of the served version apply", values.join(","));
        }
    }
    let mut options = ServerOptions::default();
    options.disabled.extend((!flags.built_in_controllers).then_some(Component::ControllerManager));
    options.service_range = flags.service_cluster_ip_range;
    options.node_port_range.clone_from(&flags.service_node_port_range);
    plugins.apply(&mut options, &flags.kubernetes_version);
    Ok(options)
}

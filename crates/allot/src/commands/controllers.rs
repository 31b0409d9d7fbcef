//! `allot controllers`: runs the controllers and admission webhooks against an external API server.

use allotment_apiserver::audit::AuditLog;
use allotment_bootstrap::renew_controllers_token;
use allotment_client::connection::{self, Target};
use allotment_controllers::Settings;
use allotment_landscape::webhook::WebhookAddress;
use allotment_server::outputs::check_output_path;
use allotment_server::rejections::CredentialRejections;
use allotment_server::replica::{Replica, ReplicaOptions, Role};
use allotment_store::Keyring;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::files::write_private;
use allotment_system::signal::stop_signal;
use anyhow::{Context as _, anyhow};
use kube::Client;
use tokio_util::sync::CancellationToken;

use super::hosts::in_cluster;
use super::up::{check_lease_duration, check_lifetimes, remove_own_pid_file};
use crate::cli::Controllers;
use crate::output::note;

/// Runs one replica until it receives a stop signal.
pub(crate) async fn run(target: &Target, arguments: Controllers) -> Outcome {
    check(&arguments)?;
    let keyring = arguments.server.encryption.keyring_for(&arguments.data_dir)?;
    let pid_file = arguments.pid_file.clone();
    let rejections = CredentialRejections::default();
    let audit_log = arguments.server.audit.open(Some(&arguments.data_dir))?;
    let recorder = rejections.clone();
    let client = connection::connect_external(target, Box::new(move |status| recorder.record(status))).await?;
    let mut renewal = Box::pin(renew_controllers_token(client.clone(), target.kubeconfig.as_deref()));
    let mut host = in_cluster::parse(target, &arguments.in_cluster_host_flags)?.maintain();
    let is_host = arguments.in_cluster_host;
    let login = arguments.server.login.info(target)?;
    let options = options(client, rejections, keyring, audit_log, login, arguments);
    let mut stopped = std::pin::pin!(stop_signal()?);
    let stop = CancellationToken::new();
    let replica = tokio::select! {
        biased;
        replica = Replica::start(options, stop.clone()) => replica?,
        () = &mut stopped => return Err(Failure::new(Code::Interrupted, "interrupted during startup")),
    };
    let mut pid_file_error = None;
    let on_role = |role: Role| {
        note(match role {
            Role::Leader => "acting; this replica is the leader. Press Ctrl-C to stop",
            Role::Standby => "standing by: another replica is the leader. Press Ctrl-C to stop",
        });
        if let Some(path) = &pid_file
            && let Err(error) = write_private(path, format!("{}\n", std::process::id()).as_bytes())
        {
            pid_file_error = Some(anyhow!("cannot write --pid-file {}: {error}", path.display()));
            stop.cancel();
        }
    };
    let result = {
        let mut running = replica.run(Box::new(on_role));
        tokio::select! {
            biased;
            result = &mut running => result,
            never = &mut renewal => match never {},
            never = &mut host, if is_host => match never {},
            () = &mut stopped => {
                note("stopping");
                stop.cancel();
                running.await
            }
        }
    };
    if let Some(path) = &pid_file {
        remove_own_pid_file(path);
    }
    match pid_file_error {
        Some(error) => Err(error).context("stopped").map_err(Failure::from),
        None => result,
    }
}

/// Validates the flags before anything starts.
fn check(arguments: &Controllers) -> Result<(), Failure> {
    check_lifetimes(arguments.server.lifetimes)?;
    check_lease_duration(arguments.lease_duration)?;
    arguments.pid_file.as_ref().map_or(Ok(()), |path| check_output_path("--pid-file", path))
}

fn options(
    client: Client,
    rejections: CredentialRejections,
    keyring: Option<Keyring>,
    audit_log: Option<AuditLog>,
    login: allotment_api::tenancy::login::LoginInfo,
    arguments: Controllers,
) -> ReplicaOptions {
    let etcd = arguments.etcd.options(keyring.clone());
    let service = arguments.webhook_service;
    let url = arguments.webhook_url;
    let service = service.map(|service| WebhookAddress::Service {
        namespace: service.namespace,
        name: service.name,
        port: service.port,
    });
    ReplicaOptions {
        client,
        rejections,
        login,
        data_dir: arguments.data_dir,
        keyring,
        listen: arguments.listen,
        control_planes: arguments.server.control_planes.into(),
        url: arguments.url,
        webhook_listen: arguments.webhook_listen,
        webhook_address: service.or(url.map(WebhookAddress::Url)),
        etcd,
        lease_duration: arguments.lease_duration,
        environment: arguments.environment,
        audit_log,
        tenant_limits: arguments.server.limits.into(),
        share_limits: arguments.server.limits.into(),
        openmcp: arguments.server.openmcp.settings(),
        simulate_rollouts: arguments.server.simulate_rollouts,
        webhook_allowed_addresses: arguments.server.webhook_allowed_addresses,
        leaf_lifetime: arguments.server.lifetimes.leaf_lifetime,
        settings: Settings {
            access_token_lifetime: arguments.server.lifetimes.access_token_lifetime,
            provisioning_deadline: arguments.server.lifetimes.provisioning_deadline,
            without_catalog: arguments.without_catalog,
        },
    }
}

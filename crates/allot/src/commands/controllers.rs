//! `allot controllers`: runs the controllers and admission webhooks against an external API server.

use std::time::Duration;

use allotment_apiserver::audit::AuditLog;
use allotment_controllers::Settings;
use allotment_landscape::webhook::WebhookAddress;
use allotment_store::Keyring;
use anyhow::{Context as _, anyhow};
use kube::Client;
use tokio_util::sync::CancellationToken;

use super::up::{check_lifetimes, remove_own_pid_file, stop_signal};
use crate::cli::{Controllers, Target};
use crate::client;
use crate::exit::{Code, Failure, Outcome};
use crate::output::note;
use crate::platform::{Replica, ReplicaOptions, Role, check_output_path, write_private};

/// A shorter Lease would be lost whenever the API server is briefly slow.
const MIN_LEASE_DURATION: Duration = Duration::from_secs(3);
/// A longer Lease would delay failover for too long.
const MAX_LEASE_DURATION: Duration = Duration::from_secs(600);

/// Runs one replica until it receives a stop signal.
pub(crate) async fn run(target: &Target, arguments: Controllers) -> Outcome {
    check(&arguments)?;
    let keyring = arguments.server.encryption.keyring_for(&arguments.data_dir)?;
    let pid_file = arguments.pid_file.clone();
    let rejections = client::Rejections::default();
    let audit_log = arguments.server.audit.open(Some(&arguments.data_dir))?;
    let options =
        options(client::connect_external(target, rejections.clone()).await?, rejections, keyring, audit_log, arguments);
    let (mut stopped, stop) = (std::pin::pin!(stop_signal()?), CancellationToken::new());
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
        let mut running = std::pin::pin!(replica.run(on_role));
        tokio::select! {
            biased;
            result = &mut running => result,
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

pub(super) fn check_lease_duration(duration: Duration) -> Result<(), Failure> {
    if !(MIN_LEASE_DURATION..=MAX_LEASE_DURATION).contains(&duration) {
        return Err(Failure::new(Code::Usage, "--lease-duration must be between 3s and 10m"));
    }
    if duration.subsec_nanos() > 0 {
        return Err(Failure::new(Code::Usage, "--lease-duration must be a whole number of seconds"));
    }
    Ok(())
}

fn options(
    client: Client,
    rejections: client::Rejections,
    keyring: Option<Keyring>,
    audit_log: Option<AuditLog>,
    arguments: Controllers,
) -> ReplicaOptions {
    let (service, url) = (arguments.webhook_service, arguments.webhook_url);
    let service = service.map(|service| WebhookAddress::Service {
        namespace: service.namespace,
        name: service.name,
        port: service.port,
    });
    ReplicaOptions {
        client,
        rejections,
        data_dir: arguments.data_dir,
        keyring,
        listen: arguments.listen,
        control_planes: arguments.server.control_planes,
        url: arguments.url,
        webhook_listen: arguments.webhook_listen,
        webhook_address: service.or(url.map(WebhookAddress::Url)),
        etcd: arguments.etcd,
        lease_duration: arguments.lease_duration,
        environment: arguments.environment,
        audit_log,
        tenant_limits: arguments.server.limits.into(),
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

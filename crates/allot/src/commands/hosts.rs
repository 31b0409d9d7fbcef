//! `allot host`: adds, lists, drains and removes the clusters that run the Pods of virtual clusters.

pub(super) mod in_cluster;
pub(super) mod local_host;
mod nearby_host;
mod recovery;

use allotment_client::calls::scope::Scope;
use allotment_client::calls::wait::STARTUP_TIMEOUT;
use allotment_client::catalog::locations;
use allotment_client::clusters::local_nodes::registry;
use allotment_client::connection::{self, Target};
use allotment_client::hosts::{self, Added, Addition, HostTarget, MANIFESTS, Settings, Source, Traffic, opening};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::signal::stop_signal;
use allotment_views::host::{self, ADD_HOST, HostSummary};
use anyhow::anyhow;
use jiff::Timestamp;

use super::{local, setup};
use crate::cli::{HostAdd, HostList, HostRemove, TrafficFlags};
use crate::cli::{HostCordon, HostDrain};
use crate::output::{self, note};

/// Adds or updates a host, and prints the results of its checks.
pub(crate) async fn add(target: &Target, arguments: HostAdd) -> Outcome {
    let mut settings = settings(&arguments);
    let name = arguments.name;
    let (location, source) = match (arguments.cluster, arguments.host_kubeconfig) {
        (Some(cluster), _) => (format!("Cluster {}", cluster.name), Some(Source::Cluster(cluster))),
        (None, Some(file)) => {
            let host = HostTarget::load(&file, arguments.host_context.as_deref())?;
            (format!("{} (context {})", host.server, host.context), Some(Source::Kubeconfig(Box::new(host))))
        }
        (None, None) if name == local_host::NAME && arguments.host_context.is_none() => {
            ("a cluster with a local node".to_owned(), None)
        }
        (None, None) if arguments.host_context.is_none() && exists(target, &name).await.unwrap_or(false) => {
            ("its cluster".to_owned(), Some(Source::Unchanged))
        }
        (None, None) => {
            let message = "pass --host-kubeconfig or --cluster, or run `allot create host local` to use this machine";
            return Err(Failure::new(Code::Usage, message));
        }
    };
    if arguments.dry_run {
        note(&format!("These objects would be applied to {location}. Nothing was changed."));
        return output::data(MANIFESTS.trim_end());
    }
    let platform = match source {
        None => setup::connect_with_nodes(target, arguments.traffic.yes).await?,
        Some(_) => local::connect_or_start(target).await?,
    };
    let scope = Scope::new(platform, None, arguments.timeout);
    if !matches!(source, Some(Source::Unchanged)) {
        note(&format!("Host {name} needs these objects on {location}:\n  {}", hosts::role_objects().join("\n  ")));
    }
    if let Some(Source::Kubeconfig(host)) = &source
        && let Some(problem) = host.storage_problem(&settings.storage_classes).await
    {
        note(&format!("warning: {problem}"));
    }
    let source = match source {
        Some(Source::Cluster(cluster)) => {
            local_host::use_gateway(&scope, &cluster, &mut settings).await;
            Source::Cluster(cluster)
        }
        Some(source) => source,
        None => local_host::prepare(&scope, &mut settings).await?,
    };
    if let Source::Cluster(cluster) = &source
        && let Some(warning) = hosts::lifetime_warning(&scope, cluster).await
    {
        note(&format!("warning: {warning}"));
    }
    if settings.serves_tenants() {
        announce_opening(&scope, &name, &settings).await;
    }
    let mut addition = Addition { name: &name, source, settings };
    let added =
        if arguments.find_address { addition.run_with_found_address(&scope).await } else { addition.run(&scope).await };
    let Added { summary: host, features, listener, warnings } = added?;
    host.checks.iter().for_each(|check| note(&format!("Check {}", check.describe())));
    listener.iter().for_each(|line| note(line));
    match locations::describe_host(&scope.platform, &name).await {
        Ok(lines) => lines.iter().for_each(|line| note(line)),
        Err(error) => note(&format!("warning: cannot tell whether the host is on a Seed: {error}")),
    }
    if let Some(failure) = host.failure() {
        let cause = if *failure == host.ready { &failure.message } else { &failure.reason };
        return Err(anyhow!("host {name} is not ready: {cause}; correct that, then run this command again").into());
    }
    if arguments.registry {
        let port = Box::pin(registry::ensure_for_host(&scope, &name)).await?;
        note(&format!("The registry serves at localhost:{port}."));
    }
    note(&format!("\n{features}\n"));
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    if host.restriction().is_some() {
        note("warning: only administrators get clusters on this host. To serve all users, pass --allow-unisolated.");
    }
    note(&format!("Host {name} is ready.\n\n  allot create cluster dev --pods"));
    Ok(())
}

/// Prints what a host that has served only its owner exposes with these settings.
async fn announce_opening(scope: &Scope, name: &str, settings: &Settings) {
    let exposures = opening::exposures(&scope.platform).await;
    let Some(mut exposure) = exposures.into_iter().find(|exposure| exposure.host == name) else { return };
    if let Some(keep) = &settings.keep {
        exposure.owner.keep.clone_from(keep);
    }
    note(&format!("{}\n", exposure.render()));
}

fn settings(arguments: &HostAdd) -> Settings {
    let it = arguments.clone();
    let TrafficFlags {
        domain,
        classes,
        gateways,
        namespaces,
        source_ranges,
        ingress_reachable_from_pods,
        team_domains,
        http_port,
        https_port,
        visit_port,
        allow_path_patterns,
        load_balancers,
        node_ports,
        yes,
    } = it.traffic;
    Settings {
        allow_unisolated: it.allow_unisolated,
        owner_only: it.owner_only,
        keep: it.keep.freedoms(),
        platform_address: it.platform_address,
        listen_address: it.listen_address,
        max_drain_delay: it.max_drain_delay,
        dns_image: it.dns_image,
        busybox_image: it.busybox_image,
        transfer_image: it.transfer_image,
        storage_classes: it.storage_classes,
        image_pull_secrets: it.image_pull_secrets,
        preloaded_images: it.preloaded_images,
        stops_pods: yes,
        offers: it.offers.changes(),
        traffic: Traffic {
            domain,
            classes,
            gateways,
            namespaces,
            source_ranges,
            reachable_from_pods: ingress_reachable_from_pods,
            team_domains,
            http_port,
            https_port,
            visit_port,
            allow_path_patterns,
            load_balancers,
            node_ports,
            publishes_inactive: yes,
        },
        labels: it.labels.into_iter().collect(),
    }
}

async fn exists(target: &Target, name: &str) -> anyhow::Result<bool> {
    let platform = connection::discover(target).await?.connect().await?;
    Ok(hosts::list(&platform).await?.iter().any(|host| host.name == name))
}

/// Prints the hosts.
pub(crate) async fn list(target: &Target, arguments: HostList) -> Outcome {
    let hosts = hosts::list(&connection::discover(target).await?.connect().await?).await?;
    let if_empty = format!("No hosts found. {ADD_HOST}");
    output::list(
        arguments.output,
        &hosts,
        |host| &host.name,
        &if_empty,
        |is_wide| {
            output::data(&host::table(&hosts, is_wide, Timestamp::now()))?;
            hosts.iter().filter_map(HostSummary::problem).for_each(|problem| note(&problem));
            hosts.iter().filter_map(HostSummary::describe_freedoms).for_each(|freedoms| note(&freedoms));
            Ok(())
        },
    )
}

/// Cordons or uncordons a host.
pub(crate) async fn cordon(target: &Target, HostCordon { name }: HostCordon, is_cordoned: bool) -> Outcome {
    let scope = Scope::new(connection::discover_strictly(target).await?.connect().await?, None, STARTUP_TIMEOUT);
    hosts::set_cordoned(&scope, &name, is_cordoned).await?;
    note(&format!("Host {name} gets {}.", if is_cordoned { "no new clusters" } else { "new clusters again" }));
    Ok(())
}

/// Moves the clusters of a host.
pub(crate) async fn drain(target: &Target, arguments: HostDrain) -> Outcome {
    let HostDrain { name, to, with_volumes, interrupt_jobs, accept_empty_volumes, accept_older_volumes, lost, timeout } =
        arguments;
    let scope = Scope::new(connection::discover_strictly(target).await?.connect().await?, None, timeout);
    let drain = allotment_api::hosts::HostDrain {
        to,
        with_volumes,
        interrupt_jobs,
        accept_empty_volumes,
        accept_older_volumes,
        host_is_lost: lost,
        ..allotment_api::hosts::HostDrain::default()
    };
    note(
        "The Pods of a moved cluster restart, and its Services get new addresses. The new host needs its \
          images, and a --domain to publish its routes.",
    );
    if with_volumes {
        note(
            "The Pods of each cluster stop until its volumes are copied. The copies replace any volumes that the new \
             host has kept from an earlier stay.",
        );
    }
    let stop = stop_signal()?;
    let report = |line: &str| note(line);
    tokio::select! {
        biased;
        () = stop => {
            let message = format!(
                "interrupted, but the drain continues. To follow it, run this command again. To cancel it, run `allot \
                 host uncordon {name}`."
            );
            return Err(Failure::new(Code::Interrupted, message));
        }
        drained = Box::pin(hosts::drain(&scope, &name, &drain, &report)) => drained?,
    }
    let start = if lost { " from its return" } else { "" };
    let keeps_volumes = accept_empty_volumes || with_volumes;
    let kept = keeps_volumes.then(|| format!(" It keeps the old volumes for seven days{start}."));
    note(&format!("Host {name} has no clusters.{}", kept.unwrap_or_default()));
    if accept_older_volumes {
        note("A volume stays there without a deadline for as long as its claim uses an older one.");
    }
    match hosts::snapshots_on(&scope, &name).await {
        Ok(None) => {}
        Ok(Some(names)) if lost => note(&format!("warning: these snapshots have their data on the lost host: {names}")),
        Ok(Some(names)) => {
            note(&format!("It still has the data of these snapshots: {names}. To move it, pass --with-volumes."))
        }
        Err(error) => note(&format!("warning: cannot tell whether the host has the data of snapshots: {error}")),
    }
    Ok(())
}

/// Removes a host from the platform, or prints its role.
pub(crate) async fn remove(target: &Target, arguments: HostRemove) -> Outcome {
    let Some(name) = arguments.name.filter(|_| !arguments.print_role) else {
        return output::data(MANIFESTS.trim_end());
    };
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let scope = Scope::new(platform, None, arguments.timeout);
    note(&hosts::remove(&scope, &name, arguments.force).await?);
    if name == local_host::NAME
        && !arguments.force
        && let Some(result) = local_host::delete_cluster(&scope).await?
    {
        note(&result);
        return Ok(());
    }
    note(
        "A role that was installed on the host remains. Unless another platform or host uses it, delete it with:\n\n  \
         allot delete host --print-role | kubectl --kubeconfig FILE delete --ignore-not-found -f -",
    );
    Ok(())
}

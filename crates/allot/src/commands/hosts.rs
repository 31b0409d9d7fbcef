//! `allot host`: adds, lists and removes the clusters that run the Pods of virtual clusters.

pub(super) mod local_host;

use allotment_client::connection::{self, Target};
use allotment_client::hosts::{self, Added, Addition, HostTarget, MANIFESTS, Settings, Source, Traffic};
use allotment_client::scope::Scope;
use allotment_client::{errors, locations};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_views::host::{self, ADD_HOST, HostSummary};
use anyhow::anyhow;
use jiff::Timestamp;

use super::local;
use crate::cli::{HostAdd, HostList, HostRemove, TrafficFlags};
use crate::output::{self, note};

/// Adds or updates a host, and prints the results of its checks.
pub(crate) async fn add(target: &Target, arguments: HostAdd) -> Outcome {
    let (mut settings, name) = (settings(&arguments), arguments.name);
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
            let message = "pass --host-kubeconfig or --cluster, or run `allot host add local` to use this machine";
            return Err(Failure::new(Code::Usage, message));
        }
    };
    if arguments.dry_run {
        note(&format!("These objects would be applied to {location}. Nothing was changed."));
        return output::data(MANIFESTS.trim_end());
    }
    let scope = Scope::new(local::connect_or_start(target, source.is_none()).await?, None, arguments.timeout);
    note(&format!("Host {name} needs these objects on {location}:\n  {}", hosts::role_objects().join("\n  ")));
    if let Some(Source::Kubeconfig(host)) = &source
        && let Some(problem) = host.storage_problem(&settings.storage_classes).await
    {
        note(&format!("warning: {problem}"));
    }
    let source = match source {
        Some(source) => source,
        None => prepare_local(&scope, &mut settings).await?,
    };
    if let Source::Cluster(cluster) = &source
        && let Some(warning) = hosts::lifetime_warning(&scope, cluster).await
    {
        note(&format!("warning: {warning}"));
    }
    let Added { summary: host, features, listener, warnings } =
        Addition { name: &name, source, settings }.run(&scope).await?;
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
    note(&format!("\n{features}\n"));
    warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
    if host.restriction().is_some() {
        note("warning: only administrators get clusters on this host. To serve all users, pass --allow-unisolated.");
    }
    note(&format!("Host {name} is ready.\n\n  allot create cluster dev --pods"));
    Ok(())
}

fn settings(arguments: &HostAdd) -> Settings {
    let it = arguments.clone();
    let TrafficFlags { domain, classes, gateways, namespaces, team_domains, load_balancers, node_ports, yes } =
        it.traffic;
    Settings {
        allow_unisolated: it.allow_unisolated,
        platform_address: it.platform_address,
        listen_address: it.listen_address,
        max_drain_delay: it.max_drain_delay,
        dns_image: it.dns_image,
        busybox_image: it.busybox_image,
        storage_classes: it.storage_classes,
        image_pull_secrets: it.image_pull_secrets,
        shared_services: it.shared_services,
        traffic: Traffic {
            domain,
            classes,
            gateways,
            namespaces,
            team_domains,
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

/// Starts the Cluster of the host `local`. A new host gets an image for its checks, unless the settings name one.
async fn prepare_local(scope: &Scope, settings: &mut Settings) -> Result<Source, Failure> {
    let cluster = local_host::ensure_cluster(scope).await?;
    note(&format!(
        "The node is ready. To give it an image, run `allot load image FILE --cluster {}`.",
        local_host::selector()
    ));
    let is_new = hosts::list(&scope.platform).await?.iter().all(|host| host.name != local_host::NAME);
    match local_host::load_busybox(scope).await {
        Ok(()) if is_new && settings.busybox_image.is_none() => {
            settings.busybox_image = Some(local_host::BUSYBOX_IMAGE.to_owned())
        }
        Ok(()) => {}
        Err(failure) => {
            note(&format!("warning: the checks must download their image: {}", errors::describe(&failure.error)));
        }
    }
    Ok(Source::Cluster(cluster))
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
            Ok(())
        },
    )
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
         allot host remove --print-role | kubectl --kubeconfig FILE delete --ignore-not-found -f -",
    );
    Ok(())
}

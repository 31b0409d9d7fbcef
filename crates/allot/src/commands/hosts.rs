//! `allot host`: adds, lists and removes the clusters that run the Pods of virtual clusters.

use allotment_client::connection::{self, Target};
use allotment_client::hosts::{self, Addition, HostTarget, MANIFESTS, Settings, Source};
use allotment_client::scope::Scope;
use allotment_system::exit::Outcome;
use allotment_views::host::{self, ADD_HOST, HostSummary};
use anyhow::{Context as _, anyhow};
use jiff::Timestamp;

use super::local;
use crate::cli::{Format, HostAdd, HostList, HostRemove};
use crate::output::{self, note};

/// Adds or updates a host, and prints the results of its checks.
pub(crate) async fn add(target: &Target, arguments: HostAdd) -> Outcome {
    let HostAdd { name, allow_unisolated, platform_address, dns_image, busybox_image, storage_classes, .. } = arguments;
    let (source, location) = match arguments.cluster {
        Some(cluster) => {
            let location = format!("Cluster {}", cluster.name);
            (Source::Cluster(cluster), location)
        }
        None => {
            let file = arguments.host_kubeconfig.context("pass --host-kubeconfig or --cluster")?;
            let host = HostTarget::load(&file, arguments.host_context.as_deref())?;
            let location = format!("{} (context {})", host.server, host.context);
            (Source::Kubeconfig(Box::new(host)), location)
        }
    };
    if arguments.dry_run {
        note(&format!("These objects would be applied to {location}. Nothing was changed."));
        return output::data(MANIFESTS.trim_end());
    }
    let scope = Scope::new(local::connect_or_start(target, false).await?, None, arguments.timeout);
    note(&format!("Host {name} needs these objects on {location}:\n  {}", hosts::role_objects().join("\n  ")));
    if let Source::Kubeconfig(host) = &source
        && let Some(problem) = host.storage_problem(&storage_classes).await
    {
        note(&format!("warning: {problem}"));
    }
    let settings = Settings { allow_unisolated, platform_address, dns_image, busybox_image, storage_classes };
    let host = Addition { name: &name, source, settings }.run(&scope).await?;
    host.checks.iter().for_each(|check| note(&format!("Check {}", check.describe())));
    if let Some(failure) = host.failure() {
        let cause = if *failure == host.ready { &failure.message } else { &failure.reason };
        return Err(anyhow!("host {name} is not ready: {cause}; correct that, then run this command again").into());
    }
    if host.restriction().is_some() {
        note("warning: only administrators get clusters on this host. To serve all users, pass --allow-unisolated.");
    }
    note(&format!("Host {name} is ready.\n\n  allot create cluster dev --pods"));
    Ok(())
}

/// Prints the hosts.
pub(crate) async fn list(target: &Target, arguments: HostList) -> Outcome {
    let hosts = hosts::list(&connection::discover(target).await?.connect().await?).await?;
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&hosts)?),
        Some(Format::Yaml) => output::data(&output::yaml(&hosts)?),
        _ if hosts.is_empty() => {
            note(&format!("No hosts found. {ADD_HOST}"));
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(hosts.iter().map(|host| &host.name))),
        Some(Format::Wide) | None => {
            output::data(&host::table(&hosts, arguments.output.is_some(), Timestamp::now()))?;
            hosts.iter().filter_map(HostSummary::problem).for_each(|problem| note(&problem));
            Ok(())
        }
    }
}

/// Removes a host from the platform, or prints its role.
pub(crate) async fn remove(target: &Target, arguments: HostRemove) -> Outcome {
    let Some(name) = arguments.name.filter(|_| !arguments.print_role) else {
        return output::data(MANIFESTS.trim_end());
    };
    let platform = connection::discover_strictly(target).await?.connect().await?;
    note(&hosts::remove(&Scope::new(platform, None, arguments.timeout), &name).await?);
    note(
        "A role that was installed on the host remains. Unless another platform or host uses it, delete it with:\n\n  \
         allot host remove --print-role | kubectl --kubeconfig FILE delete --ignore-not-found -f -",
    );
    Ok(())
}

//! `allot assets`: installs and lists the programs of the process runtime.

use std::time::Duration;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::requests::ClusterProvider;
use allotment_client::connection::{self, Target};
use allotment_core::controlplanes::Channels;
use allotment_framework::watch_object;
use allotment_machinery::version::{Version, VersionRequest};
use allotment_processes::assets::{Assets, Installer, Package, Project, Source, default_dir};
use allotment_system::exit::Outcome;
use anyhow::{Context, Result, bail};
use futures::TryStreamExt;
use futures::future::ready;
use kube::Api;
use serde_json::json;
use tokio::time::timeout;

use crate::cli::{AssetsInstall, AssetsList};
use crate::output;

/// The default ClusterProvider for nested control planes.
const PROVIDER: &str = "nested";
pub(super) const MIRROR: &str = "ALLOT_ASSETS_MIRROR";
/// Time for a running platform to notice an installation. It checks every second.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// Installs one release of etcd and one of Kubernetes, and the programs for its nodes.
pub(crate) async fn install(target: &Target, arguments: AssetsInstall) -> Outcome {
    let Some(version) = tokio::task::spawn_blocking(|| install_releases(arguments)).await?? else { return Ok(()) };
    wait_until_offered(target, &version.to_string()).await;
    Ok(())
}

/// Returns the mirror that the environment names.
pub(super) fn mirror() -> Result<Option<String>> {
    let url = std::env::var(MIRROR).ok().filter(|url| !url.is_empty());
    url.map(|url| crate::cli::mirror(&url).map_err(|error| anyhow::anyhow!("{MIRROR}: {error}"))).transpose()
}

/// Waits until a platform on this machine offers `version`, so that the user's next command can request it.
pub(super) async fn wait_until_offered(target: &Target, version: &str) {
    if timeout(PUBLISH_TIMEOUT, watch_offers(target, version)).await.is_err() {
        output::note(&format!(
            "warning: the running platform does not offer Kubernetes {version} yet; check that it uses the same \
             --assets directory, and that `allot controlplane templates` lists the installed versions"
        ));
    }
}

/// Prints the programs on the search path, in order of precedence.
pub(crate) fn list(arguments: AssetsList) -> Outcome {
    let assets = Assets::new(arguments.assets);
    let mut rows = Vec::new();
    for program in ComponentKind::REFERENCED.map(ComponentKind::program) {
        let before = rows.len();
        for (version, path) in assets.installed(program) {
            rows.push(vec![program.to_owned(), version.to_string(), path.display().to_string()]);
        }
        if rows.len() == before {
            output::note(&format!("{program} is not installed; run `{}`", assets.install_command()));
        }
    }
    for program in assets.node_programs() {
        let version = program.version.map_or_else(|| "unknown".to_owned(), |version| version.to_string());
        rows.push(vec![program.name.to_owned(), version, program.path.display().to_string()]);
    }
    if let Some((newest, _)) = assets.installed(ComponentKind::ApiServer.program()).max() {
        assets.node_warnings(&newest).iter().for_each(|line| output::note(line));
    }
    let items: Vec<_> = rows.iter().map(|row| json!({"program": row[0], "version": row[1], "path": row[2]})).collect();
    let paths = output::lines(rows.iter().map(|row| &row[2]));
    output::object(&items, arguments.output, &paths, || output::table(&["PROGRAM", "VERSION", "PATH"], &rows))
}

/// Returns the installed Kubernetes version, or `None` if the source has only etcd.
fn install_releases(arguments: AssetsInstall) -> Result<Option<Version>> {
    let source = match (arguments.mirror, arguments.from) {
        (Some(url), _) => Source::Mirror(url),
        (_, Some(dir)) => Source::Directory(dir),
        _ if arguments.build => Source::GoModules,
        _ => mirror()?.map_or(Source::Upstream, Source::Mirror),
    };
    let etcd = resolve(Project::Etcd, &arguments.etcd_version.unwrap_or_default(), &source)?;
    let assets = Assets::new(arguments.assets.clone());
    let dir = arguments.assets.or_else(default_dir).context("there is no home directory; pass --assets")?;
    // The directories of setup-envtest lack kube-controller-manager. Their kube-apiserver would only disable the substitutes.
    if let (Source::Directory(from), None) = (&source, &arguments.version)
        && Assets::within(from).installed(ComponentKind::ControllerManager.program()).next().is_none()
    {
        Installer::open(&dir)?.install(Package::Etcd, &etcd, &source)?;
        output::note(&format!(
            "warning: {} has no kube-controller-manager, so only etcd was installed. Without Kubernetes, control planes \
             use the built-in substitutes and cannot have nodes; run `{}` to get it",
            from.display(),
            assets.install_command()
        ));
        return Ok(None);
    }
    let kubernetes = resolve(Project::Kubernetes, &arguments.version.unwrap_or_default(), &source)?;
    let installer = Installer::open(&dir)?;
    // With etcd alone, a waiting control plane would start with the substitutes and keep them.
    installer.install(Package::Kubernetes, &kubernetes, &source)?;
    installer.install(Package::Etcd, &etcd, &source)?;
    installer.install_for_nodes(&kubernetes, &source, &assets)?;
    assets.node_warnings(&kubernetes).iter().for_each(|line| output::note(line));
    Ok(Some(kubernetes))
}

/// Returns the newest matching version. A full version needs no built-in template, since `--channels` can add one.
fn resolve(project: Project, request: &VersionRequest, source: &Source) -> Result<Version> {
    let kind = project.component();
    let flag = project.flag();
    let packaged: Vec<Version> = Channels::embedded().versions(kind).map(|(version, _)| version.clone()).collect();
    let mut available = packaged.clone();
    if let Source::Directory(dir) = source {
        available = Assets::within(dir).installed(kind.program()).map(|(version, _)| version).collect();
        if available.is_empty() {
            bail!("--from: {} has no executable {} of a supported version", dir.display(), kind.program());
        }
    } else {
        available.extend(request.to_string().parse().ok().filter(|version| project.supports(version)));
    }
    let Some(version) = available.iter().filter(|version| request.matches(version)).max() else {
        let available: Vec<_> = available.iter().map(Version::to_string).collect();
        bail!("{flag}: {project} {request} is not available; choose from {}", available.join(", "));
    };
    if !packaged.contains(version) {
        output::note(&format!("warning: {project} {version} has no built-in template; see `allot channels export`"));
    }
    Ok(version.clone())
}

async fn watch_offers(target: &Target, version: &str) {
    let Some(client) = connection::connect_loopback(target) else { return };
    let is_settled = |provider: Option<&ClusterProvider>| {
        let profiles =
            provider.and_then(|provider| provider.status.as_ref()).into_iter().flat_map(|status| &status.profiles);
        // Only profiles that depend on installed programs have a hint.
        let mut affected = profiles.filter(|profile| profile.version_hint.is_some());
        affected.all(|profile| profile.supported_versions.iter().any(|offered| offered.version == version))
    };
    // The installation has succeeded even if the platform is stopped or denies access.
    let _ = watch_object(Api::all(client), PROVIDER).try_any(|provider| ready(is_settled(provider.as_ref()))).await;
}

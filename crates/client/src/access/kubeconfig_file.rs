//! Writes and removes the kubeconfig file of one cluster. A file with any other content is never touched.

use std::fs::{File, Metadata, Permissions};
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use allotment_framework::client::{Kubeconfig, Section};
use allotment_pki::token_digest;
use allotment_system::daemon::Daemon;
use allotment_system::exit::Outcome;
use allotment_system::{paths, terminal};
use anyhow::{Context as _, anyhow, bail};

use crate::access::merge::file::{read_optional, replace};
use crate::calls::scope::Scope;
use crate::connection::{CONTEXT_PREFIX, PlatformClient};

/// The ID of the platform in the home directory.
const LOCAL: &str = "local";

/// Returns `~/.kube/allot/[PLATFORM/][NAMESPACE/]NAME.kubeconfig`, omitting the local platform and namespace `default`.
pub fn default_path(scope: &Scope, name: &str) -> anyhow::Result<PathBuf> {
    let mut path = paths::cluster_kubeconfigs().context("cannot find your home directory; pass --write-kubeconfig")?;
    let platform = platform_id(&scope.platform);
    if platform != LOCAL {
        // An underscore distinguishes this directory from a namespace.
        path.push(platform.replace("://", "_").replace(['/', ':'], "_"));
    }
    if scope.namespace != "default" {
        path.push(&scope.namespace);
    }
    Ok(path.join(format!("{name}.kubeconfig")))
}

/// Identifies a platform in paths and in merged contexts. A platform on this machine is identified by its data
/// directory, because its URL can change.
pub fn platform_id(platform: &PlatformClient) -> String {
    let mut daemons = Daemon::of_kubeconfig(&platform.kubeconfig).into_iter().chain(Daemon::new(None).ok());
    let Some(daemon) = daemons.find(|daemon| daemon.url().as_ref() == Some(&platform.server)) else {
        return platform.server.clone();
    };
    local_id(daemon.data_dir())
}

/// Returns the [`platform_id`] of a data directory.
pub fn local_id(data_dir: &Path) -> String {
    let dir = paths::resolve(data_dir);
    if paths::home_data_dir().is_some_and(|home| paths::resolve(&home) == dir) {
        return LOCAL.to_owned();
    }
    let [a, b, c, d, ..] = token_digest(dir.as_os_str().as_encoded_bytes());
    format!("{LOCAL}_{:08x}", u32::from_be_bytes([a, b, c, d]))
}

/// Returns the files at the default paths of a local platform's clusters that the user has not extended.
pub fn written_for(platform: &str) -> Vec<PathBuf> {
    let entries = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let Some(root) = paths::cluster_kubeconfigs() else { return Vec::new() };
    let root = if platform == LOCAL { root } else { root.join(platform) };
    let is_namespace =
        |dir: &PathBuf| dir.is_dir() && dir.file_name().is_some_and(|it| !it.as_encoded_bytes().contains(&b'_'));
    let all = entries(&root).chain(entries(&root).filter(is_namespace).flat_map(|dir| entries(&dir)));
    let is_own = |file: &PathBuf| {
        file.extension().is_some_and(|it| it == "kubeconfig")
            && std::fs::read_to_string(file).is_ok_and(|it| is_replaceable(&it))
    };
    let mut files: Vec<PathBuf> = all.filter(is_own).collect();
    files.sort();
    files
}

pub fn is_stdout(path: &Path) -> bool {
    path == Path::new("-")
}

/// Makes stdout private if it is a file. Under the usual umask, a shell creates it readable by every local user.
pub fn protect_stdout() -> anyhow::Result<()> {
    let file = File::from(std::io::stdout().as_fd().try_clone_to_owned()?);
    let metadata = file.metadata()?;
    if !metadata.is_file() || is_private(&metadata) {
        return Ok(());
    }

    let refusal = |cause: String| {
        anyhow!(
            "cannot make the output file private, so nothing was written: {cause}\n\
             hint: Redirect the output to a new file of your own. To use this file anyway, pipe the output through `cat`."
        )
    };
    let private = Permissions::from_mode(metadata.permissions().mode() & 0o700);
    file.set_permissions(private).map_err(|error| refusal(error.to_string()))?;
    if !is_private(&file.metadata()?) {
        return Err(refusal("its file system ignores permissions".to_owned()));
    }
    Ok(())
}

fn is_private(metadata: &Metadata) -> bool {
    const GROUP_AND_OTHERS: u32 = 0o077;
    metadata.permissions().mode() & GROUP_AND_OTHERS == 0
}

/// Checks that the file may be overwritten, and returns its content.
pub fn check(path: &Path) -> anyhow::Result<Option<String>> {
    if is_stdout(path) {
        return Ok(None);
    }
    if path.exists() && !path.is_file() {
        bail!("{} is not a regular file; pass a file to --write-kubeconfig, or `-` for stdout", path.display());
    }
    let content = read_optional(path)?;
    if !content.as_deref().is_none_or(is_replaceable) {
        bail!(
            "refusing to overwrite {}, which has other content; pass another file to --write-kubeconfig",
            path.display()
        );
    }
    Ok(content)
}

/// Writes the file atomically with mode 0600.
pub fn write(path: &Path, text: &str) -> Outcome {
    if is_stdout(path) {
        protect_stdout()?;
        return terminal::data(text);
    }
    let before = check(path)?;
    if before.as_deref() == Some(text)
        || replace(path, before.as_deref(), text)?
        || check(path)?.as_deref() == Some(text)
    {
        return Ok(());
    }
    Err(anyhow!("another process modified {}; run this command again", path.display()).into())
}

/// Removes the file, unless the user has added entries to it.
pub fn remove(path: &Path) -> anyhow::Result<()> {
    if read_optional(path)?.as_deref().is_some_and(is_replaceable) {
        std::fs::remove_file(path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

fn is_replaceable(text: &str) -> bool {
    text.trim().is_empty()
        || Kubeconfig::parse(text.as_bytes()).is_ok_and(|file| {
            let [clusters, contexts, users] = [Section::Clusters, Section::Contexts, Section::Users].map(|it| file.names(it));
            matches!((&clusters[..], &contexts[..], &users[..]), ([_], [context], [_]) if context.starts_with(CONTEXT_PREFIX))
        })
}

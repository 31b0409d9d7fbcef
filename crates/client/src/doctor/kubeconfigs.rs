//! Compares the contexts that `allot create cluster` wrote with the platform. It never runs their commands or contacts
//! their servers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs, slice};

use allotment_api::names::access_secret;
use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_api::tenancy::login::AccessName;
use allotment_framework::client::{Context, Kubeconfig, Section};
use allotment_machinery::names;
use allotment_machinery::printable::counted;
use allotment_system::paths;
use allotment_system::shell::quote_path;
use allotment_views::doctor::{Finding, Status};

use crate::access::credentials;
use crate::access::role_access::has_old_address;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::calls::wait::STARTUP_TIMEOUT;
use crate::connection::{CONTEXT_PREFIX, PlatformClient, granting_platform};
use crate::login::Login;

const CHECK: &str = "kubeconfigs";
/// Kubeconfigs are at most in `PLATFORM/NAMESPACE`.
const MAX_DEPTH: usize = 2;

pub(super) async fn check(platform: Option<&PlatformClient>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut current = 0;
    let mut skipped = 0;
    for path in files() {
        let file = match Kubeconfig::load(slice::from_ref(&path)) {
            Ok(file) => file,
            Err(error) => {
                findings.push(
                    Status::Failed
                        .of(CHECK, error.to_string())
                        .with_fix(format!("correct or delete {}", quote_path(&path))),
                );
                continue;
            }
        };
        let contexts = file.names(Section::Contexts);
        let is_merged = path.ends_with(".kube/config") || contexts.len() > 1 || file.names(Section::Users).len() > 1;
        for name in contexts.iter().copied().filter(|name| name.starts_with(CONTEXT_PREFIX)) {
            let Some(issued) = platform.and_then(|platform| Issued::new(platform, &file, name)) else {
                skipped += 1;
                continue;
            };
            match issued.problem(&path, is_merged).await {
                Some(finding) => findings.push(finding),
                None => current += 1,
            }
        }
    }
    if current > 0 {
        findings.push(Status::Ok.of(CHECK, format!("{} up to date", counted(current, "context"))));
    }
    if skipped > 0 {
        let cause =
            if platform.is_some() { "with another platform or other credentials" } else { "without a ready platform" };
        findings.push(Status::Skipped.of(CHECK, format!("{} {cause}", counted(skipped, "context"))));
    }
    findings
}

/// Returns kubectl's files, and those that `allot create cluster` writes by default.
fn files() -> BTreeSet<PathBuf> {
    let mut files: Vec<PathBuf> = env::split_paths(&env::var_os("KUBECONFIG").unwrap_or_default()).collect();
    files.extend(env::home_dir().map(|home| home.join(".kube/config")));
    let mut level = Vec::from_iter(paths::cluster_kubeconfigs());
    for _ in 0..=MAX_DEPTH {
        level = level.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path()).collect();
        files.extend(level.iter().filter(|path| path.extension().is_some_and(|it| it == "kubeconfig")).cloned());
    }
    files.iter().filter(|path| path.is_file()).map(|path| paths::resolve(path)).collect()
}

/// A context that renews its token with the user's credentials for the platform.
struct Issued<'a> {
    scope: Scope,
    cluster: &'a str,
    context: Context<'a>,
}

impl<'a> Issued<'a> {
    fn new(platform: &PlatformClient, file: &'a Kubeconfig, name: &'a str) -> Option<Self> {
        let granting = granting_platform(file, Some(name))?;
        let is_same = granting.context? == platform.context
            && env::split_paths(&granting.kubeconfig?)
                .any(|path| paths::resolve(&path) == paths::resolve(&platform.kubeconfig));
        let (namespace, cluster) = name.strip_prefix(CONTEXT_PREFIX)?.split_once('/')?;
        let is_valid = [namespace, cluster].iter().all(|name| names::dns1123_subdomain(name).is_empty());
        let scope = Scope::new(platform.clone(), Some(namespace), STARTUP_TIMEOUT);
        (is_same && is_valid).then_some(Issued { scope, cluster, context: file.context(Some(name)).ok()? })
    }

    async fn problem(&self, path: &Path, is_merged: bool) -> Option<Finding> {
        let file = quote_path(path);
        let context = self.context.name;
        let create = format!("allot create cluster {} -n {}", self.cluster, self.scope.namespace);
        let (status, cause, command) = if matches!(self.scope.get::<ClusterRequest>(self.cluster).await, Ok(None)) {
            let remove = if is_merged {
                format!("kubectl --kubeconfig {file} config delete-context {context}")
            } else {
                format!("rm {file}")
            };
            (Status::Warning, "its cluster was deleted".to_owned(), remove)
        } else {
            let refresh =
                if is_merged { format!("{create} --merge") } else { format!("{create} --write-kubeconfig {file}") };
            (Status::Failed, errors::describe(&self.verify().await.err()?), refresh)
        };
        Some(status.of(CHECK, format!("{context} in {file}: {cause}")).with_fix(format!("run `{command}`")))
    }

    async fn verify(&self) -> anyhow::Result<()> {
        let Issued { scope, cluster, context } = self;
        let arguments = context.user.value("exec")["args"].as_array().cloned().unwrap_or_default();
        let name = arguments.get(1).and_then(|name| name.as_str()).unwrap_or(cluster);
        if let Some(mut login) =
            Login::of(&scope.platform).filter(|_| arguments.iter().any(|it| it.as_str() == Some("--login")))
        {
            let access = AccessName { namespace: scope.namespace.clone(), name: name.to_owned() };
            let path = login.exchange(&access).await?.path;
            let is_current = context.cluster.text("server")? == Some(&format!("{}{path}", login.server().url));
            anyhow::ensure!(is_current, "its cluster was replaced, or has a new address");
            return Ok(());
        }
        let Some(request) = scope.get::<AccessRequest>(name).await? else { anyhow::bail!("its access was deleted") };
        let secret = credentials::fetch_secret(&scope.platform, &request, &scope.namespace).await?;
        let server = credentials::text(&secret, access_secret::HOST)?;
        let has_moved = match scope.get::<ClusterRequest>(cluster).await {
            Ok(Some(request)) => has_old_address(scope, &request, &secret).await,
            _ => false,
        };
        anyhow::ensure!(
            !has_moved && context.cluster.text("server")? == Some(server.as_str()),
            "its cluster was replaced, or has a new address"
        );
        let program = Path::new(context.user.value("exec")["command"].as_str().unwrap_or_default());
        anyhow::ensure!(
            program.is_relative() || program.is_file(),
            "it runs {}, which does not exist",
            program.display()
        );
        Ok(())
    }
}

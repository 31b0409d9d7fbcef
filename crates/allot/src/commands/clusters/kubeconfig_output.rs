//! Delivers the kubeconfig of a cluster to a file, to stdout or to kubectl's configuration.

use std::path::{Path, PathBuf};

use allotment_client::access::kubeconfig_file::{self, is_stdout};
use allotment_client::access::merge;
use allotment_client::access::role_access::Granted;
use allotment_client::calls::scope::Scope;
use allotment_client::connection::CONTEXT_PREFIX;
use allotment_framework::client::{Kubeconfig, Section};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::shell::quote_path;

use crate::cli::{Format, KubeconfigFlags};
use crate::output::note;

/// Fails if the kubeconfig cannot go to the file of `--write-kubeconfig`.
pub(super) fn check_file(flags: &KubeconfigFlags, output: Option<Format>) -> Outcome {
    let Some(path) = &flags.write_kubeconfig else { return Ok(()) };
    if is_stdout(path) && output.is_some() {
        return Err(Failure::new(Code::Usage, "--output and `--write-kubeconfig -` both use stdout; omit one"));
    }
    kubeconfig_file::check(path)?;
    Ok(())
}

/// Fails if `--merge` cannot add the cluster's context.
pub(super) fn check_merge(scope: &Scope, cluster: &str, flags: &KubeconfigFlags) -> Outcome {
    if flags.merge {
        merge::check(&scope.context_name(cluster))?;
    }
    Ok(())
}

/// Writes or merges the kubeconfig. Returns the file, unless it was only merged.
pub(super) fn write(
    scope: &Scope,
    cluster: &str,
    flags: &KubeconfigFlags,
    kubeconfig: &str,
) -> Result<Option<PathBuf>, Failure> {
    let context = scope.context_name(cluster);
    let path = match &flags.write_kubeconfig {
        Some(path) if is_stdout(path) => Some(path.clone()),
        Some(path) => Some(std::path::absolute(path)?),
        None if flags.merge => None,
        None => Some(kubeconfig_file::default_path(scope, cluster)?),
    };
    if let Some(path) = &path {
        write_file(path, &context, kubeconfig)?;
    }
    if flags.merge {
        let platform = kubeconfig_file::platform_id(&scope.platform);
        merge::apply(&merge::Entry { name: &context, platform: &platform, kubeconfig }, true)?;
    }
    Ok(path)
}

/// Prints the commands that select the cluster and try it.
pub(super) fn suggest_next(path: Option<&Path>, context: &str, granted: &Granted) {
    let select = match path {
        Some(path) if is_stdout(path) => return,
        Some(path) => format!("export KUBECONFIG={}", quote_path(path)),
        None => format!("kubectl config use-context {context}"),
    };
    // A role in one namespace cannot list namespaces.
    let resource = if granted.namespace().is_some() { "configmaps" } else { "namespaces" };
    note(&format!("\n  {select}\n  kubectl get {resource}"));
}

fn write_file(path: &Path, context: &str, kubeconfig: &str) -> Outcome {
    let previous = kubeconfig_file::check(path)?;
    kubeconfig_file::write(path, kubeconfig)?;
    // Every shell whose $KUBECONFIG names this file now sends its commands to another cluster.
    if let Some(previous) = &previous
        && let Some(other) = other_cluster(previous, context)
    {
        note(&format!("warning: {} was the kubeconfig of cluster {other}, and has been replaced.", quote_path(path)));
    }
    Ok(())
}

/// Returns the `NAMESPACE/NAME` of the cluster that a kubeconfig is for, unless its context is `own_context`.
fn other_cluster(kubeconfig: &str, own_context: &str) -> Option<String> {
    let file = Kubeconfig::parse(kubeconfig.as_bytes()).ok()?;
    let other = file.names(Section::Contexts).into_iter().find(|context| *context != own_context)?;
    other.strip_prefix(CONTEXT_PREFIX).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_cluster_of_a_replaced_kubeconfig() {
        let kubeconfig = "apiVersion: v1\nkind: Config\ncontexts:\n- name: allot:shop/dev\n  context: {cluster: c}\n";
        assert_eq!(other_cluster(kubeconfig, "allot:shop/ci").as_deref(), Some("shop/dev"));
        assert_eq!(other_cluster(kubeconfig, "allot:blog/dev").as_deref(), Some("shop/dev"));
        assert_eq!(other_cluster(kubeconfig, "allot:shop/dev"), None);
        assert_eq!(other_cluster("", "allot:shop/dev"), None);
    }
}

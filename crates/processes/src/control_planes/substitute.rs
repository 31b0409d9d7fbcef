//! Runs `allot apiserver` and `allot controller-manager` in place of the upstream programs, and describes them.

use allotment_api::controlplanes::ComponentKind;
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::Problem;
use allotment_store::EtcdOptions;

use super::launch::ProcessSpec;
use super::substitute_flags::{IGNORED_BY_APISERVER, IGNORED_BY_CONTROLLER_MANAGER, KUBERNETES_VERSION};
use crate::assets::Assets;

/// Parses the arguments of a substitute as `allot` would, and returns the reason if it rejects them.
pub type FlagCheck = fn(&[&str]) -> Result<(), String>;

/// Flags of `allot apiserver` that it ignores with a warning, or that [`args`] overrides.
const ALSO_IGNORED_BY_APISERVER: [&str; 4] = ["feature-gates", "runtime-config", "kubernetes-version", "root-ca-file"];

/// Returns the substitute's name, as the status shows it.
pub(super) fn name(kind: ComponentKind) -> String {
    format!("allot {}", kind.suffix())
}

/// Returns the arguments of `allot` that correspond to the upstream program's command line in `spec`.
pub(super) fn args(kind: ComponentKind, spec: &ProcessSpec) -> Vec<String> {
    let mut args = vec![kind.suffix().to_owned()];
    args.extend_from_slice(&spec.args);
    if kind == ComponentKind::ApiServer {
        args.extend([
            "--built-in-controllers".to_owned(),
            // A control plane has one CA for its clients and its serving certificate.
            format!("--root-ca-file={}", spec.flag("--client-ca-file").unwrap_or_default()),
            format!("--kubernetes-version={}", spec.version),
            // Restores and migrations recognize the data by this prefix, so a template must not change it.
            format!("--etcd-prefix={}", EtcdOptions::DEFAULT_PREFIX),
        ]);
    }
    args
}

/// Parses the result of [`args`], so that an unsupported flag does not take down the running process.
pub(super) fn check_flags(kind: ComponentKind, args: &[String], check: FlagCheck) -> Result<(), Problem> {
    // The runtime adds etcd's addresses only when the process starts.
    let servers = (kind == ComponentKind::ApiServer).then_some("--etcd-servers=unknown");
    let words: Vec<&str> = args.iter().map(String::as_str).chain(servers).collect();
    check(&words).map_err(|cause| {
        let name = name(kind);
        let message = format!("spec.patches: the substitute `{name}` rejects its flags: {cause}; correct the patch");
        Problem::new(Reason::PatchInvalid, message)
    })
}

/// Returns the flags that the substitute accepts without effect.
pub(super) fn ignored_flags(kind: ComponentKind) -> Vec<String> {
    let names = match kind {
        ComponentKind::ApiServer => [IGNORED_BY_APISERVER, &ALSO_IGNORED_BY_APISERVER[..]].concat(),
        _ => IGNORED_BY_CONTROLLER_MANAGER.to_vec(),
    };
    names.into_iter().map(|name| format!("--{name}")).collect()
}

/// Returns the entry of the `NotApplied` condition that reports the substitute.
pub(super) fn note(kind: ComponentKind, version: &str) -> String {
    let difference = match kind {
        ComponentKind::ApiServer => format!("validates objects like Kubernetes {KUBERNETES_VERSION}"),
        _ => "has no workload controllers".to_owned(),
    };
    format!(
        "spec.version: the built-in substitute `{}` runs instead of {} {version} and {difference}, because \
         kube-apiserver was not installed when the control plane first started",
        name(kind),
        kind.program()
    )
}

/// Adds to the problem of a missing upstream program why its substitute does not run.
pub(super) fn cannot_replace(kind: ComponentKind, missing: Problem) -> Problem {
    let cause = match kind {
        ComponentKind::ApiServer => "cannot take over a control plane of kube-apiserver",
        ComponentKind::Scheduler => return missing,
        _ => "does not work with kube-apiserver",
    };
    Problem { message: format!("{}; the substitute `{}` {cause}", missing.message, name(kind)), ..missing }
}

/// Returns the problem of a scheduler or a pool whose control plane runs the substitutes.
pub(super) fn has_no_nodes(assets: &Assets) -> Problem {
    let message = format!(
        "the built-in substitutes cannot have a scheduler or nodes; run `{}`, and recreate the control plane",
        assets.install_command()
    );
    Problem::new(Reason::RuntimeMismatch, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_why_a_substitute_rejects_its_flags() {
        let kind = ComponentKind::ControllerManager;
        let spec = ProcessSpec { args: vec!["--controllers=namespace".to_owned()], ..ProcessSpec::default() };
        assert!(check_flags(kind, &args(kind, &spec), |_| Ok(())).is_ok());
        let problem = check_flags(kind, &args(kind, &spec), |words| Err(words.join(" "))).unwrap_err();
        assert!(
            problem.message.contains("its flags: controller-manager --controllers=namespace;"),
            "{}",
            problem.message
        );
    }
}

//! Translates a rendered container into the command line, environment and probes of a local process. It does no I/O.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use allotment_api::controlplanes::ComponentKind;
use allotment_core::controlplanes::{ControlPlane, ETCD_CLIENT_PORT, ETCD_PEER_PORT};
use k8s_openapi::api::core::v1::{self, Container};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};

use super::cgroup::Limits;
use super::directory::MemberId;
use super::ports::Ports;
use super::probe::{Probe, Probes};
use super::substitute;
use crate::assets::Program;

pub(super) const LOOPBACK: &str = "127.0.0.1";
/// The fields of a Pod for which [`Template::env`] has a local value.
pub(super) const POD_FIELDS: [&str; 4] = ["metadata.name", "metadata.namespace", "status.podIP", "status.hostIP"];

/// Everything that is needed to start a member.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Launch {
    pub(super) spec: ProcessSpec,
    /// Flags that name the current etcd members. A change restarts nothing, and applies at the next start.
    pub(super) peer_args: Vec<String>,
    /// Whether the member must not start without its data.
    pub(super) needs_data: bool,
}

/// The settings whose change restarts a process.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ProcessSpec {
    pub(super) program: PathBuf,
    /// Whether the program is this executable, as a substitute for the upstream program.
    pub(super) is_substitute: bool,
    pub(super) version: String,
    pub(super) args: Vec<String>,
    pub(super) env: BTreeMap<String, String>,
    pub(super) ports: Range<u16>,
    pub(super) probes: Probes,
    pub(super) limits: Limits,
    pub(super) secrets_revision: String,
    /// A counter that the runtime raises to restart the process with the current [`Launch::peer_args`].
    pub(super) peer_revision: u32,
}

impl ProcessSpec {
    /// Returns the value of a `--name=value` flag.
    pub(super) fn flag(&self, name: &str) -> Option<&str> {
        self.args.iter().rev().find_map(|arg| arg.strip_prefix(name)?.strip_prefix('='))
    }
}

/// A component's container, with its local program, ports and directories.
pub(super) struct Template<'a> {
    pub(super) plane: &'a ControlPlane,
    pub(super) container: &'a Container,
    pub(super) program: &'a Program,
    pub(super) is_substitute: bool,
    pub(super) ports: Ports,
    /// The local directory for each mount path.
    pub(super) mounts: BTreeMap<String, String>,
    pub(super) secrets_revision: &'a str,
    pub(super) external_etcd: bool,
}

impl Template<'_> {
    pub(super) fn spec(&self, member: MemberId) -> ProcessSpec {
        let container = self.container;
        let env = self.env(member);
        let overrides = overrides(member, self.ports, &self.plane.uid, self.external_etcd);
        let words = container.command.iter().flatten().skip(1).chain(container.args.iter().flatten());
        let mut args: Vec<String> = words
            .filter(|arg| overrides.iter().all(|(name, _)| arg.split('=').next() != Some(name)))
            .map(|arg| self.with_local_path(expand(arg, &env)))
            .collect();
        args.extend(overrides.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?))));
        let probe = |probe: &Option<v1::Probe>| probe.as_ref().map(|probe| self.probe(member, probe));
        let spec = ProcessSpec {
            program: self.program.path.clone(),
            is_substitute: self.is_substitute,
            version: self.program.version.clone(),
            args,
            env,
            ports: self.ports.of(member),
            probes: Probes {
                startup: probe(&container.startup_probe),
                readiness: probe(&container.readiness_probe),
                liveness: probe(&container.liveness_probe),
            },
            limits: Limits::of(container),
            secrets_revision: self.secrets_revision.to_owned(),
            peer_revision: 0,
        };
        if self.is_substitute { ProcessSpec { args: substitute::args(member.kind, &spec), ..spec } } else { spec }
    }

    fn env(&self, member: MemberId) -> BTreeMap<String, String> {
        let mut env = BTreeMap::new();
        for variable in self.container.env.iter().flatten() {
            let field =
                variable.value_from.as_ref().map(|from| from.field_ref.as_ref().map(|it| it.field_path.as_str()));
            let value = match field {
                None => expand(variable.value.as_deref().unwrap_or_default(), &env),
                Some(Some("metadata.name")) => format!("{}-{member}", self.plane.cluster_name),
                Some(Some("metadata.namespace")) => self.plane.namespace.clone(),
                Some(Some("status.podIP" | "status.hostIP")) => LOOPBACK.to_owned(),
                Some(_) => continue,
            };
            env.insert(variable.name.clone(), value);
        }
        env
    }

    /// Rewrites a flag whose value lies in a mounted volume.
    fn with_local_path(&self, arg: String) -> String {
        let Some((name, value)) = arg.split_once('=') else { return arg };
        // In reverse order, a nested mount precedes its parent.
        let local = self.mounts.iter().rev().find_map(|(mount, local)| {
            let rest = value.strip_prefix(mount.trim_end_matches('/'))?;
            (rest.is_empty() || rest.starts_with('/')).then(|| format!("{name}={local}{rest}"))
        });
        local.unwrap_or(arg)
    }

    fn probe(&self, member: MemberId, probe: &v1::Probe) -> Probe {
        let port = probe.http_get.as_ref().map(|get| &get.port).or(probe.tcp_socket.as_ref().map(|tcp| &tcp.port));
        let number = port.and_then(|port| match port {
            IntOrString::Int(number) => Some(*number),
            IntOrString::String(name) => {
                Some(self.container.ports.iter().flatten().find(|it| it.name.as_ref() == Some(name))?.container_port)
            }
        });
        let local = self.ports.of(member);
        let port = match (member.kind, number) {
            (ComponentKind::Etcd, Some(ETCD_CLIENT_PORT)) => local.start,
            (ComponentKind::Etcd, Some(ETCD_PEER_PORT)) => local.start + 1,
            _ => local.end - 1,
        };
        Probe { host: None, port, spec: probe.clone() }
    }
}

/// Returns the flags that the runtime controls. Those without a value are dropped, or set by [`Launch::peer_args`].
fn overrides(member: MemberId, ports: Ports, uid: &str, external_etcd: bool) -> Vec<(&'static str, Option<String>)> {
    let ordinal = member.ordinal;
    if member.kind == ComponentKind::Etcd {
        return vec![
            ("--name", Some(member.to_string())),
            ("--data-dir", Some(member.data_dir())),
            ("--wal-dir", None),
            ("--listen-client-urls", Some(ports.client_url(ordinal))),
            ("--advertise-client-urls", Some(ports.client_url(ordinal))),
            ("--listen-peer-urls", Some(ports.peer_url(ordinal))),
            ("--initial-advertise-peer-urls", Some(ports.peer_url(ordinal))),
            ("--listen-metrics-urls", Some(ports.metrics_url(ordinal))),
            ("--initial-cluster-token", Some(uid.to_owned())),
            ("--initial-cluster", None),
            ("--initial-cluster-state", None),
        ];
    }
    let port = ports.of(member).start.to_string();
    let mut flags = vec![("--bind-address", Some(LOOPBACK.to_owned())), ("--secure-port", Some(port))];
    if member.kind == ComponentKind::ApiServer {
        flags.push(("--advertise-address", Some(LOOPBACK.to_owned())));
        // Endpoints cannot hold a loopback address.
        flags.push(("--endpoint-reconciler-type", Some("none".to_owned())));
        flags.extend((!external_etcd).then_some(("--etcd-servers", None)));
    }
    flags
}

/// Returns the names of the flags that a patch cannot set.
pub(super) fn reserved_flags(kind: ComponentKind, external_etcd: bool) -> impl Iterator<Item = &'static str> {
    overrides(MemberId::first(kind), Ports::FIRST, "", external_etcd).into_iter().map(|(name, _)| name)
}

/// Returns the version in an image's tag, if the image is named after the component's program.
pub(super) fn image_version(kind: ComponentKind, image: &str) -> Option<&str> {
    let (name, tag) = image.split('@').next()?.rsplit('/').next()?.split_once(':')?;
    let tag = tag.trim_start_matches('v');
    // Etcd's tags end with the revision of the image.
    let version = tag.rsplit_once('-').filter(|(_, end)| end.parse::<u32>().is_ok()).map_or(tag, |(start, _)| start);
    (name == kind.program() && version.starts_with(|c: char| c.is_ascii_digit())).then_some(version)
}

/// Expands `$(NAME)` as the kubelet does: unknown names stay, and `$$` escapes.
fn expand(text: &str, env: &BTreeMap<String, String>) -> String {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        let reference = after.strip_prefix('(').and_then(|inner| inner.split_once(')'));
        let known = reference.and_then(|(name, tail)| Some((env.get(name)?.as_str(), tail)));
        let (value, tail) = known.unwrap_or(("$", after.strip_prefix('$').unwrap_or(after)));
        expanded.extend([before, value]);
        rest = tail;
    }
    expanded + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expands_variables_like_the_kubelet() {
        let env = [("A".to_owned(), "$(A)!".to_owned())].into();
        assert_eq!(expand("$(A) $$(A) $(B) $A $(", &env), "$(A)! $(A) $(B) $A $(");
    }

    #[test]
    fn maps_images_to_versions() {
        let check = |kind, image, expected| assert_eq!(image_version(kind, image), expected, "{image}");
        check(ComponentKind::Etcd, "registry.example:5000/etcd:3.6.16-0", Some("3.6.16"));
        check(ComponentKind::ApiServer, "kube-apiserver:v1.37.0-rc.1@sha256:00", Some("1.37.0-rc.1"));
        check(ComponentKind::Etcd, "registry.example/etcd:latest", None);
        check(ComponentKind::Etcd, "registry.example/other:3.6.16", None);
    }
}

//! Lists the settings of a component that a local process cannot honor, for admission and the `NotApplied` condition.

use allotment_api::controlplanes::{ComponentKind, ComponentSpec, ComponentSummary};
use allotment_fields::Fields as _;
use serde_json::Value;

use super::launch::{POD_FIELDS, Template, image_version, reserved_flags};
use super::substitute;
use crate::assets::Assets;

const CONTAINERS: &str = "spec.template.spec.containers";
const IDENTITY: [&str; 4] = ["apiVersion", "kind", "metadata.name", "metadata.namespace"];

/// Returns each ignored setting as `field: reason`.
pub(super) fn not_applied(kind: ComponentKind, spec: &ComponentSpec, template: &Template<'_>) -> Vec<String> {
    let substitute = template.is_substitute.then(|| substitute::note(kind, &template.program.version));
    substitute.into_iter().chain(ignored(kind, spec, template.is_substitute, template.external_etcd)).collect()
}

/// Predicts the ignored settings of a spec that has not been rendered. It may run programs to learn their versions.
pub(super) fn predict(
    assets: &Assets,
    kind: ComponentKind,
    spec: &ComponentSpec,
    running: &[ComponentSummary],
) -> Vec<String> {
    let summary = |role: ComponentKind| running.iter().find(|summary| summary.kind == role.kind());
    // Only an external etcd reports a version without a program.
    let external_etcd =
        summary(ComponentKind::Etcd).is_some_and(|etcd| etcd.version.is_some() && etcd.program.is_none());
    let is_substitute = match summary(ComponentKind::ApiServer).and_then(|apiserver| apiserver.program.as_ref()) {
        _ if matches!(kind, ComponentKind::Etcd | ComponentKind::Scheduler) => false,
        Some(program) => *program == substitute::name(ComponentKind::ApiServer),
        None => !external_etcd && assets.installed(ComponentKind::ApiServer.program()).next().is_none(),
    };
    let containers = spec.patches.iter().flat_map(|patch| patch.list(CONTAINERS));
    let patched = containers.filter_map(|container| image_version(kind, container["image"].as_str()?)).next_back();
    let requested = if is_substitute { None } else { patched.or(spec.version()) };
    let fallback = requested.and_then(|version| fallback(version, &assets.find(kind.program(), version).ok()?.version));
    fallback.into_iter().chain(ignored(kind, spec, is_substitute, external_etcd)).collect()
}

/// Returns a note if another version runs than the requested one.
pub(super) fn fallback(requested: &str, found: &str) -> Option<String> {
    (found != requested).then(|| format!("spec.version: {requested} is not installed, so {found} runs instead"))
}

fn ignored(kind: ComponentKind, spec: &ComponentSpec, is_substitute: bool, external_etcd: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if kind != ComponentKind::Etcd && spec.replicas() > 1 {
        notes.push(format!("spec.replicas: one machine runs one {}", kind.program()));
    }
    if let Some(resources) = &spec.resources {
        let other_limits = resources.limits.keys().filter(|name| !["cpu", "memory"].contains(&name.as_str()));
        let requests = resources.requests.keys().map(|name| format!("requests.{name}"));
        let fields = other_limits.map(|name| format!("limits.{name}")).chain(requests);
        notes.extend(fields.map(|field| format!("spec.resources.{field}: a process has only CPU and memory limits")));
    }
    let mut flags = if is_substitute { substitute::ignored_flags(kind) } else { Vec::new() };
    flags.extend(reserved_flags(kind, external_etcd).map(str::to_owned));
    let filter = PatchFilter { kind, reserved_flags: flags.iter().map(String::as_str).collect() };
    for (index, patch) in spec.patches.iter().enumerate() {
        let fields = filter.ignored("", patch);
        if !fields.is_empty() {
            notes.push(format!("spec.patches[{index}]: a process ignores {}", fields.join(", ")));
        }
    }
    notes
}

struct PatchFilter<'a> {
    kind: ComponentKind,
    reserved_flags: Vec<&'a str>,
}

impl PatchFilter<'_> {
    /// Returns the ignored fields at or below `path`.
    fn ignored(&self, path: &str, value: &Value) -> Vec<String> {
        if path == CONTAINERS {
            value.list("").iter().flat_map(|container| self.ignored_in_container(container)).collect()
        } else if path == "metadata" || CONTAINERS.starts_with(path) {
            let below = |(name, value)| self.ignored(format!("{path}.{name}").trim_start_matches('.'), value);
            fields(value).flat_map(below).collect()
        } else if IDENTITY.contains(&path) {
            Vec::new()
        } else {
            vec![path.to_owned()]
        }
    }

    fn ignored_in_container(&self, container: &Value) -> Vec<String> {
        if container["name"] != self.kind.program() {
            return vec![format!("the container {}", container["name"])];
        }
        let mut ignored = Vec::new();
        for (field, value) in fields(container) {
            match field.as_str() {
                "name" => {}
                "image" if value.as_str().is_some_and(|image| image_version(self.kind, image).is_some()) => {}
                "args" | "command" => {
                    let flags = value.list("").iter().filter_map(|arg| arg.as_str()?.split('=').next());
                    ignored.extend(flags.filter(|flag| self.reserved_flags.contains(flag)).map(str::to_owned));
                }
                "env" => {
                    let is_unknown = |from: &Value| POD_FIELDS.iter().all(|it| from.text("fieldRef.fieldPath") != *it);
                    let unset =
                        value.list("").iter().filter(|it| it["valueFrom"].is_object() && is_unknown(&it["valueFrom"]));
                    let unset = unset.filter_map(|it| it["name"].as_str());
                    ignored.extend(unset.map(|name| format!("env[{name}].valueFrom")));
                }
                "resources" => ignored.extend(value.get("requests").map(|_| "resources.requests".to_owned())),
                "startupProbe" | "readinessProbe" | "livenessProbe" => {
                    let set = ["/exec", "/grpc", "/httpGet/host", "/tcpSocket/host"].into_iter();
                    let set = set.filter(|pointer| value.pointer(pointer).is_some());
                    ignored.extend(set.map(|pointer| format!("{field}{}", pointer.replace('/', "."))));
                }
                _ => ignored.push(field.clone()),
            }
        }
        ignored
    }
}

/// Returns an object's fields, without patch directives.
fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten().filter(|(name, _)| !name.starts_with('$'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn predicts_the_ignored_flags_of_the_program_that_runs() {
        let container = json!({"name": "kube-apiserver", "args": ["--secure-port=1", "--profiling=false"]});
        let patch = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
        let spec = ComponentSpec { patches: vec![patch], ..ComponentSpec::default() };
        let empty = tempfile::tempdir().unwrap();
        for (program, expected) in [
            (Some("kube-apiserver 1.36.3"), "--secure-port"),
            (Some("allot apiserver"), "--secure-port, --profiling"),
            (None, "--secure-port, --profiling"),
        ] {
            let running = serde_json::from_value(json!({"kind": "NestedAPIServer", "name": "a", "program": program}));
            let notes = predict(&Assets::within(empty.path()), ComponentKind::ApiServer, &spec, &[running.unwrap()]);
            assert_eq!(notes, [format!("spec.patches[0]: a process ignores {expected}")]);
        }
    }

    #[test]
    fn names_only_the_ignored_fields_of_a_patch() {
        let etcd = json!({
            "name": "etcd", "image": "etcd:3.6.1", "args": ["--log-level=warn", "--name=x"],
            "env": [{"name": "A", "value": "a"}, {"name": "B", "valueFrom": {}}], "livenessProbe": {"exec": {}},
        });
        let pod = json!({"containers": [etcd, {"name": "sidecar"}], "nodeSelector": {"a": "b"}});
        let patch = json!({"kind": "StatefulSet", "metadata": {"name": "a-etcd"}, "spec": {"template": {"spec": pod}}});
        let filter = PatchFilter { kind: ComponentKind::Etcd, reserved_flags: vec!["--name"] };
        assert_eq!(
            filter.ignored("", &patch).join(", "),
            r#"--name, env[B].valueFrom, livenessProbe.exec, the container "sidecar", spec.template.spec.nodeSelector"#
        );
    }
}

//! Lists the settings of a component that a local process cannot honor, for the `NotApplied` condition.

use allotment_api::controlplanes::ComponentSpec;
use allotment_core::controlplanes::Role;
use serde_json::Value;

use super::directory::MemberId;
use super::launch::{Template, image_version};
use super::substitute;

const CONTAINERS: &str = "spec.template.spec.containers";
const IDENTITY: [&str; 4] = ["apiVersion", "kind", "metadata.name", "metadata.namespace"];

/// Returns each ignored setting as `field: reason`.
pub(super) fn not_applied(kind: Role, spec: &ComponentSpec, template: &Template<'_>) -> Vec<String> {
    let mut notes = Vec::new();
    if template.is_substitute {
        notes.push(substitute::note(kind, &template.program.version));
    }
    if kind != Role::Etcd && spec.replicas() > 1 {
        notes.push(format!("spec.replicas: one machine runs one {}", kind.program()));
    }
    if let Some(resources) = &spec.resources {
        let other_limits = resources.limits.keys().filter(|name| !["cpu", "memory"].contains(&name.as_str()));
        let requests = resources.requests.keys().map(|name| format!("requests.{name}"));
        let fields = other_limits.map(|name| format!("limits.{name}")).chain(requests);
        notes.extend(fields.map(|field| format!("spec.resources.{field}: a process has only CPU and memory limits")));
    }
    let member = MemberId::first(kind);
    let (overrides, process) = (template.overrides(member), template.spec(member));
    let ignored_flags = if template.is_substitute { substitute::ignored_flags(kind) } else { Vec::new() };
    let filter = PatchFilter {
        kind,
        reserved_flags: overrides
            .iter()
            .map(|(name, _)| *name)
            .chain(ignored_flags.iter().map(String::as_str))
            .collect(),
        variables: process.env.keys().map(String::as_str).collect(),
    };
    for (index, patch) in spec.patches.iter().enumerate() {
        let fields = filter.ignored("", patch);
        if !fields.is_empty() {
            notes.push(format!("spec.patches[{index}]: a process ignores {}", fields.join(", ")));
        }
    }
    notes
}

struct PatchFilter<'a> {
    kind: Role,
    reserved_flags: Vec<&'a str>,
    /// The environment variables that have a local value.
    variables: Vec<&'a str>,
}

impl PatchFilter<'_> {
    /// Returns the ignored fields at or below `path`.
    fn ignored(&self, path: &str, value: &Value) -> Vec<String> {
        if path == CONTAINERS {
            items(value).flat_map(|container| self.ignored_in_container(container)).collect()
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
                    let flags = items(value).filter_map(|arg| arg.as_str()?.split('=').next());
                    ignored.extend(flags.filter(|flag| self.reserved_flags.contains(flag)).map(str::to_owned));
                }
                "env" => {
                    let names = items(value).filter_map(|it| it.get("valueFrom").and(it["name"].as_str()));
                    let unset = names.filter(|name| !self.variables.contains(name));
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

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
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
    fn names_only_the_ignored_fields_of_a_patch() {
        let etcd = json!({
            "name": "etcd", "image": "etcd:3.6.1", "args": ["--log-level=warn", "--name=x"],
            "env": [{"name": "A", "value": "a"}, {"name": "B", "valueFrom": {}}], "livenessProbe": {"exec": {}},
        });
        let pod = json!({"containers": [etcd, {"name": "sidecar"}], "nodeSelector": {"a": "b"}});
        let patch = json!({"kind": "StatefulSet", "metadata": {"name": "a-etcd"}, "spec": {"template": {"spec": pod}}});
        let filter = PatchFilter { kind: Role::Etcd, reserved_flags: vec!["--name"], variables: vec!["A"] };
        assert_eq!(
            filter.ignored("", &patch).join(", "),
            r#"--name, env[B].valueFrom, livenessProbe.exec, the container "sidecar", spec.template.spec.nodeSelector"#
        );
    }
}

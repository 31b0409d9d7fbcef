//! Labels a cluster's objects on the host, so that the host's tools for logs and costs can tell whose they are.

use allotment_api::names::{CLUSTER_LABEL, NAMESPACE_LABEL, TEAM_LABEL};
use allotment_controllers::providers::host_name::{MAX_STEM, hashed};
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::json::Value;
use allotment_machinery::names::label_value;
use allotment_workloads::Object;

use crate::names::{PASSED_ANNOTATIONS, PASSED_LABELS};
use crate::settings::{Settings, is_platform_key};

/// Labels on a host Pod: its name and namespace in the virtual cluster.
const POD_LABEL: &str = "allotment.dev/pod";
const POD_NAMESPACE_LABEL: &str = "allotment.dev/pod-namespace";

/// The request that a cluster is granted to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attribution {
    pub(crate) request: ObjectKey,
    /// `None` if the request's namespace belongs to no team.
    pub(crate) team: Option<String>,
}

impl Attribution {
    pub(crate) fn mark(&self, object: &mut Value) {
        set_name(object, CLUSTER_LABEL, &self.request.name);
        set_name(object, NAMESPACE_LABEL, &self.request.namespace);
        if let Some(team) = &self.team {
            set_name(object, TEAM_LABEL, team);
        }
    }

    /// Returns the update of a host object that lacks the marks.
    pub(crate) fn update(&self, object: &Object) -> Option<Value> {
        let mut updated = object.to_value();
        self.mark(&mut updated);
        (updated != **object).then_some(updated)
    }
}

/// Gives a host Pod the name of its source, and the metadata that the administrator lets pass.
pub(crate) fn describe_pod(copy: &mut Value, pod: &Object, settings: &Settings) {
    set_name(copy, POD_LABEL, pod.name());
    set_name(copy, POD_NAMESPACE_LABEL, pod.namespace());

    let maps = [
        ("metadata.labels", &settings.passed_labels, PASSED_LABELS),
        ("metadata.annotations", &settings.passed_annotations, PASSED_ANNOTATIONS),
    ];
    for (path, keys, record) in maps {
        let mut passed = Vec::new();
        for key in keys.iter().filter(|key| !is_platform_key(key)) {
            let Some(value) = pod.entry(path, key) else { continue };
            copy.set_entry(path, key, value);
            passed.push(key.as_str());
        }
        if !passed.is_empty() {
            copy.set_entry("metadata.annotations", record, passed.join(" "));
        }
    }
}

/// Sets a label. A name that does not fit is shortened, and an annotation with the same key has it whole.
fn set_name(object: &mut Value, key: &str, name: &str) {
    if label_value(name).is_empty() {
        return object.set_entry("metadata.labels", key, name);
    }
    object.set_entry("metadata.labels", key, hashed(name, MAX_STEM, name));
    object.set_entry("metadata.annotations", key, name);
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::translate::tests::{object, settings};
    use crate::translate::update::merge_metadata;

    #[test]
    fn long_name_stays_whole_in_an_annotation() {
        let name = "n".repeat(200);
        let mut marked = Value::Null;
        Attribution { request: ObjectKey::new("shop", &name), team: None }.mark(&mut marked);

        assert!(label_value(marked.entry("metadata.labels", CLUSTER_LABEL).unwrap()).is_empty());
        assert_eq!(marked.entry("metadata.annotations", CLUSTER_LABEL), Some(name.as_str()));
    }

    #[test]
    fn only_listed_keys_pass_and_only_while_they_are_listed() {
        let labels = "{app: web, tier: a, allotment.dev/team: bank}";
        let pod = object(Kind::Pod, &format!("metadata: {{labels: {labels}, annotations: {{scrape: 'true'}}}}"));
        let render = |fields: &str| {
            let mut copy = Value::Null;
            describe_pod(&mut copy, &pod, &settings(fields));
            copy
        };

        let mut copy = render("passedLabels: [app, allotment.dev/team], passedAnnotations: [scrape]");
        let found = ["app", "tier", TEAM_LABEL, POD_LABEL].map(|key| copy.entry("metadata.labels", key));
        assert_eq!(found, [Some("web"), None, None, Some("web")]);
        assert_eq!(copy.entry("metadata.annotations", "scrape"), Some("true"));

        merge_metadata(&mut copy, &render(""));
        assert_eq!(copy.entry("metadata.labels", "app"), None);
        assert_eq!(copy.entry("metadata.annotations", "scrape"), None);
    }
}

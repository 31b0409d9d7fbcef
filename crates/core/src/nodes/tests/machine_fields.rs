//! The values that a pool gives to its machine template.

use allotment_api::nodes::{ClusterApiSource, MachineSettings};
use allotment_api::reasons::NodeReason;
use allotment_machinery::field::Path;
use serde_json::{Value, from_value, json};

use super::templates::{template, with_templates};
use super::{merge, network};
use crate::nodes::NodeProblem;
use crate::nodes::cluster_api::{has_outdated_machines, uses_template};
use crate::nodes::machine_fields::{MachineValues, PoolInputs, validate_machine_fields};

const KIND: &str = "AWSMachineTemplate";

/// Returns a source for AWS, with a merge patch applied.
fn source(patch: &Value) -> ClusterApiSource {
    let mut source = json!({
        "templateNamespace": "templates",
        "infrastructureRef": {"apiGroup": "example.com", "kind": KIND, "name": "t"},
        "machineFields": {"instanceType": "${MACHINE_TYPE}", "ami.id": "${IMAGE_ID}",
            "rootVolume.size": "${VOLUME_SIZE_GIB}", "rootVolume.type": "${VOLUME_TYPE}"},
        "images": [
            {"name": "linux", "version": "1.0", "kubernetesVersion": "1.35.4", "id": "ami-old"},
            {"name": "linux", "version": "1.0", "machineTypes": ["arm"], "id": "ami-arm"},
            {"name": "linux", "version": "1.0", "kubernetesVersion": "1.36.3", "id": "ami-new"},
            {"name": "linux", "id": "ami-any"},
        ],
    });
    merge(&mut source, patch);
    from_value(source).unwrap()
}

fn values(source: &ClusterApiSource, machine: &Value) -> Result<MachineValues, NodeProblem> {
    let machine: MachineSettings = from_value(machine.clone()).unwrap();
    PoolInputs { source, machine: &machine, cluster: "web", version: "v1.36.3" }.render()
}

fn copy(spec: &Value, values: &MachineValues) -> Result<Value, NodeProblem> {
    let original = template(KIND, &json!({"spec": spec}));
    with_templates("v1.36.3", &network(), |it| it.render_copy(&original, "copy", values))
}

#[test]
fn a_field_gets_the_pools_value_or_keeps_that_of_the_template() {
    let defaults =
        json!({"instanceType": "small", "ami": {"id": "ami-0"}, "rootVolume": {"size": 20, "encrypted": true}});
    for (machine, change) in [
        (json!({}), json!({})),
        (json!({"type": "large"}), json!({"instanceType": "large"})),
        (json!({"volumeSize": "50Gi", "volumeType": "gp3"}), json!({"rootVolume": {"size": 50, "type": "gp3"}})),
        (json!({"volumeSize": "50G"}), json!({"rootVolume": {"size": 47}})),
        (json!({"imageName": "linux", "imageVersion": "1.0"}), json!({"ami": {"id": "ami-new"}})),
        (
            json!({"type": "arm", "imageName": "linux", "imageVersion": "1.0"}),
            json!({"instanceType": "arm", "ami": {"id": "ami-arm"}}),
        ),
        (json!({"imageName": "linux"}), json!({"ami": {"id": "ami-any"}})),
    ] {
        let mut expected = defaults.clone();
        merge(&mut expected, &change);
        let values = values(&source(&json!({})), &machine).unwrap();
        let copy = copy(&defaults, &values).unwrap();
        assert_eq!(copy["spec"]["template"]["spec"], expected, "{machine}");
        assert!(values.are_in(&copy) && values.check_stored(&copy).is_ok(), "{machine}");
    }
}

#[test]
fn a_value_stays_data() {
    let source =
        source(&json!({"machineFields": {"disks.0.label": "${CLUSTER_NAME}/${MACHINE_TYPE}/${VOLUME_SIZE_GIB}Gi"}}));
    for text in
        ["a\", \"ami\": {\"id\": \"b", "a\nami:\n  id: b", "${CLUSTER_NAME}${VOLUME_TYPE}${IMAGE_ID}$", "null", "7"]
    {
        let values = values(&source, &json!({"type": text, "volumeSize": "1Ti"})).unwrap();
        let copy = copy(&json!({"disks": [{}]}), &values).unwrap();
        let label = format!("web/{text}/1024Gi");
        let expected = json!({"instanceType": text, "rootVolume": {"size": 1024}, "disks": [{"label": label}]});
        assert_eq!(copy["spec"]["template"]["spec"], expected);
    }
}

#[test]
fn only_another_value_of_a_field_needs_another_copy() {
    let base = json!({"type": "small", "imageName": "linux", "imageVersion": "1.0", "volumeSize": "1Gi"});
    let source = source(&json!({"images": null, "machineFields": {"ami.id": "${IMAGE_NAME}-${IMAGE_VERSION}"}}));
    let identity = |machine: &Value| {
        let values = values(&source, machine).unwrap();
        with_templates("v1.36.3", &network(), |it| it.identity(KIND, "n", "t", &values))
    };
    for (change, is_other) in [
        (json!({"type": "large"}), true),
        (json!({"imageName": "other"}), true),
        (json!({"imageVersion": "1.1"}), true),
        (json!({"volumeType": "gp3"}), true),
        (json!({"volumeSize": "2Gi"}), true),
        (json!({"volumeSize": null}), true),
        (json!({"volumeSize": "1024Mi"}), false),
    ] {
        let mut changed = base.clone();
        merge(&mut changed, &change);
        assert_eq!(identity(&changed) != identity(&base), is_other, "{change}");
    }
}

#[test]
fn a_value_that_cannot_be_applied_names_the_cause() {
    let source = source(&json!({"machineFields": {"disks.1.type": "${VOLUME_TYPE}"}}));
    let rejected = NodeReason::ValueRejected;
    for (machine, reason, expected) in [
        (
            json!({"imageName": "linux", "imageVersion": "1.1"}),
            NodeReason::ImageNotListed,
            "linux 1.1 for Kubernetes 1.36.3",
        ),
        (json!({"imageName": "other"}), NodeReason::ImageNotListed, "other without a version"),
        (json!({"volumeSize": "50GB"}), rejected, "such as 50Gi"),
        (json!({"volumeSize": "-1Gi"}), rejected, "such as 50Gi"),
        (json!({"volumeType": "gp3"}), rejected, "machineFields[disks.1.type]"),
        (json!({"volumeSize": "1Gi"}), rejected, "machineFields[rootVolume.size]"),
    ] {
        let spec = json!({"disks": [{}], "rootVolume": "text"});
        let problem = values(&source, &machine).and_then(|values| copy(&spec, &values)).unwrap_err();
        assert!(problem.reason == reason && problem.message.contains(expected), "{problem:?}");
    }
    let values = values(&source, &json!({"type": "large"})).unwrap();
    let pruned = template(KIND, &json!({"spec": {}}));
    assert!(values.check_stored(&pruned).unwrap_err().message.contains("machineFields[instanceType]"));
}

#[test]
fn a_mistake_in_the_source_names_the_field_and_the_fix() {
    let field = |path: &str, text: &str| json!({"machineFields": {path: text}});
    assert_eq!(validate_machine_fields(&Path::new("s"), &source(&json!({}))), []);
    for (patch, path, expected) in [
        (
            field("a", "x-${MACHINE_TYP}-y"),
            "s.machineFields[a]",
            "${MACHINE_TYP} is not a placeholder; use one of ${MACHINE_TYPE}",
        ),
        (field("a", "${IMAGE_NAME}-$IMAGE_VERSION"), "s.machineFields[a]", "$IMAGE_VERSION is not a placeholder"),
        (field("a", "${MACHINE_TYPE"), "s.machineFields[a]", "is not a placeholder"),
        (field("a", "{{MACHINE_TYPE}}"), "s.machineFields[a]", "add one, such as ${MACHINE_TYPE}"),
        (field("spec.a", "${MACHINE_TYPE}"), "s.machineFields[spec.a]", "below spec.template.spec"),
        (field("a[0]", "${MACHINE_TYPE}"), "s.machineFields[a[0]]", "disks.0.size"),
        (field("ami", "${IMAGE_NAME}"), "s.machineFields[ami]", "contains the field ami.id"),
        (field("ami.id", "${IMAGE_NAME}"), "s.images", "add one, or remove the images"),
        (json!({"templateNamespace": null}), "s.machineFields", "set templateNamespace"),
        (
            json!({"images": [{"name": "a", "id": "b", "kubernetesVersion": "v1.36"}]}),
            "s.images[0].kubernetesVersion",
            "1.36.3",
        ),
    ] {
        let errors = validate_machine_fields(&Path::new("s"), &source(&patch));
        let is_named = errors.len() == 1 && errors[0].path.to_string() == path;
        assert!(is_named && errors[0].detail.contains(expected), "{patch}: {errors:?}");
    }
}

#[test]
fn an_old_machine_set_needs_its_templates_and_delays_the_rollout() {
    let set = |template: &str, replicas: i64| {
        let bootstrap = json!({"configRef": {"name": "join"}});
        let machine = json!({"version": "v1.36.3", "infrastructureRef": {"name": template}, "bootstrap": bootstrap});
        json!({"spec": {"replicas": 0, "template": {"spec": machine}}, "status": {"replicas": replicas}})
    };
    let desired = set("new", 1);
    assert!(has_outdated_machines(&set("old", 1), &desired));
    assert!(!has_outdated_machines(&set("old", 0), &desired));
    assert!(!has_outdated_machines(&set("new", 1), &desired));
    assert_eq!(["old", "join", "new"].map(|name| uses_template(&set("old", 0), name)), [true, true, false]);
}

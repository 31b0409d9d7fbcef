//! The objects that are rendered from Cluster API templates.

use allotment_api::controlplanes::RuntimeKind;
use serde_json::{Value, from_value, json};

use super::{network, pool};
use crate::controlplanes::ControlPlane;
use crate::nodes::NodeNetwork;
use crate::nodes::cluster_api::render_machine_deployment;
use crate::nodes::machine_fields::MachineValues;
use crate::nodes::templates::{BOOTSTRAP_KIND, Templates, check_cluster, contract_version, is_generated};

pub(super) fn with_templates<T>(version: &str, network: &NodeNetwork, run: impl Fn(Templates<'_>) -> T) -> T {
    let ncp = from_value(json!({"metadata": {"name": "demo", "uid": "u"}, "spec": {}})).unwrap();
    run(Templates { plane: &ControlPlane::of(&ncp, RuntimeKind::Process), cluster: "web", version, network })
}

pub(super) fn template(kind: &str, content: &Value) -> Value {
    let metadata = json!({"name": "t", "namespace": "templates", "uid": "t", "finalizers": ["a"]});
    json!({"apiVersion": "example.com/v1", "kind": kind, "metadata": metadata, "spec": {"template": content}})
}

#[test]
fn a_copy_has_the_variables_and_the_endpoint_of_its_cluster() {
    let join = |discovery: Value| json!({"joinConfiguration": {"discovery": discovery}});
    let token = |endpoint: &str| join(json!({"bootstrapToken": {"apiServerEndpoint": endpoint}}));
    let file = join(json!({"file": {"kubeConfigPath": "/a"}}));
    for (kind, spec, expected) in [
        ("TestMachineTemplate", json!({"image": "node-${KUBERNETES_VERSION}"}), json!({"image": "node-v1.36.3"})),
        ("TestMachineTemplate", json!({"tags": ["${CLUSTER_NAME} ${HOME}"]}), json!({"tags": ["web ${HOME}"]})),
        (BOOTSTRAP_KIND, Value::Null, token("192.0.2.1:6443")),
        (BOOTSTRAP_KIND, token("other:1"), token("192.0.2.1:6443")),
        (BOOTSTRAP_KIND, file.clone(), file),
    ] {
        let original = template(kind, &json!({"spec": spec}));
        let copy =
            with_templates("v1.36.3", &network(), |it| it.render_copy(&original, "copy", &MachineValues::default()))
                .unwrap();
        assert_eq!(copy["spec"]["template"]["spec"], expected);
        assert!(is_generated(&copy) && copy["metadata"]["finalizers"].is_null() && copy["metadata"]["uid"].is_null());
    }
}

/// Any difference would make Cluster API replace all machines after an upgrade of the platform.
#[test]
fn a_pool_without_machine_fields_gets_the_objects_of_release_0_4() {
    let none = MachineValues::default();
    with_templates("v1.36.3", &network(), |templates| {
        assert_eq!(templates.identity("TestMachineTemplate", "n", "t", &none), "TestMachineTemplate n/t v1.36.3 ");
        assert_eq!(
            templates.identity(BOOTSTRAP_KIND, "n", "t", &none),
            "KubeadmConfigTemplate n/t v1.36.3 192.0.2.1:6443"
        );

        let original = template("TestMachineTemplate", &json!({"spec": {"a": "${MACHINE_TYPE} ${CLUSTER_NAME}"}}));
        let labels = json!({"cluster.x-k8s.io/cluster-name": "web", "controlplane.allotment.dev/generated-for": "web"});
        let owner = json!({"apiVersion": "controlplane.cluster.x-k8s.io/v1alpha4", "kind": "NestedControlPlane",
            "name": "demo", "uid": "u"});
        let released = json!({"apiVersion": "example.com/v1", "kind": "TestMachineTemplate",
            "metadata": {"name": "copy", "labels": labels, "ownerReferences": [owner]},
            "spec": {"template": {"spec": {"a": "${MACHINE_TYPE} web"}}}});
        assert_eq!(templates.render_copy(&original, "copy", &none), Ok(released));
    });

    let pool = pool("a", "clusterAPI", json!({}));
    let source = pool.spec.template.source.cluster_api.as_ref().unwrap();
    let labels = json!({"cluster.x-k8s.io/cluster-name": "web", "node-restriction.kubernetes.io/pool": "a"});
    let released = json!({"metadata": {"labels": labels}, "spec": {"clusterName": "web", "version": "v1.36.3",
        "bootstrap": {"configRef": {"apiGroup": "bootstrap.cluster.x-k8s.io", "kind": BOOTSTRAP_KIND, "name": "a"}},
        "infrastructureRef": {"apiGroup": "infrastructure.cluster.x-k8s.io", "kind": "TestMachineTemplate",
            "name": "small"}}});
    assert_eq!(render_machine_deployment(&pool, source, "web", "v1.36.3")["spec"]["template"], released);
}

#[test]
fn an_upgrade_or_another_address_needs_other_copies() {
    let moved = NodeNetwork { api_server: "192.0.2.2:6443".parse().unwrap(), ..network() };
    for (kind, follows_address) in [("TestMachineTemplate", false), (BOOTSTRAP_KIND, true)] {
        let identity = |version, network: &_| {
            with_templates(version, network, |it| it.identity(kind, "n", "t", &MachineValues::default()))
        };
        assert_ne!(identity("v1.35.4", &network()), identity("v1.36.3", &network()));
        assert_eq!(identity("v1.36.3", &network()) != identity("v1.36.3", &moved), follows_address);
    }
}

#[test]
fn the_control_plane_owns_the_cluster_and_its_infrastructure() {
    with_templates("v1.36.3", &network(), |templates| {
        let content = json!({"metadata": {"labels": {"a": "${CLUSTER_NAME}"}}, "spec": {"region": "north"}});
        let infrastructure = templates.render_infrastructure_cluster(&template("TestClusterTemplate", &content));
        let endpoint = json!({"host": "192.0.2.1", "port": 6443});
        assert_eq!(infrastructure["spec"], json!({"region": "north", "controlPlaneEndpoint": endpoint}));
        assert_eq!(infrastructure["metadata"]["labels"]["a"], "web");

        let reference = from_value(json!({"apiGroup": "example.com", "kind": "TestClusterTemplate", "name": "t"}));
        let mut cluster = templates.render_cluster(Some(&reference.unwrap()));
        let expected = json!({"apiGroup": "example.com", "kind": infrastructure["kind"], "name": "web"});
        assert_eq!((&cluster["spec"]["infrastructureRef"], &expected["kind"]), (&expected, &json!("TestCluster")));
        for object in [&cluster, &infrastructure] {
            let owner = &object["metadata"]["ownerReferences"][0];
            assert!(owner["uid"] == "u" && owner["blockOwnerDeletion"].is_null(), "{owner}");
        }

        assert_eq!(check_cluster(&cluster, templates.plane), Ok(()));
        cluster["spec"]["controlPlaneRef"]["name"] = json!("other");
        assert!(check_cluster(&cluster, templates.plane).unwrap_err().message.contains("another control plane"));
        cluster["metadata"]["deletionTimestamp"] = json!("2027-01-01T00:00:00Z");
        assert!(check_cluster(&cluster, templates.plane).unwrap_err().message.contains("is deleting"));
    });
}

#[test]
fn the_newest_contract_selects_the_api_version() {
    for (labels, expected) in [
        (json!({"cluster.x-k8s.io/v1beta1": "v1beta1_v1beta2"}), Some("v1beta2")),
        (json!({"cluster.x-k8s.io/v1beta1": "v1alpha1", "cluster.x-k8s.io/v1beta2": "v1"}), Some("v1")),
        (json!({"cluster.x-k8s.io/v1beta2": ""}), None),
    ] {
        assert_eq!(contract_version(&from_value(labels).unwrap()), expected);
    }
}

//! The machine type, image and volume of a Shoot's worker pools. The manifests and commands come from the guide.

use serde_json::{Value, json};

use super::parse_yaml;
use super::templates::{GUIDE, manifest, start_platform, start_seed};
use crate::harness::Kubectl;

/// The end of the name that release 0.4 gives to its copy of the guide's machine template.
const RELEASED_HASH: &str = "41894d5992e2044a";
const SHOOT: &str = "shoot web -n garden-blog";
const COPIES: &str = "get examplemachinetemplates -n shoot--blog--web -o name";

struct Garden {
    admin: Kubectl,
    seed: Kubectl,
}

#[test]
#[ignore = "soak(node): needs Cluster API and a kubelet"]
fn a_private_machine_type_replaces_the_machines_of_one_pool() {
    let Some(platform) = start_platform() else { return };
    let (_cluster_api, seed) = start_seed(&platform);
    let garden = Garden { admin: platform.admin(), seed };
    let admin = &garden.admin;
    admin.run("create rolebinding ada --clusterrole=edit --user=ada -n garden-blog");
    admin.wait_until("apply --as ada --namespace= -f -", &manifest("kind: Shoot"), |_| true);

    // A Seed without fields renders what release 0.4 rendered.
    garden.wait_for_state("NoPlaceholder");
    assert!(platform.allot("explain shoot web -n garden-blog").contains("does not apply machine.type"));
    let copies = garden.seed.run(COPIES);
    assert!(copies.lines().count() == 1 && copies.ends_with(RELEASED_HASH), "{copies}");
    let first = garden.machines();

    // The template already has the pools' values.
    let fields = parse_yaml(&manifest("machineFields")).remove(0);
    garden.patch_seed(&fields);
    garden.wait_for_state("AsExpected");
    assert_eq!(garden.machines(), first);

    admin.try_run("apply --as ada --namespace= -f -", &manifest("kind: PrivateCloudProfile")).expect("a valid profile");
    let change = parse_yaml(&manifest("type: large")).remove(0);
    admin.run(&format!("patch {SHOOT} --as ada --type=merge -p {change}"));
    let wait = format!("wait {SHOOT} --for=condition=MachineSettingsApplied --timeout=15m");
    assert!(GUIDE.contains(&format!("kubectl {wait}\n")), "the guide lacks {wait}");
    admin.run(&format!("{wait} --request-timeout=0"));
    let large = garden.machines();
    assert_eq!(large.len(), 2, "{large:?}");
    assert_eq!(large[0]["spec"]["instanceType"], "large");
    assert_eq!(large[0]["spec"]["rootVolume"], json!({"size": 50, "type": "fast"}));
    assert_eq!(large[1], first[1]);

    garden.check_refusals(&large);
    garden.check_pause(&fields, &large);
    garden.check_new_image(&fields, &large);
}

impl Garden {
    /// Checks that a value which cannot be applied replaces no machine, and keeps the Shoot ready.
    fn check_refusals(&self, machines: &[Value]) {
        self.resize_volume("4Gi");
        self.wait_for_state("ValueRejected");
        self.resize_volume("50Gi");
        self.wait_for_state("AsExpected");

        self.patch_seed(&source(&json!({"machineFields": {"instanceTyp": "${MACHINE_TYPE}"}})));
        self.wait_for_state("ValueRejected");
        self.patch_seed(&source(&json!({"machineFields": {"instanceTyp": null}})));
        self.wait_for_state("AsExpected");
        assert_eq!(self.machines(), machines);
        self.wait_for_copies(2);
    }

    /// Checks that paused MachineDeployments keep their machines while the fields have no effect.
    fn check_pause(&self, fields: &Value, machines: &[Value]) {
        let pause = |is_paused: bool| {
            for name in self.seed.run("get machinedeployments -n shoot--blog--web -o name").lines() {
                let patch = json!({"spec": {"paused": is_paused}});
                self.seed.run(&format!("patch {name} -n shoot--blog--web --type=merge -p {patch}"));
            }
        };
        pause(true);
        self.patch_seed(&source(&json!({"machineFields": null, "images": null})));
        let templates = "get machinedeployments -A -o jsonpath={.items[*].spec.template.spec.infrastructureRef.name}";
        self.seed.wait_until(templates, "", |names| names.split(' ').all(|name| name.ends_with(RELEASED_HASH)));
        self.patch_seed(fields);
        self.wait_for_state("AsExpected");
        pause(false);
        assert_eq!(self.machines(), machines);
    }

    /// Checks that the maintenance replaces the machines of both pools, once the Seed has the new image.
    fn check_new_image(&self, fields: &Value, machines: &[Value]) {
        let image = json!({"name": "linux", "versions": [{"version": "1.0"}, {"version": "1.1"}]});
        let profile = json!({"spec": {"automaticImageUpdates": true, "machineImages": [image]}});
        self.admin.run(&format!("patch cloudprofile sandbox --type=merge -p {profile}"));
        self.admin.run(&format!("annotate {SHOOT} --as ada gardener.cloud/operation=maintain"));
        self.wait_for_state("ImageNotListed");
        assert_eq!(self.machines(), machines);

        let mut images = fields["spec"]["machines"]["source"]["clusterAPI"]["images"].clone();
        let image = json!({"name": "linux", "version": "1.1", "id": "node-v1.34.3-r2"});
        images.as_array_mut().expect("a list").push(image);
        self.patch_seed(&source(&json!({"images": images})));
        self.wait_for_state("AsExpected");
        let updated = self.machines();
        assert_eq!(updated.len(), 2, "{updated:?}");
        assert!(updated.iter().all(|machine| machine["spec"]["image"] == "node-v1.34.3-r2"), "{updated:?}");
        self.wait_for_copies(2);
    }

    fn patch_seed(&self, patch: &Value) {
        self.admin.run(&format!("patch seed vault --type=merge -p {patch}"));
    }

    fn resize_volume(&self, size: &str) {
        let patch = json!([{"op": "replace", "path": "/spec/provider/workers/0/volume/size", "value": size}]);
        self.admin.run(&format!("patch {SHOOT} --as ada --type=json -p {patch}"));
    }

    /// Waits until the Shoot has succeeded with ready nodes, and `MachineSettingsApplied` has this reason.
    #[track_caller]
    fn wait_for_state(&self, reason: &str) {
        let reason_of = |kind: &str| format!(r#"{{.status.conditions[?(@.type=="{kind}")].reason}}"#);
        let reasons = ["EveryNodeReady", "MachineSettingsApplied"].map(reason_of).join(",");
        let state = format!("get {SHOOT} -o jsonpath={{.status.lastOperation.state}},{reasons}");
        self.admin.wait_for(&state, &format!("Succeeded,AsExpected,{reason}"));
    }

    #[track_caller]
    fn wait_for_copies(&self, count: usize) {
        self.seed.wait_until(COPIES, "", |names| names.lines().count() == count);
    }

    /// Returns the name and the spec of each machine. A name starts with that of its pool, so the pools are in order.
    fn machines(&self) -> Vec<Value> {
        let list: Value = serde_json::from_str(&self.seed.run("get examplemachines -A -o json")).expect("JSON");
        let items = list["items"].as_array().expect("a list");
        items.iter().map(|item| json!({"name": item["metadata"]["name"], "spec": item["spec"]})).collect()
    }
}

fn source(cluster_api: &Value) -> Value {
    json!({"spec": {"machines": {"source": {"clusterAPI": cluster_api}}}})
}

//! Requests and Shoots whose Cluster API objects the platform creates. The manifests and commands come from the guide.

use std::fs;
use std::sync::mpsc::Sender;

use serde_json::{Value, json};

use super::{FLAGS, parse_yaml, start_cluster_api};
use crate::harness::{Kubectl, Process, output};
use crate::workers::fixture::{ADDRESS, BUSYBOX, PlatformWithNodes, VERSION, is_external};

pub(super) const GUIDE: &str = include_str!("../../../../../../docs/tasks/use-cluster-api-machines.md");
const LANDSCAPE: &str = include_str!("../../../../../../examples/gardener/landscape.yaml");
const SHOOT: &str = include_str!("../../../../../../examples/gardener/shoot.yaml");
const INSTANCES: &str =
    "get clusters.cluster.x-k8s.io,machinedeployments,machines,exampleclusters,examplemachines,capn -A -o name";
const TEMPLATES: &str = "get examplemachinetemplates,kubeadmconfigtemplates -A -o jsonpath={.items[*].metadata.name}";
const KUBELETS: &str = "get nodes -o jsonpath={..kubeletVersion}";

#[test]
#[ignore = "soak(node): needs Cluster API and a kubelet"]
fn request_gets_upgrades_and_deletes_its_machines() {
    let Some(platform) = start_platform() else { return };
    let admin = platform.admin();
    let _cluster_api = start_cluster_api(&platform, &platform.kubeconfig());
    if is_external() {
        admin.run("apply --namespace= -f deploy/cluster-api/rbac.yaml");
    }
    platform.apply(&manifest("kind: ProviderConfig"));
    let allot = tenant_of(&platform);
    allot("create cluster web --trait allotment.dev/cloud-machines --version 1.33 --write-kubeconfig web.kubeconfig");
    let cluster = Kubectl::with_file(platform.home.join("web.kubeconfig"));
    let is_missing = |status: &str| status.contains("ExampleMachineTemplate templates/small does not exist");
    admin.wait_until("get clusterrequest web -o jsonpath={.status}", "", is_missing);

    create_templates(&admin);
    cluster.wait_for(KUBELETS, "v1.33.4");
    cluster.run(&format!("run hello --image={BUSYBOX} --restart=Never -- echo hello"));
    cluster.wait_for("logs hello", "hello");
    // A running Pod without a controller would block the upgrade.
    cluster.wait_for("get pod hello -o jsonpath={.status.phase}", "Succeeded");
    cluster.wait_for("get endpointslice kubernetes -o jsonpath={..addresses[*]}", ADDRESS);
    assert_eq!(cluster.run(r"get nodes -o jsonpath={..labels.example\.com/size}"), "small");

    allot("upgrade cluster web --version 1.34");
    cluster.wait_for(KUBELETS, &format!("v{VERSION}"));
    allot("delete cluster web --now");
    admin.wait_for("get clusters.cluster.openmcp.cloud -A -o name", "");
    assert_eq!(admin.run(INSTANCES), "");
    admin.wait_for(TEMPLATES, "small worker");

    // Without the provider's finalizer, the owner references alone must remove the machines.
    platform.allot("create cluster lost --trait allotment.dev/cloud-machines --write-kubeconfig -");
    admin.wait_for("get nodepools -A -o jsonpath={..readyReplicas}", "1");
    let annotation = "cluster.openmcp.cloud/force-delete=true";
    admin.run(&format!("annotate clusters.cluster.openmcp.cloud --all {annotation}"));
    platform.allot("delete cluster lost --now");
    admin.wait_for(INSTANCES, "");
    admin.wait_for(TEMPLATES, "small worker");
}

#[test]
#[ignore = "soak(node): needs Cluster API and a kubelet"]
fn shoot_gets_and_deletes_its_machines() {
    let Some(platform) = start_platform() else { return };
    let admin = platform.admin();
    let (_cluster_api, seed) = start_seed(&platform);

    let mut shoot = parse_yaml(&SHOOT.replace("1.35.4", VERSION)).remove(0);
    let machine = json!({"type": "small", "image": {"name": "linux", "version": "1.0"}});
    shoot["spec"]["provider"]["workers"] = json!([{"name": "a", "minimum": 1, "maximum": 1, "machine": machine}]);
    admin.wait_until("apply --namespace= -f -", &shoot.to_string(), |_| true);
    let state = "get shoots -n garden-blog -o jsonpath={..lastOperation.state},{..status.workers}";
    admin.wait_for(state, "Succeeded,Managed");
    assert_eq!(seed.run("get examplemachines -A -o jsonpath={..spec.image}"), format!("node-v{VERSION}"));

    // The Cluster outlives the last pool, because it would take the control plane with it.
    admin.run(r#"patch shoot web -n garden-blog --type=merge -p {"spec":{"provider":{"workers":null}}}"#);
    admin.wait_for(state, "Succeeded,NotManaged");
    assert_eq!(seed.run("get examplemachines -A -o name"), "");
    admin.try_run("apply --namespace= -f -", &shoot.to_string()).expect("a valid Shoot");
    admin.wait_for(state, "Succeeded,Managed");

    admin.run("annotate shoot web -n garden-blog confirmation.gardener.cloud/deletion=true");
    admin.run("delete shoot web -n garden-blog --wait=false");
    admin.wait_for("get shoots -n garden-blog -o name", "");
    assert_eq!(seed.run(INSTANCES), "");
    seed.wait_for(TEMPLATES, "small worker");
}

/// Starts a platform that has the guide's DNS name. Each machine gets a copy of the sandbox's own `/etc`.
pub(super) fn start_platform() -> Option<PlatformWithNodes> {
    let platform = PlatformWithNodes::start_with(FLAGS)?;
    let hosts = fs::read_to_string("/etc/hosts").unwrap_or_default();
    fs::write("/etc/hosts", format!("{hosts}\n{ADDRESS} platform.example.com\n")).expect("the sandbox's hosts");
    Some(platform)
}

/// Creates the example landscape, and gives its Seed the guide's source. Returns Cluster API and the Seed's cluster.
pub(super) fn start_seed(platform: &PlatformWithNodes) -> ((Sender<()>, [Process; 2]), Kubectl) {
    let admin = platform.admin();
    admin.try_run("apply --namespace= -f -", &LANDSCAPE.replace("1.35.4", VERSION)).expect("a valid landscape");
    let kubeconfig = platform.home.join("seed");
    fs::write(&kubeconfig, seed_kubeconfig(&admin)).expect("a file");
    let cluster_api = start_cluster_api(platform, &kubeconfig);
    let seed = Kubectl::with_file(kubeconfig);
    create_templates(&seed);
    admin.run(&format!("patch seed vault --type=merge -p {}", parse_yaml(&manifest("controlPlaneRuntime"))[0]));
    admin.wait_for("get seed vault -o jsonpath={.status.controlPlaneRuntime}", "process");
    (cluster_api, seed)
}

/// Returns the guide's first YAML block that contains `text`.
pub(super) fn manifest(text: &str) -> String {
    let mut blocks = GUIDE.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let block = blocks.find(|block| block.contains(text)).expect(text);
    let indent = block.len() - block.trim_start().len();
    block.lines().map(|line| line.get(indent..).unwrap_or_default()).collect::<Vec<_>>().join("\n")
}

/// The webhooks reject the bootstrap template until their controller listens.
fn create_templates(admin: &Kubectl) {
    admin.wait_until("apply --namespace= -f -", &manifest("kind: Namespace"), |_| true);
}

/// Returns a function that runs one of the guide's commands as a user who can only edit the namespace `default`.
fn tenant_of(platform: &PlatformWithNodes) -> impl Fn(&str) {
    let (admin, kubeconfig) = (platform.admin(), platform.home.join("tenant"));
    admin.run("create serviceaccount tenant");
    admin.run("create rolebinding tenant --clusterrole=edit --serviceaccount=default:tenant");
    let mut config: Value = serde_json::from_str(&admin.run("config view --raw --minify -o json")).expect("JSON");
    config["users"][0]["user"] = json!({"token": admin.run("create token tenant")});
    fs::write(&kubeconfig, config.to_string()).expect("a file");
    Kubectl::with_file(kubeconfig.clone()).wait_for("auth can-i create clusterrequests.cluster.openmcp.cloud", "yes");
    move |arguments| {
        assert!(GUIDE.contains(&format!("allot {arguments}\n")), "the guide lacks {arguments}");
        let mut command = platform.command();
        let in_home = arguments.replace("web.kubeconfig", &platform.home.join("web.kubeconfig").to_string_lossy());
        command.env("KUBECONFIG", &kubeconfig).args(in_home.split(' '));
        output(&mut command, "").expect(arguments);
    }
}

fn seed_kubeconfig(admin: &Kubectl) -> String {
    let rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
    let request = json!({"apiVersion": "cluster.openmcp.cloud/v1", "kind": "AccessRequest", "metadata": {"name": "seed"},
        "spec": {"clusterRef": {"name": "vault"}, "permissions": [{"rules": rules}]}});
    admin.try_run("apply -n allot-clusters -f -", &request.to_string()).expect("a valid request");
    let name = "get accessrequest seed -n allot-clusters -o jsonpath={..secretRef.name}";
    admin.wait_until(name, "", |name| !name.is_empty());
    admin.run(&format!(
        "get secret {} -n allot-clusters -o go-template={{{{.data.kubeconfig|base64decode}}}}",
        admin.run(name)
    ))
}

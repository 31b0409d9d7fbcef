//! The first cluster that asks gets any host name.

use crate::harness::output;
use crate::helm;
use crate::workers::user::{Laptop, ORDINARY_USER, commands_of};

const PAGE: &str = "docs/tasks/use-your-own-machine.md";
const NAMES: [&str; 2] = ["chart-example.local", "localhost"];

/// Installs the chart from `helm create`, with the image of this sandbox.
pub(super) fn works(laptop: &Laptop) {
    let chart = laptop.dir.join("names");
    output(helm::command().arg("create").arg(&chart), "").expect("helm creates a chart");
    let values =
        "ingress.enabled=true,image.repository=busybox,image.tag=1.37.0,livenessProbe=null,readinessProbe=null";
    let rendered = output(helm::command().args(["template", "names", "--skip-tests", "--set", values]).arg(&chart), "");
    // The image has no web server as its entry point.
    let server = "[sh, -c, 'echo Hello from the chart > /index.html; exec httpd -f -h /']";
    let manifest = rendered
        .expect("helm renders the chart")
        .replace("imagePullPolicy: IfNotPresent", &format!("command: {server}"))
        .replace("serviceAccountName: names", "terminationGracePeriodSeconds: 1");
    std::fs::write(laptop.dir.join("names.yaml"), manifest).expect("a file");

    let applied =
        laptop.run("kubectl apply -f names.yaml; kubectl create ingress names-root --rule 'localhost/*=names:80'");
    assert!(!applied.contains("Warning"), "{applied}");
    for name in NAMES {
        laptop.wait_for(&visit(name), "Hello from the chart");
        laptop.wait_for("allot explain cluster dev", &format!("http://{name}:7080"));
    }
    laptop.fails("kubectl label nodes --all color=red", &["--nodes 1"]);
}

pub(super) fn is_withdrawn(laptop: &Laptop) {
    for name in NAMES {
        laptop.wait_for(&visit(name), "404");
    }
    laptop.wait_for("kubectl get events --field-selector involvedObject.name=names", "the host serves tenants");
    // The quota has stopped no Pod.
    assert_eq!(laptop.run("kubectl exec deployment/names -- cat /index.html"), "Hello from the chart");
}

fn visit(name: &str) -> String {
    format!("curl --silent --max-time 5 --header 'Host: {name}' http://127.0.0.1:7080")
}

fn follow_page(laptop: &Laptop, text: &str) -> String {
    laptop.run(&commands_of(PAGE, text).join("\n"))
}

#[test]
#[ignore = "soak(node): needs a sandbox with NODE_ADD_ONS=laptop"]
fn owner_has_any_host_name_until_a_colleague_gets_access() {
    let Some(mut laptop) = Laptop::new(ORDINARY_USER, "laptop") else { return };
    let [create, export, list] = &commands_of(PAGE, "--pods")[..] else { panic!("{PAGE} has other commands") };
    laptop.run(&format!("{create} --yes"));
    laptop.prelude.clone_from(export);
    laptop.wait_for(list, "OwnerOnly");
    works(&laptop);
    assert!(follow_page(&laptop, "kubectl create ingress").contains("Visits"));
    laptop.fails("kubectl debug $(kubectl get nodes -o name) --image busybox:1.37.0", &["--nodes 1"]);

    let second = laptop.run(
        "allot create cluster blog --pods
        kubectl --kubeconfig ~/.kube/allot/blog.kubeconfig create ingress app --rule 'app.localhost/*=web:80'",
    );
    assert!(second.contains("cluster default/dev holds it"), "{second}");
    laptop.run("allot delete cluster blog --now");

    // The command writes its file to the current directory.
    laptop.prelude = format!("{export}; cd");
    let shared = follow_page(&laptop, "--with alice --keep");
    assert!(shared.contains("any host name: app.localhost, chart-example.local, localhost"), "{shared}");
    is_withdrawn(&laptop);
    laptop.fails("allot create host local --owner-only --yes", &["AccessRequest default/dev.alice"]);
    follow_page(&laptop, "--keep host-names");
    laptop.wait_for(&visit("app.localhost"), "Visits");
    assert!(follow_page(&laptop, "--revoke").contains("with every freedom"));
}

//! The samples of the project group proposal (GEP-27) and Gardener's example manifests are accepted.

use allotment_machinery::yaml;
use allotment_skip::shared_data;
use serde_json::{Value, json};

use crate::garden::Garden;
use crate::garden::Verb::Create;

const GROUP: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: ProjectGroup
metadata:
  name: group1
spec:
  namespace: gardenprojectgroup-group1
  owner:
  members:
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: john.doe@example.com
    role: owner
  - apiGroup: rbac.authorization.k8s.io
    kind: User
    name: alice.doe@example.com
    role: admin
  projects:
  - Project1
  - Project2
";
const BINDING: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: SeedBinding
metadata:
  name: privateseed-provider-1
  namespace: garden-project1
taintSeed: false
seedSelector:
  matchLabels:
    foo: bar
";

pub(super) async fn check(garden: &Garden) {
    proposal_samples(garden).await;
    gardener_examples(garden).await;
}

async fn proposal_samples(garden: &Garden) {
    let (mut group, binding) = (parse(GROUP), parse(BINDING));
    garden.add_project("project1", "author").await;
    garden.add_project("project2", "author").await;
    garden.operator.cannot(Create, &group, &["spec.projects[0]", "lowercase"]).await;
    group["spec"]["projects"] = json!(["project1", "project2"]);
    garden.operator.can(Create, &group).await;
    let owner = group["spec"]["members"][0]["name"].as_str().expect("a member");
    let stored = garden.user(owner).await.wait_for(&group, |it| it["status"]["projects"][1]["state"] == "Ready").await;
    assert_eq!(stored["spec"]["owner"]["name"], owner);
    garden.user("author").await.can(Create, &binding).await;
}

async fn gardener_examples(garden: &Garden) {
    for file in ["05-project-dev", "50-seed", "31-scheduler-region-configmap"] {
        let Some(path) = shared_data::find(&format!("gardener/{file}.yaml")) else { return };
        let text = std::fs::read_to_string(path).expect("the file is readable");
        let object = parse(&text.replace("<provider-name>", "aws"));
        let stored = garden.admin.can(Create, &object).await;
        for (field, value) in object["spec"].as_object().into_iter().flatten() {
            assert_eq!(stored["spec"][field], *value, "{file}");
        }
    }
}

fn parse(text: &str) -> Value {
    let document = yaml::parse_stream(text).expect("YAML").into_iter().find(|document| !document.value.is_null());
    serde_json::from_slice(&document.expect("a document").value.to_vec()).expect("JSON")
}

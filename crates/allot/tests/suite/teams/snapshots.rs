//! A member's permissions on the snapshots of their teammates.

use allotment_api::requests::{ClusterRequest, ClusterSnapshot};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::Fixture;
use crate::harness::{client, code, create, eventually, kube_apiserver_in_soak};

const NOT_FOR_CREATORS: &str = "only the snapshots that were taken with --for-creators";

#[tokio::test(flavor = "multi_thread")]
async fn creator_copies_only_the_snapshots_for_creators() {
    let fixture = Fixture::new().await;
    fixture.operate("create team bank", "Created");
    let jane = fixture.member("jane", "--team shop");
    let job = fixture.member("job", "--team shop --role creator");
    let stranger = fixture.member("stranger", "--team bank --role creator");
    let base = Api::<Secret>::default_namespaced(jane.cluster("base").await);
    create(&base, json!({"metadata": {"name": "test-data"}})).await;
    jane.can("create snapshot golden --cluster base --for-creators", "the role creator can copy");
    jane.can("create snapshot private --cluster base", "Created");

    let preview = Api::<Secret>::default_namespaced(job.cluster("preview --from golden").await);
    eventually(async || preview.get("test-data").await).await;
    job.cannot("create cluster loot --from private", NOT_FOR_CREATORS);
    job.cannot("export snapshot private loot.snapshot", "needs the verb use");
    stranger.cannot("create cluster loot --from garden-shop/golden", "needs the verb use");

    let as_job = client(&job.kubeconfig()).await;
    let snapshots = Api::<ClusterSnapshot>::namespaced(as_job.clone(), "garden-shop");
    let open = Patch::Merge(json!({"metadata": {"annotations": {ClusterSnapshot::FOR_CREATORS: "true"}}}));
    assert_eq!(code(snapshots.patch("private", &PatchParams::default(), &open).await), 403);

    jane.can("export snapshot golden ../job/golden.snapshot", "Wrote");
    for line in [
        "create snapshot mine --cluster preview",
        "create snapshot mine --from-file golden.snapshot",
        "create snapshot golden --cluster preview --replace --yes",
        "delete snapshot golden --yes",
    ] {
        job.cannot(line, "cannot take, replace or delete snapshots; ask an admin of the team");
    }

    // This request waits, because no cluster has its version, while the snapshot gets another cluster's Secrets.
    let requests = Api::<ClusterRequest>::namespaced(as_job, "garden-shop");
    let spec = json!({"purposes": ["mcp"], "snapshotRef": {"name": "golden"}, "kubernetes": {"version": "1.20"}});
    create(&requests, json!({"metadata": {"name": "waiting"}, "spec": spec})).await;
    jane.can("create snapshot golden --cluster base --replace", "the role creator can copy");
    jane.can("create cluster production", "Created");
    jane.can("create snapshot golden --cluster production --replace", "can no longer copy it");
    job.cannot("create cluster loot --from golden", NOT_FOR_CREATORS);

    let edit = json!({"metadata": {"annotations": {ClusterSnapshot::COPIES_AS_CREATOR: null}},
        "spec": {"kubernetes": null}});
    let edited = requests.patch("waiting", &PatchParams::default(), &Patch::Merge(edit)).await.expect("a write");
    assert!(edited.annotations().contains_key(ClusterSnapshot::COPIES_AS_CREATOR));
    job.sees("explain cluster waiting", NOT_FOR_CREATORS).await;

    // The copy that exists stays the job's.
    job.can("create cluster preview --from golden", "already exists");

    // The job's next run also finds a copy that an admin has undeleted.
    job.can("delete cluster preview", "gives it back");
    jane.can("undelete cluster preview", "Undeleted");
    job.can("create cluster preview --from golden", "Cluster preview already exists");
    job.cannot("create cluster preview --from private", "different spec.snapshotRef;");
    job.cannot("extend cluster preview --lifetime 7d", r#"--type merge -p '{"spec":{"lifetime":"168h"#);
    job.can("delete cluster preview --now", "Released cluster preview. The platform is deleting it");
}

#[tokio::test(flavor = "multi_thread")]
async fn script_neither_replaces_nor_deletes_the_snapshot_of_a_teammate() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    let ci = fixture.member("ci", "--team shop");
    jane.can("create cluster base", "Created");
    jane.can("create snapshot golden --cluster base", "Created");
    let snapshots = Api::<ClusterSnapshot>::namespaced(client(&ci.kubeconfig()).await, "garden-shop");

    let replace = "create snapshot golden --cluster base --replace";
    ci.cannot(replace, "invited:shop:jane has created snapshot golden; to replace it with its data, pass --yes");
    ci.cannot("delete snapshot golden", "invited:shop:jane has created snapshot golden; to delete it");
    assert_eq!(snapshots.get("golden").await.expect("the snapshot").spec.serial, None);

    // The content is then the job's, so its next run needs no flag.
    ci.can(&format!("{replace} --yes"), "Created");
    ci.can(replace, "Created");
    jane.can("explain snapshot golden", "Creator:  invited:shop:ci");
    jane.cannot("delete snapshot golden", "invited:shop:ci has created snapshot golden");
    jane.can("delete snapshot golden --yes", "Deleted snapshot golden");
}

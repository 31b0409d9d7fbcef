//! Tests of the guard against CRD downgrades that need no earlier binary.

use allotment_api::controlplanes;
use allotment_fields::Fields as _;
use allotment_machinery::version::Version;
use allotment_testutil::polling::eventually;
use serde_json::{Value, json};

use crate::LAST_RELEASE;
use crate::fixture::{ALLOT, Fixture, RECORDINGS};
use crate::objects::{CRDS, INSTALLED_BY, SPEC_SCHEMA, add_later_field, get, patch, text};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The lists in specs that the controllers of 0.3 write as a whole, without the fields that they do not know.
const REPLACED_LISTS: [&str; 4] = ["Cluster.tenants.", "Cluster.ceilings.", "Project.tolerations.", "Seed.taints."];
/// The fields that 0.3 drops, but that this build's controllers write again, in the form `KIND.FIELD`.
/// The agent writes a Shoot's NodePools from the Seed's `spec.machines`. A host writes its own from its freedoms.
const REBUILT_FIELDS: [&str; 13] = [
    "NodePool.addOns.enabled",
    "NodePool.machine",
    "NodePool.network.ingressPort",
    "NodePool.network.listenAddress",
    "NodePool.network.registryPort",
    "NodePool.source.clusterAPI.clusterTemplate",
    "NodePool.source.clusterAPI.images",
    "NodePool.source.clusterAPI.machineFields",
    "NodePool.source.clusterAPI.templateNamespace",
    "NodePool.source.local.machineFirewall",
    "NodePool.source.local.mounts",
    "NodePool.source.local.publishNodePorts",
    "NodePool.source.local.reachMachine",
];

/// The guard compares versions, so a release replaces the CRDs of a build whose version is not above its own.
#[test]
fn workspace_version_is_above_every_recorded_release() {
    let entries = std::fs::read_dir(RECORDINGS).expect("the recordings").map(|entry| entry.expect("an entry"));
    let newest = entries.filter_map(|entry| Version::parse_short(entry.file_name().to_str()?).ok()).max();
    assert_eq!(newest, Version::parse_short(LAST_RELEASE).ok(), "update LAST_RELEASE");
    assert!(VERSION.parse().ok() > newest, "raise the version {VERSION} in Cargo.toml above {LAST_RELEASE}");
}

#[tokio::test]
async fn newer_crds_stay_on_the_platform_and_on_its_seeds() {
    const NAME: &str = "nestedcontrolplanes.controlplane.cluster.x-k8s.io";
    let (fixture, path) = (Fixture::new(LAST_RELEASE).start("--data-dir data").await, format!("{CRDS}/{NAME}"));
    let mut expected = Vec::new();
    for (cluster, annotation) in [("admin", INSTALLED_BY), ("vault", "agent.allotment.dev/installed-by")] {
        let client = fixture.client(cluster).await;
        eventually(async || {
            let version = &get(&client, &path).await["metadata"]["annotations"][annotation];
            if version == VERSION { Ok(()) } else { Err(format!("the CRD in {cluster} has the version {version}")) }
        })
        .await;
        let newer = json!({"metadata": {"annotations": {annotation: "999.0.0"}}});
        assert_eq!(patch(&client, &path, &newer).await, Ok(()));
        expected.push((cluster, add_later_field(&client, NAME).await));
    }

    let fixture = fixture.switch_to(ALLOT).await.start("--data-dir data").await;
    // A new Shoot becomes ready only after the agent has checked the Seed's CRDs.
    fixture.assert_runs("create cluster new -n garden-ledger --trait infrastructure/vendor/sandbox");
    for (cluster, versions) in expected {
        let crd = get(&fixture.client(cluster).await, &path).await;
        assert!(crd["spec"]["versions"] == versions, "the CRD in {cluster} was replaced");
    }
}

/// Release 0.3 has no guard for the control plane CRDs on Seeds, and no guard protects [`REPLACED_LISTS`].
#[test]
fn no_new_field_is_where_0_3_would_drop_it() {
    let routes = Fixture::new("v0.3").json_lines("routes.jsonl");
    let route = routes.iter().find(|route| route["kubeconfig"] == "admin" && route["path"] == CRDS).expect("the CRDs");
    let current = json!(allotment_api::crds());
    let mut recorded = Vec::new();
    for crd in current.list("") {
        let mut old = route.list("body.items").iter();
        let Some(old) = old.find(|old| old["metadata"]["name"] == crd["metadata"]["name"]) else { continue };
        let (kind, is_on_seeds) =
            (text(&crd["spec"]["names"]["kind"]), crd["spec"]["group"] == controlplanes::names::GROUP);
        recorded.extend(spec_fields(kind, old));
        for field in spec_fields(kind, crd).iter().filter(|field| !recorded.contains(field)) {
            let is_dropped = is_on_seeds || REPLACED_LISTS.iter().any(|list| field.starts_with(list));
            assert!(
                !is_dropped || REBUILT_FIELDS.iter().any(|rebuilt| field.starts_with(rebuilt)),
                "a downgrade to 0.3 drops {field}; move it, or let a controller rebuild it and add it to REBUILT_FIELDS"
            );
        }
    }
    for list in REPLACED_LISTS {
        assert!(recorded.iter().any(|field| field.starts_with(list)), "0.3 has no field {list}");
    }
}

fn spec_fields(kind: &str, crd: &Value) -> Vec<String> {
    let schemas = crd.list("spec.versions").iter().filter_map(|version| version.pointer(SPEC_SCHEMA));
    schemas.flat_map(|schema| fields(kind, schema)).collect()
}

/// Returns `path`, and the paths of all fields below it.
fn fields(path: &str, schema: &Value) -> Vec<String> {
    if let Some(element) = schema.get("items").or(schema.get("additionalProperties")) {
        return fields(path, element);
    }
    let properties = schema["properties"].as_object().into_iter().flatten();
    properties.flat_map(|(name, field)| fields(&format!("{path}.{name}"), field)).chain([path.to_owned()]).collect()
}

//! Takes copies of the example manifests through every verb, while watches follow them.

use allotment_machinery::yaml;
use anyhow::{Context as _, Result};
use futures::future::{try_join, try_join_all};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use super::connection::{Connection, JSON, Protocol};
use crate::caller::Caller;

const WEB: &str = include_str!("../../../../examples/application/web.yaml");
const DATABASE: &str = include_str!("../../../../examples/application/database.yaml");
const WIDGET_CRD: &str = include_str!("../../../../examples/controller/crd.yaml");
const WIDGET: &str = include_str!("../../../../examples/controller/widget.yaml");

/// The copies of a manifest that are written concurrently.
const COPIES: usize = 16;
/// A create, an update, a patch, an apply and a delete.
const EVENTS_PER_COPY: usize = 5;
const READS_PER_COPY: usize = 3;
const WATCHES: usize = 3;

/// The manifests that one identity deploys in its namespace.
pub(super) struct Application {
    caller: Caller,
    manifests: Vec<Value>,
}

impl Application {
    pub(super) fn new(caller: Caller) -> Result<Application> {
        let mut manifests = parse(WEB)?;
        manifests.extend(parse(DATABASE)?);
        manifests.push(json!({"apiVersion": "v1", "kind": "Secret", "stringData": {"user": "web"}}));
        Ok(Application { caller, manifests })
    }

    /// Installs a CRD, and adds an object of its kind.
    pub(super) async fn with_custom_resource(mut self) -> Result<Application> {
        let crd = parse(WIDGET_CRD)?.remove(0);
        self.caller.expect("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", Some(&crd)).await?;
        let widget = parse(WIDGET)?.remove(0);
        self.caller.wait_for(&self.collection_of(&widget)?, |status, _| status == 200).await?;
        self.manifests.push(widget);
        Ok(self)
    }

    pub(super) async fn deploy_and_delete(&self, protocol: Protocol) -> Result<()> {
        let connection = Connection::open(&self.caller, protocol).await?;
        for manifest in &self.manifests {
            let collection = self.collection_of(manifest)?;
            let list: Value = serde_json::from_slice(&connection.get(&collection).await?)?;
            let version = list["metadata"]["resourceVersion"].as_str().context("the list has no resourceVersion")?;
            let path = format!("{collection}?watch=true&resourceVersion={version}");
            let watches = (0..WATCHES).map(|_| self.watch(protocol, &path));
            try_join(try_join_all(watches), use_copies(&connection, &collection, manifest)).await?;
        }
        Ok(())
    }

    /// Receives the events of all copies.
    async fn watch(&self, protocol: Protocol, path: &str) -> Result<()> {
        let connection = Connection::open(&self.caller, protocol).await?;
        let mut body = connection.start("GET", path, JSON, Vec::new()).await?;
        let mut events = 0;
        while events < COPIES * EVENTS_PER_COPY {
            let frame = body.frame().await.with_context(|| format!("{path} ended after {events} events"))??;
            if let Some(data) = frame.data_ref() {
                events += data.iter().filter(|byte| **byte == b'\n').count();
            }
        }
        Ok(())
    }

    fn collection_of(&self, manifest: &Value) -> Result<String> {
        let api_version = manifest["apiVersion"].as_str().context("a manifest has no apiVersion")?;
        let root = if api_version == "v1" { "api" } else { "apis" };
        let plural = match manifest["kind"].as_str().context("a manifest has no kind")? {
            "Ingress" => "ingresses".to_owned(),
            "NetworkPolicy" => "networkpolicies".to_owned(),
            kind => format!("{}s", kind.to_lowercase()),
        };
        Ok(format!("/{root}/{api_version}/namespaces/{}/{plural}", self.caller.namespace))
    }
}

async fn use_copies(connection: &Connection, collection: &str, manifest: &Value) -> Result<()> {
    let names: Vec<String> = (0..COPIES).map(|index| format!("copy-{index}")).collect();
    try_join_all(names.iter().map(|name| create_and_change(connection, collection, manifest, name))).await?;
    connection.get(&format!("{collection}?limit=500")).await?;
    connection.get(&format!("{collection}?labelSelector=release%3Dstable")).await?;
    connection.get(collection).await?;

    let paths: Vec<String> = names.iter().map(|name| format!("{collection}/{name}")).collect();
    try_join_all(paths.iter().map(|path| connection.send("DELETE", path, JSON, Vec::new()))).await?;
    Ok(())
}

async fn create_and_change(connection: &Connection, collection: &str, manifest: &Value, name: &str) -> Result<()> {
    let path = format!("{collection}/{name}");
    let mut copy = manifest.clone();
    copy["metadata"] = json!({"name": name});
    if manifest["kind"] == "Secret" {
        connection.send("POST", collection, "application/vnd.kubernetes.protobuf", protobuf_secret(name)).await?;
    } else {
        connection.send("POST", collection, JSON, serde_json::to_vec(&copy)?).await?;
    }

    let mut stored: Value = serde_json::from_slice(&connection.get(&path).await?)?;
    stored["metadata"]["labels"] = json!({"tier": "test"});
    connection.send("PUT", &path, JSON, serde_json::to_vec(&stored)?).await?;

    // Custom resources have no strategic merge patch.
    let patch_type = if manifest["kind"] == "Widget" { "merge-patch" } else { "strategic-merge-patch" };
    let patch = json!({"metadata": {"annotations": {"example.com/owner": "shop"}}});
    connection.send("PATCH", &path, &format!("application/{patch_type}+json"), serde_json::to_vec(&patch)?).await?;

    copy["metadata"]["labels"] = json!({"release": "stable"});
    let apply = format!("{path}?fieldManager=deployer&force=true");
    connection.send("PATCH", &apply, "application/apply-patch+yaml", serde_json::to_vec(&copy)?).await?;

    for _ in 0..READS_PER_COPY {
        connection.get(&path).await?;
    }
    Ok(())
}

fn parse(text: &str) -> Result<Vec<Value>> {
    let mut manifests = Vec::new();
    for document in yaml::parse_stream(text)? {
        manifests.push(serde_json::from_slice(&document.value.to_vec())?);
    }
    Ok(manifests)
}

/// Encodes a Secret in the format that client-go sends.
fn protobuf_secret(name: &str) -> Vec<u8> {
    let type_meta = [field(1, b"v1"), field(2, b"Secret")].concat();
    let metadata = field(1, name.as_bytes());
    let entry = [field(1, b"password"), field(2, b"example")].concat();
    let secret = [field(1, &metadata), field(2, &entry)].concat();
    [b"k8s\0".to_vec(), field(1, &type_meta), field(2, &secret)].concat()
}

/// Encodes a length-delimited field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    assert!(content.len() < 128, "the length must fit a varint of one byte");
    let mut bytes = vec![(number << 3) | 2, content.len() as u8];
    bytes.extend_from_slice(content);
    bytes
}

//! Reads recorded, crafted and randomly damaged files.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::service::StreamBody;
use allotment_apiserver::shares::ShareLimits;
use allotment_core::quota::TenantLimits;
use allotment_core::snapshots::file::{self, ImportOptions, Manifest, Record};
use allotment_fields::Fields as _;
use allotment_store::chunks::{ChunkEncoder, StreamDecoder};
use allotment_store::{Memory, Tenant};
use allotment_testutil::rng::Rng;
use allotment_volumes::{Failure, Shares};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use super::export::{Content, encode};
use super::objects::{Destination, Objects, Rejection};
use super::reader::{FRAMING, Reader};
use crate::embedded::tests::replicas_on;
use crate::quotas::Quotas;
use crate::snapshots::StoredSnapshots;
use crate::{Landscape, client_of};

/// A file of format 1. Every later release must read it, so never change it.
const RECORDING: &[u8] = include_bytes!("data/snapshot-1");

struct Fixture {
    snapshots: StoredSnapshots,
    _landscape: Landscape,
}

/// The result of a test import.
#[derive(Debug)]
struct Imported {
    objects: Vec<Value>,
    archives: Vec<u8>,
    warnings: Vec<String>,
}

impl Fixture {
    async fn new() -> Self {
        let store = Memory::default();
        let landscape = Landscape::serve(replicas_on(store.clone())()).await.unwrap();
        let quotas = Quotas::new(Arc::default(), Arc::new(store), landscape.clusters().template());
        Fixture { snapshots: StoredSnapshots::new(landscape.server().clone(), Arc::new(quotas)), _landscape: landscape }
    }

    async fn import(&self, body: StreamBody, options: &ImportOptions) -> Result<Imported, Rejection> {
        let user = UserInfo { name: "jane".to_owned(), ..UserInfo::default() };
        let destination =
            Destination { snapshots: &self.snapshots, namespace: "team", id: "id", user: &user, version: "1.36.0" };
        let (mut reader, manifest) = Reader::open(body).await?;
        let received = destination.receive(&mut reader, &manifest, options).await?;
        let mut archives = Vec::new();
        for _ in manifest.volumes.iter().flatten() {
            while let Record::Data(part) = reader.next().await? {
                archives.extend(part);
            }
        }
        reader.finish().await?;
        let stored = received.kept.iter().map(|entry| received.filter.render(entry).unwrap());
        let objects = stored.map(|encoded| serde_json::from_slice(&encoded.bytes).unwrap()).collect();
        Ok(Imported { objects, archives, warnings: received.warnings() })
    }
}

/// Receives the objects of an upload that then waits for its volumes.
async fn receive<'a>(
    fixture: &'a Fixture,
    namespace: &'a str,
    user: &'a UserInfo,
    upload: StreamBody,
) -> Result<Objects<'a>, Rejection> {
    let destination = Destination { snapshots: &fixture.snapshots, namespace, id: "id", user, version: "1.36.0" };
    let (mut reader, manifest) = Reader::open(upload).await?;
    destination.receive(&mut reader, &manifest, &ImportOptions::default()).await
}

impl Imported {
    fn find(&self, name: &str) -> Option<&Value> {
        self.objects.iter().find(|object| object.text("metadata.name") == name)
    }
}

/// Returns a body that arrives in frames of this size.
fn body(file: &[u8], frame_bytes: usize) -> StreamBody {
    let frames: Vec<Bytes> = file.chunks(frame_bytes).map(Bytes::copy_from_slice).collect();
    stream::iter(frames).map(Ok).boxed()
}

fn recorded_payloads() -> Vec<Vec<u8>> {
    let mut decoder = StreamDecoder::new(FRAMING);
    let mut rest = RECORDING;
    std::iter::from_fn(|| decoder.next(&mut rest).unwrap()).collect()
}

/// Returns a file with a correct checksum.
fn seal(payloads: &[Vec<u8>]) -> Vec<u8> {
    seal_with(file::HEADER, payloads)
}

fn seal_with(header: &'static [u8], payloads: &[Vec<u8>]) -> Vec<u8> {
    let mut encoder = ChunkEncoder::new(header);
    let mut sealed: Vec<u8> = payloads.iter().flat_map(|payload| encoder.chunk(&[payload])).collect();
    sealed.extend(encoder.finish());
    sealed
}

/// Returns the recording with one more object. By default, that is `default/extra`.
fn with_object(resource: &str, mut object: Value) -> StreamBody {
    for (field, value) in [("name", "extra"), ("namespace", "default"), ("uid", "extra")] {
        if object.entry("metadata", field).is_none() {
            object.set_entry("metadata", field, value);
        }
    }
    with_records(vec![format!("O{resource}\n{object}")])
}

/// Returns the recording with these records of objects after its own.
fn with_records(records: Vec<String>) -> StreamBody {
    let mut payloads = recorded_payloads();
    let mut manifest: Value = serde_json::from_slice(&payloads[0][1..]).unwrap();
    let count = manifest.int("objects").unwrap();
    manifest.set("objects", count + records.len() as i64);
    payloads[0] = format!("M{manifest}").into_bytes();
    for (index, record) in records.into_iter().enumerate() {
        payloads.insert(1 + count as usize + index, record.into_bytes());
    }
    body(&seal(&payloads), 1000)
}

#[tokio::test(start_paused = true)]
async fn format_1_is_readable() {
    let imported = Fixture::new().await.import(body(RECORDING, 7), &ImportOptions::default()).await.unwrap();
    assert_eq!(imported.objects.len(), 6);
    let owner = &imported.find("database").unwrap().list("metadata.ownerReferences")[0];
    assert_eq!(owner.text("uid"), imported.find("shop").unwrap().text("metadata.uid"));
    assert_eq!(imported.find("seed").unwrap().int("status.succeeded"), Some(1));
    assert!(imported.archives.starts_with(b"volume/\0") && imported.archives.len() == 2560);
    assert_eq!(seal_with(b"allotment-snapshot 1\n", &recorded_payloads()), RECORDING);
}

#[tokio::test(start_paused = true)]
async fn invalid_object_fails_the_import_or_is_left_out() {
    let fixture = Fixture::new().await;
    let skipping = ImportOptions { skips_invalid: true, ..ImportOptions::default() };
    for (resource, object, expected) in [
        ("configmaps", json!({"data": {"hidden/key": ""}}), "hidden/key"),
        ("configmaps", json!({"metadata": {"name": "../extra"}}), "metadata.name"),
        ("configmaps", json!({"metadata": {"namespace": "other"}}), "lacks its namespace"),
        ("configmaps", json!({"metadata": {"uid": "a/b"}}), "metadata.uid"),
        ("configmaps", json!({"data": {"large": "x".repeat(1_600_000)}}), "exceeds the limit"),
        ("secrets", json!({"metadata": {"name": "database"}}), "same name or UID"),
        ("pods", json!({"spec": {"containers": []}}), "spec.containers"),
        ("widgets.example.com", json!({"metadata": {"name": "../extra"}}), "metadata.name"),
        ("gadgets.example.com", json!({}), "defines its kind"),
        ("tokenreviews.authentication.k8s.io", json!({}), "defines its kind"),
        ("markers", json!({}), "defines its kind"),
    ] {
        let rejection = fixture.import(with_object(resource, object.clone()), &ImportOptions::default()).await;
        let Rejection { error, public_cause } = rejection.unwrap_err();
        assert!(error.message.contains(expected) && !public_cause.contains(expected), "{error}\n{public_cause}");

        let imported = fixture.import(with_object(resource, object), &skipping).await.unwrap();
        assert!(imported.objects.len() == 6 && imported.warnings[0].contains(expected), "{:?}", imported.warnings);
    }
}

#[tokio::test(start_paused = true)]
async fn custom_resource_from_before_a_stricter_schema_is_imported() {
    let fixture = Fixture::new().await;
    // The first breaks the schema's minimum, and the second its rule.
    for size in [0, 13] {
        let upload = with_object("widgets.example.com", json!({"spec": {"size": size}}));
        let imported = fixture.import(upload, &ImportOptions::default()).await.unwrap();
        assert_eq!(imported.find("extra").and_then(|widget| widget.int("spec.size")), Some(size));
    }
}

#[tokio::test(start_paused = true)]
async fn object_whose_managed_fields_are_nested_beyond_256_levels_is_imported() {
    let fields = format!("{}{{}}{}", r#"{"f:a":"#.repeat(256), "}".repeat(256));
    let entry = format!(r#"{{"manager":"m","operation":"Update","fieldsType":"FieldsV1","fieldsV1":{fields}}}"#);
    let metadata = format!(r#"{{"name":"extra","namespace":"default","uid":"extra","managedFields":[{entry}]}}"#);
    let upload = with_records(vec![format!("Owidgets.example.com\n{{\"metadata\":{metadata}}}")]);

    let user = UserInfo { name: "jane".to_owned(), ..UserInfo::default() };
    let fixture = Fixture::new().await;
    let received = receive(&fixture, "team", &user, upload).await.unwrap();
    let extra = received.kept.iter().find(|entry| &*entry.name == "extra").unwrap();
    assert!(received.filter.render(extra).is_some());
}

#[tokio::test(start_paused = true)]
async fn objects_lose_credentials_and_the_marks_of_the_platform() {
    let fixture = Fixture::new().await;
    let import = async |resource: &str, object: Value| {
        let imported = fixture.import(with_object(resource, object), &ImportOptions::default()).await.unwrap();
        imported.find("extra").cloned().unwrap_or_default()
    };

    // `stringData` becomes `data` only in the validation.
    let metadata = json!({"annotations": {"kubernetes.io/service-account.name": "app"}});
    let type_ = "kubernetes.io/service-account-token";
    let secret = import("secrets", json!({"metadata": metadata, "type": type_, "stringData": {"token": "t"}})).await;
    assert!(secret.has("type") && !secret.has("data") && !secret.has("stringData"), "{secret}");

    let role = json!({"kind": "ClusterRole", "name": "admin"});
    let binding = json!({"roleRef": role, "subjects": [{"kind": "User", "name": "system:anonymous"}]});
    assert_eq!(import("rolebindings.rbac.authorization.k8s.io", binding).await, Value::Null);

    let marks = json!({"virtual.allotment.dev/left-at": "x", "allotment.dev/access": "a/1", "not-allotment.dev/a": ""});
    let marked = import("configmaps", json!({"metadata": {"annotations": marks}})).await;
    let expected = json!({"allotment.dev/access": "imported/ended", "not-allotment.dev/a": ""});
    assert_eq!(*marked.field("metadata.annotations"), expected);

    // A Pod that claims to have been on a host would keep its room beyond the quota.
    let spec = json!({"nodeName": "node", "containers": [{"name": "main", "image": "app"}]});
    let pod = import("pods", json!({"spec": spec, "status": {"phase": "Running", "reason": "Moving"}})).await;
    assert!(!pod.has("spec.nodeName") && pod.text("status.reason") != "Moving", "{pod}");

    let spec = json!({"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": [{"port": 80}]});
    assert!(!import("services", json!({"spec": spec})).await.field("spec").is_null());
}

#[tokio::test(start_paused = true)]
async fn endless_file_is_refused_after_a_few_bytes() {
    let fixture = Fixture::new().await;
    let endless = |start: Vec<u8>| body(&start, 64).chain(stream::pending()).boxed();
    let long_record = [file::HEADER, u32::MAX.to_le_bytes().as_slice()].concat();
    for (body, expected) in [
        (endless(long_record), "damaged"),
        (endless([RECORDING, b"more".as_slice()].concat()), "damaged"),
        (endless(b"allotment-snapshot 3\n".to_vec()), "newer release"),
        (endless(b"allotment-backup 1\n0000".to_vec()), "another kind"),
        (endless(RECORDING[..1000].to_vec()), "stalled"),
    ] {
        let error = fixture.import(body, &ImportOptions::default()).await.unwrap_err().error;
        assert!(error.message.contains(expected), "{error}");
    }
}

/// Changes, inserts, repeats or removes a few bytes.
fn damage(rng: &mut Rng, bytes: &mut Vec<u8>) {
    let start = rng.below(bytes.len());
    let end = bytes.len().min(start + 1 + rng.below(40));
    match rng.below(5) {
        0 => bytes[start] ^= 1 << rng.below(8),
        1 => bytes.insert(start, rng.choose(b"\0\xff\n\"{}[]:,-09".as_slice())),
        2 => *bytes = [&bytes[..end], &bytes[start..]].concat(),
        3 => *bytes = [&bytes[..start], &bytes[end..]].concat(),
        _ => bytes.truncate(start),
    }
}

#[tokio::test(start_paused = true)]
async fn any_damage_is_refused() {
    for seed in 0..2000 {
        let rng = &mut Rng::from_seed(seed);
        let mut damaged = RECORDING.to_vec();
        damage(rng, &mut damaged);
        let read = async {
            let (mut reader, _) = Reader::open(body(&damaged, 200 + rng.below(4000))).await?;
            while reader.next().await? != Record::EndOfVolume {}
            reader.finish().await
        };
        assert_eq!(read.await.map_err(|error| error.code), Err(422), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn changed_byte_is_reported_as_damage_and_not_as_an_invalid_object() {
    let fixture = Fixture::new().await;
    for seed in 0..200 {
        let rng = &mut Rng::from_seed(seed);
        let mut damaged = RECORDING.to_vec();
        let index = file::HEADER.len() + rng.below(damaged.len() - file::HEADER.len());
        damaged[index] ^= 1 << rng.below(8);

        let error = fixture.import(body(&damaged, 4000), &ImportOptions::default()).await.unwrap_err().error;
        assert!(error.message.ends_with(file::ADVICE), "seed {seed}: {error}");
    }
}

#[tokio::test(start_paused = true)]
async fn damage_under_a_correct_checksum_is_refused_or_yields_valid_objects() {
    let fixture = Fixture::new().await;
    let mut accepted = 0;
    for seed in 0..300 {
        let rng = &mut Rng::from_seed(seed);
        let mut payloads = recorded_payloads();
        let index = rng.below(payloads.len());
        let other = rng.below(payloads.len());
        match rng.below(8) {
            0 => payloads.swap(index, other),
            1 => payloads.insert(index, payloads[other].clone()),
            _ => damage(rng, &mut payloads[index]),
        }
        payloads.retain(|payload| !payload.is_empty());
        let options = ImportOptions { skips_invalid: rng.percent(50), ..ImportOptions::default() };
        match fixture.import(body(&seal(&payloads), 4096), &options).await {
            Ok(imported) => {
                let is_named = |object: &Value| object.has("metadata.name") && object.has("metadata.uid");
                assert!(imported.objects.iter().all(is_named), "seed {seed}");
                accepted += 1;
            }
            Err(Rejection { error, .. }) => assert_eq!(error.code, 422, "seed {seed}: {error}"),
        }
    }
    assert!((30..270).contains(&accepted), "{accepted}");
    assert_eq!(fixture.snapshots.reserved.footprint(), 0);
}

#[tokio::test(start_paused = true)]
async fn crd_that_is_left_out_defines_no_kind() {
    // This CRD is valid, but has the UID of the recorded one.
    let recorded = String::from_utf8(recorded_payloads().remove(1)).unwrap();
    let crd = recorded.replace("widget", "gadget").replace("Widget", "Gadget");
    let gadget = json!({"metadata": {"name": "extra", "namespace": "default", "uid": "extra"}});
    let upload = with_records(vec![crd, format!("Ogadgets.example.com\n{gadget}")]);
    let skipping = ImportOptions { skips_invalid: true, ..ImportOptions::default() };

    let Imported { objects, warnings, .. } = Fixture::new().await.import(upload, &skipping).await.unwrap();
    assert_eq!(objects.len(), 6);
    assert!(warnings[0].contains("same name or UID") && warnings[1].contains("defines its kind"), "{warnings:?}");
}

#[tokio::test(start_paused = true)]
async fn uploads_of_one_namespace_count_together() {
    let user = UserInfo { name: "jane".to_owned(), ..UserInfo::default() };
    let fixture = Fixture::new().await;
    let limits = TenantLimits { max_objects: 20, ..TenantLimits::default() };
    fixture.snapshots.quotas.defaults.set(limits).unwrap();
    let limit = fixture.snapshots.quotas.snapshot_limit(&Tenant::base("team", "id")).objects;
    let mut waiting = Vec::new();
    for _ in 0..limit / 6 {
        waiting.push(receive(&fixture, "team", &user, body(RECORDING, 4096)).await.unwrap());
    }

    let refusal = receive(&fixture, "team", &user, body(RECORDING, 4096)).await.err().unwrap().error;
    assert!(refusal.message.contains("imports in progress"), "{refusal}");
    assert!(receive(&fixture, "neighbor", &user, body(RECORDING, 4096)).await.is_ok());
    waiting.pop();
    assert!(receive(&fixture, "team", &user, body(RECORDING, 4096)).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn reservations_of_one_namespace_leave_storage_for_its_neighbors() {
    let user = UserInfo { name: "jane".to_owned(), ..UserInfo::default() };
    let fixture = Fixture::new().await;
    let unlimited = TenantLimits { max_objects: 1 << 40, max_bytes: 1 << 40 };
    fixture.snapshots.quotas.defaults.set(unlimited).unwrap();
    let entries = receive(&fixture, "team", &user, body(RECORDING, 4096)).await.unwrap().kept;
    let limits = ShareLimits { memory: Some(128 << 20), ..ShareLimits::default() };
    fixture.snapshots.server.set_share_limits(limits);
    assert_eq!(fixture.snapshots.server.share_limits(), limits);

    let reserve = |namespace: &str| fixture.snapshots.reserve(namespace, &Tenant::base(namespace, "id"), &entries);
    let waiting: Vec<_> = std::iter::from_fn(|| reserve("team").ok()).collect();
    assert!(!waiting.is_empty());
    assert!(reserve("neighbor").is_ok());
}

#[tokio::test(start_paused = true)]
async fn failed_authentications_are_limited_in_external_mode() {
    let fixture = Fixture::new().await;
    let server = &fixture.snapshots.server;
    // Without the platform API, the route checks the credentials itself.
    server.remove_tenant(&Tenant::platform()).await.unwrap();
    let client = client_of(server, &Tenant::platform(), UserInfo::default());
    let mut codes = Vec::new();
    for _ in 0..30 {
        let request = http::Request::get(file::route("team", "golden")).body(kube::client::Body::empty()).unwrap();
        codes.push(client.send(request).await.unwrap().status().as_u16());
    }
    codes.dedup();
    assert_eq!(codes, [401, 429]);
}

#[tokio::test(start_paused = true)]
async fn upload_needs_a_minimum_rate() {
    let fixture = Fixture::new().await;
    let paced = |upload: StreamBody, frame_time: Duration| {
        upload.then(move |frame| sleep(frame_time).map(move |()| frame)).boxed()
    };
    let options = ImportOptions::default();

    // Each record arrives within two minutes, but the rate is 33 bytes per second.
    let trickle = paced(body(RECORDING, 100), Duration::from_secs(3));
    let error = fixture.import(trickle, &options).await.unwrap_err().error;
    assert!(error.message.contains("minimum of 16 KiB/s"), "{error}");

    // This upload takes 150 seconds, at 20 kB per second.
    let large = |name: &str| {
        let metadata = json!({"name": name, "namespace": "default", "uid": name});
        format!("Oconfigmaps\n{}", json!({"metadata": metadata, "data": {"large": "x".repeat(1_000_000)}}))
    };
    let slow = paced(with_records(vec![large("a"), large("b"), large("c")]), Duration::from_millis(50));
    fixture.import(slow, &options).await.unwrap();
}

/// Starts an export that its client does not read, and returns the body once the export has freed its slot.
async fn export_without_reading(interrupted: BoxFuture<'static, Failure>) -> String {
    let user = UserInfo { name: "jane".to_owned(), ..UserInfo::default() };
    let fixture = Fixture::new().await;
    let objects = receive(&fixture, "team", &user, body(RECORDING, 4096)).await.unwrap().kept;
    let shares = Shares::default();
    let share = shares.acquire("jane", &[]).await;
    let _other_slots: Vec<_> = std::iter::from_fn(|| shares.acquire("jane", &[]).now_or_never()).collect();

    let content = Content { manifest: Manifest::default(), objects, data: None };
    let response = encode(&TaskTracker::new(), content, share, interrupted);
    tokio::time::timeout(Duration::from_secs(3600), shares.acquire("jane", &[])).await.unwrap();
    let pieces: Vec<Bytes> = response.try_collect().await.unwrap();
    String::from_utf8_lossy(&pieces.concat()).into_owned()
}

#[tokio::test(start_paused = true)]
async fn stalled_or_revoked_export_frees_its_slot_and_reports_the_cause() {
    let stalled = export_without_reading(Box::pin(pending::<Failure>())).await;
    assert!(stalled.contains("Fthe connection has stalled"), "{stalled}");
    let revoked = export_without_reading(Box::pin(async { Failure::permanent("access was revoked") })).await;
    assert!(revoked.ends_with("Faccess was revoked"), "{revoked}");
}

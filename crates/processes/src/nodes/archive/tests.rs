//! Tests of the formats of image archives.

use std::fs;

use allotment_core::nodes::image_catalog::ImageCatalog;
use allotment_pki::sha256;
use flate2::Compression;
use flate2::bufread::GzEncoder;
use jiff::Timestamp;
use tempfile::TempDir;

use super::*;

const WEB: &str = "docker.io/library/web:1";

fn archive(files: &[(&str, &Value)]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (path, document) in files {
        append_json(&mut tar, path, document).unwrap();
    }
    tar.into_inner().unwrap()
}

/// Returns the image `web:1` in Docker's format. Its only layer has this text.
pub(in crate::nodes) fn docker_archive(layer: &str) -> Vec<u8> {
    let index = json!([{"RepoTags": ["web:1"], "Config": "config.json", "Layers": ["layer.tar"]}]);
    archive(&[(DOCKER_INDEX, &index), ("config.json", &json!({})), ("./layer.tar", &json!(layer.repeat(1000)))])
}

fn descriptor(document: &Value) -> Value {
    json!({"digest": format!("sha256:{}", allotment_pki::hex(&sha256(document.to_string().as_bytes())))})
}

fn blob_path(document: &Value) -> String {
    format!("blobs/{}", descriptor(document)["digest"].as_str().unwrap().replace(':', "/"))
}

/// Returns an OCI archive whose index lists the first blob.
fn oci_archive(annotations: Value, blobs: &[&Value]) -> Vec<u8> {
    let mut listed = descriptor(blobs[0]);
    listed["annotations"] = annotations;
    let index = json!({"manifests": [listed]});
    let paths: Vec<String> = blobs.iter().map(|blob| blob_path(blob)).collect();
    let mut files: Vec<(&str, &Value)> = paths.iter().map(String::as_str).zip(blobs.iter().copied()).collect();
    files.push((OCI_INDEX, &index));
    archive(&files)
}

fn load(dir: &TempDir, bytes: &[u8], name: Option<&str>) -> Result<Vec<Image>, String> {
    let path = dir.path().join("input");
    fs::write(&path, bytes).unwrap();
    unpack(File::open(path).unwrap(), Staging::new(dir.path()).unwrap(), name).map_err(|error| format!("{error:#}"))
}

#[test]
fn keeps_the_variant_for_this_machine_under_its_tag_and_digests() {
    let dir = TempDir::new().unwrap();
    let mips = json!({"os": "linux", "architecture": "mips"});
    let own = json!({"os": "linux", "architecture": architecture()});
    let foreign = json!({"config": descriptor(&mips)});
    let native = json!({"config": descriptor(&own)});
    let all = json!({"manifests": [descriptor(&json!("absent")), descriptor(&foreign), descriptor(&native)]});
    let load = |top: &Value, name: Option<&str>| {
        load(&dir, &oci_archive(json!({OCI_NAME: "web:1"}), &[top, &foreign, &native, &mips, &own]), name)
    };
    let reference = |repository: &str, document: &Value| {
        format!("docker.io/library/{repository}@{}", descriptor(document)["digest"].as_str().unwrap())
    };

    let image = load(&all, None).unwrap().remove(0);
    assert_eq!(image.name, WEB);
    assert_eq!(image.digest, descriptor(&native)["digest"]);
    assert_eq!(image.references, [reference("web", &all), reference("web", &native)].into());
    assert_eq!(fs::read_dir(dir.path().join(BLOBS)).unwrap().count(), 2, "other platforms are not stored");

    let renamed = load(&native, Some("db:2@sha256:00")).unwrap().remove(0);
    assert_eq!(renamed.name, "docker.io/library/db:2");
    assert_eq!(renamed.references, ["docker.io/library/db@sha256:00".to_owned(), reference("db", &native)].into());
    assert!(load(&foreign, None).unwrap_err().contains(r#"web:1 is for ["linux/mips"], but the nodes are linux/"#));
}

#[test]
fn names_the_image_or_explains_the_fault() {
    let config = json!({});
    let manifest = json!({"config": descriptor(&config)});
    let oci = |key: &str, name: &str| oci_archive(json!({key: name}), &[&manifest, &config]);
    let docker = docker_archive("layer");
    let mut compressed = Vec::new();
    GzEncoder::new(docker.as_slice(), Compression::fast()).read_to_end(&mut compressed).unwrap();
    let escaping = json!({"config": {"digest": "sha256:../../input"}});
    let without_layer = json!([{"Config": "config.json", "Layers": ["layer.tar"]}]);
    for (input, name, fault) in [
        (docker.clone(), None, None),
        (compressed, None, None),
        (oci(CONTAINERD_NAME, "web:1"), None, None),
        (oci(OCI_NAME, "web:1"), None, None),
        (oci(OCI_NAME, "1"), Some("web:1"), None),
        (oci(OCI_NAME, "1"), None, Some("pass --name")),
        (oci_archive(json!({}), &[&manifest]), Some("web:1"), Some("is missing or damaged")),
        (oci_archive(json!({}), &[&escaping]), Some("web:1"), Some("is missing or damaged")),
        (archive(&[(DOCKER_INDEX, &without_layer), ("config.json", &config)]), Some("web:1"), Some("layer.tar")),
        (archive(&[(DOCKER_INDEX, &json!([{}, {}]))]), Some("web:1"), Some("it has 2 images")),
        (archive(&[(OCI_INDEX, &json!(7))]), None, Some("it has no image")),
        (archive(&[("etc/passwd", &json!(""))]), None, Some("it has no index.json")),
        (docker[..4000].to_vec(), None, Some("truncated")),
        (b"FROM scratch".to_vec(), None, Some("not a tar archive")),
    ] {
        let dir = TempDir::new().unwrap();
        match (load(&dir, &input, name), fault) {
            (Ok(images), None) => assert_eq!(images[0].name, WEB),
            (Err(error), Some(fault)) => {
                assert!(error.contains(fault), "{error}");
                assert_eq!(fs::read_dir(dir.path().join(BLOBS)).unwrap().count(), 0, "{error}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn attestation_beside_the_image_is_no_second_image() {
    let config = json!({});
    let manifest = json!({"config": descriptor(&config)});
    let image = descriptor(&manifest);
    let mut attestation = descriptor(&json!("attestation"));
    attestation["annotations"] = json!({"io.containerd.manifest.subject": image["digest"]});
    let index = json!({"manifests": [image, attestation]});
    let input = archive(&[(&blob_path(&manifest), &manifest), (&blob_path(&config), &config), (OCI_INDEX, &index)]);

    let images = load(&TempDir::new().unwrap(), &input, Some("web:1")).unwrap();
    assert_eq!(images.len(), 1);
    assert_eq!(images[0].digest, image["digest"]);
}

#[test]
fn follows_the_link_to_a_repeated_layer() {
    let index = json!([{"RepoTags": ["web:1"], "Config": "config.json", "Layers": ["a/layer.tar", "b/layer.tar"]}]);
    let mut tar = tar::Builder::new(Vec::new());
    append_json(&mut tar, DOCKER_INDEX, &index).unwrap();
    append_json(&mut tar, "config.json", &json!({})).unwrap();
    tar.append_link(&mut header(EntryType::Symlink, 0o777, 0), "a/layer.tar", "../b/layer.tar").unwrap();
    append_json(&mut tar, "b/layer.tar", &json!("layer")).unwrap();
    let images = load(&TempDir::new().unwrap(), &tar.into_inner().unwrap(), None).unwrap();
    assert_eq!(images[0].blobs.len(), 3);
}

#[test]
fn exported_image_has_the_same_layers_and_another_id() {
    let dir = TempDir::new().unwrap();
    // The layer is too large to pass for a document, so the second load finds it by its name.
    let image = load(&dir, &docker_archive(&"x".repeat(200)), None).unwrap().remove(0);
    let entry = ImageCatalog::default().add(image.clone(), Timestamp::UNIX_EPOCH);
    let on_node = NodeImage::new(dir.path(), &entry).unwrap();
    assert!(!image.blobs.contains_key(&on_node.config.digest));
    let mut exported = Vec::new();
    export(dir.path(), &[(image.name, on_node.clone())].into(), &BTreeSet::new(), &mut exported).unwrap();

    let mut expected = on_node.layers;
    assert_eq!(expected.len(), 1);
    expected.extend([on_node.manifest.digest, on_node.config.digest]);
    for store in [TempDir::new().unwrap(), dir] {
        let imported = load(&store, &exported, None).unwrap().remove(0);
        assert_eq!(imported.name, WEB);
        assert_eq!(imported.blobs.into_keys().collect::<BTreeSet<_>>(), expected);
    }
}

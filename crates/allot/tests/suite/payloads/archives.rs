//! Payloads in OCI layouts, tar files and directories with links.

use std::os::unix::fs::symlink;

use serde_json::{Value, json};
use tar::EntryType;

use super::image::{Image, file, gzip, header, sha256, zstd};
use super::{Workspace, column, config_map};
use crate::harness::embedded_only;

#[test]
fn merges_layers_and_verifies_every_blob() {
    embedded_only!("uses no server");
    let (workspace, image) = (Workspace::new(), Image::layered());
    workspace.write("image.tar", image.archive());
    image.layout().iter().for_each(|(path, content)| workspace.write(&format!("layout/{path}"), content));
    for reference in ["image.tar", "layout", "oci:layout:v1", "oci-archive:image.tar:v1"] {
        let report = workspace.json(&format!("release list {reference}"), 0);
        assert_eq!(column(&report, "/name"), ["added", "kept", "replacement"]);
    }
    workspace.assert_error("release list oci:layout:v2", 1, "no tag \"v2\"");

    for (path, content) in image.layout().iter().filter(|(path, _)| path.starts_with("blobs/")) {
        let (path, mut flipped) = (format!("layout/{path}"), content.clone());
        flipped[0] ^= 1;
        for damaged in [flipped, content[..content.len() - 1].to_vec(), [content, &b" "[..]].concat()] {
            workspace.write(&path, damaged);
            workspace.assert_error("release lint layout", 2, "does not match its digest");
        }
        workspace.write(&path, content);
    }

    for (digest, expected) in [("../../outside".to_owned(), "not a sha256"), ("0".repeat(64), "several images")] {
        let mut index: Value = serde_json::from_slice(&image.index).unwrap();
        index["manifests"].as_array_mut().unwrap().push(json!({"digest": format!("sha256:{digest}"), "size": 1}));
        workspace.write("layout/index.json", index.to_string());
        workspace.assert_error("release lint layout", 2, expected);
    }
}

#[test]
fn rejects_unsafe_and_oversized_entries() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    // The oversized entries have no content, which shows that their headers suffice to reject them.
    for (layer, expected) in [
        (file("manifests/../../a.yaml", ""), "escapes the archive"),
        (file("/manifests/a.yaml", ""), "escapes the archive"),
        (header("manifests/a.yaml", EntryType::Symlink, 0), "is a link"),
        (header("manifests/a.yaml", EntryType::Link, 0), "is a link"),
        (header("release-manifests", EntryType::Symlink, 0), "is a link"),
        (header("a.yaml", EntryType::Fifo, 0), "not a regular file"),
        (header("a.yaml", EntryType::Regular, 100), "truncated"),
        (header("a.yaml", EntryType::Regular, 33 << 20), "limit of 32 MiB"),
        (header("filler", EntryType::Regular, 3 << 30), "limit of 2 GiB"),
        ([header("name", EntryType::GNULongName, 1 << 30), vec![b'a'; 1 << 20]].concat(), "limit of 1 MiB"),
        (config_map("a").repeat(10).into_bytes(), "not a valid tar archive"),
    ] {
        for archive in [gzip(&layer), Image::new(&[layer]).archive()] {
            workspace.write("payload.tar", archive);
            workspace.assert_error("release lint payload.tar", 2, expected);
        }
    }
    for (entry, expected) in [(file("../a", ""), "escapes"), (header("blobs/a", EntryType::Symlink, 0), "is a link")] {
        workspace.write("payload.tar", [Image::layered().archive(), entry].concat());
        workspace.assert_error("release lint payload.tar", 2, expected);
    }
}

#[test]
fn follows_links_only_within_a_directory() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    workspace.write("payload/..data/a.yaml", config_map("a"));
    symlink("..data/a.yaml", workspace.path("payload/a.yaml")).unwrap();
    workspace.write("payload.tar", file("a.yaml", config_map("a")));
    let report = workspace.json("release diff payload payload.tar", 0);
    assert_eq!(report["from"], report["to"], "the digest does not depend on the source");

    workspace.write("outside/b.yaml", config_map("b"));
    for (target, link) in [("../outside/b.yaml", "b.yaml"), ("../outside", "bootstrap/")] {
        symlink(target, workspace.path("payload").join(link.trim_end_matches('/'))).unwrap();
        workspace.assert_error("release render payload", 1, &format!("{link} is a link that escapes"));
    }
}

#[test]
fn reads_zstd_within_the_same_limits() {
    embedded_only!("uses no server");
    let (workspace, layer) = (Workspace::new(), file("a.yaml", config_map("a")));
    let compressed = zstd(&layer);
    for archive in [compressed.clone(), Image::compressed(&[layer], zstd).archive()] {
        workspace.write("payload.tar", archive);
        assert_eq!(column(&workspace.json("release list payload.tar", 0), "/name"), ["a"]);
    }
    let (last, truncated) = compressed.split_last().unwrap();
    let huge_window = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 0xa0, 1, 0, 0];
    for (archive, expected) in [
        (truncated.to_vec(), "invalid zstd data"),
        ([truncated, &[!last]].concat(), "checksum does not match"),
        (huge_window, "invalid zstd data"),
        (zstd(&header("filler", EntryType::Regular, 3 << 30)), "limit of 2 GiB"),
    ] {
        workspace.write("payload.tar", archive);
        workspace.assert_error("release list payload.tar", 1, expected);
    }
}

#[test]
fn reads_and_verifies_a_docker_archive() {
    embedded_only!("uses no server");
    let (workspace, layer) = (Workspace::new(), file("a.yaml", config_map("a")));
    let digest = format!("sha256:{}", sha256(&layer));
    let images = json!([{"Config": "c.json", "RepoTags": ["shop:1"], "Layers": ["1/layer.tar", "2/layer.tar"]}]);
    let config = file("c.json", json!({"rootfs": {"diff_ids": [digest, digest]}}).to_string());
    let rest =
        [header("2/layer.tar", EntryType::Symlink, 0), config, file("manifest.json", images.to_string())].concat();
    let archive = |layer: &[u8]| [file("1/layer.tar", layer), rest.clone()].concat();
    workspace.write("image.tar", archive(&layer));
    workspace.write("plain.tar", file("manifest.json", config_map("a")));
    for reference in ["image.tar", "docker-archive:image.tar:shop:1", "plain.tar"] {
        assert_eq!(column(&workspace.json(&format!("release list {reference}"), 0), "/name"), ["a"]);
    }
    workspace.assert_error("release list docker-archive:image.tar:shop:2", 1, "shop:1");
    workspace.write("image.tar", gzip(&archive(&layer)));
    workspace.assert_error("release list image.tar", 1, "decompress it");
    workspace.write("image.tar", archive(&file("a.yaml", config_map("b"))));
    workspace.assert_error("release list image.tar", 1, "does not match its digest");
}

#[test]
fn chooses_among_the_platforms_that_a_layout_contains() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    let [(arm, arm_entry), (amd, amd_entry)] = ["arm64", "amd64"].map(|name| {
        let image = Image::new(&[file("a.yaml", config_map(name))]);
        let mut entry = serde_json::from_slice::<Value>(&image.index).unwrap()["manifests"][0].take();
        entry["platform"] = json!({"os": "linux", "architecture": name});
        (image, entry)
    });
    arm.layout().iter().for_each(|(path, content)| workspace.write(&format!("layout/{path}"), content));
    workspace.write("layout/index.json", json!({"manifests": [arm_entry, amd_entry]}).to_string());
    for (blob, expected) in [(&amd.blobs[0], "arm64"), (&amd.manifest, "arm64"), (&amd.blobs[1], "amd64")] {
        workspace.write(&format!("layout/blobs/sha256/{}", sha256(blob)), blob);
        assert_eq!(column(&workspace.json("release list layout", 0), "/name"), [expected]);
    }
}

//! The time to load a large image into the local host, and to load it again after a change of one small layer.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::nodes::{on_laptop, output, prepare_laptop};
use crate::figure::p50;
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const ROUNDS: usize = 3;
const LARGE_LAYERS: usize = 5;
const LARGE_LAYER_MEGABYTES: usize = 100;
const SMALL_LAYER_MEGABYTES: usize = 1;
const MEDIA_TYPE: &str = "application/vnd.oci.image";

pub(crate) fn run(binary: &Path) -> Result<()> {
    prepare_laptop(binary)?;
    on_laptop(binary, "create cluster dev --pods --yes")?;
    let layer_megabytes = scaled(LARGE_LAYER_MEGABYTES);
    let mut first = Vec::new();
    let mut repeated = Vec::new();
    for _ in 0..scaled(ROUNDS) {
        let dir = tempfile::tempdir()?;
        let dir = dir.path();
        fs::create_dir_all(dir.join("layout/blobs/sha256"))?;
        let base = (0..LARGE_LAYERS).map(|_| add_layer(dir, layer_megabytes)).collect::<Result<Vec<_>>>()?;
        first.push(build_and_load(binary, dir, &base)?);
        repeated.push(build_and_load(binary, dir, &base)?);
        on_laptop(binary, "delete images large:1 --cluster dev")?;
    }
    let megabytes = LARGE_LAYERS * layer_megabytes;
    Row::new(format!("Load of a {megabytes} MB image after a small change, p50 of {}", first.len()), p50(&repeated))
        .versus("the first load", p50(&first), Ratio::AtMost(0.333))
        .report()
}

/// Writes an OCI archive with a new small layer above `base`, and returns the time of its load.
fn build_and_load(binary: &Path, dir: &Path, base: &[Value]) -> Result<Duration> {
    let layers = [base, &[add_layer(dir, SMALL_LAYER_MEGABYTES)?]].concat();
    let digests: Vec<&Value> = layers.iter().map(|layer| &layer["digest"]).collect();
    let config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": digests}});
    fs::write(dir.join("blob"), config.to_string())?;
    let config = add_blob(dir, "config.v1+json")?;
    fs::write(dir.join("blob"), json!({"schemaVersion": 2, "config": config, "layers": layers}).to_string())?;
    let index = json!({"schemaVersion": 2, "manifests": [add_blob(dir, "manifest.v1+json")?]});
    fs::write(dir.join("layout/index.json"), index.to_string())?;
    run_in(dir, "tar", "--create --file image.tar --directory layout .")?;
    // The load must not wait for the disk to take the archive.
    run_in(dir, "sync", "--file-system .")?;

    let started = Instant::now();
    on_laptop(binary, &format!("load image {} --name large:1 --cluster dev", dir.join("image.tar").display()))?;
    Ok(started.elapsed())
}

/// Adds an uncompressed layer with one file of random bytes, and returns its descriptor.
fn add_layer(dir: &Path, megabytes: usize) -> Result<Value> {
    run_in(dir, "dd", &format!("if=/dev/urandom of=data bs=1000000 count={megabytes} iflag=fullblock"))?;
    run_in(dir, "tar", "--create --file blob data")?;
    add_blob(dir, "layer.v1.tar")
}

/// Moves the file `blob` into the layout, and returns its descriptor.
fn add_blob(dir: &Path, kind: &str) -> Result<Value> {
    let line = run_in(dir, "sha256sum", "blob")?;
    let (hash, _) = line.split_once(' ').context("sha256sum has printed no hash")?;
    let size = fs::metadata(dir.join("blob"))?.len();
    fs::rename(dir.join("blob"), dir.join("layout/blobs/sha256").join(hash))?;
    Ok(json!({"mediaType": format!("{MEDIA_TYPE}.{kind}"), "digest": format!("sha256:{hash}"), "size": size}))
}

fn run_in(dir: &Path, program: &str, arguments: &str) -> Result<String> {
    output(Command::new(program).current_dir(dir), arguments)
}

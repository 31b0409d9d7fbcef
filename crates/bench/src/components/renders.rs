//! Benchmarks rendering all private profiles after a parent change.
//!
//! Each private profile extends a date, adds an image version, a machine type and a region, and has one conflict. All
//! results stay in memory, and nothing is stored.

use std::time::Instant;

use allotment_api::catalog::{CloudProfileSpec, PrivateCloudProfileSpec};
use allotment_core::catalog::{Parent, PrivateWrite, Rendered, render, validate_private_profile, without_expired};
use anyhow::{Result, bail, ensure};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::figure::{Figure, grouped, millis, seconds};
use crate::row::Row;
use crate::scale::scaled;

const PROFILES: usize = 5000;
const TYPES: usize = 500;
const VERSIONS: usize = 40;
/// Number of images in the parent. Each has `VERSIONS` versions.
const IMAGES: usize = 10;
/// Number of private profiles validated to measure the cost of admission.
const VALIDATION_SAMPLES: usize = 500;

fn parent(types: usize, versions: usize) -> Result<CloudProfileSpec> {
    let date = |number: usize| format!("20{}-06-01T00:00:00Z", 30 + number % 10);
    let kubernetes: Vec<Value> = (0..versions)
        .map(|number| json!({"version": format!("1.{}.{}", 20 + number / 5, number % 5), "expirationDate": date(number)}))
        .collect();
    let image = |index: usize| {
        let version = |number: usize| {
            json!({"version": format!("15.{number}.20260101"), "expirationDate": date(number),
                "architectures": ["amd64", "arm64"], "cri": [{"name": "containerd"}]})
        };
        json!({"name": format!("image-{index}"), "versions": (0..versions).map(version).collect::<Vec<Value>>()})
    };
    let machine = |number: usize| {
        json!({"name": format!("m5.{number}xlarge"), "cpu": number + 1, "gpu": "0", "memory": format!("{}Gi", 4 * (number + 1)),
            "usable": true, "architecture": "amd64"})
    };
    let zone =
        |region: usize, zone: usize| json!({"name": format!("region-{region}-{zone}"), "unavailableMachineTypes": []});
    let region = |number: usize| json!({"name": format!("region-{number}"), "zones": (0..3).map(|index| zone(number, index)).collect::<Vec<Value>>()});
    Ok(serde_json::from_value(json!({"type": "aws", "kubernetes": {"versions": kubernetes},
        "machineImages": (0..IMAGES).map(image).collect::<Vec<Value>>(),
        "machineTypes": (0..types).map(machine).collect::<Vec<Value>>(),
        "regions": (0..20).map(region).collect::<Vec<Value>>(),
        "volumeTypes": [{"name": "gp3", "class": "standard", "usable": true}], "providerConfig": {"some": ["thing"]}}))?)
}

fn private(index: usize, types: usize, versions: usize) -> Result<PrivateCloudProfileSpec> {
    let (version, machine) = (index % versions, index % types);
    Ok(serde_json::from_value(json!({"parent": "central",
        "kubernetes": {"versions": [{"version": format!("1.{}.{}", 20 + version / 5, version % 5),
            "expirationDate": "2045-01-01T00:00:00Z"}]},
        "machineImages": [{"name": format!("image-{}", index % IMAGES), "versions": [
            {"version": format!("15.{version}.20260101"), "expirationDate": "2045-01-01T00:00:00Z"},
            {"version": format!("16.{index}"), "expirationDate": "2045-01-01T00:00:00Z"}]}],
        "machineTypes": [{"name": format!("own-{index}"), "cpu": "8", "gpu": "0", "memory": "16Gi"},
            {"name": format!("m5.{machine}xlarge"), "cpu": "1m", "gpu": "0", "memory": "1Gi"}],
        "regions": [{"name": format!("own-{index}"), "zones": [{"name": "a"}]}]}))?)
}

pub(crate) fn run() -> Result<()> {
    let (count, spec) = (scaled(PROFILES), parent(TYPES, VERSIONS)?);
    let profiles: Vec<PrivateCloudProfileSpec> =
        (0..count).map(|index| private(index, TYPES, VERSIONS)).collect::<Result<_, _>>()?;

    let start = Instant::now();
    let parent = Parent::new("central", spec);
    let rendered: Vec<Rendered> = profiles.iter().map(|profile| render(&parent, profile)).collect();
    let elapsed = start.elapsed();
    let conflicts: usize = rendered.iter().map(|profile| profile.conflicts.len()).sum();
    let errors: usize = rendered.iter().map(|profile| profile.faults.len()).sum();
    ensure!(conflicts == count && errors == 0, "{count} profiles have {conflicts} conflicts and {errors} errors");
    Row::new(format!("Rendering {} private profiles", grouped(count)), elapsed).under(seconds(2.0)).report()?;

    let now: Timestamp = "2027-01-01T00:00:00Z".parse()?;
    let write = PrivateWrite { parent: &parent, old: None, removed: &[], in_use: &|_, _| false, now };
    let start = Instant::now();
    for profile in profiles.iter().take(VALIDATION_SAMPLES) {
        let remaining = without_expired(profile, &write);
        let report = validate_private_profile(remaining.as_ref().unwrap_or(profile), &write);
        if let Some(error) = report.errors.first() {
            bail!("{error}");
        }
    }
    let samples = count.clamp(1, VALIDATION_SAMPLES);
    Row::new("The admission rules for one of them", Figure::from(start.elapsed()).per(samples))
        .under(millis(2))
        .report()
}

//! The time and peak memory of `allot catalog lint` on 1 MB and 10 MB of CloudProfiles, in each form that the reader
//! supports. The peer is `$KUBECTL` reading the same file, without validation.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use allotment_machinery::json::Value;
use allotment_machinery::{json, yaml};
use anyhow::{Result, ensure};
use tempfile::tempdir;

use super::report;

const MEGABYTES: [usize; 2] = [1, 10];
const MACHINE_TYPES: usize = 200;
const SAMPLES: usize = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Writes objects as the content of a file.
type Encode = fn(&[Value]) -> Vec<u8>;

const FORMS: [(&str, Encode); 4] = [
    ("YAML documents", |objects| documents(objects).into()),
    ("YAML List", |objects| yaml::to_string(&list(objects)).into()),
    ("JSON List", |objects| list(objects).to_vec()),
    ("UTF-16", |objects| format!("\u{feff}{}", documents(objects)).encode_utf16().flat_map(u16::to_le_bytes).collect()),
];

pub(super) fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let file = dir.path().join("profiles.yaml");
    for (form, encode) in FORMS {
        for megabytes in MEGABYTES {
            let count = megabytes * 1_000_000 / encode(&[profile(0)]).len();
            std::fs::write(&file, encode(&(0..count).map(profile).collect::<Vec<_>>()))?;
            let name = format!("{form}, {megabytes} MB");
            let mut lint = Command::new(binary);
            measure(&format!("allot catalog lint, {name}"), lint.args(["catalog", "lint", "--strict"]).arg(&file))?;
            if let Some(mut kubectl) = std::env::var_os("KUBECTL").map(Command::new) {
                kubectl.args(["label", "--local", "a=b", "-o", "name", "-f"]).arg(&file);
                measure(&format!("kubectl label --local, {name}"), &mut kubectl)?;
            }
        }
    }
    Ok(())
}

fn measure(name: &str, command: &mut Command) -> Result<()> {
    let (mut times, mut peak) = (Vec::new(), 0);
    for _ in 0..SAMPLES {
        let started = Instant::now();
        let mut child = command.stdout(Stdio::null()).spawn()?;
        while child.try_wait()?.is_none() {
            peak = peak.max(peak_memory(child.id()).unwrap_or_default());
            std::thread::sleep(POLL_INTERVAL);
        }
        times.push(started.elapsed());
        ensure!(child.wait()?.success(), "{name} failed");
    }
    report(name, &mut times);
    println!("peak memory: {peak} KiB");
    Ok(())
}

/// Returns the highest resident memory so far in KiB, or `None` once the process has exited.
fn peak_memory(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok())
}

fn profile(index: usize) -> Value {
    let machine =
        |index: usize| json!({"name": (format!("machine-{index}")), "cpu": "4", "gpu": "0", "memory": "16Gi"});
    let machines: Vec<Value> = (0..MACHINE_TYPES).map(machine).collect();
    json!({
        "apiVersion": "core.gardener.cloud/v1beta1",
        "kind": "CloudProfile",
        "metadata": {"name": (format!("profile-{index}"))},
        "spec": {
            "type": "example",
            "kubernetes": {"versions": [{"version": "1.36.2"}]},
            "machineImages": [{"name": "os", "versions": [{"version": "12.1.0"}]}],
            "machineTypes": machines,
            "regions": [{"name": "north"}]
        }
    })
}

fn documents(objects: &[Value]) -> String {
    objects.iter().map(yaml::to_string).collect::<Vec<_>>().join("---\n")
}

fn list(objects: &[Value]) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": (objects.to_vec())})
}

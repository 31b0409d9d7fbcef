//! The commands that work on the store. This file has `allot store check` and `allot store repair`.

mod access;
pub(super) mod backup;
pub(super) mod confirm_access;
mod deadlines;
mod directories;
mod invalidation;
pub(super) mod migrate;
mod missing_volumes;
pub(super) mod new_key;
pub(super) mod restore;
mod rotation;
pub(super) mod take_over;
mod unmovable;

use std::path::PathBuf;

use allotment_core::instance::Instance;
use allotment_server::env::system_env;
use allotment_server::store_errors::offline_store_failure;
use allotment_server::transfer::{DirectoryLocation, EtcdLocation, Location, Side};
use allotment_store::{DamagedTail, Keyring, Repair, Report};
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::paths;
use anyhow::anyhow;
use serde_json::json;

use crate::cli::{EncryptionFlags, EtcdFlags, Format, StoreCheck, StoreRepair};
use crate::output::{self, note};

const LAST_WRITE_DAMAGED: &str = "Only the last write is damaged";

/// Verifies the store. Prints a summary, or fails with the location of the damage.
pub(crate) async fn check(arguments: StoreCheck) -> Outcome {
    let (dir, keyring) = store_dir(arguments.data_dir, &arguments.encryption)?;
    let (report, tail) = allotment_store::check_with_tail(&dir, keyring).await.map_err(offline_store_failure)?;
    tail.iter().for_each(note_tail);
    let segments: Vec<_> = report
        .segments
        .iter()
        .map(|segment| json!({"name": segment.name, "writes": segment.records, "bytes": segment.bytes, "torn": segment.torn}))
        .collect();
    let mut value = json!({
        "folder": dir, "revision": report.revision, "objects": report.objects, "tenants": report.tenants,
        "historyAfter": report.history_after, "snapshot": report.snapshot.as_ref().map(|(name, _)| name),
        "segments": segments,
    });
    let damaged = tail.filter(|tail| tail.has_full_length);
    if let Some(DamagedTail { segment, offset, bytes, keys, .. }) = &damaged {
        value["damagedWrite"] = json!({"segment": segment, "offset": offset, "bytes": bytes, "keys": keys});
    }
    let verdict = if damaged.is_some() { LAST_WRITE_DAMAGED } else { "No damage found" };
    let wide = arguments.output == Some(Format::Wide);
    output::object(&value, arguments.output, &dir.display().to_string(), || describe(verdict, &report, wide))
}

fn note_tail(tail: &DamagedTail) {
    let prefix = if tail.has_full_length { "warning: " } else { "" };
    note(&format!("{prefix}{tail}; the next start discards it, and saves it as {}", tail.copy));
}

fn describe(verdict: &str, report: &Report, wide: bool) -> String {
    let Report { revision, objects, tenants, .. } = report;
    let mut text = format!("{verdict}: revision {revision}, {objects} objects in {tenants} storage tenants.");
    if wide {
        if let Some((name, bytes)) = &report.snapshot {
            text.push_str(&format!("\n{name}: {bytes} bytes"));
        }
        for segment in &report.segments {
            text.push_str(&format!("\n{}: {} writes, {} bytes", segment.name, segment.records, segment.bytes));
        }
    }
    text
}

/// Prints the repair plan, or applies it with `--yes`.
pub(crate) async fn repair(arguments: StoreRepair) -> Outcome {
    if arguments.etcd.is_set() {
        if !(arguments.restored && arguments.yes) {
            return Err(Failure::new(
                Code::Usage,
                "a store in etcd can only be marked as restored; pass --restored --yes",
            ));
        }
        return mark_restored(arguments).await;
    }
    let (dir, keyring) = store_dir(arguments.data_dir.clone(), &arguments.encryption)?;
    let planned = allotment_store::plan_repair(&dir, arguments.restored, keyring.clone()).await;
    let planned = planned.map_err(offline_store_failure)?;
    if planned.jumps_to.is_none() {
        let (_, tail) = allotment_store::check_with_tail(&dir, keyring).await.map_err(offline_store_failure)?;
        tail.iter().for_each(note_tail);
        return output::data(&match tail.is_some_and(|tail| tail.has_full_length) {
            true => format!("{LAST_WRITE_DAMAGED}. A repair cannot recover it, and the server starts without one."),
            false => "No damage found. There is nothing to repair.".to_owned(),
        });
    }
    if !arguments.yes {
        output::data(&describe_repair(&planned, false))?;
        let message = "nothing was changed; pass --yes to apply this repair";
        return Err(Failure::new(Code::Failed, message));
    }
    let done = allotment_store::repair_with(&dir, arguments.restored, keyring).await.map_err(offline_store_failure)?;
    if arguments.restored {
        mark_restored(arguments).await?;
    }
    output::data(&describe_repair(&done, true))
}

async fn mark_restored(arguments: StoreRepair) -> Outcome {
    let mut store = location(arguments.data_dir, &arguments.etcd, &arguments.encryption, Side::Source).await?;
    let instance = Instance { is_access_suspended: !arguments.keep_access, ..new_instance(false) };
    let marked = store.mark_restored(&instance).await;
    store.close().await;
    marked?;

    note(take_over::HINT);
    if instance.is_access_suspended {
        note(access::SUSPENSION_HINT);
    }
    Ok(())
}

fn new_instance(takes_over: bool) -> Instance {
    let env = system_env();
    Instance::restored(env.entropy.uid(), env.now(), takes_over)
}

/// Describes a planned or completed repair.
fn describe_repair(repair: &Repair, done: bool) -> String {
    let verb = |past: &'static str, future: &'static str| if done { past } else { future };
    let mut lines = Vec::new();
    if let Some(damage) = &repair.damage {
        lines.push(format!("damaged:  {damage}"));
        if let Some(losses) = &repair.snapshot {
            let count = match losses.objects {
                Some(count) => format!("{count} objects"),
                None => "an unknown number of objects".to_owned(),
            };
            lines.push(format!("{}  {count} from the snapshot", verb("lost:   ", "to lose:")));
            lines.extend(losses.gaps.iter().map(|gap| format!("missing:  {gap}")));
        }
    }
    if repair.lost_bytes > 0 {
        let readable = match repair.lost_writes {
            0 => "with no readable writes".to_owned(),
            count => format!("with at least {count} complete writes"),
        };
        lines.push(format!(
            "{}  {} bytes at the end of the log, {readable}",
            verb("lost:   ", "to lose:"),
            repair.lost_bytes
        ));
    }
    lines.push(format!(
        "{}  {} objects, as they were at revision {}",
        verb("kept:   ", "to keep:"),
        repair.objects,
        repair.revision
    ));
    lines.extend(repair.aside.iter().map(|file| format!("{}  {file}", verb("saved:  ", "to save:"))));
    if let Some(target) = repair.jumps_to {
        lines.push(format!("revision: {} {target}, which forces clients to relist", verb("is now", "jumps to")));
    }
    lines.join("\n")
}

/// Selects the given or the default data directory.
fn data_dir(root: Option<PathBuf>, encryption: &EncryptionFlags) -> Result<DataDir, Failure> {
    let root = match root {
        Some(dir) => dir,
        None => paths::default_data_dir().ok_or_else(|| anyhow!("cannot find your home directory; pass --data-dir"))?,
    };
    Ok(DataDir::inspect(&root)?.with_keyring(encryption.keyring_for(&root)?))
}

/// Selects etcd if the flags name it, and otherwise the data directory.
async fn location(
    root: Option<PathBuf>,
    etcd: &EtcdFlags,
    encryption: &EncryptionFlags,
    side: Side,
) -> Result<Box<dyn Location>, Failure> {
    if etcd.is_set() {
        return Ok(Box::new(EtcdLocation::connect(etcd.options(encryption.keyring()?), side).await?));
    }
    Ok(Box::new(DirectoryLocation::new(data_dir(root, encryption)?)))
}

fn not_empty(target: &dyn Location) -> Failure {
    Failure::new(Code::DataDirForeign, format!("{target} is not empty; choose an empty one"))
}

/// Returns the store's directory and keys. Fails if the data directory has no store.
fn store_dir(root: Option<PathBuf>, encryption: &EncryptionFlags) -> Result<(PathBuf, Option<Keyring>), Failure> {
    let dir = data_dir(root, encryption)?;
    dir.check_unmarked()?;
    if dir.is_new() {
        let message =
            format!("data directory {} contains no store; select another one with --data-dir", dir.root().display());
        return Err(Failure::new(Code::DataDirUnusable, message));
    }
    dir.check_keyring()?;
    Ok((dir.store(), dir.keyring().cloned()))
}

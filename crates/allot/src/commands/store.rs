//! `allot store check` and `allot store repair`: offline verification and recovery of the store.

use std::path::{Path, PathBuf};

use allotment_store::{OpenError, Repair, Report};
use anyhow::anyhow;
use serde_json::json;

use crate::cli::{Format, StoreCheck, StoreRepair};
use crate::exit::{Code, Failure, Outcome};
use crate::output::{self, note};
use crate::paths;
use crate::platform::{DataDir, lock_holder, store_failure};

/// Verifies the store. Prints a summary, or fails with the location of the damage.
pub(crate) async fn check(arguments: StoreCheck) -> Outcome {
    let dir = store_dir(arguments.data_dir)?;
    let report = allotment_store::check(&dir).await.map_err(open_failure)?;
    for segment in report.segments.iter().filter(|segment| segment.torn > 0) {
        note(&format!(
            "{} ends with an incomplete write of {} bytes at offset {}; the next start discards it",
            segment.name, segment.torn, segment.bytes
        ));
    }
    let segments: Vec<_> = report
        .segments
        .iter()
        .map(|segment| json!({"name": segment.name, "writes": segment.records, "bytes": segment.bytes, "torn": segment.torn}))
        .collect();
    let value = json!({
        "folder": dir, "revision": report.revision, "objects": report.objects, "tenants": report.tenants,
        "historyAfter": report.history_after, "snapshot": report.snapshot.as_ref().map(|(name, _)| name),
        "segments": segments,
    });
    let wide = arguments.output == Some(Format::Wide);
    output::object(&value, arguments.output, &dir.display().to_string(), || describe(&report, wide))
}

fn describe(report: &Report, wide: bool) -> String {
    let Report { revision, objects, tenants, .. } = report;
    let mut text = format!("No damage found: revision {revision}, {objects} objects in {tenants} storage tenants.");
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
    let dir = store_dir(arguments.data_dir)?;
    let planned = allotment_store::plan_repair(&dir, arguments.restored).await.map_err(open_failure)?;
    if planned.jumps_to.is_none() {
        return output::data("No damage found. There is nothing to repair.");
    }
    if !arguments.yes {
        output::data(&describe_repair(&planned, false))?;
        let message = "nothing was changed; pass --yes to apply this repair";
        return Err(Failure::new(Code::Failed, message));
    }
    let done = allotment_store::repair(&dir, arguments.restored).await.map_err(open_failure)?;
    output::data(&describe_repair(&done, true))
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

/// Maps a store error to a failure. A locked store usually means that its server is still running.
fn open_failure(error: OpenError) -> Failure {
    let OpenError::Locked { path } = &error else { return store_failure(error) };
    let pid = lock_holder::pid(Path::new(path)).map(|pid| format!(" (pid {pid})")).unwrap_or_default();
    Failure::new(Code::DataDirInUse, format!("{path} is in use. Stop the server first{pid}."))
}

/// Returns the store's directory. Fails if the data directory has no store.
fn store_dir(data_dir: Option<PathBuf>) -> Result<PathBuf, Failure> {
    let root = match data_dir {
        Some(dir) => dir,
        None => paths::default_data_dir().ok_or_else(|| anyhow!("cannot find your home directory; pass --data-dir"))?,
    };
    let data_dir = DataDir::inspect(&root)?;
    if data_dir.is_new() {
        let message =
            format!("data directory {} contains no store; select another one with --data-dir", root.display());
        return Err(Failure::new(Code::DataDirUnusable, message));
    }
    Ok(data_dir.store())
}

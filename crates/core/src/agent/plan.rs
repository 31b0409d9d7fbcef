//! Decides the next step for a Shoot that is not being deleted.

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::{NestedControlPlane, names};
use allotment_api::reasons::ConditionType;
use allotment_machinery::version::Version;

use super::{Move, MovePhase, Outcome, PlaneState, Record, Site};
use crate::conditions;
use crate::metadata::annotation;

/// The observed state of a Shoot.
#[derive(Clone, Copy, Debug)]
pub struct Observed<'a> {
    /// The Shoot.
    pub shoot: &'a Shoot,
    /// Its record.
    pub record: &'a Record,
    /// The control plane at the record's site.
    pub plane: &'a PlaneState,
    /// If a migration has yet to start: its target, or the reason why it cannot start.
    pub target: Option<&'a Result<Site, String>>,
}

/// The next step for a Shoot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Plan {
    /// Store this record.
    Save(Record),
    /// Create the control plane with this version.
    Create(String),
    /// Update the control plane to this version.
    SetVersion(String),
    /// Continue the current phase of the migration.
    Migrate(Move),
    /// Only write the status.
    Report(Outcome),
}

/// Returns the next step.
pub fn decide(&Observed { shoot, record, plane, target }: &Observed<'_>) -> Plan {
    let blocked = |message| Plan::Report(Outcome::Blocked(message));
    if let Some(migration) = &record.migration {
        let is_wanted = shoot.spec.seed_name.as_ref() == Some(&migration.other.seed);
        return match migration.phase {
            MovePhase::Copying if !is_wanted => Plan::Save(record.moving(MovePhase::Cancelling, &migration.other)),
            _ => Plan::Migrate(migration.clone()),
        };
    }
    let plane = match plane {
        PlaneState::Unreachable(message) => return blocked(message.clone()),
        // A replacement would be empty, and would hide the loss.
        PlaneState::Missing if record.initialized => {
            let key = record.key();
            let seed = &record.site.seed;
            return blocked(format!(
                "NestedControlPlane {key} is gone from Seed {seed}; restore it or delete the Shoot"
            ));
        }
        PlaneState::Missing => None,
        PlaneState::Found(plane) if plane.is_initialized() && !record.initialized => {
            return Plan::Save(Record { initialized: true, ..record.clone() });
        }
        PlaneState::Found(plane) => Some(plane.as_ref()),
    };
    match (target, shoot.spec.kubernetes.as_ref().and_then(|kubernetes| kubernetes.version.as_deref())) {
        (Some(Ok(target)), _) => Plan::Save(begin_migration(record, target)),
        (Some(Err(message)), _) => blocked(message.clone()),
        (None, None) => blocked("spec.kubernetes.version is not set; set it to a version of the cloud profile".into()),
        (None, Some(version)) => plane.map_or_else(|| Plan::Create(version.into()), |plane| follow(plane, version)),
    }
}

fn begin_migration(record: &Record, target: &Site) -> Record {
    if target.cluster == record.site.cluster {
        // Both Seeds name the same objects, so removing the source would remove the target.
        return Record { site: Site { seed: target.seed.clone(), ..record.site.clone() }, ..record.clone() };
    }
    record.moving(if record.initialized { MovePhase::Copying } else { MovePhase::Cleaning }, target)
}

/// Moves the control plane towards `version`.
fn follow(plane: &NestedControlPlane, version: &str) -> Plan {
    let status = plane.status.clone().unwrap_or_default().common;
    let requested = annotation(&plane.metadata, names::REQUESTED_VERSION);
    if requested != Some(version) {
        let running = status.version.as_deref().or(requested.filter(|_| plane.is_initialized()));
        return match running.and_then(|running| version_fault(running, version)) {
            Some(fault) => Plan::Report(Outcome::Blocked(format!("spec.kubernetes.version: {version} {fault}"))),
            None => Plan::SetVersion(version.to_owned()),
        };
    }
    let waiting = |progress, message: String| Outcome::Waiting { progress, message };
    Plan::Report(match conditions::find(&status.conditions, ConditionType::Ready) {
        None => waiting(10, "waiting for the control plane controller of the Seed".to_owned()),
        Some(_) if plane.is_ready() && status.version.as_deref() == Some(version) => Outcome::Done,
        Some(_) if !status.errors.is_empty() => Outcome::Blocked(status.errors.join("; ")),
        Some(_) if plane.is_ready() => waiting(50, format!("updating the control plane to {version}")),
        Some(ready) => waiting(50, ready.message.clone()),
    })
}

/// Returns why a control plane that runs one version cannot get the other, with the fix.
pub fn version_fault(running: &str, requested: &str) -> Option<String> {
    let (old, new): (Version, Version) = (running.parse().ok()?, requested.parse().ok()?);
    let major = old.major;
    let next = old.minor.saturating_add(1);
    if new < old {
        return Some(format!("would be a downgrade; set it to {running} or later"));
    }
    ((new.major, new.minor) > (major, next))
        .then(|| format!("skips a minor version after {running}; set it to a {major}.{next} release first"))
}

//! Decides once whether a control plane runs the upstream programs or their built-in substitutes
//! (docs/adr/control-planes.md#built-in-substitutes).
//!
//! kube-apiserver and `allot apiserver` store objects under different keys, so each would serve the other's data as an
//! empty cluster. The decision is recorded before the API server first starts. Without a record, the data decides.

use std::fs;
use std::path::Path;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_controllers::controlplanes::DesiredWorkload;
use allotment_core::controlplanes::Problem;
use allotment_system::files::write_private;
use anyhow::{Context as _, Result};

use super::directory::{PROGRAMS, if_exists};
use super::etcd;
use super::members::Members;
use super::ports::Ports;

/// The API server and controller manager of a control plane. They are never mixed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Programs {
    Upstream,
    Substitutes,
}

/// The content of the file `programs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// The directory is new, and no API server has started in it.
    Undecided,
    Decided(Programs),
    /// The data was restored or is older than the record, or the file is damaged.
    Missing,
}

const RECORDS: [(Record, &str); 3] = [
    (Record::Undecided, "undecided"),
    (Record::Decided(Programs::Upstream), "upstream"),
    (Record::Decided(Programs::Substitutes), "substitutes"),
];

impl Record {
    pub(super) fn load(dir: &Path) -> Result<Self> {
        let path = dir.join(PROGRAMS);
        let content = if_exists(fs::read(&path)).with_context(|| format!("cannot read {}", path.display()))?;
        let content = content.unwrap_or_default();
        let known = RECORDS.into_iter().find(|(_, text)| text.as_bytes() == content.trim_ascii());
        Ok(known.map_or(Record::Missing, |(record, _)| record))
    }

    pub(super) fn save(self, dir: &Path) -> Result<()> {
        let text = RECORDS.into_iter().find(|(record, _)| *record == self).map_or("", |(_, text)| text);
        let path = dir.join(PROGRAMS);
        write_private(&path, format!("{text}\n").as_bytes())
            .and_then(|()| fs::File::open(dir)?.sync_all())
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

/// Returns the control plane's programs, and records them on first use. `is_installed` refers to `desired`'s program.
pub(super) async fn ensure(
    members: &Members,
    desired: &DesiredWorkload<'_>,
    ports: Ports,
    is_installed: bool,
) -> Result<Programs> {
    let is_substitute = match Record::load(&members.dir)? {
        Record::Decided(programs) => return Ok(programs),
        // An external etcd may already hold the data of kube-apiserver.
        _ if desired.external_etcd => false,
        // The controller manager gets here only behind an external API server, which its substitute cannot serve.
        Record::Undecided if !desired.plane.initialized => {
            desired.workload.kind == ComponentKind::ApiServer && !is_installed
        }
        Record::Undecided | Record::Missing => etcd::has_substitute_data(members, ports).await.ok_or_else(|| {
            Problem::new(Reason::WaitingForEtcd, "waiting for etcd to show which API server has written its data")
        })?,
    };
    let programs = if is_substitute { Programs::Substitutes } else { Programs::Upstream };
    Record::Decided(programs).save(&members.dir)?;
    Ok(programs)
}

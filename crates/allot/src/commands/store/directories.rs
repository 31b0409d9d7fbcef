//! Lists the directories of the process runtime, which a backup lacks.

use allotment_api::controlplanes::names::{GROUP, RUNTIME};
use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use allotment_store::{Entry, Tenant};
use kube::ResourceExt as _;

use crate::output::table;

const WARNING: &str =
    "warning: the backup lacks the data of these control planes, and the volumes of their local nodes:";
const ADVICE: &str = "To recover them, stop the original platform. Before the first start, move each whole directory \
    from the old data directory to the new one.";

/// The control planes in a backup that run as processes, as rows of a table.
#[derive(Default)]
pub(super) struct MissingDirectories(Vec<Vec<String>>);

impl MissingDirectories {
    /// Records one object of the backup.
    pub(super) fn observe(&mut self, tenant: &Tenant, entry: &Entry) {
        if tenant.is_platform()
            && entry.resource.as_str().split_once('.') == Some(("nestedcontrolplanes", GROUP))
            && let Ok(plane) = serde_json::from_slice::<NestedControlPlane>(&entry.body())
            && plane.annotations().get(RUNTIME).is_some_and(|it| it == RuntimeKind::Process.as_str())
            && let Some(uid) = plane.uid()
        {
            self.0.push(vec![entry.namespace.to_string(), entry.name.to_string(), format!("control-planes/{uid}")]);
        }
    }

    /// Returns a warning, unless no directory is missing.
    pub(super) fn describe(self) -> Option<String> {
        let rows = (!self.0.is_empty()).then(|| table(&["NAMESPACE", "NAME", "DIRECTORY"], &self.0))?;
        Some(format!("{WARNING}\n{}\n{ADVICE}", rows.trim_end()))
    }
}

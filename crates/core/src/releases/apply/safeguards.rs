//! Stops commands that are valid but would probably destroy something by accident. `--force` skips these checks.

use std::collections::BTreeSet;

use allotment_api::reasons::UpdaterReason;
use semver::Version;

use super::selection::adds_manifests;
use super::{AcceptedRelease, ApplyError, ClusterRecord, ObjectState};
use crate::releases::ObjectId;

impl ClusterRecord {
    /// Returns a warning if `version` is older than the cluster's release. It is no error, so that rollbacks work.
    pub(crate) fn downgrade_warning(&self, version: &str) -> Option<String> {
        let old = Version::parse(&self.current()?.version).ok()?;
        let new = Version::parse(version).ok()?;
        let risk = "the older release may not understand what the newer one has stored";
        new.cmp_precedence(&old).is_lt().then(|| format!("this is a downgrade from {old} to {new}; {risk}"))
    }

    /// Returns a warning for pruning with a payload whose `objects` include none of the recorded release's.
    pub fn unrelated_warning<'a>(&self, objects: impl Iterator<Item = &'a ObjectId>) -> Option<String> {
        let recorded = self.inventory.as_ref()?.in_state(ObjectState::Included);
        // Unrelated payloads can share a Namespace, and a manifest can omit its own.
        let names: BTreeSet<_> = objects.map(|id| (&id.group, &id.kind, &id.name)).collect();
        let mut own = recorded.iter().filter(|id| !id.is("", "Namespace")).peekable();
        let example = *own.peek()?;
        own.all(|id| !names.contains(&(&id.group, &id.kind, &id.name))).then(|| {
            format!("the payload is unrelated to the cluster's release, so --prune deletes that release's objects, such as {example}")
        })
    }

    /// Checks that `new` can take the place of the recorded release.
    ///
    /// # Errors
    /// Fails if a fleet manages the cluster, or if pruning would follow from a forgotten flag.
    pub fn check_takeover(&self, new: &AcceptedRelease, prune: bool) -> Result<(), ApplyError> {
        let Some(old) = self.inventory.as_ref().map(|inventory| &inventory.release) else { return Ok(()) };
        if old.is_fleet {
            return stop("a fleet manages this cluster's release; change the ProviderConfig's spec.release");
        }
        let is_repeated = |flag: &str, value: &str| {
            new.feature_flags.get(flag).is_some_and(|values| values.split(',').any(|it| it == value))
        };
        let flags = old.feature_flags.iter().filter(|(flag, _)| adds_manifests(flag));
        let mut enabled = flags.flat_map(|(flag, values)| values.split(',').map(move |value| (flag, value)));
        match enabled.find(|(flag, value)| prune && !is_repeated(flag, value)) {
            Some((flag, value)) => {
                stop(&format!("--prune would delete the objects that {flag}={value} added; repeat that value"))
            }
            None => Ok(()),
        }
    }

    /// Checks a release that is applied once, rather than by the updater.
    ///
    /// # Errors
    /// Fails if the updater would revert it, or if a plain directory would prune a versioned release.
    pub fn check_one_shot(&self, new: &AcceptedRelease, prune: bool) -> Result<(), ApplyError> {
        let desired = self.cluster_version.as_ref().and_then(|it| it.spec.desired_update.clone()).unwrap_or_default();
        let (wanted, given) =
            if desired.version.is_empty() { (&desired.image, &new.image) } else { (&desired.version, &new.version) };
        if !wanted.is_empty() && wanted != given {
            return stop(&format!(
                "the updater would return to {wanted}; change the ClusterVersion's spec.desiredUpdate"
            ));
        }
        match self.current().filter(|old| prune && new.version.is_empty() && !old.version.is_empty()) {
            Some(old) => {
                stop(&format!("--prune would replace release {} with a plain directory; check the path", old.version))
            }
            None => Ok(()),
        }
    }
}

fn stop(message: &str) -> Result<(), ApplyError> {
    Err(ApplyError::new(UpdaterReason::InventoryConflict, format!("{message}, or run `allot release apply --force`")))
}

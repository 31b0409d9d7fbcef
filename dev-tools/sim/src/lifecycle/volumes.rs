//! The content of the volumes on both hosts, and the data that a database must find on its volume.
//!
//! A database writes when it starts and when it stops, and each write is acknowledged at once. A transfer that overlaps
//! with the database therefore always misses a write.

use serde::{Deserialize, Serialize};

use super::history::History;
use super::script::Consent;

/// The files on a volume. A new volume has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Content {
    pub(super) last_write: Option<DatabaseWrite>,
    pub(super) defect: Option<Defect>,
}

/// An acknowledged write of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DatabaseWrite {
    pub(super) database: Database,
    /// The number of writes that the database has made.
    pub(super) counter: u64,
}

/// The database of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Database {
    /// The namespace of the cluster's team.
    pub(super) team: String,
    /// The cluster's storage tenant.
    pub(super) tenant: String,
}

/// The namespaces of a team whose file another team has imported, and of that team.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Handover {
    from: String,
    to: String,
}

/// The reason why no database can use the files on a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Defect {
    /// A transfer has written only some of them.
    HalfFilled,
    /// They were read while a database ran.
    Torn,
    /// They have their sizes, but the disk has lost their content.
    Unwritten,
}

impl Content {
    /// Returns the counter that a cluster's database has written, or 0 if the last write is not its own.
    fn counter_of(&self, tenant: &str) -> u64 {
        match &self.last_write {
            Some(write) if write.database.tenant == tenant => write.counter,
            _ => 0,
        }
    }
}

impl History {
    pub(super) fn content(&self, volume: &str) -> Content {
        self.volumes.get(volume).cloned().unwrap_or_default()
    }

    /// Checks the volume on which a database starts, and then writes to it. `snapshot` is the ID of the data from which
    /// the cluster was copied.
    pub(super) fn start_database(
        &mut self,
        database: &Database,
        snapshot: Option<&str>,
        volume: &str,
    ) -> Result<(), String> {
        let content = self.content(volume);
        match content.defect {
            Some(Defect::HalfFilled) => return Err("mounts a half-filled claim".to_owned()),
            Some(Defect::Torn) => return Err("mounts files that were read while a database ran".to_owned()),
            Some(Defect::Unwritten) => return Err("mounts files that its disk has failed to write".to_owned()),
            None => {}
        }
        if let Some(write) = &content.last_write {
            let handover = Handover { from: write.database.team.clone(), to: database.team.clone() };
            if handover.from != handover.to && !self.handovers.contains(&handover) {
                return Err(format!("mounts the data of {}", handover.from));
            }
        }
        let is_warned = std::mem::take(&mut self.cluster(&database.tenant).is_warned);
        if let Some(loss) = self.find_loss(&database.tenant, snapshot, &content) {
            self.check_consent(&database.tenant, &content, &loss)?;
            if !is_warned {
                return Err(format!("{loss} without a Warning"));
            }
        }
        self.write(database, volume);
        Ok(())
    }

    /// Makes the last write of a database, unless its cluster has gone on with another volume.
    pub(super) fn stop_database(&mut self, database: &Database, volume: &str) {
        if self.has_newest_data(&database.tenant, volume) {
            self.write(database, volume);
        }
    }

    /// Returns whether a volume has the last write of a cluster's database.
    pub(super) fn has_newest_data(&self, tenant: &str, volume: &str) -> bool {
        let newest = self.clusters.get(tenant).map_or(0, |cluster| cluster.counter);
        let content = self.content(volume);
        newest > 0 && content.defect.is_none() && content.counter_of(tenant) == newest
    }

    /// Records that the data with this ID must have every write that a database has made so far.
    pub(super) fn request_snapshot(&mut self, id: &str, database: Database) {
        let counter = self.cluster(&database.tenant).counter;
        self.snapshots.entry(id.to_owned()).or_insert(DatabaseWrite { database, counter });
    }

    /// Records that a team makes a file the data with this ID.
    pub(super) fn import(&mut self, id: &str, team: &str, promised: &DatabaseWrite) {
        self.snapshots.insert(id.to_owned(), promised.clone());
        self.handovers.insert(Handover { from: promised.database.team.clone(), to: team.to_owned() });
    }

    /// Describes the acknowledged write that a volume lacks.
    fn find_loss(&self, tenant: &str, snapshot: Option<&str>, content: &Content) -> Option<String> {
        let newest = self.clusters.get(tenant).map_or(0, |cluster| cluster.counter);
        if newest > 0 {
            let found = content.counter_of(tenant);
            return (found != newest).then(|| format!("reads the counter {found} instead of {newest}"));
        }
        let Some(promised) = snapshot.and_then(|id| self.snapshots.get(id)) else {
            return content.last_write.is_some().then(|| "reads data although its cluster is new".to_owned());
        };
        let source = &promised.database.tenant;
        let found = content.counter_of(source);
        // The source itself may have had other data than its last write.
        let may_differ = self.clusters.get(source).is_some_and(|source| source.has_had_consent);
        let is_lost = found < promised.counter && !may_differ;
        is_lost.then(|| format!("reads the counter {found} instead of {} from its snapshot", promised.counter))
    }

    /// Uses up the consent to a loss, and remembers the volumes that have newer data.
    fn check_consent(&mut self, tenant: &str, content: &Content, loss: &str) -> Result<(), String> {
        let found = content.counter_of(tenant);
        let consent = std::mem::take(&mut self.cluster(tenant).consent);
        // A volume that was never written to is empty, whenever the cluster has left it.
        let has_consent = if found == 0 { consent != Consent::default() } else { consent.older };
        if !has_consent {
            return Err(format!("{loss} without consent"));
        }
        let newer = self.volumes.iter().filter(|(_, other)| found > 0 && other.counter_of(tenant) > found);
        let newer = newer.map(|(name, _)| name.clone()).collect();
        self.cluster(tenant).newer_volumes = newer;
        Ok(())
    }

    fn write(&mut self, database: &Database, volume: &str) {
        let cluster = self.cluster(&database.tenant);
        cluster.counter += 1;
        let write = DatabaseWrite { database: database.clone(), counter: cluster.counter };
        self.volumes.insert(volume.to_owned(), Content { last_write: Some(write), defect: None });
    }
}

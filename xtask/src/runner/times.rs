//! The table of job times. It shows where the time goes.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::job::Finished;

const HEADER: &str = "wall\tcpu\tstart\tweight\tjob\n";

/// The last row of each job, by name. Times are in seconds.
#[derive(Default)]
pub(super) struct Times(BTreeMap<String, String>);

impl Times {
    fn read(file: &Path) -> Self {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let rows = text.lines().skip(1).filter_map(|line| line.rsplit_once('\t'));
        Times(rows.map(|(values, name)| (name.to_owned(), values.to_owned())).collect())
    }

    fn wall(&self, name: &str) -> Option<Duration> {
        Duration::try_from_secs_f64(self.0.get(name)?.split('\t').next()?.parse().ok()?).ok()
    }

    pub(super) fn record(&mut self, finished: &Finished) {
        let [wall, cpu, start] = [finished.wall, finished.cpu, finished.offset].map(|time| time.as_secs_f64());
        let values = format!("{wall:.1}\t{cpu:.1}\t{start:.0}\t{}", finished.job.weight as usize);
        self.0.insert(finished.job.name.clone(), values);
    }

    /// Updates the table in `file`, which another run may have changed. The longest job comes first.
    pub(super) fn add_to(self, file: &Path) -> Result<()> {
        let mut all = Times::read(file);
        all.0.extend(self.0);
        let mut rows: Vec<_> = all.0.iter().collect();
        rows.sort_by_cached_key(|(name, _)| std::cmp::Reverse(all.wall(name)));
        let rows: Vec<String> = rows.iter().map(|(name, values)| format!("{values}\t{name}\n")).collect();
        std::fs::write(file, HEADER.to_owned() + &rows.concat())
            .with_context(|| format!("cannot write {}", file.display()))
    }
}

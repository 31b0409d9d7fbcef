//! The progress of a pass.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_machinery::text::join_truncated;

/// The number of components that a summary names.
const MAX_NAMES: usize = 5;

/// A snapshot of a pass. It displays as `412 of 973 done (42%), waiting on etcd`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of finished tasks.
    pub done: usize,
    /// The number of tasks.
    pub total: usize,
    /// The current waits, by task.
    pub waiting: BTreeMap<usize, Wait>,
}

/// A wait for one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The object's component.
    pub component: String,
    /// The object and the reason why it is not ready.
    pub detail: String,
}

impl Progress {
    /// Returns the summary, followed by one line for each wait.
    pub fn detailed(&self) -> String {
        self.waiting.values().fold(self.to_string(), |text, wait| text + "\n  " + &wait.detail)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} done ({}%)", self.done, self.total, self.done * 100 / self.total.max(1))?;
        let components: BTreeSet<&str> = self.waiting.values().map(|wait| wait.component.as_str()).collect();
        if !components.is_empty() {
            write!(f, ", waiting on {}", join_truncated(components, MAX_NAMES))?;
        }
        Ok(())
    }
}

//! A bounded collection of warnings for one response.

use std::collections::BTreeSet;
use std::ops::Deref;

/// Maximum warnings per response. More would not fit in the headers.
const MAX_WARNINGS: usize = 256;
/// Maximum warnings considered, including duplicates. Every pair of list elements can produce the same warning.
const MAX_OFFERED: usize = 16 * MAX_WARNINGS;
/// Maximum total size of a response's warnings. Clients and proxies limit header sizes.
pub(crate) const MAX_WARNING_BYTES: usize = 4 * 1024;

/// Deduplicated warnings in insertion order. Warnings beyond the limits are dropped, because an object of a few MiB can
/// produce thousands of them per byte.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Warnings {
    messages: Vec<String>,
    seen: BTreeSet<String>,
    offered: usize,
    bytes: usize,
    full: bool,
}

impl Warnings {
    /// Adds a warning unless it is a duplicate or a limit is reached.
    pub fn push(&mut self, text: String) {
        self.offered += 1;
        self.full = self.full || self.offered > MAX_OFFERED;
        if self.full || self.seen.contains(&text) {
            return;
        }
        self.bytes += text.len();
        if self.messages.len() == MAX_WARNINGS || self.bytes > MAX_WARNING_BYTES {
            self.full = true;
            return;
        }
        self.seen.insert(text.clone());
        self.messages.push(text);
    }

    /// Returns whether further warnings are dropped, so the caller can stop generating them.
    pub fn is_full(&self) -> bool {
        self.full
    }
}

impl Deref for Warnings {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.messages
    }
}

impl Extend<String> for Warnings {
    fn extend<T: IntoIterator<Item = String>>(&mut self, texts: T) {
        for text in texts {
            self.push(text);
            if self.full {
                return;
            }
        }
    }
}

impl FromIterator<String> for Warnings {
    fn from_iter<T: IntoIterator<Item = String>>(texts: T) -> Self {
        let mut warnings = Warnings::default();
        warnings.extend(texts);
        warnings
    }
}

impl IntoIterator for Warnings {
    type Item = String;
    type IntoIter = std::vec::IntoIter<String>;

    fn into_iter(self) -> Self::IntoIter {
        self.messages.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stops_at_count_and_size_limits() {
        let mut generated = 0;
        let endless = (0..u32::MAX).inspect(|_| generated += 1).map(|number| format!("warning {number}"));
        let warnings: Warnings = endless.collect();
        assert!(warnings.is_full());
        assert!(generated <= 1 + MAX_WARNINGS, "{generated} warnings were generated");
        let messages: Vec<String> = warnings.into_iter().collect();
        assert_eq!(messages.first().map(String::as_str), Some("warning 0"));

        let long: Warnings =
            [String::from("a"), "b".repeat(MAX_WARNING_BYTES), String::from("c")].into_iter().collect();
        assert_eq!(long.into_iter().collect::<Vec<_>>(), ["a"], "warnings beyond the size limit are dropped");
    }

    #[test]
    fn deduplicates_and_stops_on_endless_duplicates() {
        let same: Warnings = (0..u32::MAX).map(|_| "a".to_owned()).collect();
        assert!(same.is_full());
        assert_eq!(*same, ["a"]);
        let warnings: Warnings = ["a", "b", "a"].map(str::to_owned).into_iter().collect();
        assert_eq!(warnings.into_iter().collect::<Vec<_>>(), ["a", "b"]);
    }
}

//! Usage accounting: what each tenant stores, and how much disk space is left.

use std::collections::BTreeMap;
use std::ops::{Add, Sub};

use crate::{Entry, Key};

/// Maximum length of a name prefix, including its hyphen.
const MAX_PREFIX_LEN: usize = 20;

/// An amount of stored data. Arithmetic saturates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub objects: u64,
    /// The size of the uncompressed JSON, without `resourceVersion`.
    pub bytes: u64,
}

/// The disk space of a store, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The space that the store can still write to.
    pub available: u64,
    /// The space that the store needs for deletions and its next snapshot.
    pub reserved: u64,
}

impl DiskSpace {
    /// Returns whether only the reserved space is left. Callers should then stop adding data.
    pub(crate) fn is_low(&self) -> bool {
        self.available < self.reserved
    }
}

impl Add for Usage {
    type Output = Usage;

    fn add(self, other: Usage) -> Usage {
        Usage { objects: self.objects.saturating_add(other.objects), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

impl Sub for Usage {
    type Output = Usage;

    fn sub(self, other: Usage) -> Usage {
        Usage { objects: self.objects.saturating_sub(other.objects), bytes: self.bytes.saturating_sub(other.bytes) }
    }
}

impl Key {
    /// Returns the name prefix under which the object is counted: the leading letters and digits of its namespace, and
    /// the hyphen that follows them. A cluster-scoped object uses its name instead.
    pub fn prefix(&self) -> Option<&str> {
        prefix(&self.namespace, &self.name)
    }
}

impl Entry {
    /// Returns what this object adds to its tenant's usage.
    pub fn usage(&self) -> Usage {
        Usage { objects: 1, bytes: self.body.content_len(self.revision) as u64 }
    }
}

pub(crate) fn prefix<'a>(namespace: &'a str, name: &'a str) -> Option<&'a str> {
    let text = if namespace.is_empty() { name } else { namespace };
    let (end, byte) = text.bytes().take(MAX_PREFIX_LEN).enumerate().find(|(_, byte)| !byte.is_ascii_alphanumeric())?;
    (byte == b'-').then(|| &text[..=end])
}

/// The usage of one tenant, in total and by name prefix. It is derived from the objects and never stored.
#[derive(Debug, Default)]
pub(crate) struct UsageIndex {
    total: Usage,
    by_prefix: BTreeMap<Box<str>, Usage>,
}

impl UsageIndex {
    pub(crate) fn of_prefix(&self, prefix: &str) -> Usage {
        self.by_prefix.get(prefix).copied().unwrap_or_default()
    }

    pub(crate) fn except(&self, prefixes: &[String]) -> Usage {
        prefixes.iter().fold(self.total, |rest, prefix| rest - self.of_prefix(prefix))
    }

    pub(crate) fn insert(&mut self, entry: &Entry) {
        let added = entry.usage();
        self.total = self.total + added;
        let Some(prefix) = prefix(&entry.namespace, &entry.name) else { return };
        if let Some(usage) = self.by_prefix.get_mut(prefix) {
            *usage = *usage + added;
        } else {
            self.by_prefix.insert(prefix.into(), added);
        }
    }

    pub(crate) fn remove(&mut self, entry: &Entry) {
        let freed = entry.usage();
        self.total = self.total - freed;
        if let Some(prefix) = prefix(&entry.namespace, &entry.name)
            && let Some(usage) = self.by_prefix.get_mut(prefix)
        {
            *usage = *usage - freed;
            if usage.objects == 0 {
                self.by_prefix.remove(prefix);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_comes_from_the_namespace_or_the_name() {
        for (namespace, name, expected) in [
            ("foo-app-1", "bar-x", Some("foo-")),
            ("", "bar-x", Some("bar-")),
            ("default", "bar-x", None),
            ("", "system:kube-dns", None),
            ("", "é-x", None),
            ("a234567890123456789-x", "x", Some("a234567890123456789-")),
            ("a2345678901234567890-x", "x", None),
        ] {
            assert_eq!(prefix(namespace, name), expected, "{namespace}/{name}");
        }
    }
}

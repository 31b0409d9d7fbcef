//! The settings from which all totals and shares are derived.

use super::Resource;

/// The total of a resource that has no limit. Sums and small multiples of it do not overflow.
pub(super) const UNLIMITED: u64 = 1 << 56;
/// Memory for the program, the watch history and the caches, which have fixed limits.
const BASE_MEMORY: u64 = 256 << 20;
/// The server allows one watch for this much memory. A watch needs about a tenth of it.
const MEMORY_PER_WATCH: u64 = 128 << 10;
/// The server allows one connection for this much memory. Its buffers need at most a third of it.
const MEMORY_PER_CONNECTION: u64 = 512 << 10;

/// The settings of a server's shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareLimits {
    /// The memory that the server may use, in bytes. Without it, memory and storage have no total.
    pub memory: Option<u64>,
    /// Maximum watches of one identity. A tenant of a shared cluster may have 1.5 times as many, and a cluster 4 times.
    pub user_watches: u64,
    /// Maximum bytes that users can store in one [`super::PlatformScope`].
    pub platform_bytes: u64,
}

impl Default for ShareLimits {
    fn default() -> Self {
        ShareLimits { memory: None, user_watches: 1024, platform_bytes: 32 << 20 }
    }
}

impl ShareLimits {
    /// Returns the number of connections that fit the memory, if it is limited.
    pub fn max_connections(&self) -> Option<usize> {
        usize::try_from(self.memory? / MEMORY_PER_CONNECTION).ok()
    }

    /// Returns the total footprint of all stored objects.
    pub(super) fn storage(&self) -> u64 {
        self.memory.map_or(UNLIMITED, |memory| (memory.saturating_sub(BASE_MEMORY) / 3).max(memory / 8))
    }

    /// Returns the total of a resource that depends on the memory.
    pub(super) fn total(&self, resource: Resource) -> u64 {
        let Some(memory) = self.memory else { return UNLIMITED };
        let total = match resource {
            Resource::Connections => UNLIMITED,
            Resource::Watches => memory / MEMORY_PER_WATCH,
            Resource::Requests | Resource::Syncer => memory / 16,
            Resource::Parsing => memory / 4,
            Resource::Responses => memory / 8,
        };
        total.min(UNLIMITED)
    }
}

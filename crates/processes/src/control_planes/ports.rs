//! Assigns each control plane a block of loopback ports, which it keeps for life.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::path::{Path, PathBuf};

use allotment_api::controlplanes::ComponentKind;
use allotment_system::files::write_private;
use anyhow::{Context as _, Result};

use super::directory::{self, MemberId, if_exists};

/// The range lies below the ephemeral ports, which any outgoing connection could take while a process is down.
const RANGE: Range<u16> = 11_000..20_000;
const BLOCK_SIZE: u16 = 20;
const FILE: &str = "ports";

/// A block of ports: the API server, the controller manager, three for each possible etcd member, the scheduler, and
/// two for the tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports(u16);

impl Ports {
    pub(super) const FIRST: Ports = Ports(RANGE.start);

    /// Returns the block that contains `port`.
    pub fn containing(port: u16) -> Option<Self> {
        RANGE.contains(&port).then(|| Ports(port - (port - RANGE.start) % BLOCK_SIZE))
    }

    /// Returns the block of the control plane in `dir`, and reserves one if it has none. Calls must not overlap.
    pub fn reserve(root: &Path, dir: &Path) -> Result<Self> {
        if let Some(ports) = Ports::load(dir)? {
            return Ok(ports);
        }
        let reserved = Ports::reserved(root)?;
        // Start at a block that depends on the UID, so that two servers on one machine rarely choose the same one.
        let mut hasher = DefaultHasher::new();
        dir.file_name().hash(&mut hasher);
        let blocks = RANGE.step_by(BLOCK_SIZE.into()).map(Ports);
        let count = blocks.len();
        let ports = (blocks.cycle().skip(hasher.finish() as usize % count).take(count))
            .filter(|block| reserved.iter().all(|(_, other)| other != block))
            .find(|block| (block.0..block.0 + BLOCK_SIZE).all(is_free))
            .with_context(|| format!("no block of ports in {RANGE:?} is free; delete a control plane"))?;
        ports.save(dir)?;
        Ok(ports)
    }

    /// Returns the directory and block of every control plane. One damaged directory does not affect the others.
    pub(super) fn reserved(root: &Path) -> Result<Vec<(PathBuf, Self)>> {
        let with_ports = |dir: PathBuf| Ports::load(&dir).ok()?.map(|ports| (dir, ports));
        Ok(directory::entries(root)?.into_iter().filter_map(with_ports).collect())
    }

    pub fn load(dir: &Path) -> Result<Option<Self>> {
        let path = dir.join(FILE);
        let text = if_exists(fs::read_to_string(&path)).with_context(|| format!("cannot read {}", path.display()))?;
        let Some(text) = text else { return Ok(None) };
        let ports = text.trim().parse().ok().and_then(Ports::containing);
        ports.map(Some).with_context(|| format!("{} is damaged; write the API server's port to it", path.display()))
    }

    pub fn save(self, dir: &Path) -> Result<()> {
        let path = dir.join(FILE);
        write_private(&path, format!("{}\n", self.0).as_bytes())
            .and_then(|()| fs::File::open(dir)?.sync_all())
            .with_context(|| format!("cannot write {}", path.display()))
    }

    pub fn apiserver(self) -> u16 {
        self.0
    }

    /// Returns the ports of a member. For etcd, they are the client, peer and metrics ports.
    pub fn of(self, member: MemberId) -> Range<u16> {
        let (offset, count) = match member.kind {
            _ if member == MemberId::TUNNEL => (18, 2),
            // The relay has no loopback port.
            _ if member == MemberId::RELAY => (0, 0),
            ComponentKind::ApiServer => (0, 1),
            ComponentKind::ControllerManager => (1, 1),
            ComponentKind::Etcd => (2 + 3 * member.ordinal as u16, 3),
            _ => (17, 1),
        };
        self.0 + offset..self.0 + offset + count
    }

    pub(super) fn client_url(self, ordinal: u32) -> String {
        format!("https://127.0.0.1:{}", self.of(MemberId::etcd(ordinal)).start)
    }

    pub(super) fn peer_url(self, ordinal: u32) -> String {
        format!("https://127.0.0.1:{}", self.of(MemberId::etcd(ordinal)).start + 1)
    }

    pub(super) fn metrics_url(self, ordinal: u32) -> String {
        format!("http://127.0.0.1:{}", self.of(MemberId::etcd(ordinal)).start + 2)
    }
}

pub(super) fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn members_have_distinct_ports_within_the_block() {
        let block = Ports(RANGE.start);
        let members = ComponentKind::ALL.into_iter().flat_map(MemberId::with_sidecars);
        let ports: BTreeSet<u16> = members.flat_map(|member| block.of(member)).collect();
        assert_eq!(ports.len(), 20);
        assert!(ports.into_iter().all(|port| Ports::containing(port) == Some(block)));
    }
}

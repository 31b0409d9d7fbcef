//! The operations that need the files of a volume.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::failure::Failure;
use crate::inventory::Inventory;
use crate::transfer::Place;

/// The archive of one claim. It is complete only if the stream ends without an error.
pub type Chunks = BoxStream<'static, Result<Bytes, Failure>>;

/// A claim in a running transfer Pod. Its container mounts no other claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    pub place: Place,
    pub pod: String,
    pub container: String,
    /// The claim's name on the host.
    pub claim: String,
}

/// The space for an archive's files, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// The size of the claim. Some storage systems do not enforce it.
    pub limit: u64,
    /// The space that must be free before the first file is written. It is 0 if that is unknown.
    pub needed: u64,
}

/// Access to the files of mounted claims. Callers never look into an archive, so a simulation can choose its format.
#[async_trait]
pub trait Contents: Send + Sync + 'static {
    /// Keeps a transfer Pod from ending for another 30 seconds.
    async fn keep_alive(&self, _mount: &Mount) -> Result<(), Failure> {
        Ok(())
    }

    /// Fails unless a transfer Pod has the programs that the other operations run.
    async fn check_programs(&self, _mount: &Mount) -> Result<(), Failure> {
        Ok(())
    }

    /// Describes the files of a claim.
    async fn measure(&self, mount: &Mount) -> Result<Inventory, Failure>;

    /// Returns the archive of a claim.
    async fn read(&self, mount: &Mount) -> Result<Chunks, Failure>;

    /// Empties a claim, and unpacks an untrusted archive into it. Describes the archive once its files are on disk.
    async fn fill(&self, mount: &Mount, archive: Chunks, room: Room) -> Result<Inventory, Failure>;
}

//! Takes, exports and imports snapshots of clusters.

pub mod snapshot_files;
pub mod snapshot_objects;

//! Tests on a real etcd with TLS. `ALLOTMENT_KUBERNETES` names the directory with its programs.

mod bases;
mod failures;
mod fixture;
mod locks;
mod opening;
mod sharing;
mod space;

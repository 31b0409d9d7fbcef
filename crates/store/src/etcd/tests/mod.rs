//! Tests on a real etcd with TLS. They are skipped unless `ALLOTMENT_KUBERNETES` names the directory with its programs.

mod bases;
mod failures;
mod fixture;
mod locks;
mod opening;
mod sharing;

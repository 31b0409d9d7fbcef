//! The command as users run it, as a process, with clients over TLS: `allot up`, and with `ALLOTMENT_BESIDE` set the
//! same cases on `allot controllers` beside Kubernetes' own API server (see `harness`).
//!
//! `children`, `folder`, `kube_rs` and parts of `outside` are about `allot up` alone, `beside` about `allot controllers` alone.

mod access;
mod admission;
mod catalog;
mod catalog_admission;
mod catalog_apply;
mod children;
mod commands;
mod contract;
mod credentials;
mod data_dir;
mod delegated;
mod deletion;
mod existing;
mod explain;
mod external_providers;
mod faults;
mod harness;
mod kind;
mod kube_rs;
mod merge;
mod oidc;
mod permissions;
mod policy;
mod prefix_enforcement;
mod prefixes;
mod profiles;
mod replicas;
mod requests;
mod steady_state;
mod undecodable;

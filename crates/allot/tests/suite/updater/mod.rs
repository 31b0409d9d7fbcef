//! `allot release apply|status|run`, on logical clusters and on kube-apiserver.

mod dry_run;
mod fixture;
mod handoff;
mod kubernetes;
mod objects;
mod profiles;
mod repairs;
mod targets;
mod updates;

//! End-to-end tests that run the `allot` binary and connect to it over TLS.
//!
//! The whole suite runs twice: in embedded mode, and with `ALLOTMENT_BESIDE` set in external mode (see `harness`). A
//! test runs in both unless it starts with `embedded_only!` or `external_only!`.

#![expect(clippy::disallowed_types, reason = "the tests use the released types, as existing programs do")]

mod access;
mod admission;
mod agent;
mod audit;
mod backup;
mod bootstrap;
mod bundled_roles;
mod catalog;
mod catalog_admission;
mod catalog_apply;
mod chart;
mod children;
mod command_line;
mod commands;
mod console;
mod contract;
mod controlplanes;
mod create_cluster;
mod credentials;
mod data_dir;
mod delegated;
mod deletion;
mod envtest;
mod etcd;
mod existing;
mod explain;
mod external_providers;
mod faults;
mod files;
mod fleets;
mod garden;
mod gardener_manifests;
mod harness;
mod high_availability;
mod hostile_neighbor;
mod hosts;
mod identities;
mod kind;
mod kube_rs;
mod kubeconfigs;
mod lifetimes;
mod local_nodes;
mod local_platform;
mod login;
mod merge;
mod monitoring;
mod offers;
mod oidc;
mod operators;
mod payloads;
mod permissions;
mod placement;
mod policy;
mod prefix_enforcement;
mod prefixes;
mod profiles;
mod provider_permissions;
mod quotas;
mod replicas;
mod requests;
mod revocation;
mod shares;
mod snapshots;
mod steady_state;
mod strict_defaults;
mod tenancy;
mod tenant_limits;
mod undecodable;
mod updater;
mod volumes;
mod webhook_callers;

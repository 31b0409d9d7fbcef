//! The owner's host: its freedoms, and their withdrawal when the member gets access.
//!
//! The host has no local nodes, so the simulation leaves out the freedoms that a NodePool enforces.

mod invariants;
mod script;
mod steps;

use std::collections::BTreeSet;

use allotment_api::hosts::Freedom;
use allotment_core::write::ObjectKey;

use super::HOSTS;
use crate::virtual_clusters::HostName;
pub(crate) use invariants::check_freedoms;
pub(super) use script::mix_in_owner;
pub(super) use steps::uses_registry;

/// The host that a script can make an owner's host. The first cluster starts there.
const OWNERS_HOST: HostName = HOSTS[0];
/// The freedoms that show in the objects on the host.
const SIMULATED_FREEDOMS: [Freedom; 4] = [Freedom::HostNames, Freedom::Machine, Freedom::Registry, Freedom::NoQuota];
/// The domain of the names that need the freedom `host-names`.
const FREE_DOMAIN: &str = "free.example";
const REGISTRY_IMAGE: &str = "localhost:5001/tool";

/// The state of a run that has an owner's host.
#[derive(Debug, Default)]
pub(super) struct Owner {
    /// The freedoms that other people may have too.
    kept: &'static [Freedom],
    /// The RoleBindings on the platform that name the member.
    member_bindings: BTreeSet<ObjectKey>,
    /// The violation that the last write has left.
    leak: Option<String>,
}

impl Owner {
    /// Forgets the objects of the store that a restore replaces.
    pub(super) fn record_restore(&mut self) {
        self.member_bindings.clear();
    }
}

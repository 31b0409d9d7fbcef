//! Decisions for Projects, ProjectGroups and SeedBindings.
//!
//! Each `decide_*` function reads a [`Snapshot`] and plans the next write, or returns `None` if there is nothing to do.
//! The copies, taints and tolerations that they maintain only mirror the [placement rule](crate::placement).

mod binding;
mod blocked;
mod copies;
mod group;
mod known_people;
mod lifecycle;
mod plan;
mod project;
mod roles;
mod snapshot;
mod taints;
mod team;

pub use binding::decide_binding;
pub use group::decide_group;
pub(crate) use group::has_damaged_memberships;
pub use known_people::{KNOWN_PEOPLE, KnownPeople, KnownPeopleUpdate, KnownPerson};
pub use lifecycle::{asks_to_be_kept, outlives_team, without_new_members};
pub use plan::{Action, JoinEvent, Plan, Precondition, Resource};
pub use project::decide_project;
pub use roles::{RbacObject, login_binding_name, owner_binding_name};
pub use snapshot::{Affected, Snapshot};
pub use taints::{decide_taints, is_binding_key, manual_tolerations, with_binding_tolerations};
pub use team::{DEFAULT_SIGN_IN_TIMEOUT, Team, TeamKey, TeamKind};

//! Manages teams and their people.

pub mod blocks;
mod former_admins;
pub mod members;
pub mod membership;
pub mod offboarding;
mod role_change;
pub mod team_list;

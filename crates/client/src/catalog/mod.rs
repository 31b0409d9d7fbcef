//! Reads and validates profiles, Shoots and the objects that place them.

pub mod locations;
pub mod placement;
pub mod profile_files;
pub mod profile_validation;
pub mod profiles;
pub mod shoot;
pub mod shoot_files;

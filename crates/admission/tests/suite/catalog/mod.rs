//! Tests admission of CloudProfiles, PrivateCloudProfiles and Shoots.

mod cloud;
mod fixture;
mod maintenance;
mod private;
mod shoot;
mod undecodable;

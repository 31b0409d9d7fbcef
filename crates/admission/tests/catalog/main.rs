//! Writes of CloudProfiles, PrivateCloudProfiles and Shoots: what is looked up, changed, refused and warned of.

mod cloud;
mod fixture;
mod private;
mod shoot;
mod undecodable;

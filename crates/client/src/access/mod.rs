//! Gives users and programs access to clusters, and writes their kubeconfigs.

pub mod credentials;
pub mod kubeconfig_file;
pub mod login_server;
pub mod merge;
pub mod own_access;
pub mod person;
pub mod revocation;
pub mod role_access;
pub mod roles;
pub mod sharing;
pub mod shoot_kubeconfig;
pub mod sign_in;

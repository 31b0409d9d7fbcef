//! Fleets: Clusters that get their release from a ProviderConfig.

mod fixture;
mod profiles;
mod rollout;

//! The controllers that publish the addresses behind a Service, as EndpointSlices and as Endpoints.

mod backend;
mod legacy;
mod mirroring;
mod packing;
mod slices;
mod subsets;
#[cfg(test)]
mod tests;

pub(crate) use legacy::{ENDPOINTS, LEFTOVER_ENDPOINTS};
pub(crate) use mirroring::MIRRORING;
pub(crate) use slices::ENDPOINT_SLICES;

//! The registry of served kinds. Built-in kinds and custom resources are described the same way and share the generic
//! handlers.

mod connect;
mod kind;
mod schema;
mod strategy;
mod table;
mod warnings;

pub use allotment_machinery::names::NameRule;
pub use connect::Connect;
pub use kind::{Column, Kind, Scale, Subresource, Subresources, Version};
pub use schema::{DecodeError, Decoded, PatchError, Published, Schema};
pub use strategy::{MetadataChecks, Operation, Strategy};
pub use table::{RegisteredResource, Registry};
pub(crate) use warnings::MAX_WARNING_BYTES;
pub use warnings::Warnings;

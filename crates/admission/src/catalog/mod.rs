//! Admission rules for CloudProfiles, both kinds of private profiles, and Shoots.
//!
//! # Flow
//! An external API server sends a separate request for each stage, so the stages share no state. In each stage, the
//! caller:
//!
//! 1. Parses the write with [`ParsedRequest::parse_for_mutation`], [`ParsedRequest::parse`] or [`ParsedRequest::parse_for_completion`].
//! 2. Performs the [`ParsedRequest::required_lookups`] and adds the results to [`LookupResults`], until no more are required.
//! 3. Calls [`ParsedRequest::changes`], [`ParsedRequest::validate`] or [`ParsedRequest::status`].
//!
//! Before it validates, the caller also authorizes the [`ParsedRequest::field_verbs`] and reports each one that the user
//! has with [`ParsedRequest::grant`].

mod changes;
mod cloud;
mod context;
mod formatting;
mod locks;
mod lookups;
mod maintenance;
mod messages;
mod ownership;
mod private;
mod request;
mod shoot;

pub use crate::{Stage, Write};
pub use changes::Changes;
pub use formatting::{check_formatting, is_profile};
pub use locks::RequiredLocks;
pub use lookups::{DependentShoots, Dependents, Found, Lookup, LookupResults, dependent_shoots};
pub use request::{ParsedRequest, handles_kind};

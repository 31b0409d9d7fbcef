//! JSON merge patch (RFC 7386), JSON patch (RFC 6902) and strategic merge patch. The caller validates the result and
//! decides which patch types a kind supports. See [`crate::apply`] for server-side apply.
//!
//! Inputs and results are at most [`crate::json::MAX_DEPTH`] levels deep. Merge patches take time linear in the size of
//! the object and the patch. JSON patch has a work budget instead.

pub mod json;
pub mod merge;
pub mod strategic;
#[cfg(test)]
mod testing;

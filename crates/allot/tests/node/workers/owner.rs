//! The owner's host: a kind user's daily work, and what ends when a colleague gets access.

mod images;
mod machine;
mod mounts;
mod names;
mod registry;

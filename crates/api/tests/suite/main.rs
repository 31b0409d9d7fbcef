//! Tests of the API types and of the files that are generated from them.

mod catalog;
mod generated;

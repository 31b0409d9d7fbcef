//! Tests of the engines: the conformance suite on each, a model, power cuts, a real folder.

mod directory;
mod durability;
mod model;
mod suite;
mod versions;

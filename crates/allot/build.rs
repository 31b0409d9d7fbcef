//! Links debug builds on Linux at a fixed address.
//!
//! Otherwise the loader relocates 600,000 pointers at each start, which takes longer than most commands. Release builds
//! keep their random address.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    let is_debug = env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    let is_linux = env::var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu"));
    if is_debug && is_linux {
        println!("cargo::rustc-link-arg=-no-pie");
    }
}

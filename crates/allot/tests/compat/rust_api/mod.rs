//! Names the public Rust items of version 0.1, so that removing or moving one fails to compile.
//!
//! The lists come from that version's rustdoc JSON. They leave out generic methods and the members of generic types.

#![expect(deprecated, unused_imports, reason = "the old names only have to resolve")]

macro_rules! items {
    ($($module:ident)::+ : $($name:ident)*) => {
        const _: () = { use $($module)::+::{$($name),*}; };
    };
}

macro_rules! methods {
    ($owner:ty : $($name:ident)*) => {
        const _: fn() = || { $(let _ = <$owner>::$name;)* };
    };
}

macro_rules! fields {
    ($owner:ty : $($name:ident)*) => {
        const _: fn(&$owner) = |value| { $(let _ = &value.$name;)* };
    };
}

macro_rules! variants {
    ($($owner:ident)::+ : $($name:ident)*) => {
        const _: () = {
            use $($owner)::+ as Enum;
            $(let _ = |value: &Enum| matches!(Some(value), Some(Enum::$name { .. }));)*
        };
    };
}

mod admission;
mod api;
mod apiserver;
mod controllers;
mod core;
mod landscape;
mod machinery;
mod pki;
mod store;
mod testkit;

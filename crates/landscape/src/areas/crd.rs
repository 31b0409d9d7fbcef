//! A CRD that is embedded in the binary.

use allotment_machinery::json::{self, Value};

/// The JSON of one CRD. `cargo xtask fix` generates it, because deriving it from the API types would slow every start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EmbeddedCrd(pub(super) &'static str);

impl EmbeddedCrd {
    /// Returns `PLURAL.GROUP` without parsing the schema. The metadata precedes every other field called `name`.
    pub(crate) fn name(self) -> &'static str {
        let name = self.0.split_once(r#""name":""#).and_then(|(_, rest)| rest.split('"').next());
        name.expect("a test checks the generated CRDs")
    }

    pub(crate) fn plural_and_group(self) -> (&'static str, &'static str) {
        self.name().split_once('.').unwrap_or_default()
    }

    pub(crate) fn parse(self) -> Value {
        json::parse(self.0.as_bytes()).expect("a test checks the generated CRDs")
    }
}

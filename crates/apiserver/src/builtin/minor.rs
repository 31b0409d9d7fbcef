//! The minor versions of Kubernetes that the server can be, and the generated table of what each one added
//! (docs/adr/api-server.md#kubernetes-versions).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

pub(crate) const ADDITIONS_TABLE: &str = include_str!("additions.txt");

static ADDITIONS: LazyLock<BTreeMap<&'static str, Vec<(&'static str, Minor)>>> = LazyLock::new(|| {
    let mut additions = BTreeMap::<_, Vec<_>>::new();
    for line in ADDITIONS_TABLE.lines() {
        if let [minor, owner, name] = line.split(' ').collect::<Vec<_>>()[..]
            && let Ok(minor) = minor.parse()
        {
            additions.entry(owner).or_default().push((name, Minor(minor)));
        }
    }
    additions
});

/// A minor version of Kubernetes whose API the server can serve. It displays like `1.30`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Minor(u8);

impl Minor {
    /// The oldest version.
    pub const OLDEST: Minor = Minor(30);
    /// The version of the built-in types.
    pub const NEWEST: Minor = Minor(36);

    /// Returns the minor version that is closest to a version such as `1.33.2`.
    pub fn closest(version: &str) -> Minor {
        let number = version.strip_prefix("1.").and_then(|rest| rest.split('.').next()?.parse().ok());
        number.map_or(Minor::NEWEST, Minor).clamp(Minor::OLDEST, Minor::NEWEST)
    }

    pub(super) fn is_before(self, number: u8) -> bool {
        self.0 < number
    }
}

impl fmt::Display for Minor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

/// The resources of an API version, or the fields of a message, that arrived after [`Minor::OLDEST`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Additions(&'static [(&'static str, Minor)]);

impl Additions {
    /// Looks up an API version such as `apps/v1`, or a message such as `core/v1.PodSpec`.
    pub(crate) fn of(owner: &str) -> Self {
        Additions(ADDITIONS.get(owner).map_or(&[], Vec::as_slice))
    }

    /// Returns whether a version after `minor` added `name`.
    pub(crate) fn is_later(self, name: &str, minor: Minor) -> bool {
        minor < Minor::NEWEST && self.0.iter().any(|(added, since)| minor < *since && *added == name)
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::Map;

    use super::*;
    use crate::builtin::types::{self, canonical, defaults};

    #[test]
    fn chooses_the_closest_version() {
        let closest = ["1.33.2", "1.31", "1.35.0-rc.1", "1.3.0", "1.99.0", "2.30.0", ""].map(Minor::closest);
        assert_eq!(closest, [33, 31, 35, 30, 36, 36, 36].map(Minor));
    }

    #[test]
    fn table_parses_and_covers_the_versions() {
        let minors: Vec<Minor> = ADDITIONS.values().flatten().map(|(_, minor)| *minor).collect();
        assert_eq!(minors.len(), ADDITIONS_TABLE.lines().filter(|line| !line.starts_with('#')).count());
        assert_eq!(minors.iter().min(), Some(&Minor(Minor::OLDEST.0 + 1)));
        assert_eq!(minors.iter().max(), Some(&Minor::NEWEST));
    }

    /// Defaulting and the required fields of schemas ignore the version, which is correct only while this holds.
    #[test]
    fn added_fields_are_optional_and_have_no_default() {
        for message in ADDITIONS.keys().filter_map(|owner| types::message(owner)) {
            let mut object = Map::new();
            canonical::decode_with_metadata(message, &mut object).expect("an empty object decodes");
            defaults::apply(message, &mut object);
            let required = message.fields.iter().filter(|field| field.required).map(|field| field.name);
            for name in required.chain(object.iter().map(|(name, _)| name)) {
                assert!(!message.additions.is_later(name, Minor::OLDEST), "{}.{name}", message.name);
            }
        }
    }
}

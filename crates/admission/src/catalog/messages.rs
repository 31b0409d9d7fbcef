//! Formatting of object lists in denials and warnings.

use std::sync::Arc;

use allotment_core::catalog::{CachedShoot, PrivateKind};
use allotment_core::write::ObjectKey;
use allotment_machinery::text::join_truncated;

/// Maximum number of objects that one message names.
const MAX_LISTED: usize = 10;
/// The text that follows the name of an undecodable object.
pub(super) const UNDECODABLE: &str = " (cannot be read)";

/// Formats a list such as `team/a, team/b and 3 more`.
pub(super) fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    join_truncated(items, MAX_LISTED)
}

/// Lists private profiles after their kinds, as in `PrivateCloudProfiles team/a and NamespacedCloudProfiles team/b`.
/// Each key comes with a text that follows it.
pub(super) fn list_private<'a>(profiles: impl IntoIterator<Item = (&'a ObjectKey, &'a str)>) -> String {
    let describe = |(kind, profiles): (PrivateKind, Vec<(ObjectKey, &str)>)| {
        format!("{}s {}", kind.as_str(), list(profiles.iter().map(|(key, note)| format!("{key}{note}"))))
    };
    PrivateKind::group(profiles).into_iter().map(describe).collect::<Vec<_>>().join(" and ")
}

/// Lists Shoots without their namespace, which they must all share.
pub(super) fn list_shoots<'a>(shoots: impl IntoIterator<Item = &'a (ObjectKey, Arc<CachedShoot>)>) -> String {
    list(shoots.into_iter().map(|(_, shoot)| shoot.display_name()))
}

/// Formats the warning for a removed entry that Shoots still use.
pub(super) fn removed_in_use(path: &str, shoots: &str) -> String {
    format!(
        "{path}: removed while Shoots {shoots} use it; existing Shoots are unaffected, but new Shoots cannot use it"
    )
}

/// Lists objects that cannot be decoded.
pub(super) fn list_undecodable<'a>(keys: impl IntoIterator<Item = &'a ObjectKey>) -> String {
    list(keys.into_iter().map(|key| format!("{}{UNDECODABLE}", PrivateKind::split_key(key).1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_long_lists() {
        assert_eq!(list(["a"]), "a");
        assert_eq!(list(0..10), "0, 1, 2, 3, 4, 5, 6, 7, 8, 9");
        assert_eq!(list(0..12), "0, 1, 2, 3, 4, 5, 6, 7, 8, 9 and 2 more");
        assert_eq!(list_undecodable([&ObjectKey::new("n", "a")]), "n/a (cannot be read)");
    }
}

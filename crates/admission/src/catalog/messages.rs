//! Formatting of object lists in denials and warnings.

use std::sync::Arc;

use allotment_core::catalog::CachedShoot;
use allotment_core::write::ObjectKey;
use allotment_machinery::text::join_truncated;

/// Maximum number of objects that one message names.
const MAX_LISTED: usize = 10;

/// Formats a list such as `team/a, team/b and 3 more`.
pub(super) fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    join_truncated(items, MAX_LISTED)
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
    list(keys.into_iter().map(|key| format!("{key} (cannot be read)")))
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

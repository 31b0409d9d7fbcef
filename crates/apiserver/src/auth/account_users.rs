//! The standing of the people who use a managed account (docs/adr/access.md#ending-a-persons-access).
//!
//! The owner lists them in an annotation of the account. Each line has a state, a space and a user name. The state is
//! `active`, `ended`, or the Unix time at which the person's tokens are suspended. The name `*` stands for the holder of
//! an account that has only one.

use super::stored_object::StoredObject;

pub(super) const USERS: &str = "allotment.dev/access-users";
const SOLE_USER: &str = "*";

/// The state of a person's credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Active,
    /// Tokens work until this Unix time. Webhooks keep working.
    Until(i64),
    /// Neither tokens nor webhooks work.
    Ended,
}

impl Standing {
    /// `person` is set if several people share the account.
    pub(super) fn of(account: &StoredObject, person: Option<&str>) -> Self {
        Standing::in_list(account.annotation(USERS).unwrap_or_default(), person)
    }

    pub(super) fn in_list(list: &str, person: Option<&str>) -> Self {
        let wanted = person.unwrap_or(SOLE_USER);
        let entry = list.lines().filter_map(|line| line.split_once(' ')).find(|(_, name)| *name == wanted);
        match entry {
            Some(("active", _)) => Standing::Active,
            // `ended` is no number. Neither is a damaged state, which therefore ends the access too.
            Some((state, _)) => state.parse().map_or(Standing::Ended, Standing::Until),
            // A full list drops the people who have not signed in for the longest time.
            None if person.is_some() && !list.is_empty() => Standing::Until(0),
            None => Standing::Active,
        }
    }

    pub(super) fn is_suspended(self, now: i64) -> bool {
        matches!(self, Standing::Until(deadline) if deadline <= now)
    }
}

/// Returns whether the list `new` ends the access of a person who still had it in `old`.
pub(super) fn ends_a_person(old: &str, new: &str) -> bool {
    let mut ended = new.lines().filter(|line| line.starts_with("ended "));
    ended.any(|line| !old.lines().any(|known| known == line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_person_has_their_own_standing() {
        let shared = "active ann\n70 bo b\nended cy\nnonsense di";
        for (list, person, expected) in [
            ("", None, Standing::Active),
            ("", Some("ann"), Standing::Active),
            ("70 *", None, Standing::Until(70)),
            (shared, None, Standing::Active),
            (shared, Some("ann"), Standing::Active),
            (shared, Some("bo b"), Standing::Until(70)),
            (shared, Some("bo"), Standing::Until(0)),
            (shared, Some("cy"), Standing::Ended),
            (shared, Some("di"), Standing::Ended),
        ] {
            assert_eq!(Standing::in_list(list, person), expected, "{person:?} in {list:?}");
        }
    }

    #[test]
    fn only_a_new_end_is_a_revocation() {
        assert!(ends_a_person("70 ann\nended bo", "ended ann\nended bo"));
        assert!(!ends_a_person("70 ann\nended bo", "90 ann\nended bo"));
        assert!(!ends_a_person("ended bo", "90 bo"));
    }
}

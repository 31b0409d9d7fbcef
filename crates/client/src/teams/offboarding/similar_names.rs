//! Finds the people whom a mistyped name may stand for.

use std::collections::BTreeSet;

use allotment_core::spelling::intended_name;

/// Returns the known names that an unknown one misspells, or that differ from it only in their prefix or domain.
pub(super) fn find(known: &BTreeSet<String>, name: &str) -> Vec<String> {
    known.iter().filter(|known| resembles(name, known)).cloned().collect()
}

fn resembles(name: &str, known: &str) -> bool {
    let person = without_prefix_and_domain(name);
    let known_person = without_prefix_and_domain(known);
    person == known_person || misspells(person, known_person) || misspells(name, known)
}

fn misspells(name: &str, known: &str) -> bool {
    intended_name(name, &[known]).is_some()
}

/// Returns `omar` for `oidc:omar@example.com`.
fn without_prefix_and_domain(name: &str) -> &str {
    let address = name.rsplit_once(':').map_or(name, |(_, address)| address);
    address.split_once('@').map_or(address, |(person, _)| person)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_resembles_a_known_name_and_a_stranger_does_not() {
        for (name, is_similar) in [
            ("omar", true),
            ("OMAR", true),
            ("oamr", true),
            ("oidc:oamr@example.com", true),
            ("oidc:omar@example.org", true),
            ("odic:omar@example.com", true),
            ("oidc:omar.example.com", true),
            ("oidc:eve@example.com", false),
            ("jane", false),
        ] {
            assert_eq!(resembles(name, "oidc:omar@example.com"), is_similar, "{name}");
        }
    }
}

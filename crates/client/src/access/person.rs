//! Encodes a colleague's name or email address as part of an AccessRequest's name.
//!
//! The encoding is reversible, so two colleagues never get the same access.

use allotment_machinery::names;

/// The punctuation that an address can have. A dot or hyphen between two letters or digits needs no escape.
const ESCAPES: [(char, &str); 6] =
    [('@', "--at-"), ('+', "--plus-"), ('_', "--low-"), ('\'', "--quote-"), ('.', "--dot-"), ('-', "--dash-")];

/// Validates a name or an email address, and converts it to lowercase.
pub fn parse(text: &str) -> Result<String, String> {
    let person = text.to_ascii_lowercase();
    let is_valid = match person.split_once('@') {
        Some((_, domain)) => {
            domain.contains('.')
                && [domain, encode(&person).as_str()].iter().all(|name| names::dns1123_subdomain(name).is_empty())
        }
        None => names::dns1123_label(&person).is_empty(),
    };
    let expected =
        "expected an email address such as bob@example.com, or a name of at most 63 letters, digits and hyphens";
    is_valid.then_some(person).ok_or_else(|| expected.to_owned())
}

/// Returns the part of the AccessRequest's name that follows the cluster's name and a dot.
pub fn encode(person: &str) -> String {
    if !person.contains('@') {
        return person.to_owned();
    }
    let is_plain = |index: usize| person.as_bytes().get(index).is_some_and(u8::is_ascii_alphanumeric);
    let mut encoded = String::new();
    for (index, character) in person.char_indices() {
        let is_kept = matches!(character, '.' | '-') && index > 0 && is_plain(index - 1) && is_plain(index + 1);
        match ESCAPES.iter().find(|(special, _)| *special == character && !is_kept) {
            Some((_, escape)) => encoded.push_str(escape),
            None => encoded.push(character),
        }
    }
    encoded
}

/// Reverses [`encode`].
pub fn decode(encoded: &str) -> String {
    // Only an address has a dot.
    if !encoded.contains('.') {
        return encoded.to_owned();
    }
    let mut person = String::new();
    let mut rest = encoded;
    while let Some(first) = rest.chars().next() {
        let escaped = ESCAPES.iter().find_map(|(special, escape)| Some((*special, rest.strip_prefix(escape)?)));
        let (character, remaining) = escaped.unwrap_or((first, &rest[first.len_utf8()..]));
        person.push(character);
        rest = remaining;
    }
    person
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses_round_trip() {
        assert_eq!(encode("bob.b@example.com"), "bob.b--at-example.com");
        for person in
            ["bob", "a--at-b", "a+ci@example.com", "o'b_-@x--y.example", "a--at-b@example.com", "a.@example.com"]
        {
            assert_eq!(parse(&person.to_uppercase()).as_deref(), Ok(person));
            assert_eq!(decode(&encode(person)), person);
        }
    }

    #[test]
    fn rejects_other_text() {
        for text in ["", "a b", "a.b", "@example.com", "a@b", "a@b@example.com", "../a@example.com", "ä@example.com"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}

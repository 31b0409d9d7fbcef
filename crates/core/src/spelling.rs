//! Recognizes misspelled names.

use allotment_api::traits::KNOWN_TRAITS;

/// The start of a suggestion. Clients recognize a typo by it.
pub const SUGGESTION: &str = "did you mean ";

/// Minimum length of a name in which two edits still suggest a misspelling instead of another word.
const MIN_LENGTH_FOR_TWO_EDITS: usize = 10;

/// Returns the known name that `name` is probably a misspelling of. Case does not count as an edit.
pub fn intended_name<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    if known.contains(&name) {
        return None;
    }
    let distances = known.iter().filter_map(|known| {
        let limit = if known.len() < MIN_LENGTH_FOR_TWO_EDITS { 1 } else { 2 };
        let is_comparable = name.len().abs_diff(known.len()) <= limit;
        let distance = is_comparable.then(|| strsim::osa_distance(&name.to_lowercase(), &known.to_lowercase()))?;
        (distance <= limit).then_some((distance, *known))
    });
    distances.min().map(|(_, known)| known)
}

/// Returns the published or well-known trait that `name` misspells, or whose last segment it is.
pub fn intended_trait<'a>(name: &str, mut published: Vec<&'a str>) -> Option<&'a str> {
    published.extend(KNOWN_TRAITS.iter().map(|known| known.name).filter(|known| !known.ends_with('>')));
    if published.contains(&name) {
        return None;
    }
    // A long common prefix must not make two short vendor names look alike.
    let (prefix, last) = name.rsplit_once('/').unwrap_or(("", name));
    let is_close = |left: &str, right: &str| left == right || intended_name(left, &[right]).is_some();
    let matches = published.into_iter().filter_map(|known| {
        let (known_prefix, known_last) = known.rsplit_once('/').unwrap_or(("", known));
        let has_prefix = known_prefix.ends_with(prefix) || is_close(prefix, known_prefix);
        (has_prefix && is_close(last, known_last)).then_some((last != known_last, known))
    });
    matches.min().map(|(_, known)| known)
}

/// Returns a message suffix that suggests the name, if there is one.
pub fn suggest(intended: Option<&str>) -> String {
    intended.map(|name| format!("; {SUGGESTION}{name:?}?")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use allotment_api::traits::{COMPUTE, WORKERLESS};

    use super::*;

    #[test]
    fn suggests_traits_but_not_other_vendors() {
        let gcp = "infrastructure/vendor/gcp";
        for (name, expect) in [
            ("workerless", Some(WORKERLESS)),
            ("kubernetes.io/api/compute", Some(COMPUTE)),
            ("vendor/GCP", Some(gcp)),
            ("infrastructure/vendor/gke", None),
            ("example.com/compute", None),
            (COMPUTE, None),
        ] {
            assert_eq!(intended_trait(name, vec![gcp]), expect, "{name}");
        }
    }
}

//! Recognizes misspelled field names.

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

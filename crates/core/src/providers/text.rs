//! Sanitizes untrusted text, such as messages from API servers and providers, for display.

use allotment_machinery::text::truncate;

/// Collapses text to one line of at most `max_bytes`, without control or bidirectional formatting characters.
pub fn one_line(text: &str, max_bytes: usize) -> String {
    let sanitize = |c: char| match c {
        _ if c.is_control() || c.is_whitespace() => Some(' '),
        // Bidirectional marks, embeddings, overrides and isolates (UAX 9) can disguise text.
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => None,
        _ => Some(c),
    };
    let line: String = text.chars().filter_map(sanitize).collect();
    let line = line.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    truncate(&line, max_bytes).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitizes_and_truncates() {
        for (text, max_bytes, expect) in [
            ("a  b\r\nc\t", 80, "a b c"),
            ("\u{1b}[31mred\u{7}", 80, "[31mred"),
            ("x\u{202e}y\u{2066}z", 80, "xyz"),
            ("\u{e9}\u{e9}\u{e9}", 5, "\u{e9}\u{e9}"),
            ("", 0, ""),
        ] {
            assert_eq!(one_line(text, max_bytes), expect);
        }
    }
}

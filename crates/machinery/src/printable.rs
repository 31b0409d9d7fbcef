//! Prepares text for a terminal.

use std::borrow::Cow;

/// Returns whether a character is invisible or controls a terminal. All such code points fit in four hex digits.
pub fn needs_escape(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Escapes line breaks, terminal controls and text direction overrides, so that untrusted text is safe to print.
pub fn sanitize(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let escape = |c: char| if needs_escape(c) { c.escape_default().to_string() } else { c.to_string() };
    Cow::Owned(text.chars().map(escape).collect())
}

/// Formats a count with its noun, such as `1 Cluster` or `2 Clusters`.
pub fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

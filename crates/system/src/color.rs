//! Colors states and message labels. Color is added last, so it cannot affect the width of a column.

use std::env;
use std::io::IsTerminal;

/// The escape sequence that moves the cursor home and clears the screen below it, without flicker.
pub const REDRAW: &str = "\x1b[H\x1b[J";

const BOLD: &str = "1";
const RED: &str = "31";
const GREEN: &str = "32";
const YELLOW: &str = "33";

const LABELS: [(&str, &str); 3] = [("error:", "1;31"), ("warning:", "1;33"), ("hint:", "1;36")];

/// Returns whether to write color to a stream. `NO_COLOR` takes precedence over `CLICOLOR_FORCE`.
pub fn is_enabled(stream: &impl IsTerminal) -> bool {
    let value = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
    let is_forced = value("CLICOLOR_FORCE").is_some_and(|value| value != "0");
    let is_capable = stream.is_terminal() && value("TERM").is_some_and(|term| term != "dumb");
    value("NO_COLOR").is_none() && (is_forced || is_capable)
}

/// Colors a label such as `error:` at the start of a line.
pub(crate) fn label(line: &str) -> String {
    let colored = LABELS.iter().find_map(|(label, style)| Some(paint(label, style) + line.strip_prefix(label)?));
    colored.unwrap_or_else(|| line.to_owned())
}

/// Colors the states and table headings in a report. Object names are lowercase, so they never match.
pub(crate) fn states(text: &str) -> String {
    text.split('\n').map(states_in_line).collect::<Vec<_>>().join("\n")
}

fn states_in_line(line: &str) -> String {
    if let Some(first) = line.strip_prefix(REDRAW) {
        return format!("{REDRAW}{}", states_in_line(first));
    }
    if line.contains("   ") && line.chars().all(|c| c.is_ascii_uppercase() || " -/".contains(c)) {
        return paint(line, BOLD);
    }
    // In a row of conditions, `Ready` is the condition's type.
    let is_negated = line.contains(" not Ready") || line.split(' ').any(|word| matches!(word, "False" | "Unknown"));
    let color = |word: &str| match word.trim_end_matches(':') {
        "Ready" | "Granted" | "Healthy" | "Succeeded" | "OK" if !is_negated => paint(word, GREEN),
        "Pending" | "Provisioning" | "Checking" | "Joining" | "Draining" | "Cordoned" | "Deleting" | "Warning" => {
            paint(word, YELLOW)
        }
        "Denied" | "NotReady" | "Unhealthy" | "Failed" | "Lost" | "Expired" | "Stopped" => paint(word, RED),
        _ => word.to_owned(),
    };
    line.split(' ').map(color).collect::<Vec<_>>().join(" ")
}

fn paint(text: &str, style: &str) -> String {
    format!("\x1b[{style}m{text}\x1b[0m")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colors_whole_states_and_keeps_the_spacing() {
        assert_eq!(
            states("NAME    STATUS\nready   Ready\n"),
            "\x1b[1mNAME    STATUS\x1b[0m\nready   \x1b[32mReady\x1b[0m\n"
        );
        assert_eq!(states("a Denied (NoReadyProvider)"), "a \x1b[31mDenied\x1b[0m (NoReadyProvider)");
        for plain in ["condition  Ready=False", "Ready   False", "it is not Ready"] {
            assert_eq!(states(plain), plain);
        }
    }

    #[test]
    fn colors_only_leading_labels() {
        assert_eq!(label("error: a hint: b"), "\x1b[1;31merror:\x1b[0m a hint: b");
        assert_eq!(label("no error: a"), "no error: a");
    }
}

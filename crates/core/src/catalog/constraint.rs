//! Kubelet version constraints such as `< 1.26`.
//!
//! Syntax and semantics follow `github.com/Masterminds/semver`, which existing profiles are written for.

use allotment_machinery::version::Version;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    /// `~1.2.3`: this or a later patch version.
    Tilde,
    /// `^1.2.3`: this or a later compatible version.
    Caret,
}

#[derive(Clone, Debug)]
struct Comparison {
    operator: Operator,
    /// The specified components, out of major, minor and patch.
    components: Vec<u64>,
    /// The version with unspecified components set to 0.
    min: Version,
}

/// A constraint that is met if all comparisons in any one group match.
#[derive(Clone, Debug)]
pub(super) struct Constraint {
    groups: Vec<Vec<Comparison>>,
}

impl Constraint {
    /// Parses groups separated by `||`. Within a group, commas or spaces separate the comparisons.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let groups = text.split("||").map(group).collect::<Option<Vec<_>>>()?;
        Some(Constraint { groups })
    }

    pub(super) fn allows(&self, version: &Version) -> bool {
        self.groups.iter().any(|group| group.iter().all(|comparison| comparison.matches(version)))
    }
}

fn group(text: &str) -> Option<Vec<Comparison>> {
    let mut comparisons = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let start = rest.find(|character| !"<>=!~^".contains(character)).unwrap_or(rest.len());
        let (symbol, after) = rest.split_at(start);
        let after = after.trim_start();
        let end = after.find([',', ' ', '<', '>', '=', '!', '~', '^']).unwrap_or(after.len());
        let (version, after) = after.split_at(end);
        let operator = operator(symbol)?;
        rest = after.trim_start_matches([',', ' ']);

        // `1.32 - 1.34` includes both ends.
        let Some(range_end) = rest.strip_prefix("- ").filter(|_| symbol.is_empty()) else {
            comparisons.push(Comparison::parse(operator, version)?);
            continue;
        };
        let range_end = range_end.trim_start();
        let (last, after) = range_end.split_once([',', ' ']).unwrap_or((range_end, ""));
        comparisons.push(Comparison::parse(Operator::GreaterOrEqual, version)?);
        comparisons.push(Comparison::parse(Operator::LessOrEqual, last)?);
        rest = after.trim_start_matches([',', ' ']);
    }
    (!comparisons.is_empty()).then_some(comparisons)
}

fn operator(symbol: &str) -> Option<Operator> {
    Some(match symbol {
        "" | "=" | "==" => Operator::Equal,
        "!=" => Operator::NotEqual,
        "<" => Operator::Less,
        "<=" | "=<" => Operator::LessOrEqual,
        ">" => Operator::Greater,
        ">=" | "=>" => Operator::GreaterOrEqual,
        "~" | "~>" => Operator::Tilde,
        "^" => Operator::Caret,
        _ => return None,
    })
}

impl Comparison {
    fn parse(operator: Operator, text: &str) -> Option<Self> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let end = text.find(['-', '+']).unwrap_or(text.len());
        let (numbers, rest) = text.split_at(end);
        let mut parts: Vec<&str> = numbers.split('.').collect();
        while parts.last().is_some_and(|part| matches!(*part, "x" | "X" | "*")) {
            parts.pop();
        }
        let is_partial = parts.len() < 3;
        if parts.is_empty() {
            return rest.is_empty().then(|| Comparison {
                operator,
                components: Vec::new(),
                min: Version::new(0, 0, 0),
            });
        }
        let min = Version::parse_short(&format!("{}{rest}", parts.join("."))).ok()?;
        let mut components = numbers_of(&min).to_vec();
        components.truncate(if is_partial { parts.len() } else { 3 });
        Some(Comparison { operator, components, min })
    }

    fn matches(&self, version: &Version) -> bool {
        // A pre-release matches only comparisons that specify a pre-release.
        if version.is_pre_release() && !self.min.is_pre_release() {
            return false;
        }
        let is_full = self.components.len() == 3;
        let has_prefix =
            |count: usize| numbers_of(version).starts_with(self.components.get(..count).unwrap_or(&self.components));
        let is_same = if is_full { *version == self.min } else { has_prefix(3) };
        match self.operator {
            Operator::Equal => is_same,
            Operator::NotEqual => !is_same,
            Operator::Less => *version < self.min,
            Operator::LessOrEqual => *version < self.min || is_same,
            Operator::Greater => *version > self.min && !is_same,
            Operator::GreaterOrEqual => *version >= self.min,
            Operator::Tilde => *version >= self.min && has_prefix(2),
            Operator::Caret => {
                let zeros = self.components.iter().take_while(|number| **number == 0).count();
                *version >= self.min && has_prefix(zeros + 1)
            }
        }
    }
}

fn numbers_of(version: &Version) -> [u64; 3] {
    [version.major, version.minor, version.patch]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, allowed: &[&str], rejected: &[&str]) {
        let constraint = Constraint::parse(text).unwrap_or_else(|| panic!("{text} is a constraint"));
        let allows = |version: &&str| constraint.allows(&version.parse().expect("a version"));
        for version in allowed {
            assert!(allows(version), "{text} allows {version}");
        }
        for version in rejected {
            assert!(!allows(version), "{text} does not allow {version}");
        }
    }

    #[test]
    fn missing_components_are_wildcards() {
        check("< 1.30", &["1.29.9", "0.1.0"], &["1.30.0", "1.31.2", "1.29.0-rc.1"]);
        check("<= 1.30", &["1.29.9", "1.30.0", "1.30.7"], &["1.31.0"]);
        check("<= 1.30.2", &["1.30.2"], &["1.30.3"]);
        check("> 1.30", &["1.31.0", "2.0.0"], &["1.30.0", "1.30.9", "1.29.1"]);
        check("> 1.30.2", &["1.30.3"], &["1.30.2"]);
        check(">= 1.30", &["1.30.0", "1.31.0"], &["1.29.9"]);
        check("=> 1.30", &["1.30.0"], &["1.29.9"]);
        check("1.26", &["1.26.0", "1.26.9"], &["1.27.0", "1.25.9"]);
        check("1.26.x", &["1.26.9"], &["1.27.0"]);
        check("= 1.26.1", &["1.26.1"], &["1.26.2"]);
        check("==1.26.1", &["1.26.1"], &["1.26.2"]);
        check("!=1.26.1", &["1.26.2", "1.27.0"], &["1.26.1"]);
        check("!= 1.26", &["1.27.0"], &["1.26.2"]);
        check("*", &["0.0.1", "1.30.2"], &[]);
        check("< 1.31.0-rc.2", &["1.31.0-rc.1", "1.30.9"], &["1.31.0-rc.2", "1.31.0"]);
    }

    #[test]
    fn supports_ranges_and_alternatives() {
        check("~1.2.3", &["1.2.3", "1.2.9"], &["1.2.2", "1.3.0"]);
        check("~1.2", &["1.2.0", "1.2.9"], &["1.3.0"]);
        check("~1", &["1.0.0", "1.9.0"], &["2.0.0"]);
        check("^1.2.3", &["1.2.3", "1.9.0"], &["1.2.2", "2.0.0"]);
        check("^1", &["1.0.0", "1.9.0"], &["2.0.0"]);
        check("^0.2.3", &["0.2.3", "0.2.9"], &["0.3.0", "0.2.2"]);
        check("^0.0.3", &["0.0.3"], &["0.0.4"]);
        check("^0.0", &["0.0.4"], &["0.1.0"]);
        check("^0", &["0.9.4"], &["1.0.0"]);
        for text in [">=1.25, <1.28", ">= 1.25 < 1.28", ">=1.25<1.28"] {
            check(text, &["1.25.0", "1.27.9"], &["1.24.9", "1.28.0"]);
        }
        check("1.32 - 1.34", &["1.32.0", "1.34.9"], &["1.31.9", "1.35.0"]);
        check("1.32.1 - 1.34.2, != 1.33", &["1.32.1", "1.34.2"], &["1.32.0", "1.33.1", "1.34.3"]);
        check("~1.2.3 || ^2", &["1.2.4", "2.5.0"], &["1.3.0", "3.0.0"]);
        check("< 1.26 || > 1.28", &["1.25.0", "1.29.0"], &["1.26.0", "1.28.3"]);
    }

    #[test]
    fn rejects_invalid_syntax() {
        for text in ["", "<", "new ones", "< 1.26 ||", "< 1.26, >", "<> 1.26", "1.2.3.4", "x.1", "1.x.2", "< 1.26, , "]
        {
            let is_valid = Constraint::parse(text).is_some();
            assert_eq!(is_valid, text == "< 1.26, , ", "{text}");
        }
    }
}

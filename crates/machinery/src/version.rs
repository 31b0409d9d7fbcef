//! Kubernetes API version priority (`v1`, `v2beta1`) and semantic versions (`1.30.2`).

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// Maximum length of a version string, in bytes.
const MAX_LENGTH: usize = 256;

/// Returns whether an API version is stable, like `v1` and unlike `v1beta1`.
pub fn is_stable(version: &str) -> bool {
    version.strip_prefix('v').and_then(component).is_some()
}

/// Parses a string of digits, allowing leading zeros.
fn component(text: &str) -> Option<u64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}

/// An error parsing a version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid version: must be {expected}")]
pub struct VersionError {
    /// The full input.
    pub text: String,
    /// A description of the expected format.
    pub expected: &'static str,
}

/// A semantic version, such as `1.30.2` or `1.31.0-rc.1+build`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Version {
    pub major: u64,
    pub minor: u64,
    pub patch: u64,
    /// The part after `-`. Empty for a final release.
    pub pre_release: String,
    /// The build metadata after `+`. It does not affect precedence.
    pub build: String,
}

impl Version {
    /// Creates a version without pre-release or build metadata.
    pub const fn new(major: u64, minor: u64, patch: u64) -> Self {
        Version { major, minor, patch, pre_release: String::new(), build: String::new() }
    }

    /// Parses a version such as `15.4`, in which the minor and patch components default to 0.
    pub fn parse_short(text: &str) -> Result<Self, VersionError> {
        let error = || VersionError { text: text.to_owned(), expected: "one to three numbers such as 15.4 or 1.30.2" };
        let (numbers, pre_release, build) = split(text).ok_or_else(error)?;
        let number = |index: usize| numbers.get(index).copied().unwrap_or_default();
        let pre_release = pre_release.to_owned();
        let build = build.to_owned();
        Ok(Version { major: number(0), minor: number(1), patch: number(2), pre_release, build })
    }

    /// Returns whether this is a pre-release.
    pub fn is_pre_release(&self) -> bool {
        !self.pre_release.is_empty()
    }
}

/// Splits a version into one to three numbers, the pre-release and the build metadata. Ignores a leading `v`.
fn split(text: &str) -> Option<(Vec<u64>, &str, &str)> {
    if text.len() > MAX_LENGTH {
        return None;
    }
    let text = text.strip_prefix('v').unwrap_or(text);
    let (text, build) = text.split_once('+').map_or((text, None), |(text, build)| (text, Some(build)));
    let (core, pre_release) = text.split_once('-').map_or((text, None), |(core, pre)| (core, Some(pre)));
    let identifiers_ok = |text: Option<&str>| {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        text.is_none_or(|text| text.split('.').all(|part| !part.is_empty() && part.bytes().all(plain)))
    };
    let has_leading_zero = |part: &str| part.len() > 1 && part.starts_with('0') && component(part).is_some();
    if !identifiers_ok(pre_release) || !identifiers_ok(build) {
        return None;
    }
    if pre_release.is_some_and(|text| text.split('.').any(has_leading_zero)) {
        return None;
    }
    let number = |part: &str| if has_leading_zero(part) { None } else { component(part) };
    let numbers: Vec<u64> = core.split('.').map(number).collect::<Option<_>>()?;
    (numbers.len() <= 3).then_some((numbers, pre_release.unwrap_or_default(), build.unwrap_or_default()))
}

impl FromStr for Version {
    type Err = VersionError;

    /// Parses a full semantic version with an optional leading `v`.
    fn from_str(text: &str) -> Result<Self, VersionError> {
        let error = || VersionError { text: text.to_owned(), expected: "three numbers such as 1.30.2" };
        let (numbers, pre_release, build) = split(text).ok_or_else(error)?;
        let [major, minor, patch] = numbers[..] else { return Err(error()) };
        Ok(Version { major, minor, patch, pre_release: pre_release.to_owned(), build: build.to_owned() })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)?;
        if !self.pre_release.is_empty() {
            write!(f, "-{}", self.pre_release)?;
        }
        if !self.build.is_empty() {
            write!(f, "+{}", self.build)?;
        }
        Ok(())
    }
}

impl Ord for Version {
    /// Compares by semantic version precedence. Build metadata breaks ties, to stay consistent with `Eq`.
    fn cmp(&self, other: &Self) -> Ordering {
        let numbers = |version: &Version| (version.major, version.minor, version.patch);
        numbers(self)
            .cmp(&numbers(other))
            .then_with(|| pre_release_order(&self.pre_release, &other.pre_release))
            .then_with(|| self.build.cmp(&other.build))
    }
}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn pre_release_order(left: &str, right: &str) -> Ordering {
    // A final release sorts after its pre-releases.
    match (left.is_empty(), right.is_empty()) {
        (true, true) => return Ordering::Equal,
        (true, false) => return Ordering::Greater,
        (false, true) => return Ordering::Less,
        (false, false) => {}
    }
    let mut left = left.split('.');
    let mut right = right.split('.');
    loop {
        let order = match (left.next(), right.next()) {
            (None, None) => return Ordering::Equal,
            (None, Some(_)) => return Ordering::Less,
            (Some(_), None) => return Ordering::Greater,
            (Some(left), Some(right)) => identifier_order(left, right),
        };
        if order.is_ne() {
            return order;
        }
    }
}

/// Orders numeric identifiers by value and before alphanumeric ones. Numbers have no leading zeros, so a longer one is
/// larger.
fn identifier_order(left: &str, right: &str) -> Ordering {
    let numeric = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    match (numeric(left), numeric(right)) {
        (true, true) => left.len().cmp(&right.len()).then_with(|| left.cmp(right)),
        (true, false) => Ordering::Less,
        (false, true) => Ordering::Greater,
        (false, false) => left.cmp(right),
    }
}

/// A version constraint: any version (empty), a prefix (`1`, `1.30`) or an exact version (`1.30.2`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct VersionRequest {
    numbers: Vec<u64>,
    pre_release: String,
}

impl VersionRequest {
    /// Returns whether the request names an exact version.
    pub fn is_full(&self) -> bool {
        self.numbers.len() == 3
    }

    /// Returns whether the request is unconstrained.
    pub fn is_any(&self) -> bool {
        self.numbers.is_empty()
    }

    /// Returns whether `version` satisfies the request. A pre-release matches only an exact request.
    pub fn matches(&self, version: &Version) -> bool {
        let numbers = [version.major, version.minor, version.patch];
        numbers.starts_with(&self.numbers) && version.pre_release == self.pre_release
    }
}

impl FromStr for VersionRequest {
    type Err = VersionError;

    fn from_str(text: &str) -> Result<Self, VersionError> {
        let error = || {
            let expected = "empty or one to three numbers such as 1.30 or 1.30.2";
            VersionError { text: text.to_owned(), expected }
        };
        if text.is_empty() {
            return Ok(VersionRequest::default());
        }
        let (numbers, pre_release, build) = split(text).ok_or_else(error)?;
        if !build.is_empty() || (!pre_release.is_empty() && numbers.len() < 3) {
            return Err(error());
        }
        Ok(VersionRequest { numbers, pre_release: pre_release.to_owned() })
    }
}

impl fmt::Display for VersionRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, number) in self.numbers.iter().enumerate() {
            let dot = if index > 0 { "." } else { "" };
            write!(f, "{dot}{number}")?;
        }
        if !self.pre_release.is_empty() {
            write!(f, "-{}", self.pre_release)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[track_caller]
    fn matching(request: &str, expect: &[&str]) {
        let offered = ["1.3.7", "1.30.1", "1.30.2", "1.31.0-rc.1", "2.0.0"];
        let parsed: VersionRequest = request.parse().expect(request);
        let matched = offered.into_iter().filter(|text| parsed.matches(&text.parse().expect(text)));
        assert_eq!(matched.collect::<Vec<_>>(), expect, "{request}");
    }

    #[test]
    fn only_api_versions_without_a_suffix_are_stable() {
        assert!(is_stable("v2") && !is_stable("v2beta1") && !is_stable("v"));
    }

    #[test]
    fn requests_match_by_whole_components() {
        matching("", &["1.3.7", "1.30.1", "1.30.2", "2.0.0"]);
        matching("1", &["1.3.7", "1.30.1", "1.30.2"]);
        matching("v1.3", &["1.3.7"]);
        matching("1.30", &["1.30.1", "1.30.2"]);
        matching("v1.30.2", &["1.30.2"]);
        matching("1.31", &[]);
        matching("1.31.0-rc.1", &["1.31.0-rc.1"]);
        for text in ["1.30.x", "x", "1.", ".1", "1..2", "1.2.3.4", "vv1", "1.30-rc.1", "01", "1.30.2+b", " 1", "-1"] {
            assert!(text.parse::<VersionRequest>().is_err(), "{text}");
        }
        let error = "1.30.x".parse::<VersionRequest>().expect_err("not a version").to_string();
        assert_eq!(
            error,
            "\"1.30.x\" is not a valid version: must be empty or one to three numbers such as 1.30 or 1.30.2"
        );
    }

    #[test]
    fn orders_by_semver_precedence() {
        let ordered = [
            "1.0.0-alpha",
            "1.0.0-alpha.1",
            "1.0.0-alpha.beta",
            "1.0.0-beta",
            "1.0.0-beta.2",
            "1.0.0-beta.11",
            "1.0.0-rc.1",
            "1.0.0",
            "1.3.0",
            "1.30.0",
            "1.30.0+b",
            "2.0.0",
        ];
        for pair in ordered.windows(2) {
            let read = |text: &str| text.parse::<Version>().expect(text);
            assert!(read(pair[0]) < read(pair[1]), "{pair:?}");
        }
        for text in
            ["1.30", "1", "", "1.2.3-", "1.2.3-a..b", "1.2.3-01", "1.02.3", "1.2.3+", "99999999999999999999.0.0"]
        {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
        assert_eq!(Version::parse_short("15.4"), Ok(Version::new(15, 4, 0)));
        assert!(Version::parse_short("15.x").is_err());
    }

    proptest! {
        #[test]
        fn versions_and_requests_round_trip(text in "v?[0-9]{1,3}(\\.[0-9]{1,3}){0,2}(-[a-z1.]{1,4})?") {
            if let Ok(version) = text.parse::<Version>() {
                prop_assert_eq!(version.to_string().parse::<Version>(), Ok(version.clone()));
                prop_assert!(text.parse::<VersionRequest>().is_ok_and(|request| request.matches(&version)));
            }
            if let Ok(request) = text.parse::<VersionRequest>() {
                prop_assert_eq!(request.to_string().parse::<VersionRequest>(), Ok(request));
            }
        }
    }
}

//! Parses, matches and selects Kubernetes versions.

use std::cmp::{Ordering, Reverse};

use allotment_api::reasons::FindingReason;
use allotment_api::requests::SupportedVersion;

/// A full or partial version. Components are compared as numbers, so "1.3" does not match "1.30".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    components: Vec<u64>,
    /// The pre-release or build suffix, such as `-rc.1` or `+vendor.2`. Empty for a plain release.
    suffix: String,
}

impl Version {
    /// Parses versions such as "1", "1.30" and "v1.30.2-rc.1". Returns `None` if a component is not a number.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let split = text.find(['-', '+']).unwrap_or(text.len());
        let (numbers, suffix) = text.split_at(split);
        let components: Option<Vec<u64>> = numbers.split('.').map(component).collect();
        Some(Version { components: components?, suffix: suffix.to_owned() })
    }

    /// Returns whether the version has major, minor and patch components.
    pub fn is_full(&self) -> bool {
        self.components.len() >= 3
    }

    /// Returns the number of numeric components.
    pub fn components(&self) -> usize {
        self.components.len()
    }

    /// Returns the partial version of the next minor release.
    pub(crate) fn next_minor(&self) -> Option<Version> {
        let [major, minor, ..] = self.components[..] else { return None };
        Some(Version { components: vec![major, minor.checked_add(1)?], suffix: String::new() })
    }

    /// Returns whether `other` equals this full version or starts with this partial version.
    pub fn matches(&self, other: &Version) -> bool {
        if self.is_full() { self == other } else { other.components.starts_with(&self.components) }
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let numbers: Vec<String> = self.components.iter().map(u64::to_string).collect();
        write!(formatter, "{}{}", numbers.join("."), self.suffix)
    }
}

fn component(text: &str) -> Option<u64> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| text.parse().ok()).flatten()
}

impl Ord for Version {
    fn cmp(&self, other: &Self) -> Ordering {
        let release = |version: &Version| !version.suffix.starts_with('-');
        self.components
            .cmp(&other.components)
            .then_with(|| release(self).cmp(&release(other)))
            .then_with(|| self.suffix.cmp(&other.suffix))
    }
}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The versions that a profile supports, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SupportedVersions {
    versions: Vec<(Version, String, bool)>,
}

/// The version selected for a new Cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChosenVersion {
    /// The version as the provider wrote it, without a leading `v`.
    pub text: String,
    /// The parsed version.
    pub version: Version,
    /// Whether the provider marks the version as deprecated.
    pub deprecated: bool,
}

impl SupportedVersions {
    /// Parses a profile's versions and skips invalid ones.
    pub fn of(supported: &[SupportedVersion]) -> Self {
        let mut versions: Vec<_> = supported
            .iter()
            .filter_map(|entry| {
                let text = entry.version.strip_prefix('v').unwrap_or(&entry.version);
                Some((Version::parse(text)?, text.to_owned(), entry.deprecated))
            })
            .collect();
        versions.sort_by(|left, right| Reverse(&left.0).cmp(&Reverse(&right.0)));
        SupportedVersions { versions }
    }

    /// Selects the version for a new Cluster. A full version must match exactly. Otherwise, selects the newest match
    /// that is not deprecated.
    pub fn choose(&self, requested: Option<&Version>) -> Result<ChosenVersion, FindingReason> {
        let matching =
            || self.versions.iter().filter(|entry| requested.is_none_or(|requested| requested.matches(&entry.0)));
        let full = requested.is_some_and(Version::is_full);
        match matching().find(|entry| full || !entry.2) {
            Some((version, text, deprecated)) => {
                Ok(ChosenVersion { text: text.clone(), version: version.clone(), deprecated: *deprecated })
            }
            None if matching().next().is_some() => Err(FindingReason::OnlyDeprecatedVersions),
            None => Err(FindingReason::VersionNotOffered),
        }
    }

    /// Returns the versions that are not deprecated, newest first, with the provider's spelling.
    pub(crate) fn current(&self) -> impl Iterator<Item = (&Version, &str)> {
        self.versions.iter().filter(|(_, _, deprecated)| !deprecated).map(|(version, text, _)| (version, text.as_str()))
    }

    /// Returns whether the profile marks this version as deprecated.
    pub(crate) fn is_deprecated(&self, version: &Version) -> bool {
        self.versions.iter().any(|entry| entry.2 && entry.0 == *version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn supported_versions() -> SupportedVersions {
        let supported = [("1.19.9", true), ("1.3.7", false), ("1.30.1", false), ("1.30.2", false), ("1.30.3", true)];
        SupportedVersions::of(
            &supported.map(|(version, deprecated)| SupportedVersion { version: version.into(), deprecated }),
        )
    }

    #[test]
    fn chooses_newest_non_deprecated_match() {
        for (requested, expect) in [
            ("", Ok(("1.30.2", false))),
            ("1", Ok(("1.30.2", false))),
            ("1.30", Ok(("1.30.2", false))),
            ("v1.30", Ok(("1.30.2", false))),
            ("1.3", Ok(("1.3.7", false))),
            ("1.30.3", Ok(("1.30.3", true))),
            ("1.30.1", Ok(("1.30.1", false))),
            ("1.19", Err(FindingReason::OnlyDeprecatedVersions)),
            ("1.19.9", Ok(("1.19.9", true))),
            ("1.31", Err(FindingReason::VersionNotOffered)),
            ("1.30.9", Err(FindingReason::VersionNotOffered)),
            ("2", Err(FindingReason::VersionNotOffered)),
        ] {
            let requested_version = (!requested.is_empty()).then(|| Version::parse(requested).expect(requested));
            let chosen =
                supported_versions().choose(requested_version.as_ref()).map(|chosen| (chosen.text, chosen.deprecated));
            assert_eq!(chosen, expect.map(|(text, deprecated)| (text.to_owned(), deprecated)), "{requested:?}");
        }
    }

    #[test]
    fn orders_numerically_with_prereleases_first() {
        let ordered =
            ["1.3", "1.3.7", "1.30.1-rc.1", "1.30.1", "1.30.10"].map(|text| Version::parse(text).expect(text));
        assert!(ordered.is_sorted());
        for text in ["", "1.", "1.x", "1.30.x", ".1", "1..2", "+1", "-1"] {
            assert_eq!(Version::parse(text), None, "{text:?}");
        }
    }
}

//! The Kubernetes versions that the `local` provider offers, read from `versions.txt`.

use std::sync::LazyLock;

use allotment_api::requests::SupportedVersion;
use allotment_core::requests::{SupportedVersions, Version};
use allotment_machinery::version::{self, VersionRequest};

use crate::providers::OfferedVersion;

const LIST: &str = include_str!("versions.txt");

/// Returns all versions, oldest first.
pub(super) fn offered() -> Vec<OfferedVersion> {
    LIST.lines().filter_map(parse_line).collect()
}

/// Resolves a full, partial or empty version to an offered one. The error is a message for users.
pub(super) fn resolve(text: &str) -> Result<String, String> {
    static SUPPORTED: LazyLock<SupportedVersions> = LazyLock::new(|| {
        let convert = |offer: OfferedVersion| SupportedVersion { version: offer.version, deprecated: offer.deprecated };
        SupportedVersions::of(&offered().into_iter().map(convert).collect::<Vec<_>>())
    });
    let requested =
        (!text.is_empty()).then(|| Version::parse(text).ok_or_else(|| format!("{text:?} is not a valid version")));
    let chosen = SUPPORTED.choose(requested.transpose()?.as_ref());
    chosen.map(|chosen| chosen.text).map_err(|_| {
        format!(
            "spec.kubernetes.version: {text:?} is not offered, or is deprecated and must be given in full; see \
             the ClusterProvider's status for the supported versions"
        )
    })
}

/// Returns whether `requested` excludes the running version and resolves to a later one.
pub(super) fn is_upgrade(running: &str, requested: &str) -> bool {
    let Ok(running) = running.parse::<version::Version>() else { return false };
    requested.parse::<VersionRequest>().is_ok_and(|requested| !requested.matches(&running))
        && resolve(requested).is_ok_and(|target| target.parse::<version::Version>().is_ok_and(|it| it > running))
}

fn parse_line(line: &str) -> Option<OfferedVersion> {
    let mut words = line.split_whitespace();
    let version = words.next().filter(|word| !word.starts_with('#'))?;
    let deprecated = words.next() == Some("deprecated");
    Some(OfferedVersion { version: version.to_owned(), deprecated })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upgrades_only_on_request_and_only_forward() {
        let requests = ["", "1.31", "1.31.13", "1.30", "1.99", "1.31.14", "1.34"];
        assert_eq!(requests.map(|it| is_upgrade("1.31.13", it)), [false, false, false, false, false, true, true]);
    }

    #[test]
    fn resolves_to_an_offered_version() {
        let newest =
            offered().into_iter().rfind(|offer| !offer.deprecated).expect("a version is not deprecated").version;
        assert_eq!(resolve(""), Ok(newest.clone()));
        assert_eq!(resolve(&newest), Ok(newest.clone()));
        let minor = newest.rsplit_once('.').expect("three numbers").0;
        assert_eq!(resolve(minor), Ok(newest.clone()), "partial version");
        assert_eq!(resolve(&format!("v{newest}")), Ok(newest));
        for absent in ["9.9.9", "0.1", "x"] {
            assert!(resolve(absent).expect_err(absent).contains(absent));
        }
    }

    #[test]
    fn offers_every_packaged_version() {
        let channels = allotment_core::controlplanes::Channels::embedded();
        for (version, _) in channels.versions(allotment_api::controlplanes::ComponentKind::ApiServer) {
            assert_eq!(resolve(&version.to_string()), Ok(version.to_string()));
        }
    }

    #[test]
    fn list_is_sorted_and_covers_supported_minors() {
        let numbers: Vec<Vec<u32>> = offered()
            .iter()
            .map(|offer| offer.version.split('.').map(|part| part.parse().expect("a number")).collect())
            .collect();
        assert!(numbers.is_sorted(), "{numbers:?}");
        assert!(numbers.iter().all(|parts| parts.len() == 3), "{numbers:?}");
        let minors: std::collections::BTreeSet<u32> = numbers.iter().map(|parts| parts[1]).collect();
        assert_eq!(minors.into_iter().collect::<Vec<_>>(), [30, 31, 32, 33, 34, 35, 36]);
    }
}

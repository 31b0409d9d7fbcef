//! Matches the image version of a worker pool, which can be exact, a prefix or unset, against a profile's versions.

use allotment_api::catalog::{ImageVersion, LifecycleStage, MachineImage};
use k8s_openapi::jiff::Timestamp;

use super::entries::image_version;

/// The first one or two numbers of an image version, such as `12` or `12.1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Prefix {
    major: u64,
    minor: Option<u64>,
}

impl Prefix {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |part: &str| part.parse().ok().filter(|_| !part.starts_with('+'));
        let text = text.strip_prefix('v').unwrap_or(text);
        Some(match text.split_once('.') {
            Some((major, minor)) => Prefix { major: number(major)?, minor: Some(number(minor)?) },
            None => Prefix { major: number(text)?, minor: None },
        })
    }

    fn matches(self, version: &str) -> bool {
        image_version(version)
            .is_some_and(|version| version.major == self.major && self.minor.is_none_or(|minor| minor == version.minor))
    }
}

/// Returns whether `version` equals or starts with `requested`. An empty `requested` matches any version.
pub(super) fn matches(requested: &str, version: &str) -> bool {
    requested.is_empty()
        || requested == version
        || Prefix::parse(requested).is_some_and(|prefix| prefix.matches(version))
}

/// Returns the partial versions that match `version`: the empty one and its prefixes.
pub(super) fn partial_forms(version: &str) -> Vec<String> {
    let prefixes = image_version(version).map(|it| [it.major.to_string(), format!("{}.{}", it.major, it.minor)]);
    std::iter::once(String::new()).chain(prefixes.into_iter().flatten()).collect()
}

/// Returns the entry that `requested` names exactly, or else all entries that match it.
pub(super) fn matching<'a>(image: &'a MachineImage, requested: &str) -> Vec<&'a ImageVersion> {
    let all = || image.versions.iter().map(|entry| &**entry);
    match all().find(|entry| entry.version == requested) {
        Some(exact) => vec![exact],
        None => all().filter(|entry| matches(requested, &entry.version)).collect(),
    }
}

/// Returns whether a pool that requests `requested` can start using a matching entry. A prefix selects no preview.
pub(super) fn is_selectable(entry: &ImageVersion, requested: &str, now: Timestamp) -> bool {
    let is_prefix = !requested.is_empty() && requested != entry.version;
    entry.lifecycle().is_usable(now) && !(is_prefix && entry.lifecycle().classification(now) == LifecycleStage::PREVIEW)
}

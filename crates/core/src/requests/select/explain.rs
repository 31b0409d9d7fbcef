//! Builds the message and findings that explain why no candidate fits a request.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use allotment_api::reasons::{FindingReason, RequestReason};

use super::{Refusal, Search, is_usable_from, matching_version, quoted, unmet_demands, unmet_traits};
use crate::requests::aggregate::Aggregated;
use crate::requests::findings::{Candidates, Unmet};
use crate::requests::snapshot::{ClusterClass, Origin, ProfileEntry, Snapshot};

/// Maximum number of alternative Purposes or versions that a message lists.
const MAX_SUGGESTIONS: usize = 8;

impl Snapshot {
    /// Returns whether some profile is ruled out only by its `maxClusters` limit.
    pub(super) fn waits_for_profile(&self, requirements: &Aggregated) -> bool {
        self.candidate_profiles(requirements).any(|(provider, name, profile)| {
            let unmet = self.unmet_by_profile(provider, name, profile, requirements);
            matches!(unmet.as_slice(), [(FindingReason::MaxClustersReached, _)])
        })
    }

    fn unmet_by_profile(
        &self,
        provider: &str,
        name: &str,
        profile: &ProfileEntry,
        requirements: &Aggregated,
    ) -> Vec<Unmet> {
        let mut unmet = Vec::new();
        if !profile.ready {
            unmet.push((FindingReason::NoReadyProvider, String::new()));
        }
        unmet.extend(unmet_traits(profile, requirements));
        if let Err(reason) = profile.versions.choose(requirements.version.as_ref()) {
            unmet.push((reason, requirements.version_text.clone()));
        }
        if self.profile_is_full(provider, name, profile) {
            unmet.push((FindingReason::MaxClustersReached, format!("{provider}/{name}")));
        }
        unmet
    }

    fn offered(&self, origin: &Origin, requirements: &Aggregated) -> Offered<'_> {
        Offered {
            profile: self.profiles.get(&origin.provider).and_then(|profiles| profiles.get(&origin.profile)),
            fits: matching_version(&origin.version, requirements).is_some(),
        }
    }

    /// Returns a message suffix that lists the existing Purposes.
    pub(super) fn known_purposes(&self) -> String {
        let names: Vec<&str> = self.purposes.keys().map(String::as_str).collect();
        match names.len() {
            0 => "; no Purposes exist yet, ask an operator to create one".to_owned(),
            count if count > MAX_SUGGESTIONS => {
                format!("; available Purposes: {} and more", quoted(&names[..MAX_SUGGESTIONS]))
            }
            _ => format!("; available Purposes: {}", quoted(&names)),
        }
    }

    /// Returns a message suffix that lists the versions of otherwise eligible profiles.
    fn offered_versions(&self, requirements: &Aggregated) -> String {
        let profiles = self.candidate_profiles(requirements).map(|(.., profile)| profile);
        let eligible: Vec<_> =
            profiles.filter(|profile| profile.ready && unmet_traits(profile, requirements).is_empty()).collect();
        let versions: BTreeSet<_> =
            eligible.iter().flat_map(|profile| profile.versions.current()).map(Reverse).collect();
        let texts: Vec<&str> = versions.iter().take(MAX_SUGGESTIONS).map(|Reverse((_, text))| *text).collect();
        let list = match texts.len() {
            0 => String::new(),
            count if count < versions.len() => format!("; available versions: {} and older", texts.join(", ")),
            _ => format!("; available versions: {}", texts.join(", ")),
        };
        match eligible.iter().find_map(|entry| entry.profile.version_hint.as_ref()) {
            Some(hint) => format!("{list}; {hint}"),
            None => list,
        }
    }

    /// Returns the reason and message for the profile that passed the most filters.
    pub(super) fn closest_mismatch(&self, requirements: &Aggregated) -> (RequestReason, String) {
        let profiles = self.candidate_profiles(requirements).map(|(.., profile)| profile);
        let mismatches = profiles.map(|profile| {
            if !profile.ready {
                return (RequestReason::NoReadyProvider, Vec::new());
            }
            let traits = unmet_traits(profile, requirements);
            match profile.versions.choose(requirements.version.as_ref()) {
                _ if !traits.is_empty() => (RequestReason::NoProfileWithTrait, traits),
                Err(FindingReason::OnlyDeprecatedVersions) => (RequestReason::OnlyDeprecatedVersions, Vec::new()),
                _ => (RequestReason::VersionNotOffered, Vec::new()),
            }
        });
        let no_profiles = (RequestReason::NoReadyProvider, Vec::new());
        let (reason, traits) =
            mismatches.max_by_key(|(reason, traits)| (*reason, Reverse(traits.len()))).unwrap_or(no_profiles);
        let message = match reason {
            RequestReason::NoProfileWithTrait => {
                let traits: Vec<String> = traits.into_iter().map(|(_, written)| format!("{written:?}")).collect();
                format!(
                    "no profile of a ready ClusterProvider has all required traits; the closest does not satisfy {}",
                    traits.join(" and ")
                )
            }
            RequestReason::VersionNotOffered => {
                let version = if requirements.version_text.is_empty() {
                    "any version".to_owned()
                } else {
                    format!("version {:?}", requirements.version_text)
                };
                format!("no profile with the required traits offers {version}{}", self.offered_versions(requirements))
            }
            RequestReason::OnlyDeprecatedVersions => match requirements.version_text.as_str() {
                "" => {
                    "all available versions are deprecated; request an exact patch version to use one anyway".to_owned()
                }
                version => format!(
                    "all versions matching {version:?} are deprecated; request an exact patch version to use one anyway"
                ),
            },
            _ => {
                "no ready ClusterProvider publishes a profile; ask an operator to check the ClusterProviders".to_owned()
            }
        };
        (reason, message)
    }

    pub(super) fn refusal(
        &self,
        search: &Search<'_>,
        reason: RequestReason,
        message: String,
        purpose_limit: Option<(FindingReason, String)>,
    ) -> Refusal {
        let mut candidates =
            Candidates::with_capacity(self.profiles.len() + self.classes.values().map(BTreeMap::len).sum::<usize>());
        for (provider, name, profile) in self.candidate_profiles(search.requirements) {
            let mut unmet = self.unmet_by_profile(provider, name, profile, search.requirements);
            if unmet.is_empty() {
                unmet.extend(purpose_limit.clone());
            }
            candidates.add_profile(provider, name, unmet.len(), UnmetSource::Known(unmet));
        }
        for (origin, groups) in &self.classes {
            let (offered, Origin { provider, profile, .. }) = (self.offered(origin, search.requirements), origin);
            for (class, members) in groups {
                let count = |overdue| {
                    let mut count = 0;
                    unmet_in(class, overdue, offered, search, |_, _| count += 1);
                    count
                };
                // Clusters of one class differ only in whether they have missed the provisioning deadline.
                if class.provisioned {
                    let source = UnmetSource::Class { class, offered, overdue: false };
                    candidates.add_all(provider, profile, members, count(false), source);
                    continue;
                }
                for (name, key) in members {
                    let overdue = self.clusters.get(key).is_some_and(|cluster| self.is_overdue(cluster, search.now));
                    let source = UnmetSource::Class { class, offered, overdue };
                    candidates.add(provider, profile, name, count(overdue), source);
                }
            }
        }
        let findings = candidates.bounded(|source| match source {
            UnmetSource::Known(unmet) => unmet.clone(),
            UnmetSource::Class { class, offered, overdue } => {
                let mut unmet = Vec::new();
                let add = |reason, detail: &str| unmet.push((reason, detail.to_owned()));
                unmet_in(class, *overdue, *offered, search, add);
                unmet
            }
        });
        Refusal { reason, message, findings }
    }
}

/// The properties shared by Clusters with the same profile and version.
#[derive(Clone, Copy)]
struct Offered<'a> {
    /// The profile, if it is published.
    profile: Option<&'a ProfileEntry>,
    /// Whether the version matches the request.
    fits: bool,
}

/// Calls `report` for each requirement that the Clusters of a class do not meet.
fn unmet_in(
    class: &ClusterClass,
    overdue: bool,
    offered: Offered<'_>,
    search: &Search<'_>,
    mut report: impl FnMut(FindingReason, &str),
) {
    let Search { purposes, requirements, from, .. } = *search;
    match class.unschedulable {
        Some(reason) => report(reason, ""),
        None if overdue => report(FindingReason::Unhealthy, ""),
        None if !is_usable_from(class.manual_namespace.as_deref(), requirements, from) => {
            report(FindingReason::NotOpened, "")
        }
        None => {}
    }
    for missing in purposes.iter().filter(|purpose| !class.purposes.contains(purpose)) {
        report(FindingReason::PurposesNotCovered, missing);
    }
    if requirements.dedicated && !class.dedicated {
        report(FindingReason::Dedicated, "the request needs a dedicated cluster");
    } else if class.dedicated && !requirements.dedicated {
        report(FindingReason::Dedicated, "the request needs a shared cluster");
    } else if class.dedicated && !class.never_used {
        report(FindingReason::Dedicated, "the cluster is dedicated to another request");
    } else if class.dedicated && purposes.len() != class.purposes.len() {
        report(FindingReason::Dedicated, "a dedicated cluster must have exactly the requested purposes");
    } else if !class.dedicated && !class.has_capacity {
        report(FindingReason::Full, "");
    }
    for demand in offered.profile.into_iter().flat_map(|profile| unmet_demands(profile, requirements)) {
        report(FindingReason::NoProfileWithTrait, &demand.written);
    }
    if !offered.fits {
        report(FindingReason::VersionNotOffered, &requirements.version_text);
    }
}

/// The input from which a candidate's unmet requirements are computed.
enum UnmetSource<'a> {
    Known(Vec<Unmet>),
    Class { class: &'a ClusterClass, offered: Offered<'a>, overdue: bool },
}

//! Collects the unmet requirements of scheduling candidates for a request's status.
//!
//! Candidates are sorted by their number of unmet requirements, then by name. The [`Audience`] decides which of them
//! are listed, and the others are counted.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use allotment_api::reasons::{ApiGroupReason, FindingReason, LifecycleReason};
use allotment_api::requests::Finding;
use allotment_machinery::json::write_string;

use crate::write::ObjectKey;

/// Maximum number of findings in a status. It shows the closest candidates and keeps the object small.
pub(crate) const MAX_FINDINGS: usize = 32;

/// Maximum number of candidates that a requester sees. More would repeat the same cause.
const MAX_NEAREST: usize = 5;

/// The readers of the findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience<'a> {
    /// The users of the request's namespace. They see only the nearest candidates, and no Cluster of another namespace.
    Namespace(&'a str),
    /// A user who can read every object.
    Administrator,
}

/// The reason and detail of an unmet requirement, such as the trait, version or Purpose as written.
pub(crate) type Unmet = (FindingReason, String);

/// Clusters by `namespace/name`. Findings share these strings instead of copying them.
pub(crate) type Members = BTreeMap<Arc<str>, ObjectKey>;

/// Candidates with the same unmet requirements: either a profile or some of its Clusters.
#[derive(Debug)]
struct Group<'a, S> {
    /// The number of unmet requirements per candidate.
    count: usize,
    provider: &'a str,
    profile: &'a str,
    clusters: Clusters<'a>,
    /// The input from which the unmet requirements are computed.
    source: S,
}

#[derive(Clone, Copy, Debug)]
enum Clusters<'a> {
    /// The candidate is the profile itself.
    None,
    One(&'a Arc<str>),
    All(&'a Members),
}

impl<'a, S> Group<'a, S> {
    fn len(&self) -> usize {
        match self.clusters {
            Clusters::None | Clusters::One(_) => 1,
            Clusters::All(members) => members.len(),
        }
    }

    /// Returns the candidates in sorted order, without the Clusters whose name does not start with `prefix`.
    fn candidates(&self, group: usize, prefix: &str) -> impl Iterator<Item = Candidate<'a>> {
        let (profile_itself, one, all) = match self.clusters {
            Clusters::None => (Some(None), None, None),
            Clusters::One(name) => (None, Some(name), None),
            Clusters::All(members) => (None, None, Some(members)),
        };
        let from_prefix = all.map(|members| members.range::<str, _>((Bound::Included(prefix), Bound::Unbounded)));
        let names = one.into_iter().chain(from_prefix.into_iter().flatten().map(|(name, _)| name));
        let named = names.take_while(move |name| name.starts_with(prefix)).map(Some);
        let provider = self.provider;
        let profile = self.profile;
        profile_itself.into_iter().chain(named).map(move |cluster| Candidate { provider, profile, cluster, group })
    }
}

/// A candidate. The field order breaks ties between candidates with equally many unmet requirements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate<'a> {
    provider: &'a str,
    profile: &'a str,
    cluster: Option<&'a Arc<str>>,
    /// The index of the candidate's group.
    group: usize,
}

/// A builder for [`Findings`]. It only counts unmet requirements, and computes them from `S` for the candidates that
/// are listed.
#[derive(Debug)]
pub(crate) struct Candidates<'a, S> {
    groups: Vec<Group<'a, S>>,
    /// The number of findings that the audience must not see.
    hidden: usize,
}

impl<'a, S> Candidates<'a, S> {
    pub(crate) fn with_capacity(groups: usize) -> Self {
        Candidates { groups: Vec::with_capacity(groups), hidden: 0 }
    }

    /// Counts findings that are never listed.
    pub(crate) fn add_hidden(&mut self, count: usize) {
        self.hidden += count;
    }

    /// Counts all candidates that were added so far, instead of listing them.
    pub(crate) fn hide_all(&mut self) {
        self.hidden = self.total();
        self.groups.clear();
    }

    fn total(&self) -> usize {
        self.hidden + self.groups.iter().map(|group| group.len() * group.count).sum::<usize>()
    }

    /// Adds a profile. Candidates that meet all requirements are skipped.
    pub(crate) fn add_profile(&mut self, provider: &'a str, profile: &'a str, count: usize, source: S) {
        self.add_group(provider, profile, Clusters::None, count, source);
    }

    /// Adds a Cluster.
    pub(crate) fn add(&mut self, provider: &'a str, profile: &'a str, cluster: &'a Arc<str>, count: usize, source: S) {
        self.add_group(provider, profile, Clusters::One(cluster), count, source);
    }

    /// Adds Clusters with the same unmet requirements.
    pub(crate) fn add_all(
        &mut self,
        provider: &'a str,
        profile: &'a str,
        clusters: &'a Members,
        count: usize,
        source: S,
    ) {
        self.add_group(provider, profile, Clusters::All(clusters), count, source);
    }

    fn add_group(&mut self, provider: &'a str, profile: &'a str, clusters: Clusters<'a>, count: usize, source: S) {
        if count > 0 {
            self.groups.push(Group { count, provider, profile, clusters, source });
        }
    }

    /// Builds the truncated findings. `unmet` must return as many requirements as the group was added with.
    pub(crate) fn bounded(self, audience: Audience<'_>, unmet: impl Fn(&S) -> Vec<Unmet>) -> Findings {
        let (prefix, limit) = match audience {
            Audience::Namespace(namespace) => (format!("{namespace}/"), MAX_NEAREST),
            Audience::Administrator => (String::new(), MAX_FINDINGS),
        };
        let wants_more = |listed: usize| listed == 0 || (audience == Audience::Administrator && listed < limit);
        let mut findings = Findings::default();
        // The most recently listed group and its index in `findings.mismatches`.
        let mut last: Option<(usize, usize)> = None;
        let mut count = self.groups.iter().map(|group| group.count).min();
        while let Some(unmet_count) = count.filter(|_| wants_more(findings.listed.len())) {
            for candidate in self.first(unmet_count, limit - findings.listed.len(), &prefix) {
                let index = match last.filter(|(group, _)| *group == candidate.group) {
                    Some((_, index)) => index,
                    None => {
                        let group = &self.groups[candidate.group];
                        let mut unmet = unmet(&group.source);
                        unmet.sort_by(|left, right| (left.0.as_str(), &left.1).cmp(&(right.0.as_str(), &right.1)));
                        let provider = group.provider.to_owned();
                        let profile = group.profile.to_owned();
                        findings.mismatches.push(Mismatch { provider, profile, unmet });
                        findings.mismatches.len() - 1
                    }
                };
                last = Some((candidate.group, index));
                findings.listed.push((index, candidate.cluster.cloned()));
            }
            count = self.groups.iter().map(|group| group.count).filter(|count| *count > unmet_count).min();
        }
        let found: usize = findings.candidates().map(|(mismatch, _)| mismatch.unmet.len()).sum();
        findings.omitted = self.total() - found.min(MAX_FINDINGS);
        findings
    }

    /// Returns the first `limit` candidates that have exactly `unmet_count` unmet requirements.
    fn first(&self, unmet_count: usize, limit: usize, prefix: &str) -> Vec<Candidate<'a>> {
        let mut first: Vec<Candidate<'a>> = Vec::with_capacity(limit);
        for (index, group) in self.groups.iter().enumerate().filter(|(_, group)| group.count == unmet_count) {
            // Groups are sorted. Once a candidate sorts after all selected ones, the rest of its group does too.
            let mut sorts_last = false;
            for candidate in group.candidates(index, prefix) {
                sorts_last = sorts_last || first.last().is_none_or(|last| *last < candidate);
                if sorts_last {
                    if first.len() == limit {
                        break;
                    }
                    first.push(candidate);
                    continue;
                }
                if first.len() == limit {
                    first.pop();
                }
                let position = first.partition_point(|earlier| *earlier < candidate);
                first.insert(position, candidate);
            }
        }
        first
    }
}

/// The unmet requirements shared by one or more candidates of a profile.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Mismatch {
    provider: String,
    profile: String,
    unmet: Vec<Unmet>,
}

/// The serialized JSON that all findings of a [`Mismatch`] share: everything except the Cluster name.
struct JsonFragments<'a> {
    mismatch: &'a Mismatch,
    /// The fields before the Cluster name.
    begin: Vec<u8>,
    /// Per requirement: the fields after the Cluster name, and the closing brace.
    ends: Vec<Vec<u8>>,
}

impl Mismatch {
    fn fragments(&self) -> JsonFragments<'_> {
        let mut begin = Vec::new();
        for (name, value) in [("\"provider\":", &self.provider), ("\"profile\":", &self.profile)] {
            if !value.is_empty() {
                begin.extend_from_slice(name.as_bytes());
                write_string(value, &mut begin);
                begin.push(b',');
            }
        }
        let end = |(reason, detail): &Unmet| {
            let mut end = b"\"reason\":".to_vec();
            write_string(reason.as_str(), &mut end);
            if !detail.is_empty() {
                end.extend_from_slice(b",\"detail\":");
                write_string(detail, &mut end);
            }
            end.push(b'}');
            end
        };
        JsonFragments { mismatch: self, begin, ends: self.unmet.iter().map(end).collect() }
    }
}

/// The sorted and truncated findings of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    mismatches: Vec<Mismatch>,
    /// Per candidate: an index into `mismatches` and the Cluster name, which is `None` for a profile.
    listed: Vec<(usize, Option<Arc<str>>)>,
    omitted: usize,
    /// Set if one of the request's API groups is the obstacle.
    pub(super) group_reason: Option<ApiGroupReason>,
    /// Set if the deleted cluster that the request names is the obstacle.
    pub(super) lifecycle_reason: Option<LifecycleReason>,
}

/// A borrowed finding.
struct FindingRef<'a> {
    provider: &'a str,
    profile: &'a str,
    cluster: &'a str,
    reason: FindingReason,
    detail: &'a str,
}

impl Findings {
    /// Creates findings for requirements that fail regardless of the provider.
    pub(crate) fn without_candidate(unmet: Vec<Unmet>) -> Self {
        let mut candidates = Candidates::with_capacity(1);
        candidates.add_profile("", "", unmet.len(), unmet);
        candidates.bounded(Audience::Administrator, Clone::clone)
    }

    /// Returns the findings as API types.
    pub fn listed(&self) -> Vec<Finding> {
        let findings = self.iter().map(|listed| Finding {
            provider: listed.provider.to_owned(),
            profile: listed.profile.to_owned(),
            cluster: listed.cluster.to_owned(),
            reason: listed.reason.as_str().to_owned(),
            detail: listed.detail.to_owned(),
        });
        findings.collect()
    }

    /// Returns the number of findings that were cut off.
    pub fn omitted(&self) -> usize {
        self.omitted
    }

    /// Returns whether there are no findings.
    pub fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    /// Returns whether `stored` equals [`Findings::listed`], without allocating.
    pub(crate) fn matches(&self, stored: &[Finding]) -> bool {
        if stored.len() > MAX_FINDINGS {
            return false;
        }
        let mut rest = stored.iter();
        for (mismatch, cluster) in self.candidates() {
            for (reason, detail) in &mismatch.unmet {
                let Some(stored) = rest.next() else { return stored.len() == MAX_FINDINGS };
                let same = stored.cluster == cluster
                    && stored.detail == *detail
                    && stored.reason == reason.as_str()
                    && (&stored.provider, &stored.profile) == (&mismatch.provider, &mismatch.profile);
                if !same {
                    return false;
                }
            }
        }
        rest.next().is_none()
    }

    /// Appends the JSON serialization of [`Findings::listed`], without building the list.
    pub(crate) fn write(&self, text: &mut Vec<u8>) {
        let mut remaining = MAX_FINDINGS;
        let mut fragments: Option<JsonFragments<'_>> = None;
        let separator = |remaining: usize| if remaining == MAX_FINDINGS { &b"{"[..] } else { &b",{"[..] };
        text.push(b'[');
        for (mismatch, cluster) in self.candidates() {
            let JsonFragments { begin, ends, .. } =
                match fragments.take().filter(|fragments| std::ptr::eq(fragments.mismatch, mismatch)) {
                    Some(known) => fragments.insert(known),
                    None => fragments.insert(mismatch.fragments()),
                };
            for end in ends.iter().take(remaining) {
                text.extend_from_slice(separator(remaining));
                remaining -= 1;
                text.extend_from_slice(begin);
                if !cluster.is_empty() {
                    text.extend_from_slice(b"\"cluster\":");
                    write_string(cluster, text);
                    text.push(b',');
                }
                text.extend_from_slice(end);
            }
        }
        text.push(b']');
    }

    /// Returns each candidate's mismatch and Cluster name. The name is empty for a profile.
    fn candidates(&self) -> impl Iterator<Item = (&Mismatch, &str)> {
        let listed = self.listed.iter();
        listed
            .filter_map(|(index, cluster)| Some((self.mismatches.get(*index)?, cluster.as_deref().unwrap_or_default())))
    }

    fn iter(&self) -> impl Iterator<Item = FindingRef<'_>> {
        let findings = self.candidates().flat_map(|(mismatch, cluster)| {
            let Mismatch { provider, profile, unmet } = mismatch;
            unmet.iter().map(move |(reason, detail)| FindingRef { provider, profile, cluster, reason: *reason, detail })
        });
        findings.take(MAX_FINDINGS)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Builds findings from `(provider, profile, cluster, unmet)` tuples.
    fn bounded(candidates: &[(&str, &str, &str, Vec<Unmet>)]) -> Findings {
        let names: Vec<Arc<str>> = candidates.iter().map(|(_, _, cluster, _)| Arc::from(*cluster)).collect();
        let mut collected = Candidates::with_capacity(0);
        for ((provider, profile, _, unmet), name) in candidates.iter().zip(&names) {
            match name.is_empty() {
                true => collected.add_profile(provider, profile, unmet.len(), unmet),
                false => collected.add(provider, profile, name, unmet.len(), unmet),
            }
        }
        collected.bounded(Audience::Administrator, |unmet| (*unmet).clone())
    }

    #[test]
    fn sorts_and_truncates_findings() {
        let version = || (FindingReason::VersionNotOffered, "1.99".to_owned());
        let names: Vec<String> = (0..40).map(|index| format!("profile-{index:02}")).collect();
        let mut candidates: Vec<_> = names.iter().rev().map(|name| ("p", name.as_str(), "", vec![version()])).collect();
        candidates.push(("a", "two", "", vec![version(), (FindingReason::NoProfileWithTrait, "x".into())]));
        candidates.push(("a", "none", "", vec![]));
        let findings = bounded(&candidates);
        let listed = findings.listed();
        assert_eq!((listed.len(), findings.omitted()), (MAX_FINDINGS, 10));
        assert_eq!(listed[0].profile, "profile-00");
        assert!(listed.is_sorted());
    }

    proptest! {
        #[test]
        fn matches_naive_sorting_and_serialization(
            mismatches in prop::collection::vec((0..3usize, 0..3usize, 0..4usize), 0..90),
        ) {
            let names: Vec<String> = (0..mismatches.len()).map(|index| format!("n/\"{}", index * 37 % 90)).collect();
            let unmet = |count: usize| (0..count).map(move |index| (FindingReason::ALL[index * 5], format!("d{}", count - index)));
            let candidate = |(position, (provider, profile, count)): (usize, &(usize, usize, usize))| {
                let cluster = if position % 7 == 0 { "" } else { names[position].as_str() };
                (["p", "q", "r"][*provider], ["a", "b", ""][*profile], cluster, unmet(*count).collect::<Vec<_>>())
            };
            let mut candidates: Vec<_> = mismatches.iter().enumerate().map(candidate).collect();
            let findings = bounded(&candidates);

            candidates.sort_by_key(|(provider, profile, cluster, unmet)| (unmet.len(), *provider, *profile, *cluster));
            let mut expect: Vec<Finding> = Vec::new();
            for (provider, profile, cluster, unmet) in candidates {
                let mut unmet: Vec<_> = unmet.iter().map(|(reason, detail)| (reason.as_str(), detail)).collect();
                unmet.sort();
                expect.extend(unmet.into_iter().map(|(reason, detail)| Finding {
                    provider: provider.to_owned(), profile: profile.to_owned(), cluster: cluster.to_owned(),
                    reason: reason.to_owned(), detail: detail.clone(),
                }));
            }
            let omitted = expect.len().saturating_sub(MAX_FINDINGS);
            prop_assert!(omitted == 0 || !findings.matches(&expect), "a longer list must not match");
            expect.truncate(MAX_FINDINGS);
            prop_assert_eq!((findings.listed(), findings.omitted()), (expect.clone(), omitted));
            prop_assert!(findings.matches(&expect));
            let mut text = Vec::new();
            findings.write(&mut text);
            prop_assert_eq!(String::from_utf8(text).expect("a string"), serde_json::to_string(&expect).expect("a string"));
            if expect.pop().is_some() {
                prop_assert!(!findings.matches(&expect), "a shorter list must not match");
            }
        }
    }
}

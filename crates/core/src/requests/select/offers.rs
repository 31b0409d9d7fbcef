//! Lists the types of cluster that a Purpose offers, with the scheduler's own filters (docs/adr/requests.md#offers).
//!
//! An offer names no provider, profile, Cluster or namespace. It ignores capacity, for which a request waits.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use allotment_api::names::REQUESTED_BY_TENANT;
use allotment_api::requests::{
    Cluster, ClusterRequest, ClusterRequestSpec, ClusterSnapshot, GrantedCluster, Offer, OfferReview,
};
use allotment_api::traits::{COMPUTE, WORKERLESS};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

use super::{Placement, is_usable_from, opts_in, position, unmet_traits, weight};
use crate::metadata::annotation;
use crate::requests::aggregate::Aggregated;
use crate::requests::index::{ClusterClass, ProfileEntry, RequestIndex, running_version};
use crate::requests::versions::Version;

/// Maximum number of offers of a Purpose, and of versions in an offer. It keeps a Purpose's status small.
const MAX_LISTED: usize = 32;

/// A profile from which a request can get a Cluster with one of these versions.
struct Source<'a> {
    provider: &'a str,
    profile: &'a ProfileEntry,
    versions: Vec<OfferedVersion<'a>>,
}

struct OfferedVersion<'a> {
    text: &'a str,
    /// `None` if a Cluster reports a malformed version.
    parsed: Option<Cow<'a, Version>>,
}

impl OfferedVersion<'_> {
    fn satisfies(&self, requirements: &Aggregated) -> bool {
        let Some(required) = &requirements.version else { return true };
        self.parsed.as_deref().is_some_and(|parsed| required.matches(parsed))
    }
}

/// An offer, with the versions of all sources that it stands for.
struct Merged<'a> {
    offer: Offer,
    versions: Vec<OfferedVersion<'a>>,
}

impl Merged<'_> {
    /// Lists the versions in the offer, newest first.
    fn into_offer(self) -> Offer {
        let Merged { mut offer, mut versions } = self;
        versions.sort_by(|a, b| b.parsed.cmp(&a.parsed));
        versions.dedup_by_key(|version| version.text);
        offer.versions = versions.iter().take(MAX_LISTED).map(|version| version.text.to_owned()).collect();
        offer
    }
}

impl RequestIndex {
    /// Returns the offers of each Purpose for a request with this metadata, which has its namespace and author.
    pub fn review_offers(&self, metadata: &ObjectMeta, now: Timestamp) -> BTreeMap<String, OfferReview> {
        let review = |purpose: &String| {
            let request = request_for(purpose, metadata.clone());
            let mut review = OfferReview::default();
            match self.resolve(&request) {
                Err(refusal) => review.message = Some(refusal.message),
                Ok(requirements) => {
                    review.offers = self.offers(purpose, &request, &requirements);
                    if review.offers.is_empty()
                        && let Placement::None(refusal) = self.place(&request, &requirements, now)
                    {
                        review.message = Some(refusal.message);
                    }
                }
            }
            (purpose.clone(), review)
        };
        self.purposes.keys().map(review).collect()
    }

    /// Returns the offers that tenants get in every namespace that the Purpose allows. All users can read them.
    pub(crate) fn public_offers(&self, purpose: &str) -> Vec<Offer> {
        // No restriction or reservation admits a request without a namespace.
        let annotations = Some([(REQUESTED_BY_TENANT.to_owned(), "true".to_owned())].into());
        let request = request_for(purpose, ObjectMeta { annotations, ..ObjectMeta::default() });
        let requirements = self.purpose(purpose).and_then(|spec| self.merge(&request, &[(purpose, spec)]).ok());
        requirements.map(|requirements| self.offers(purpose, &request, &requirements)).unwrap_or_default()
    }

    /// Describes a Cluster for its tenants. While its profile is withdrawn, it keeps the `reported` traits.
    pub(crate) fn describe_granted(&self, cluster: &Cluster, reported: Option<&GrantedCluster>) -> GrantedCluster {
        let mut granted = GrantedCluster {
            version: running_version(cluster).to_owned(),
            copy_of: annotation(&cluster.metadata, ClusterSnapshot::COPY_OF).map(str::to_owned),
            ..GrantedCluster::default()
        };
        (granted.traits, granted.runs_pods) = match self.profile_of(cluster) {
            Some(profile) => (published_traits(profile), self.runs_pods(profile)),
            None => reported.map(|reported| (reported.traits.clone(), reported.runs_pods)).unwrap_or_default(),
        };
        granted
    }

    fn offers(&self, purpose: &str, request: &ClusterRequest, requirements: &Aggregated) -> Vec<Offer> {
        let from = request.metadata.namespace.as_deref().unwrap_or_default();
        // Dedicated Clusters make room when their requests end, but shared ones stay.
        let is_fixed = self.purpose_is_full(purpose).is_some_and(|(_, count)| count == 0 || !requirements.dedicated);
        let mut sources = self.existing_sources(purpose, requirements, from);
        if !is_fixed && self.purpose_needing_operator(request).is_none() {
            sources.extend(self.new_sources(from, requirements.dedicated));
        }
        for source in &mut sources {
            source.versions.retain(|version| version.satisfies(requirements));
        }
        sources.retain(|source| source.profile.supports_copies || !requirements.is_copy());
        sources.retain(|source| !source.versions.is_empty() && unmet_traits(source.profile, requirements).is_empty());
        sources.sort_by_key(|&Source { provider, profile, .. }| {
            let name = &profile.profile.name;
            let weight = Reverse(weight(&requirements.demands, &profile.traits));
            (!opts_in(requirements, provider, profile), weight, position(requirements, provider, name), provider, name)
        });
        let mut offers: Vec<Merged<'_>> = Vec::new();
        for source in sources {
            let offer = self.offer(&source, requirements);
            match offers
                .iter_mut()
                .find(|it| it.offer.traits == offer.traits && it.offer.opt_in_trait == offer.opt_in_trait)
            {
                Some(equal) => equal.versions.extend(source.versions),
                None => offers.push(Merged { offer, versions: source.versions }),
            }
        }
        offers.into_iter().take(MAX_LISTED).map(Merged::into_offer).collect()
    }

    /// Describes a source, apart from its versions.
    fn offer(&self, source: &Source<'_>, requirements: &Aggregated) -> Offer {
        let profile = source.profile;
        let mut offer =
            Offer { traits: published_traits(profile), runs_pods: self.runs_pods(profile), ..Offer::default() };
        if !opts_in(requirements, source.provider, profile) {
            let own = profile.profile.opt_in_trait.as_deref().filter(|_| !profile.is_virtual);
            offer.opt_in_trait = Some(own.unwrap_or(COMPUTE).to_owned());
        }
        offer
    }

    fn new_sources(&self, from: &str, is_dedicated: bool) -> Vec<Source<'_>> {
        let mut sources = Vec::new();
        for (provider, profiles) in &self.profiles {
            for profile in
                profiles.values().filter(|profile| profile.ready && self.profile_allows(profile, from, is_dedicated))
            {
                let current = profile.versions.current();
                let versions =
                    current.map(|(parsed, text)| OfferedVersion { text, parsed: Some(Cow::Borrowed(parsed)) });
                sources.push(Source { provider, profile, versions: versions.collect() });
            }
        }
        sources
    }

    fn existing_sources(&self, purpose: &str, requirements: &Aggregated, from: &str) -> Vec<Source<'_>> {
        let is_restricted = self.is_restricted(from);
        let sources = self.classes.by_origin.iter().filter_map(|(origin, classes)| {
            let profile = self.profile_named(&origin.provider, &origin.profile)?;
            let is_open = |class: &ClusterClass| {
                class.unschedulable.is_none()
                    && class.purposes.iter().any(|name| name == purpose)
                    && class.dedicated == requirements.is_dedicated_on(Some(profile))
                    && (!class.dedicated || (class.never_used && class.purposes.len() == 1))
                    && is_usable_from(class.manual_namespace.as_deref(), requirements, from)
                    && self.may_enter(profile, &class.reservations, from)
                    && (!is_restricted || self.allows_any(origin, class, from))
            };
            if origin.version.is_empty() || !classes.keys().any(is_open) {
                return None;
            }
            let text = origin.version.trim_start_matches('v');
            let version = OfferedVersion { text, parsed: Version::parse(text).map(Cow::Owned) };
            Some(Source { provider: &origin.provider, profile, versions: vec![version] })
        });
        sources.collect()
    }

    fn runs_pods(&self, profile: &ProfileEntry) -> Option<bool> {
        let has = |name: &str| profile.traits.contains(self.equivalences.canonical(name));
        (has(COMPUTE) || has(WORKERLESS)).then(|| !has(WORKERLESS))
    }
}

pub(super) fn request_for(purpose: &str, metadata: ObjectMeta) -> ClusterRequest {
    let spec = ClusterRequestSpec { purposes: vec![purpose.to_owned()], ..ClusterRequestSpec::default() };
    ClusterRequest { metadata, spec, status: None }
}

fn published_traits(profile: &ProfileEntry) -> Vec<String> {
    let supported = profile.profile.supported_traits.iter();
    let mut traits: Vec<String> = supported.filter_map(|supported| supported.key()).map(str::to_owned).collect();
    traits.sort();
    traits
}

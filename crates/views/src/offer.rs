//! The clusters that a user can request, and the cluster that a request got.
//!
//! `allot get purposes`, `allot explain purpose` and the console's request form show this model.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use allotment_api::requests::{GrantedCluster, Offer, OfferReview};
use allotment_api::traits::{COMPUTE, KNOWN_TRAITS};
use allotment_core::requests::Version;
use allotment_machinery::printable::sanitize;
use serde::Serialize;

use crate::denial::sentence;
use crate::{format, host_features};

/// A Purpose, as one user sees it from one namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PurposeOffer {
    pub name: String,
    pub description: String,
    pub dedicated: bool,
    /// The versions of all offers, newest first.
    pub versions: Vec<String>,
    /// The traits of all offers, sorted.
    pub traits: Vec<String>,
    pub pods: Pods,
    /// The combinations of versions and traits, starting with the preferred one.
    pub offers: Vec<Offer>,
    /// A sentence with the cause, if there is no offer.
    pub unavailable: Option<String>,
}

/// Whether the clusters of a Purpose run Pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Pods {
    Yes,
    /// A request must ask for [`PurposeOffer::traits_for_pods`].
    OnRequest,
    No,
    /// The profiles do not specify it.
    Unknown,
}

impl Pods {
    fn of(offers: &[Offer]) -> Self {
        let runs = |offer: &Offer| offer.runs_pods == Some(true);
        let mut by_default = offers.iter().filter(|offer| offer.opt_in_trait.is_none()).peekable();
        if by_default.peek().is_some() && by_default.all(runs) {
            Pods::Yes
        } else if offers.iter().any(runs) {
            Pods::OnRequest
        } else if offers.iter().all(|offer| offer.runs_pods.is_some()) {
            Pods::No
        } else {
            Pods::Unknown
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Pods::Yes => "yes",
            Pods::OnRequest => "on request",
            Pods::No => "no",
            Pods::Unknown => "unknown",
        }
    }
}

impl From<Option<bool>> for Pods {
    fn from(runs_pods: Option<bool>) -> Self {
        runs_pods.map_or(Pods::Unknown, |runs| if runs { Pods::Yes } else { Pods::No })
    }
}

impl PurposeOffer {
    pub fn new(name: String, description: String, dedicated: bool, review: OfferReview) -> Self {
        let OfferReview { offers, message, .. } = review;
        let mut versions: Vec<String> = offers.iter().flat_map(|offer| offer.versions.clone()).collect();
        versions.sort_by_cached_key(|text| Reverse(Version::parse(text)));
        versions.dedup();
        let traits: BTreeSet<String> = offers.iter().flat_map(|offer| offer.traits.clone()).collect();
        let cause = message.as_deref().unwrap_or("no cluster is on offer to all namespaces");
        let unavailable = offers.is_empty().then(|| sentence(cause));
        let traits = traits.into_iter().collect();
        let pods = Pods::of(&offers);
        PurposeOffer { name, description, dedicated, versions, traits, pods, offers, unavailable }
    }

    /// Returns the traits with which a request gets a cluster that runs Pods. It is empty if none is on offer.
    pub fn traits_for_pods(&self) -> Vec<&str> {
        let with_pods = self.offers.iter().filter(|offer| offer.runs_pods == Some(true));
        let opt_in = with_pods.map(|offer| offer.opt_in_trait.as_deref().filter(|name| *name != COMPUTE)).min();
        opt_in.map(|opt_in| std::iter::once(COMPUTE).chain(opt_in).collect()).unwrap_or_default()
    }

    /// Formats the Purpose with each offer, and the command that requests it in `namespace`.
    pub fn as_text(&self, namespace: &str) -> String {
        let mut lines = vec![format!("Purpose {}, from namespace {namespace}", self.name)];
        lines.extend((!self.description.is_empty()).then(|| format!("  about      {}", self.description)));
        lines.push(format!("  type       {}", self.tenancy()));
        lines.extend(self.unavailable.iter().map(|cause| format!("  no offer   {cause}")));
        for offer in &self.offers {
            let flags: String = self.selecting_traits(offer).into_iter().map(flag).collect();
            lines.extend([String::new(), format!("allot create cluster NAME -n {namespace} -p {}{flags}", self.name)]);
            lines.push(format!("  versions   {}", offer.versions.join(", ")));
            lines.extend(properties(offer.runs_pods, &offer.traits));
            lines.extend(host_features::describe(offer).map(|features| format!("  host       {features}")));
        }
        format::lines(&lines)
    }

    /// Returns the traits that tell an offer from those that a request gets by default.
    fn selecting_traits<'a>(&self, offer: &'a Offer) -> Vec<&'a str> {
        let competes = |other: &&Offer| other.opt_in_trait.is_none() || other.opt_in_trait == offer.opt_in_trait;
        let mut traits = Vec::from_iter(offer.opt_in_trait.as_deref());
        for other in self.offers.iter().filter(competes) {
            let lacks = |name: &&str| !other.traits.iter().any(|it| it == name);
            if !traits.iter().any(lacks) {
                traits.extend(offer.traits.iter().map(String::as_str).filter(lacks).min_by_key(|it| *it != COMPUTE));
            }
        }
        traits
    }

    fn tenancy(&self) -> &'static str {
        if self.dedicated { "dedicated" } else { "shared" }
    }
}

/// Formats Purposes as a table. `wide` prints versions and traits in full.
pub fn table(purposes: &[PurposeOffer], wide: bool) -> String {
    let row = |purpose: &PurposeOffer| {
        let traits = purpose.traits.iter().filter(|name| wide || !host_features::is_feature_trait(name));
        let traits = traits.map(|name| if wide { name.as_str() } else { short_trait(name) });
        let cells = [
            purpose.name.clone(),
            purpose.tenancy().to_owned(),
            if wide { purpose.versions.join(",") } else { version_ranges(&purpose.versions) },
            if purpose.offers.is_empty() { String::new() } else { purpose.pods.as_str().to_owned() },
            traits.collect::<Vec<_>>().join(","),
            purpose.description.clone(),
        ];
        cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).to_vec()
    };
    let heading = ["NAME", "TYPE", "VERSIONS", "PODS", "TRAITS", "DESCRIPTION"];
    format::table(&heading, &purposes.iter().map(row).collect::<Vec<_>>())
}

/// Formats a granted cluster as lines of an explanation.
pub(crate) fn granted_lines(granted: &GrantedCluster) -> Vec<String> {
    let version = (!granted.version.is_empty()).then(|| format!("  version    {}", granted.version));
    let origin = granted.copy_of.as_ref().map(|snapshot| format!("  copy of    ClusterSnapshot {snapshot}"));
    let lines = version.into_iter().chain(origin).chain(properties(granted.runs_pods, &granted.traits));
    lines.map(|line| sanitize(&line).into_owned()).collect()
}

/// Summarizes versions by their minor versions, such as `1.30,1.33-1.36`.
pub fn version_ranges(versions: &[String]) -> String {
    let minor = |text: &String| {
        let mut numbers = text.split('.').map(|number| number.parse::<u32>().ok());
        numbers.next()?.zip(numbers.next()?)
    };
    let minors = Vec::from_iter(versions.iter().filter_map(minor).collect::<BTreeSet<_>>());
    let ranges = minors.chunk_by(|a, b| a.0 == b.0 && a.1 + 1 == b.1).map(|run| {
        let ends = run.first().into_iter().chain(run[1..].last());
        ends.map(|(major, minor)| format!("{major}.{minor}")).collect::<Vec<_>>().join("-")
    });
    ranges.collect::<Vec<_>>().join(",")
}

/// Returns the last segment of a trait's name.
pub(crate) fn short_trait(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// Returns the description of a well-known trait.
pub fn trait_meaning(name: &str) -> Option<&'static str> {
    KNOWN_TRAITS.iter().find(|known| known.name == name).map(|known| known.meaning)
}

/// Returns the flag that requires a trait, with a leading space.
pub fn flag(name: &str) -> String {
    match name {
        COMPUTE => " --pods".to_owned(),
        _ if name.chars().all(|c| c.is_ascii_alphanumeric() || "./-_".contains(c)) => format!(" --trait {name}"),
        _ => format!(" --trait '{}'", name.replace('\'', r"'\''")),
    }
}

fn properties(runs_pods: Option<bool>, traits: &[String]) -> Vec<String> {
    let mut lines = vec![format!("  runs Pods  {}", Pods::from(runs_pods).as_str())];
    lines.extend((!traits.is_empty()).then(|| format!("  traits     {}", traits.join(", "))));
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn purpose(offers: Value) -> PurposeOffer {
        let review = serde_json::from_value(json!({"offers": offers})).unwrap();
        PurposeOffer::new("p".to_owned(), String::new(), true, review)
    }

    #[test]
    fn promises_pods_only_if_every_default_offer_runs_them() {
        let (with, without) = (json!({"runsPods": true}), json!({"runsPods": false}));
        let opt_in = json!({"runsPods": true, "optInTrait": "a/b"});
        for (offers, pods, traits) in [
            (json!([with, opt_in]), Pods::Yes, vec![COMPUTE]),
            (json!([with, without]), Pods::OnRequest, vec![COMPUTE]),
            (json!([opt_in]), Pods::OnRequest, vec![COMPUTE, "a/b"]),
            (json!([without]), Pods::No, vec![]),
            (json!([without, {}]), Pods::Unknown, vec![]),
        ] {
            let purpose = purpose(offers);
            assert_eq!((purpose.pods, purpose.traits_for_pods()), (pods, traits), "{purpose:?}");
        }
    }

    #[test]
    fn prints_the_command_for_each_offer() {
        let purpose = purpose(json!([
            {"versions": ["1.10.1", "1.9.0"], "traits": ["a", COMPUTE]},
            {"versions": ["1.10.1", "1.7.2"], "traits": ["b c"]},
            {"versions": ["1.11.0"], "traits": ["a", "d"], "optInTrait": "d"},
        ]));
        assert_eq!(version_ranges(&purpose.versions), "1.7,1.9-1.11");
        let text = purpose.as_text("n");
        let flags = text.lines().filter_map(|line| line.strip_prefix("allot create cluster NAME -n n -p p "));
        assert_eq!(flags.collect::<Vec<_>>(), ["--pods", "--trait 'b c'", "--trait d"]);
    }
}

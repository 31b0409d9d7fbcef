//! Decides which host names a cluster may publish.
//!
//! All clusters of a host share its ingress controllers and Gateways, which route a request by its host name. A cluster
//! that could publish any name could thus take the requests of another. So a name must be one of these domains, or lie
//! below one:
//!
//! | Domain | Example | Clusters that can use it |
//! |---|---|---|
//! | The request's label below the host's domain | `shop-5be479caf0c0.apps.example.com` | The one with that request |
//! | The cluster's generated label below the host's domain | `shop-x7k2p-90d1c27be4a3.apps.example.com` | That one |
//! | A team domain, which an administrator grants to a namespace | `shop.example.com` | All that are requested there |
//!
//! The first two are the cluster's *own* domains. Each label ends in a hash, which keeps clusters apart without a
//! registry. The request's label is known before the cluster exists, so a chart can name it. A rule without a host name
//! would match the requests for all clusters, so it gets the first own domain instead.
//!
//! A name of the form `ANYTHING--LABEL.DOMAIN` is the cluster's too, so that one wildcard certificate covers all of them.
//!
//! With the owner's freedom `host-names`, a cluster can also use every name that is in no other cluster's domains.
//!
//! Several clusters can ask for such a name, or for one in a team's domain, so two more rules apply:
//! - One cluster at a time holds a name. `sync::host_names` decides which, and fills [`Publisher::taken`].
//! - A copy from a snapshot does not get the names that its source had. It would otherwise take one as soon as the
//!   source released it, for example during a reinstall.
//!
//! A denied name does not reject the object, because one rejected object fails a whole chart. The name is left out of
//! the copy, and a note says why. [`super::certificate`] applies the same domains to the names in certificates, and
//! `settings::traffic` keeps the domains of different teams from overlapping.

use allotment_api::hosts::{Freedom, Need, SOURCE_HOST_NAMES, is_within};
use allotment_controllers::providers::host_name;
use allotment_framework::ObjectKey;
use allotment_machinery::field::Path;
use allotment_workloads::{Kind, Object};

use super::{Publication, Publisher, host_names};
use crate::settings::Audience;

/// The length of one part of a name in DNS. Kubernetes limits only the whole name.
const MAX_LABEL_BYTES: usize = 63;

/// The reason why a host name is not published.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Denial {
    /// No client could look the name up.
    LongLabel,
    /// The name is in none of the cluster's domains.
    OutsideDomains,
    /// The cluster can use any name, except those in the domains of other clusters, such as this one.
    Reserved,
    /// The object comes from a snapshot, and its source had the name.
    UsedBySource,
    /// Another cluster holds the name, or one that overlaps it.
    Taken,
}

impl Publisher<'_> {
    /// Returns the host name to publish for `name`, which is empty for the default. Otherwise adds a note.
    pub(super) fn resolve(&self, object: &Object, name: &str, path: &Path, result: &mut Publication) -> Option<String> {
        let own_domains = self.own_domains();
        // A host without a domain publishes no name at all.
        let default = own_domains.first()?;
        let name = if name.is_empty() { default } else { name };
        let Some(denial) = self.find_denial(object, name, &own_domains) else { return Some(name.to_owned()) };
        if denial == Denial::OutsideDomains {
            // This is the only denial that an administrator can lift, by granting a domain.
            result.need_host_name(name);
        }
        result.note(path, &format!("the host name {name} is not published, because {}", self.explain(denial, name)));
        None
    }

    /// Returns whether a certificate of the cluster can have a name.
    pub(super) fn may_use(&self, name: &str) -> bool {
        // A certificate for development often has `*.localhost`, and the other clusters have the same owner.
        self.settings.audience() == Audience::Owner
            || self.own_domains().iter().any(|domain| is_own_name(name, domain))
            || self.is_in_team_domain(name)
            || self.is_free(name)
    }

    /// Returns the domains to suggest to the tenant: the default one, and those of the team.
    pub(super) fn suggested_domains(&self) -> Vec<String> {
        let default = self.own_domains().into_iter().take(1);
        default.chain(self.team_domains().map(str::to_owned)).collect()
    }

    /// Records the host names of an object that is inactive for another reason, unless it would get the default name.
    pub(super) fn need_names(&self, kind: Kind, object: &Object, result: &mut Publication) {
        let names = host_names(kind, object);
        let is_generated = |name: &str| name.split('.').any(|label| label == self.cluster.subdomain());
        if names.is_empty() || names.iter().any(|name| name.is_empty() || is_generated(name)) {
            return;
        }
        result.needs.push(Need::HostName(names.into_iter().map(str::to_owned).collect()));
    }

    fn find_denial(&self, object: &Object, name: &str, own_domains: &[String]) -> Option<Denial> {
        if name.split('.').any(|label| label.len() > MAX_LABEL_BYTES) {
            return Some(Denial::LongLabel);
        }

        let is_own = own_domains.iter().any(|domain| is_own_name(name, domain));
        if !is_own && !self.is_in_team_domain(name) && !self.is_free(name) {
            let has_freedom = self.settings.allows(Freedom::HostNames);
            return Some(if has_freedom { Denial::Reserved } else { Denial::OutsideDomains });
        }
        // An own name is exempt. The source had it only if this cluster replaces it under the same request.
        if !is_own && was_used_by_source(object, name) {
            return Some(Denial::UsedBySource);
        }
        if self.taken.iter().any(|taken| taken == name) {
            return Some(Denial::Taken);
        }
        None
    }

    /// Returns whether the owner's freedom gives the cluster a name outside its own domains.
    fn is_free(&self, name: &str) -> bool {
        let Some(ingress) = &self.settings.ingress else { return false };
        if !self.settings.allows(Freedom::HostNames) {
            return false;
        }
        // A wildcard above a domain would hold the names of clusters that do not exist yet.
        let covers = |domain: &str| name.strip_prefix("*.").is_some_and(|parent| is_within(domain, parent));
        if host_name::is_generated(name, &ingress.domain) || covers(&ingress.domain) {
            return false;
        }
        let namespace = self.request.as_ref().map(|request| &request.namespace);
        let mut of_other_teams = ingress.team_domains.iter().filter(|grant| Some(&grant.namespace) != namespace);
        !of_other_teams.any(|grant| is_within(name, &grant.domain) || covers(&grant.domain))
    }

    fn explain(&self, denial: Denial, name: &str) -> String {
        match denial {
            Denial::LongLabel => format!("DNS allows {MAX_LABEL_BYTES} characters between two dots; shorten the name"),
            Denial::Reserved => format!(
                "it overlaps the names that are reserved for other clusters; choose another, such as {}",
                self.suggested_domains().join(" or ")
            ),
            Denial::OutsideDomains if self.settings.owner.is_some() => format!(
                "the host serves tenants, so this cluster can use only {} and the names below; the machine's owner can \
                 allow any name with `allot create host {} --keep host-names`",
                self.suggested_domains().join(", "),
                self.cluster.host
            ),
            Denial::OutsideDomains => format!(
                "this cluster can use only {} and the names below; an administrator can grant a domain with `allot \
                 create host {} --team-domain NAMESPACE=DOMAIN`",
                self.suggested_domains().join(", "),
                self.cluster.host
            ),
            Denial::UsedBySource => {
                format!("the source of this copy had it; choose another, or remove the annotation {SOURCE_HOST_NAMES}")
            }
            Denial::Taken => describe_holder(self.holders.get(name)),
        }
    }

    /// Returns the cluster's own domains below that of the host, the default first. The domain of its request passes to a
    /// cluster that replaces this one.
    fn own_domains(&self) -> Vec<String> {
        let Some(ingress) = &self.settings.ingress else { return Vec::new() };
        let mut domains = Vec::new();
        if let Some(request) = &self.request {
            let label = host_name::of_request(&request.namespace, &request.name);
            domains.push(format!("{label}.{}", ingress.domain));
        }
        domains.push(format!("{}.{}", self.cluster.subdomain(), ingress.domain));
        domains
    }

    /// Returns the domains that are granted to the namespace of the cluster's request, while it has one.
    fn team_domains(&self) -> impl Iterator<Item = &str> {
        let namespace = self.request.as_ref().map(|request| &request.namespace);
        let grants = self.settings.ingress.iter().flat_map(|ingress| &ingress.team_domains);
        grants.filter(move |grant| Some(&grant.namespace) == namespace).map(|grant| grant.domain.as_str())
    }

    fn is_in_team_domain(&self, name: &str) -> bool {
        self.team_domains().any(|domain| is_within(name, domain))
    }
}

impl Publication {
    /// Records that a name needs a grant. Consecutive names share one entry.
    fn need_host_name(&mut self, name: &str) {
        match self.needs.last_mut() {
            Some(Need::HostName(names)) => names.push(name.to_owned()),
            _ => self.needs.push(Need::HostName(vec![name.to_owned()])),
        }
    }
}

/// Says why a cluster does not get a name that the cluster of this ClusterRequest, or an unnamed one, has.
pub(crate) fn describe_holder(request: Option<&ObjectKey>) -> String {
    let holder = request.map_or_else(|| "another cluster".to_owned(), |request| format!("cluster {request}"));
    format!("{holder} holds it; remove it there, or choose another")
}

/// Returns whether a name belongs to one of a cluster's own domains. The hash in that keeps it from being another's.
fn is_own_name(name: &str, domain: &str) -> bool {
    is_within(name, domain) || name.strip_suffix(domain).is_some_and(|prefix| prefix.ends_with("--"))
}

/// Returns whether an object comes from a snapshot, and had the name in the cluster of which that was taken.
fn was_used_by_source(object: &Object, name: &str) -> bool {
    let names = object.annotation(SOURCE_HOST_NAMES).unwrap_or_default();
    names.split(' ').any(|used| used == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{cluster, object, settings};

    /// Returns the note for a name that the cluster of `default/shop` asks for, or `None` if it gets the name.
    fn denial(owner: &str, metadata: &str, name: &str) -> Option<String> {
        let teams = "[{namespace: other, domain: other.example.com}]";
        let ingress = format!("{{classes: [a], domain: localhost, namespaces: [b], teamDomains: {teams}}}");
        let settings = settings(&format!("owner: {owner}, ingress: {ingress}"));
        let cluster = cluster();
        let mut publisher = Publisher::new(&cluster, &settings, Some(ObjectKey::new("default", "shop")));
        publisher.taken = vec!["held.test".to_owned()];
        publisher.holders.insert("held.test".to_owned(), ObjectKey::new("default", "first"));
        let mut result = Publication::default();
        publisher.resolve(&object(Kind::Ingress, metadata), name, &Path::new("spec"), &mut result);
        result.notes.pop()
    }

    #[test]
    fn owner_gets_any_name_that_is_not_another_clusters() {
        let of_other = format!("{}.localhost", host_name::of_request("default", "other"));
        for (name, expected) in [
            ("localhost", None),
            ("app.localhost", None),
            ("*.app.localhost", None),
            ("chart-example.local", None),
            ("www.shop-5be479caf0c0.localhost", None),
            ("held.test", Some("cluster default/first holds it")),
            (&of_other, Some("reserved")),
            (&format!("*.{of_other}"), Some("reserved")),
            ("*.localhost", Some("reserved")),
            ("www.other.example.com", Some("reserved")),
            ("*.example.com", Some("reserved")),
        ] {
            let note = denial("{}", "spec: {}", name);
            assert_eq!(note.is_some(), expected.is_some(), "{name}: {note:?}");
            assert!(note.unwrap_or_default().contains(expected.unwrap_or_default()), "{name}");
        }
    }

    #[test]
    fn tenant_gets_flat_names_that_end_in_its_own() {
        let own = host_name::of_request("default", "shop");
        let of_other = host_name::of_request("default", "api--shop");
        for (label, expected) in [
            (format!("api--{own}"), None),
            (format!("api-{own}"), Some("can use only")),
            (of_other, Some("can use only")),
            (format!("{}--{own}", "a".repeat(50)), Some("63 characters")),
        ] {
            let note = denial("{servesTenants: true}", "spec: {}", &format!("{label}.localhost"));
            assert_eq!(note.is_some(), expected.is_some(), "{label}: {note:?}");
            assert!(note.unwrap_or_default().contains(expected.unwrap_or_default()), "{label}");
        }
    }

    #[test]
    fn copy_and_tenant_do_not_get_the_name() {
        let copy = format!("metadata: {{annotations: {{{SOURCE_HOST_NAMES}: app.localhost}}}}");
        assert!(denial("{}", &copy, "app.localhost").unwrap().contains("the source of this copy"));
        assert!(denial("{servesTenants: true}", "spec: {}", "app.localhost").unwrap().contains("serves tenants"));
        assert_eq!(denial("{servesTenants: true, keep: [host-names]}", "spec: {}", "app.localhost"), None);
    }
}

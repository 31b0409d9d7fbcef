//! Turns the flags for incoming traffic into settings of a host, and lists the objects that those would make public.

use std::collections::BTreeSet;

use allotment_api::hosts::{HostConfig, HostConfigSpec, InactiveObject, IngressSettings};
use allotment_api::requests::Cluster;
use allotment_controllers::providers::host_name;
use anyhow::{Context as _, ensure};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::survey::Survey;
use crate::calls::listing;
use crate::connection::PlatformClient;

/// A load balancer takes a node port for each of its ports.
const NODE_PORTS_PER_LOAD_BALANCER: u32 = 4;

/// Changes to the traffic that can enter a host's clusters. An unset field keeps its value.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    /// An empty domain ends all publishing of Ingresses and routes.
    pub domain: Option<String>,
    pub classes: Vec<String>,
    /// Each is a namespace and a name.
    pub gateways: Vec<(String, String)>,
    pub namespaces: Vec<String>,
    /// These replace the current ranges. An empty one stands for none.
    pub source_ranges: Vec<String>,
    pub reachable_from_pods: Option<bool>,
    /// Each is a namespace and a domain to add. An empty domain removes those of the namespace.
    pub team_domains: Vec<(String, String)>,
    /// The ports in the URLs. Zero restores the default.
    pub http_port: Option<u16>,
    pub https_port: Option<u16>,
    /// The platform's port for visits. Zero lets the platform choose.
    pub visit_port: Option<u16>,
    pub allow_path_patterns: Option<bool>,
    pub load_balancers: Option<u32>,
    pub node_ports: Option<u32>,
    /// Whether inactive objects may become public.
    pub publishes_inactive: bool,
}

impl Traffic {
    /// Returns whether the settings depend on what the host has.
    pub(super) fn needs_survey(&self) -> bool {
        self.changes_ingress() && (self.classes.is_empty() || self.namespaces.is_empty())
    }

    /// Returns what the administrator must know about the connections that these changes allow.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.reachable_from_pods == Some(true) {
            warnings.push(
                "the Pods of every cluster can now reach every route of the ingress controllers, including routes that \
                 only an internal network should see"
                    .to_owned(),
            );
        }
        if self.source_ranges.iter().any(|range| !range.is_empty()) {
            warnings.push(
                "every address in the source ranges can reach every port of all clusters' Pods. The platform leaves out \
                 the Pod ranges that the host's Nodes report; if they report none, choose ranges without Pods"
                    .to_owned(),
            );
        }
        warnings
    }

    fn changes_ingress(&self) -> bool {
        self.domain.is_some()
            || self.allow_path_patterns.is_some()
            || self.http_port.or(self.https_port).or(self.visit_port).is_some()
            || self.reachable_from_pods.is_some()
            || !(self.classes.is_empty()
                && self.source_ranges.is_empty()
                && self.gateways.is_empty()
                && self.namespaces.is_empty()
                && self.team_domains.is_empty())
    }

    /// Adds the changes to a merge patch of the spec.
    pub(super) async fn add_to(
        &self,
        patch: &mut Value,
        current: Option<&HostConfigSpec>,
        survey: Option<&Survey>,
    ) -> anyhow::Result<()> {
        let has_ports = current.is_some_and(|spec| spec.has_quota("services.nodeports"));
        let implied = self.load_balancers.filter(|count| *count > 0 && !has_ports);
        let node_ports = self.node_ports.or(implied.map(|count| count.saturating_mul(NODE_PORTS_PER_LOAD_BALANCER)));
        for (entry, amount) in [("services.loadbalancers", self.load_balancers), ("services.nodeports", node_ports)] {
            if let Some(amount) = amount {
                patch["quota"][entry] = json!(amount);
            }
        }
        if self.domain.as_deref() == Some("") {
            let has_teams =
                current.and_then(|spec| spec.ingress.as_ref()).is_some_and(|it| !it.team_domains.is_empty());
            ensure!(
                !has_teams || self.publishes_inactive,
                "--domain '' also removes the domains of all teams; add --yes"
            );
            patch["ingress"] = Value::Null;
        } else if self.changes_ingress() {
            patch["ingress"] = self.ingress(current.and_then(|spec| spec.ingress.as_ref()), survey).await?;
        }
        Ok(())
    }

    async fn ingress(&self, current: Option<&IngressSettings>, survey: Option<&Survey>) -> anyhow::Result<Value> {
        let domain = self.domain.as_ref().or(current.map(|it| &it.domain));
        let domain = domain.context("the host has no domain for its clusters' host names; pass --domain")?;
        let mut classes = self.classes.clone();
        let mut gateways = self.gateways.clone();
        if current.is_none() && classes.is_empty() && gateways.is_empty() {
            let found = survey.map(Survey::found).unwrap_or_default();
            classes.extend(survey.and_then(Survey::default_class));
            let only = found.gateways.first().filter(|_| found.gateways.len() == 1).and_then(|it| it.split_once('/'));
            gateways.extend(only.map(|(namespace, name)| (namespace.to_owned(), name.to_owned())));
            ensure!(
                !classes.is_empty() || !gateways.is_empty(),
                "--domain needs an IngressClass or a Gateway, and the host has the IngressClasses {:?} and the Gateways \
                 {:?}; pass --ingress-class or --gateway",
                found.classes,
                found.gateways
            );
        }
        let mut namespaces: BTreeSet<String> = self.namespaces.iter().cloned().collect();
        if namespaces.is_empty() {
            namespaces.extend(current.iter().flat_map(|it| it.namespaces.clone()));
            let unknown = |what: String| {
                format!("cannot tell in which namespace the Pods of {what} run; pass --ingress-namespace")
            };
            for class in classes.iter().filter(|class| current.is_none_or(|it| !it.classes.contains(class))) {
                let found =
                    if let Some(survey) = survey { survey.class_namespaces(class).await } else { BTreeSet::new() };
                ensure!(!found.is_empty(), unknown(format!("IngressClass {class}")));
                namespaces.extend(found);
            }
            for (namespace, name) in &gateways {
                let survey = survey.with_context(|| unknown(format!("Gateway {name}")))?;
                namespaces.extend(survey.gateway_namespaces(namespace, name).await);
            }
        }
        let mut ingress = json!({"domain": domain, "namespaces": namespaces});
        for (field, port) in
            [("httpPort", self.http_port), ("httpsPort", self.https_port), ("visitPort", self.visit_port)]
        {
            port.into_iter().for_each(|port| ingress[field] = json!((port > 0).then_some(port)));
        }
        if let Some(is_allowed) = self.allow_path_patterns {
            ingress["allowPathPatterns"] = json!(is_allowed.then_some(true));
        }
        if current.is_none() || !classes.is_empty() {
            ingress["classes"] = json!(classes);
        }
        if !self.source_ranges.is_empty() {
            ingress["sourceRanges"] = self.source_ranges.iter().filter(|range| !range.is_empty()).cloned().collect();
        }
        if let Some(is_reachable) = self.reachable_from_pods {
            ingress["reachableFromPods"] = json!(is_reachable.then_some(true));
        }
        if !gateways.is_empty() {
            ingress["gateways"] =
                gateways.iter().map(|(namespace, name)| json!({"namespace": namespace, "name": name})).collect();
        }
        if !self.team_domains.is_empty() {
            let granted = current.iter().flat_map(|it| &it.team_domains).map(|it| (&it.namespace, &it.domain));
            let is_removed = |namespace: &String| self.team_domains.contains(&(namespace.clone(), String::new()));
            let added = self
                .team_domains
                .iter()
                .filter(|(_, domain)| !domain.is_empty())
                .map(|(namespace, domain)| (namespace, domain));
            let all: BTreeSet<_> = granted.filter(|(namespace, _)| !is_removed(namespace)).chain(added).collect();
            ingress["teamDomains"] =
                all.iter().map(|(namespace, domain)| json!({"namespace": namespace, "domain": domain})).collect();
        }
        Ok(ingress)
    }

    /// Fails if a change of a host would publish inactive objects, unless the user has confirmed that.
    pub(super) async fn confirm(
        &self,
        platform: &PlatformClient,
        before: &HostConfig,
        after: &HostConfig,
    ) -> anyhow::Result<()> {
        if self.publishes_inactive {
            return Ok(());
        }
        ensure_publishes_nothing(platform, before, after, "add --yes").await
    }
}

/// Fails if a change of a host would publish inactive objects. `fix` says how the user can publish them.
pub(super) async fn ensure_publishes_nothing(
    platform: &PlatformClient,
    before: &HostConfig,
    after: &HostConfig,
    fix: &str,
) -> anyhow::Result<()> {
    if !InactiveObject::may_publish(&before.spec, &after.spec) {
        return Ok(());
    }
    let name = after.name_any();
    let list = |cluster: Cluster| {
        InactiveObject::published_by(&name, &before.spec, &after.spec, &cluster, host_name::of_request)
    };
    let objects = listing::list_with::<Cluster, _, _>(platform, None, list, drop).await?.concat();
    ensure!(
        objects.is_empty(),
        "these inactive objects would become public, unless another cluster holds their names:\n  {}\nNothing was \
         changed. To publish them, {fix}.",
        objects.join("\n  ")
    );
    Ok(())
}

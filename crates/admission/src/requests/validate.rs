//! Field validation for the kinds of the requests area.

use std::collections::BTreeSet;

use allotment_api::names::{ALL_FINDINGS, MAX_REQUESTS_PER_NAMESPACE, OPERATOR_CREATED, UNLIMITED};
use allotment_api::requests::{
    AccessPolicySpec, AccessRequest, AccessRequestSpec, CeilingRule, CeilingScope, ClusterProviderSpec, ClusterRequest,
    ClusterRequestSpec, ClusterSpec, Permission, Profile, PurposeSpec, TraitEquivalenceSpec,
};
use allotment_core::access::prefix_policy::{DENY_POD_SECURITY_LABELS, DENY_PREFIXED_CRDS};
use allotment_core::access::{DENY_NODE_PORTS, exceeded_ceiling};
use allotment_core::providers::PackageRef;
use allotment_core::requests::{
    DELETE_RELEASED, Forecast, RequestIndex, SKIP_IDLE_GRACE, Version, forecast, forecast_with_all_findings,
    is_well_formed, nearest_prefix,
};
use allotment_fields::Fields as _;
use allotment_machinery::duration::Duration;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names;
use allotment_machinery::quantity::Quantity;
use serde::Deserialize as _;
use serde_json::Value;

use super::report::{Report, name, spec, with_spec};
use super::request::Request;
use super::{api_groups, configs, selectors, traits};
use crate::Operation;

/// Validates the spec of the mutated object.
pub(crate) fn check(request: &Request<'_>, object: &Value, index: Option<&RequestIndex>, report: &mut Report) {
    if matches!(request.kind, "Purpose" | "ClusterRequest") {
        traits::check_types(object.field("spec.traits"), &spec().child("traits"), report);
        if !report.errors.is_empty() {
            return;
        }
    }
    match request.kind {
        "ClusterProvider" => {
            let published =
                Vec::<Profile>::deserialize(request.old_object.field("status.profiles")).unwrap_or_default();
            with_spec(object, report, |spec, report| provider(spec, &published, report));
        }
        "Cluster" => {
            let new = object.field("spec.clusterProviderRef");
            let old = request.old_object.field("spec.clusterProviderRef");
            // The previous provider would never see the Cluster's deletion and would leak its resources.
            if request.operation == Operation::Update && new != old {
                let path = spec().child("clusterProviderRef");
                report.errors.push(FieldError::forbidden(&path, "field is immutable; create a new Cluster instead"));
            }
            with_spec(object, report, |spec, report| cluster(spec, index, report));
        }
        "Purpose" => {
            api_groups::check_purpose(object, report);
            let makes_copies = object.field("spec.snapshotRef").is_object();
            with_spec(object, report, |spec, report| purpose(spec, makes_copies, index, report));
        }
        "ClusterRequest" => {
            api_groups::check_request(object, request.old_object, report);
            undelete(object.field("spec"), report);
            let quota = allotment_api::tenancy::Quota::deserialize(object.field("spec.quota")).unwrap_or_default();
            report.errors.extend(crate::quotas::errors(&quota.entries()));
            with_spec(object, report, |spec, report| cluster_request(request, object, spec, index, report))
        }
        "ClusterRequestGrant" if request.operation == Operation::Update => {
            report.errors.push(FieldError::forbidden(&Path::new("spec"), "field is immutable"));
        }
        "AccessRequest" => {
            with_spec(object, report, access_request);
            with_spec(object, report, super::role_refs::check);
            super::subjects::check(object, request.old_object, report);
            report.warnings.extend(index.and_then(|index| preview_access(request, object, index)));
        }
        "AccessPolicy" => with_spec(object, report, access_policy),
        "UserBlock" => with_spec(object, report, |spec, report| super::subjects::check_block(request, spec, report)),
        "TraitEquivalence" => with_spec(object, report, equivalence),
        "ProviderConfig" => configs::check(request, object, report),
        _ => {}
    }
}

/// Validates the changed annotations that configure a Purpose or a ClusterRequest. An invalid value would silently have
/// no effect.
pub(crate) fn annotations(request: &Request<'_>, report: &mut Report) {
    let mut check = |key: &str, is_valid: fn(&str) -> bool, detail: &str| {
        let Some(value) = request.object.entry("metadata.annotations", key) else { return };
        let is_changed = request.old_object.entry("metadata.annotations", key) != Some(value);
        if is_changed && !is_valid(value) {
            let path = Path::new("metadata").child("annotations").key(key);
            report.errors.push(FieldError::invalid(&path, value, detail));
        }
    };
    let is_limit = |value: &str| value == UNLIMITED || value.parse::<usize>().is_ok();
    let flags: &[&str] = match request.kind {
        "Purpose" => {
            check(MAX_REQUESTS_PER_NAMESPACE, is_limit, "must be a whole number, or \"unlimited\"");
            &[OPERATOR_CREATED, DENY_NODE_PORTS, DENY_POD_SECURITY_LABELS, DENY_PREFIXED_CRDS]
        }
        "ClusterRequest" => &[DELETE_RELEASED, SKIP_IDLE_GRACE],
        _ => &[],
    };
    for flag in flags {
        check(flag, |value| matches!(value, "true" | "false"), "must be \"true\" or \"false\"");
    }
}

fn provider(provider: &ClusterProviderSpec, published: &[Profile], report: &mut Report) {
    let path = spec().child("package");
    if provider.package.trim().is_empty() {
        report.errors.push(FieldError::required(&path, "builtin:<name>, an image, or a path"));
    } else if provider.package.chars().any(|c| c.is_control() || c.is_whitespace()) {
        let detail = "must not contain white space or control characters";
        report.errors.push(FieldError::invalid(&path, provider.package.as_str(), detail));
    }
    if !provider.package_pull_secret.is_empty() && !matches!(PackageRef::parse(&provider.package), PackageRef::Image(_))
    {
        report.warnings.push("spec.packagePullSecret has no effect, because spec.package is not an image".to_owned());
    }
    for (index, secret) in provider.package_pull_secret.iter().enumerate() {
        name(&secret.name, &spec().child("packagePullSecret").index(index).child("name"), report);
    }
    for (index, restriction) in provider.restrictions.iter().enumerate() {
        let path = spec().child("restrictions").index(index);
        unique_names(&restriction.profiles, &path.child("profiles"), report);
        selectors::check(&restriction.allowed_namespaces, &path.child("allowedNamespaces"), report);
        for name in restriction.profiles.iter().filter(|name| !published.iter().any(|it| it.is_named(name))) {
            report.warnings.push(format!(
                "{}: the provider publishes no profile or ProviderConfig {name:?}, so this name restricts nothing yet",
                path.child("profiles")
            ));
        }
    }
}

/// Validates a list of unique object names.
fn object_names(items: &[String], path: &Path, report: &mut Report) {
    unique_names(items, path, report);
    for (index, item) in items.iter().enumerate().filter(|(_, item)| !item.is_empty()) {
        name(item, &path.index(index), report);
    }
}

fn unique_names(items: &[String], path: &Path, report: &mut Report) {
    let mut seen = BTreeSet::new();
    for (index, item) in items.iter().enumerate() {
        if item.is_empty() {
            report.errors.push(FieldError::required(&path.index(index), ""));
        } else if !seen.insert(item) {
            report.errors.push(FieldError::duplicate(&path.index(index), item));
        }
    }
}

pub(crate) fn version(text: Option<&str>, path: &Path, report: &mut Report) -> Option<Version> {
    let text = text.filter(|text| !text.is_empty())?;
    let parsed = Version::parse(text).filter(|version| version.components() <= 3);
    if parsed.is_none() {
        let detail = "must be up to three numbers separated by dots, such as 1, 1.30 or 1.30.2";
        report.errors.push(FieldError::invalid(path, text, detail));
    }
    parsed
}

fn duration(text: Option<&str>, path: &Path, positive: bool, report: &mut Report) {
    let Some(text) = text else { return };
    match text.parse::<Duration>() {
        Err(error) => report.errors.push(FieldError::invalid(path, text, error.to_string())),
        Ok(length) if length.is_negative() || (positive && length.as_nanos() == 0) => {
            let detail = if positive { "must be greater than 0" } else { "must not be negative" };
            report.errors.push(FieldError::invalid(path, text, detail));
        }
        Ok(_) => {}
    }
}

fn namespace(text: Option<&str>, path: &Path, report: &mut Report) {
    let Some(text) = text else { return };
    let errors = names::dns1123_label(text);
    report.errors.extend(errors.into_iter().map(|error| FieldError::invalid(path, text, error.to_string())));
}

fn cluster(cluster: &ClusterSpec, index: Option<&RequestIndex>, report: &mut Report) {
    let reference = &cluster.cluster_provider_ref;
    name(&reference.name, &spec().child("clusterProviderRef").child("name"), report);
    name(&reference.profile, &spec().child("clusterProviderRef").child("profile"), report);
    if let Some(config) = &cluster.cluster_config_ref {
        let at = spec().child("clusterConfigRef");
        name(&config.name, &at.child("name"), report);
        name(&config.api_group, &at.child("apiGroup"), report);
        if config.kind.is_empty() {
            report.errors.push(FieldError::required(&at.child("kind"), ""));
        }
        let provider = index.and_then(|index| index.provider(&reference.name));
        // The provider `gardener` is the only built-in one with ClusterConfigs.
        if let Some(package) = provider.map(|provider| provider.spec.package.as_str())
            && package != allotment_api::gardener::PACKAGE
            && matches!(PackageRef::parse(package), PackageRef::BuiltIn(_))
        {
            let detail = "has no ClusterConfigs, so this field is ignored; configure its Clusters with ProviderConfigs";
            report.warnings.push(format!("{at}: {package} {detail}"));
        }
    }
    let is_virtual = index.is_some_and(|index| index.is_virtual(&reference.name, &reference.profile));
    if is_virtual && cluster.dedicated == Some(false) {
        let detail = "a virtual cluster has one tenant; set it to true, or omit it to accept no requests";
        report.errors.push(FieldError::forbidden(&spec().child("dedicated"), detail));
    }
    version(cluster.kubernetes.version.as_deref(), &spec().child("kubernetes").child("version"), report);
    object_names(&cluster.purposes, &spec().child("purposes"), report);
    duration(cluster.idle_grace.as_deref(), &spec().child("idleGrace"), false, report);
}

fn purpose(purpose: &PurposeSpec, makes_copies: bool, index: Option<&RequestIndex>, report: &mut Report) {
    traits::check(&purpose.traits, &spec().child("traits"), false, index, report);
    for (field, value, min) in [("maxTenants", purpose.max_tenants, 1), ("maxClusters", purpose.max_clusters, 0)] {
        if let Some(value) = value.filter(|value| *value < min) {
            let detail = format!("must be greater than or equal to {min}");
            report.errors.push(FieldError::invalid(&spec().child(field), i64::from(value), detail));
        }
    }
    if let Some(bytes) = &purpose.tenant_max_bytes
        && bytes.quantity().is_none_or(|quantity| quantity < Quantity::from_units(1))
    {
        let detail = "must be a quantity of at least one byte, such as 256Mi";
        report.errors.push(FieldError::invalid(&spec().child("tenantMaxBytes"), bytes.text(), detail));
    }
    let profiles = spec().child("profiles");
    unique_names(&purpose.profiles, &profiles, report);
    for (position, text) in purpose.profiles.iter().enumerate().filter(|(_, text)| !text.is_empty()) {
        let (provider, profile) = text.split_once('/').unwrap_or(("any", text));
        if [provider, profile].iter().any(|part| names::dns1123_subdomain(part).into_iter().next().is_some()) {
            let detail = "must be the name of a profile, or provider/profile";
            report.errors.push(FieldError::invalid(&profiles.index(position), text.as_str(), detail));
        }
    }
    if let Some(selector) = &purpose.allowed_namespaces {
        selectors::check(selector, &spec().child("allowedNamespaces"), report);
    }
    namespace(purpose.namespace.as_deref(), &spec().child("namespace"), report);
    if purpose.namespace.as_deref() == Some(allotment_api::names::PLANES_NAMESPACE) {
        let detail = "this namespace is reserved for control plane credentials; choose another namespace";
        report.errors.push(FieldError::forbidden(&spec().child("namespace"), detail));
    }
    ceiling(purpose.permission_ceiling.as_deref().unwrap_or_default(), report);
    duration(purpose.idle_grace.as_deref(), &spec().child("idleGrace"), false, report);
    if purpose.dedicated != Some(true) && !makes_copies && purpose.permission_ceiling.is_none() {
        let text =
            "spec.permissionCeiling is unset: tenants of a shared Cluster can be granted any permission they request";
        report.warnings.push(text.to_owned());
    }
}

fn undelete(requested: &Value, report: &mut Report) {
    let Some(deleted) = requested.field("undelete.name").as_str() else { return };
    name(deleted, &spec().child("undelete").child("name"), report);
    for field in ["nodes", "snapshotRef"] {
        if requested.has(field) {
            let detail = "may not be set together with undelete, because the cluster exists already";
            report.errors.push(FieldError::forbidden(&spec().child(field), detail));
        }
    }
}

fn cluster_request(
    request: &Request<'_>,
    object: &Value,
    requested: &ClusterRequestSpec,
    index: Option<&RequestIndex>,
    report: &mut Report,
) {
    if requested.purposes.is_empty() {
        report.errors.push(FieldError::required(&spec().child("purposes"), "at least one"));
    }
    object_names(&requested.purposes, &spec().child("purposes"), report);
    traits::check(&requested.traits, &spec().child("traits"), true, index, report);
    let text = requested.kubernetes.as_ref().and_then(|requested| requested.version.as_deref());
    let parsed = version(text, &spec().child("kubernetes").child("version"), report);
    if let Some(prefix) = requested.prefix.as_deref().filter(|prefix| !prefix.is_empty() && !is_well_formed(prefix)) {
        let rule = "must be a lowercase letter, then at most 18 lowercase letters and digits, then one hyphen";
        let detail = format!("{rule}, such as {:?}", nearest_prefix(prefix));
        report.errors.push(FieldError::invalid(&spec().child("prefix"), prefix, detail));
    }
    if request.old_object.text("status.status") == "Granted" && !applies_after_grant(request, requested) {
        report.warnings.push(
            "the request is already granted: changing its spec does not affect the Grant or the Cluster".to_owned(),
        );
    }
    // The remaining warnings come from the scheduler, which needs a valid spec.
    if !report.errors.is_empty() {
        return;
    }
    let Some(index) = index else { return };
    if let Some(text) = text
        && let Some(parsed) = parsed
        && parsed.is_full()
        && index.offers_deprecated(&parsed)
    {
        report.warnings.push(format!("spec.kubernetes.version: {text} is deprecated"));
    }
    let Ok(mut candidate) = ClusterRequest::deserialize(object) else {
        return;
    };
    candidate.metadata.namespace = Some(request.namespace.to_owned());
    let resolved = index.resolve(&candidate);
    if let Ok(aggregated) = &resolved {
        let lost = aggregated.wishes_lost.iter();
        report.warnings.extend(lost.map(|lost| format!("spec.traits: an optional trait is overridden: {lost}")));
        report.warnings.extend(index.inherited_snapshot_warning(&candidate));
    }
    if request.dry_run {
        let wants_all = object.entry("metadata.annotations", ALL_FINDINGS) == Some("true");
        // The complete findings name the candidates of all namespaces, which only administrators may see.
        let predict =
            if wants_all && request.caller.is_administrator() { forecast_with_all_findings } else { forecast };
        let forecast = predict(index, &candidate, request.now);
        report.warnings.extend(index.location_warning(&candidate, &forecast));
        report_forecast(&forecast, report);
    }
}

/// Returns whether an update changes only the fields that a granted Cluster follows, such as the version or the lifetime.
fn applies_after_grant(request: &Request<'_>, requested: &ClusterRequestSpec) -> bool {
    let new = request.object.field("spec");
    let old = request.old_object.field("spec");
    new.field("nodes").is_number() == old.field("nodes").is_number()
        && new.field("snapshotRef") == old.field("snapshotRef")
        && new.field("undelete") == old.field("undelete")
        && ClusterRequestSpec::deserialize(old).is_ok_and(|old| {
            ClusterRequestSpec { kubernetes: requested.kubernetes.clone(), ..old.selection() } == requested.selection()
        })
}

/// Reports the predicted decision as warnings: the outcome, its explanation, then one finding per candidate. `allot
/// explain cluster --dry-run` parses their prefixes.
fn report_forecast(forecast: &Forecast, report: &mut Report) {
    report.warnings.push(forecast.to_string());
    match forecast {
        Forecast::Kept { .. } => {}
        Forecast::Lost { .. } => {
            report.warnings.push("why: delete and re-create the request to get another Cluster".to_owned());
        }
        Forecast::Granted { prefix, .. } | Forecast::NewCluster { prefix, .. } => {
            report.warnings.extend(prefix.map(|reason| format!("spec.prefix: would not be honored: {reason}")));
        }
        Forecast::Waiting { message } => report.warnings.push(format!("why: {message}")),
        Forecast::Refused(refusal) => {
            report.warnings.push(format!("why: {}", refusal.message));
            let findings = refusal.findings.listed();
            let listed = findings.len();
            let omitted = refusal.findings.omitted();
            if omitted > 0 {
                let total = listed.saturating_add(omitted);
                report.warnings.push(format!("findings: {listed} of {total}"));
            }
            for finding in findings {
                let mut words = Vec::new();
                if !finding.provider.is_empty() || !finding.profile.is_empty() {
                    words.push(format!("{}/{}", finding.provider, finding.profile));
                    if !finding.cluster.is_empty() {
                        words.push(finding.cluster.clone());
                    }
                }
                words.push(match finding.detail.as_str() {
                    "" => finding.reason.clone(),
                    detail => format!("{}: {detail}", finding.reason),
                });
                report.warnings.push(format!("finding: {}", words.join(" ")));
            }
        }
    }
}

fn permissions(list: &[Permission], report: &mut Report) {
    for (index, permission) in list.iter().enumerate() {
        let at = spec().child("permissions").index(index);
        namespace(permission.namespace.as_deref(), &at.child("namespace"), report);
        if permission.rules.is_empty() {
            report.errors.push(FieldError::required(&at.child("rules"), "at least one rule"));
        }
        for (index, rule) in permission.rules.iter().enumerate() {
            let list = |list: &Option<Vec<String>>| list.as_ref().is_some_and(|list| !list.is_empty());
            let shape = RuleShape {
                namespaced: permission.namespace.is_some(),
                verbs: !rule.verbs.is_empty(),
                groups: list(&rule.api_groups),
                resources: list(&rule.resources),
                names: list(&rule.resource_names),
                urls: list(&rule.non_resource_urls),
            };
            shape.check(&at.child("rules").index(index), report);
        }
    }
}

/// The non-empty fields of an RBAC rule or a permission ceiling rule.
struct RuleShape {
    /// Whether the rule applies only in specific namespaces.
    namespaced: bool,
    verbs: bool,
    groups: bool,
    resources: bool,
    names: bool,
    urls: bool,
}

impl RuleShape {
    /// Applies the Kubernetes validation for the rules of Roles and ClusterRoles.
    fn check(&self, at: &Path, report: &mut Report) {
        if !self.verbs {
            report.errors.push(FieldError::required(&at.child("verbs"), "verbs must contain at least one value"));
        }
        if self.urls {
            if self.namespaced {
                let detail = "namespaced rules cannot apply to non-resource URLs";
                report.errors.push(FieldError::forbidden(&at.child("nonResourceURLs"), detail));
            } else if self.groups || self.resources || self.names {
                let detail = "rules cannot apply to both regular resources and non-resource URLs";
                report.errors.push(FieldError::forbidden(&at.child("nonResourceURLs"), detail));
            }
            return;
        }
        if !self.groups {
            let detail = "resource rules must supply at least one api group";
            report.errors.push(FieldError::required(&at.child("apiGroups"), detail));
        }
        if !self.resources {
            let detail = "resource rules must supply at least one resource";
            report.errors.push(FieldError::required(&at.child("resources"), detail));
        }
    }
}

fn ceiling(list: &[CeilingRule], report: &mut Report) {
    for (index, rule) in list.iter().enumerate() {
        let shape = RuleShape {
            namespaced: rule.scope == Some(CeilingScope::PrefixedNamespaces),
            verbs: !rule.verbs.is_empty(),
            groups: !rule.api_groups.is_empty(),
            resources: !rule.resources.is_empty(),
            names: !rule.resource_names.is_empty(),
            urls: !rule.non_resource_urls.is_empty(),
        };
        shape.check(&spec().child("permissionCeiling").index(index), report);
    }
}

/// Predicts that an update would end the access by exceeding a ceiling. The CLI parses the warning's prefix.
fn preview_access(request: &Request<'_>, object: &Value, index: &RequestIndex) -> Option<String> {
    if !request.dry_run || request.operation != Operation::Update {
        return None;
    }
    let cause = exceeded_ceiling(index, &AccessRequest::deserialize(object).ok()?, request.now)?;
    Some(format!("would be denied: ExceedsCeiling: {cause}"))
}

fn access_request(access: &AccessRequestSpec, report: &mut Report) {
    match (&access.cluster_ref, &access.request_ref) {
        (None, None) => {
            report.errors.push(FieldError::required(&spec(), "exactly one of clusterRef and requestRef"));
        }
        (Some(_), Some(_)) => {
            let detail = "may not be set together with clusterRef";
            report.errors.push(FieldError::forbidden(&spec().child("requestRef"), detail));
        }
        _ => {}
    }
    for (field, reference) in [("clusterRef", &access.cluster_ref), ("requestRef", &access.request_ref)] {
        let Some(reference) = reference else { continue };
        let at = spec().child(field);
        name(&reference.name, &at.child("name"), report);
        namespace(reference.namespace.as_deref(), &at.child("namespace"), report);
    }
    duration(access.ttl.as_deref(), &spec().child("ttl"), true, report);
    permissions(&access.permissions, report);
}

fn access_policy(policy: &AccessPolicySpec, report: &mut Report) {
    for (index, peer) in policy.from.iter().enumerate() {
        let at = spec().child("from").index(index);
        if peer.namespace.is_some() == peer.namespace_selector.is_some() {
            report.errors.push(FieldError::required(&at, "exactly one of namespace and namespaceSelector"));
        }
        namespace(peer.namespace.as_deref(), &at.child("namespace"), report);
        if let Some(selector) = &peer.namespace_selector {
            selectors::check(selector, &at.child("namespaceSelector"), report);
        }
    }
    permissions(&policy.permissions, report);
    object_names(policy.names.as_deref().unwrap_or_default(), &spec().child("names"), report);
}

fn equivalence(equivalence: &TraitEquivalenceSpec, report: &mut Report) {
    if equivalence.traits.len() < 2 {
        report.errors.push(FieldError::required(&spec().child("traits"), "at least two"));
    }
    let path = spec().child("traits");
    unique_names(&equivalence.traits, &path, report);
    for (index, text) in equivalence.traits.iter().enumerate() {
        traits::check_name(text, &path.index(index), report);
    }
}

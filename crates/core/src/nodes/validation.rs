//! Validation of NodePools, and of the templates from which providers and Seeds create them.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use allotment_api::nodes::{
    ClusterApiSource, InfrastructureRef, LocalSource, MachineSource, NodePool, PoolAddOns, PoolNetwork, PoolTemplate,
    SourceKind, names,
};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names::{dns1035_label, dns1123_label, dns1123_subdomain, label_value, qualified_name};
use ipnet::Ipv4Net;

use super::MAX_LOCAL_NODES;
use super::images::{ADD_ONS, LOAD_BALANCERS, OPTIONAL_ADD_ONS, VOLUME_HELPER};
use super::machine_access::validate_firewall;
use super::machine_fields::validate_machine_fields;
use super::mounts::{self, Holder};
use crate::requests::Version;

/// Maximum length of a pool's name. A local Node is named `POOL-N`, which must be a DNS label too.
pub(crate) const MAX_POOL_NAME_CHARS: usize = 56;
/// The prefix length of each node's part of the Pod range.
const NODE_PREFIX: u8 = 24;
/// kube-controller-manager divides a range into at most 2^16 parts.
const MIN_POD_PREFIX: u8 = NODE_PREFIX - 16;
const TAINT_EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
/// The labels that the platform or the kubelet sets.
const RESERVED_LABELS: [&str; 4] =
    [names::POOL_LABEL, "kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch"];

/// Returns the invalid fields of a pool, regardless of other objects.
pub fn validate_pool(pool: &NodePool) -> Vec<FieldError> {
    let at = Path::new("spec");
    let name = pool.metadata.name.as_deref().unwrap_or_default();
    let mut errors = invalid(&at.child("controlPlane"), &pool.spec.control_plane, dns1123_subdomain);
    if name.len() > MAX_POOL_NAME_CHARS || !dns1123_label(name).is_empty() {
        let detail = format!(
            "must be at most {MAX_POOL_NAME_CHARS} lowercase letters, digits and inner hyphens, because it starts the \
             names of Nodes"
        );
        errors.push(FieldError::invalid(&Path::new("metadata").child("name"), name, detail));
    }
    if let Some(version) = pool.spec.version.as_ref().filter(|version| !is_kubelet_version(version)) {
        let detail = "must be a full version without a leading v, such as 1.36.3; omit it to follow the API server";
        errors.push(FieldError::invalid(&at.child("version"), version, detail));
    }
    errors.extend(validate_template(&at, &pool.spec.template));
    errors
}

/// Returns the invalid fields of the template at `at`.
pub fn validate_template(at: &Path, template: &PoolTemplate) -> Vec<FieldError> {
    let mut errors = validate_labels_and_taints(at, template);
    if template.source.kind().is_none() {
        let detail = "set exactly one of manual, local and clusterAPI, such as `manual: {}`";
        errors.push(FieldError::invalid_omitted(&at.child("source"), detail));
    }
    if let Some(source) = &template.source.cluster_api {
        errors.extend(validate_cluster_api(&at.child("source").child("clusterAPI"), source));
    }
    if let Some(local) = &template.source.local {
        errors.extend(mounts::validate(
            &at.child("source").child("local").child("mounts"),
            &local.mounts,
            Holder::Pool,
        ));
    }
    let has_fields = template.source.cluster_api.as_ref().is_some_and(|source| !source.machine_fields.is_empty());
    if template.machine.is_some() && !has_fields {
        let detail = "has no effect without source.clusterAPI.machineFields; set those, or remove this field";
        errors.push(FieldError::forbidden(&at.child("machine"), detail));
    }
    if template.replicas() < 0 {
        errors.push(FieldError::invalid(&at.child("replicas"), i64::from(template.replicas()), "must not be negative"));
    }
    errors.extend(validate_size(at, template, &[]));
    if let Some(firewall) = template.source.local.as_ref().and_then(|local| local.machine_firewall.as_ref()) {
        errors.extend(validate_firewall(&at.child("source").child("local").child("machineFirewall"), firewall));
    }
    if let Some(network) = &template.network {
        errors.extend(validate_network(&at.child("network"), network, is_local(template)));
    }
    if let Some(add_ons) = &template.add_ons {
        errors.extend(validate_add_ons(&at.child("addOns"), add_ons, is_local(template)));
    }
    errors
}

/// Returns the conflicts of a pool with the `others` of its control plane.
pub fn validate_siblings(pool: &NodePool, others: &[&NodePool]) -> Vec<FieldError> {
    let at = Path::new("spec");
    let own = &pool.spec.template;
    let mut errors = Vec::from_iter(validate_size(&at, own, others));
    for other in others {
        let name = other.metadata.name.as_deref().unwrap_or_default();
        let other = &other.spec.template;
        if is_local(own) != is_local(other) {
            let detail = format!("local and other nodes cannot reach each other; use the source of NodePool {name}");
            errors.push(FieldError::forbidden(&at.child("source"), detail));
        }
        let [ours, theirs] = [own, other].map(|template| template.network.clone().unwrap_or_default());
        let fields = [
            ("source.local", differ(disables_pod_network(own), disables_pod_network(other))),
            ("source.clusterAPI.clusterTemplate", differ(cluster_template(own), cluster_template(other))),
            ("network.podCIDR", differ(ours.pod_cidr, theirs.pod_cidr)),
            ("network.address", differ(ours.address, theirs.address)),
            ("network.listenAddress", differ(ours.listen_address, theirs.listen_address)),
            ("network.tunnel", differ(ours.tunnel, theirs.tunnel)),
            ("addOns", differ(own.add_ons.as_ref(), other.add_ons.as_ref())),
        ];
        for (field, _) in fields.into_iter().filter(|(_, differs)| *differs) {
            let detail = format!("applies to the whole cluster, and differs in NodePool {name}; use the same value");
            errors.push(FieldError::forbidden(&at.child(field), detail));
        }
    }
    errors
}

/// Returns whether the template's nodes run on the platform's machine.
pub fn is_local(template: &PoolTemplate) -> bool {
    template.source.kind() == Some(SourceKind::Local)
}

/// Returns the Pod range that a template sets.
pub fn pod_cidr(template: &PoolTemplate) -> Option<&str> {
    template.network.as_ref()?.pod_cidr.as_deref()
}

/// Returns whether two valid ranges have an address in common.
pub fn ranges_overlap(first: &str, second: &str) -> bool {
    let ranges = first.parse::<Ipv4Net>().ok().zip(second.parse::<Ipv4Net>().ok());
    ranges.is_some_and(|(first, second)| first.contains(&second) || second.contains(&first))
}

/// Returns the part of a source that its machines depend on. Other templates only make Cluster API replace them.
pub fn immutable_part(source: &MachineSource) -> MachineSource {
    let mut source = source.clone();
    if let Some(source) = &mut source.cluster_api {
        (source.infrastructure_ref, source.bootstrap_template) = Default::default();
        source.machine_fields.clear();
        source.images.clear();
    }
    // The other settings of local nodes apply while they run.
    if let Some(local) = &mut source.local {
        let disable_pod_network = local.disable_pod_network;
        *local = LocalSource::default();
        local.disable_pod_network = disable_pod_network;
    }
    source
}

/// Returns whether an EndpointSlice can hold the address.
pub(crate) fn is_routable(address: Ipv4Addr) -> bool {
    let is_special =
        address.is_loopback() || address.is_link_local() || address.is_multicast() || address.is_broadcast();
    !is_special && address.octets()[0] != 0
}

/// Returns whether other machines could resolve `text`. A mistyped IPv4 address is not a name.
pub(crate) fn is_host_name(text: &str) -> bool {
    let last = text.rsplit('.').next().unwrap_or_default();
    dns1123_subdomain(text).is_empty() && last != "localhost" && !last.chars().all(|c| c.is_ascii_digit())
}

fn disables_pod_network(template: &PoolTemplate) -> Option<bool> {
    Some(template.source.local.as_ref()?.disable_pod_network)
}

/// Returns `clusterTemplate` if the pool would create the Cluster API Cluster.
fn cluster_template(template: &PoolTemplate) -> Option<&Option<InfrastructureRef>> {
    template.source.cluster_api.as_ref().filter(|it| it.template_namespace.is_some()).map(|it| &it.cluster_template)
}

fn differ<T: PartialEq>(first: Option<T>, second: Option<T>) -> bool {
    first.zip(second).is_some_and(|(first, second)| first != second)
}

pub(super) fn is_kubelet_version(text: &str) -> bool {
    text.starts_with("1.")
        && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-+".contains(c))
        && Version::parse(text).is_some_and(|version| version.components() == 3)
}

/// Applies a rule for names to a field.
fn invalid<M: IntoIterator<Item: Into<String>>>(at: &Path, value: &str, rule: fn(&str) -> M) -> Vec<FieldError> {
    rule(value).into_iter().map(|detail| FieldError::invalid(at, value, detail)).collect()
}

/// Checks that the machine and the Pod range have room for the nodes of all pools.
fn validate_size(at: &Path, template: &PoolTemplate, others: &[&NodePool]) -> Option<FieldError> {
    let all = || others.iter().map(|pool| &pool.spec.template).chain([template]);
    let total: usize = all().map(|template| usize::try_from(template.replicas()).unwrap_or(0)).sum();
    let detail = if is_local(template) && total > MAX_LOCAL_NODES {
        format!("the cluster would have {total} local nodes; request at most {MAX_LOCAL_NODES} in all of its pools")
    } else {
        let range = parse_pod_cidr(all().find_map(pod_cidr)?).ok()?;
        let room = 1_usize << (NODE_PREFIX - range.prefix_len());
        (total > room).then(|| {
            format!("the Pod range {range} has room for {room} of {total} nodes; request fewer, or use a larger range")
        })?
    };
    Some(FieldError::invalid(&at.child("replicas"), i64::from(template.replicas()), detail))
}

fn validate_labels_and_taints(at: &Path, template: &PoolTemplate) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for (key, value) in &template.labels {
        let at = at.child("labels").key(key);
        errors.extend(invalid(&at, key, qualified_name));
        errors.extend(invalid(&at, value, label_value));
        if RESERVED_LABELS.contains(&key.as_str()) {
            errors.push(FieldError::forbidden(&at, "every Node gets this label automatically; remove it"));
        }
    }
    let mut seen = BTreeSet::new();
    for (index, taint) in template.taints.iter().enumerate() {
        let at = at.child("taints").index(index);
        errors.extend(invalid(&at.child("key"), &taint.key, qualified_name));
        errors.extend(invalid(&at.child("value"), taint.value.as_deref().unwrap_or_default(), label_value));
        if taint.key.starts_with("node.kubernetes.io/") {
            errors.push(FieldError::forbidden(&at.child("key"), "Kubernetes manages these taints; use another prefix"));
        }
        if !TAINT_EFFECTS.contains(&taint.effect.as_str()) {
            errors.push(FieldError::not_supported(&at.child("effect"), &taint.effect, &TAINT_EFFECTS));
        }
        if !seen.insert((&taint.key, &taint.effect)) {
            errors.push(FieldError::duplicate(&at, &taint.key).with_detail("list each key and effect once"));
        }
    }
    errors
}

fn validate_cluster_api(at: &Path, source: &ClusterApiSource) -> Vec<FieldError> {
    let machine = "a machine template, such as AWSMachineTemplate";
    let mut errors =
        validate_reference(&at.child("infrastructureRef"), &source.infrastructure_ref, "Template", machine);
    if let Some(name) = &source.bootstrap_template {
        errors.extend(invalid(&at.child("bootstrapTemplate"), name, dns1123_subdomain));
    }
    if let Some(namespace) = &source.template_namespace {
        errors.extend(invalid(&at.child("templateNamespace"), namespace, dns1123_label));
    }
    if let Some(reference) = &source.cluster_template {
        let at = at.child("clusterTemplate");
        let cluster = "a cluster template, such as AWSClusterTemplate";
        errors.extend(validate_reference(&at, reference, "ClusterTemplate", cluster));
        if source.template_namespace.is_none() {
            errors.push(FieldError::forbidden(&at, "set templateNamespace, so that the platform creates the Cluster"));
        }
    }
    errors.extend(validate_machine_fields(at, source));
    errors
}

fn validate_reference(at: &Path, reference: &InfrastructureRef, suffix: &str, expected: &str) -> Vec<FieldError> {
    let field = |name: &str| at.child(name);
    let mut errors = invalid(&field("name"), &reference.name, dns1123_subdomain);
    if !dns1123_subdomain(&reference.api_group).is_empty() {
        let detail = "must be an API group without a version, such as infrastructure.cluster.x-k8s.io";
        errors.push(FieldError::invalid(&field("apiGroup"), &reference.api_group, detail));
    }
    if !reference.kind.ends_with(suffix) || !dns1035_label(&reference.kind.to_ascii_lowercase()).is_empty() {
        errors.push(FieldError::invalid(&field("kind"), &reference.kind, format!("must be the kind of {expected}")));
    }
    errors
}

fn validate_network(at: &Path, network: &PoolNetwork, is_local: bool) -> Vec<FieldError> {
    let mut errors = Vec::new();
    let range = network.pod_cidr.as_ref().and_then(|text| {
        parse_pod_cidr(text).map_err(|detail| errors.push(FieldError::invalid(&at.child("podCIDR"), text, detail))).ok()
    });
    if let Some(text) = &network.address {
        let detail = match text.parse().ok().filter(|address| is_routable(*address)) {
            _ if is_local => Some("the platform chooses the address for local nodes; remove this field"),
            None if is_host_name(text) => None,
            None => Some(
                "must be an IPv4 address or a lowercase DNS name that other machines can reach, without a port, such \
                 as 192.168.1.10",
            ),
            Some(address) => range.filter(|range| range.contains(&address)).map(|_| "must be outside of podCIDR"),
        };
        errors.extend(detail.map(|detail| FieldError::invalid(&at.child("address"), text, detail)));
    }
    if let Some(text) = &network.listen_address {
        let detail = match text.parse().is_ok_and(is_routable) {
            true => network.address.is_none().then_some("also set address, which nodes connect to"),
            false => Some("must be one IPv4 address of the platform's machine, such as 192.168.1.10"),
        };
        errors.extend(detail.map(|detail| FieldError::invalid(&at.child("listenAddress"), text, detail)));
    }
    if !is_local && network.ingress_port.is_some() {
        errors.push(FieldError::forbidden(&at.child("ingressPort"), "only local nodes have one; remove this field"));
    }
    if !is_local && network.registry_port.is_some() {
        errors.push(FieldError::forbidden(&at.child("registryPort"), "only local nodes have one; remove this field"));
    }
    if is_local && network.tunnel == Some(true) {
        let detail = "the API server reaches local nodes directly; remove this field";
        errors.push(FieldError::forbidden(&at.child("tunnel"), detail));
    }
    errors
}

fn parse_pod_cidr(text: &str) -> Result<Ipv4Net, String> {
    let is_usable =
        |range: &Ipv4Net| (MIN_POD_PREFIX..=NODE_PREFIX).contains(&range.prefix_len()) && is_routable(range.network());
    match text.parse().ok().filter(is_usable).map(|range| range.trunc()) {
        Some(range) if range.to_string() == text => Ok(range),
        Some(range) => Err(format!("must be written as {range}")),
        None => Err(format!(
            "must be a routable IPv4 range from /{MIN_POD_PREFIX} to /{NODE_PREFIX}, such as 10.244.0.0/16"
        )),
    }
}

fn validate_add_ons(at: &Path, add_ons: &PoolAddOns, is_local: bool) -> Vec<FieldError> {
    let optional = if is_local { &OPTIONAL_ADD_ONS[..] } else { &[] };
    let all = [&ADD_ONS, optional].concat();
    let images: Vec<&str> = all.iter().map(|name| if *name == LOAD_BALANCERS { VOLUME_HELPER } else { name }).collect();
    let mut errors = Vec::new();
    let mut check = |at: Path, name: &String, known: &[&str]| {
        errors.extend((!known.contains(&name.as_str())).then(|| FieldError::not_supported(&at, name, known)));
    };
    add_ons.disabled.iter().enumerate().for_each(|(index, name)| check(at.child("disabled").index(index), name, &all));
    add_ons.images.keys().for_each(|name| check(at.child("images"), name, &images));
    for (index, name) in add_ons.enabled.iter().enumerate() {
        check(at.child("enabled").index(index), name, &OPTIONAL_ADD_ONS);
    }
    if !is_local && !add_ons.enabled.is_empty() {
        errors.push(FieldError::forbidden(&at.child("enabled"), "only local nodes have these; install them yourself"));
    }
    for (name, image) in &add_ons.images {
        let at = at.child("images").key(name);
        if add_ons.disabled.contains(name) {
            errors.push(FieldError::forbidden(&at, "the add-on is disabled; remove its image, or enable it"));
        } else if !is_image(image) {
            errors.push(FieldError::invalid(
                &at,
                image,
                "must be an image reference, such as example.com/coredns:1.13",
            ));
        }
    }
    errors
}

fn is_image(text: &str) -> bool {
    let is_word = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.split(['/', ':', '@']).all(is_word)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::write::merge_apply;

    fn pool(name: &str, patch: &Value) -> NodePool {
        let mut spec = json!({"controlPlane": "c", "source": {"manual": {}}});
        merge_apply(&mut spec, patch);
        NodePool::new(name, serde_json::from_value(spec).unwrap())
    }

    fn local(mut patch: Value) -> Value {
        patch["source"] = json!({"manual": null, "local": {}});
        patch
    }

    fn cloud(namespace: Option<&str>, cluster_kind: &str) -> Value {
        let reference = |kind| json!({"apiGroup": "example.com", "kind": kind, "name": "a"});
        let source = json!({"templateNamespace": namespace, "clusterTemplate": reference(cluster_kind),
            "infrastructureRef": reference("AWSMachineTemplate")});
        json!({"source": {"manual": null, "clusterAPI": source}})
    }

    fn fields(errors: &[FieldError]) -> String {
        Vec::from_iter(errors.iter().map(|error| error.to_string().split(':').next().unwrap().to_owned())).join(" ")
    }

    #[test]
    fn names_the_invalid_field() {
        let taint = json!({"key": "a", "effect": "NoSchedule"});
        let machine = json!({"infrastructureRef": {"apiGroup": "example.com", "kind": "AWSMachine", "name": "m"}});
        for (patch, expected) in [
            (json!({"version": "1.36.3", "taints": [taint], "labels": {"a/b": ""}, "replicas": 250}), ""),
            (json!({"addOns": {"images": {"coredns": "example.com:5000/a/b:v1@sha256:0a"}}}), ""),
            (json!({"version": "1.36"}), "spec.version"),
            (json!({"version": "1.36.3-/a"}), "spec.version"),
            (json!({"controlPlane": "a/b"}), "spec.controlPlane"),
            (json!({"source": {"local": {}}}), "spec.source"),
            (
                json!({"source": {"manual": null, "clusterAPI": machine}}),
                "spec.source.clusterAPI.infrastructureRef.kind",
            ),
            (json!({"network": {"podCIDR": "10.244.0.1/16"}}), "spec.network.podCIDR"),
            (json!({"network": {"podCIDR": "10.244.0.0/25"}}), "spec.network.podCIDR"),
            (json!({"network": {"podCIDR": "10.244.0.0/23"}, "replicas": 3}), "spec.replicas"),
            (json!({"network": {"address": "127.0.0.1"}}), "spec.network.address"),
            (json!({"network": {"podCIDR": "10.0.0.0/16", "address": "10.0.0.1"}}), "spec.network.address"),
            (json!({"network": {"address": "a-1.elb.example.com", "listenAddress": "10.0.0.1"}}), ""),
            (json!({"network": {"address": "example.com:6443"}}), "spec.network.address"),
            (json!({"network": {"address": "10.0.0.300"}}), "spec.network.address"),
            (json!({"network": {"address": "localhost"}}), "spec.network.address"),
            (json!({"network": {"listenAddress": "10.0.0.1"}}), "spec.network.listenAddress"),
            (json!({"network": {"address": "10.0.0.1", "listenAddress": "0.0.0.0"}}), "spec.network.listenAddress"),
            (cloud(Some("templates"), "AWSClusterTemplate"), ""),
            (cloud(Some("a.b"), "AWSClusterTemplate"), "spec.source.clusterAPI.templateNamespace"),
            (cloud(Some("templates"), "AWSCluster"), "spec.source.clusterAPI.clusterTemplate.kind"),
            (cloud(None, "AWSClusterTemplate"), "spec.source.clusterAPI.clusterTemplate"),
            (json!({"machine": {"type": "large"}}), "spec.machine"),
            (json!({"labels": {"a": "b c"}}), "spec.labels[a]"),
            (json!({"labels": {"kubernetes.io/os": "linux"}}), "spec.labels[kubernetes.io/os]"),
            (json!({"taints": [{"key": "a", "effect": "Never"}]}), "spec.taints[0].effect"),
            (json!({"taints": [taint, taint]}), "spec.taints[1]"),
            (json!({"addOns": {"disabled": ["dns"]}}), "spec.addOns.disabled[0]"),
            (json!({"addOns": {"images": {"coredns": "https://a/b"}}}), "spec.addOns.images[coredns]"),
            (local(json!({"replicas": 17})), "spec.replicas"),
            (
                local(json!({"network": {"address": "10.0.0.1", "tunnel": true}})),
                "spec.network.address spec.network.tunnel",
            ),
        ] {
            assert_eq!(fields(&validate_pool(&pool("p", &patch))), expected, "{patch}");
        }
        for (name, expected) in
            [("a".repeat(56), ""), ("a".repeat(57), "metadata.name"), ("a.b".into(), "metadata.name")]
        {
            assert_eq!(fields(&validate_pool(&pool(&name, &json!({})))), expected, "{name}");
        }
    }

    #[test]
    fn pools_of_one_control_plane_must_agree() {
        for (own, other, expected) in [
            (json!({"network": {"tunnel": true}}), json!({"network": {"address": "10.0.0.1"}}), ""),
            (json!({"network": {"tunnel": true}}), json!({"network": {"tunnel": false}}), "spec.network.tunnel"),
            (json!({}), json!({"network": {"podCIDR": "10.0.0.0/24"}}), "spec.replicas"),
            (json!({}), local(json!({})), "spec.source"),
            (
                cloud(Some("a"), "AWSClusterTemplate"),
                cloud(Some("a"), "GCPClusterTemplate"),
                "spec.source.clusterAPI.clusterTemplate",
            ),
            (local(json!({"replicas": 8})), local(json!({"replicas": 8})), ""),
            (local(json!({"replicas": 9})), local(json!({"replicas": 8})), "spec.replicas"),
        ] {
            assert_eq!(fields(&validate_siblings(&pool("a", &own), &[&pool("b", &other)])), expected, "{own} {other}");
        }
    }
}

//! Tests of the decisions that make a control plane joinable.

use std::sync::Arc;

use allotment_api::controlplanes::{ComponentSpec, RuntimeKind, names};
use allotment_api::nodes::NestedScheduler;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use crate::controlplanes::update::decide_update;
use crate::controlplanes::{Channels, ControlPlane, RenderInput, Workload, render};
use crate::nodes::{NodeNetwork, NodeProblem};
use allotment_api::controlplanes::{Component, ComponentKind};

fn object<T: DeserializeOwned>(name: &str, spec: Value) -> T {
    serde_json::from_value(json!({"metadata": {"name": name, "namespace": "n", "uid": "u"}, "spec": spec})).unwrap()
}

fn plane() -> ControlPlane {
    ControlPlane::of(&object("c", json!({})), RuntimeKind::Kubernetes)
}

fn workload(role: ComponentKind, args: &[&str]) -> Workload {
    let (plane, pod) = (&plane(), json!({"containers": [{"name": role.program(), "args": args}]}));
    let patch = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": plane.workload_name(role)},
        "spec": {"template": {"spec": pod}},
    });
    let spec = &ComponentSpec { patches: vec![patch], replicas: Some(3), ..ComponentSpec::default() };
    let input = RenderInput { plane, kind: role, version: "1.36.3", spec, etcd_servers: &[], image_registry: None };
    render(&Channels::embedded(), &input).unwrap()
}

/// Decides for pools given as source and network, oldest first. Both components get `args`.
fn plan(pools: &[(&str, Value)], recorded: Option<&NodeNetwork>, args: &[&str]) -> Result<NetworkPlan, NodeProblem> {
    let pool = |(index, (source, network)): (usize, &(&str, Value))| {
        Arc::new(object(&index.to_string(), json!({"controlPlane": "c", "source": {*source: {}}, "network": network})))
    };
    let pools: Vec<_> = pools.iter().enumerate().rev().map(pool).collect();
    NetworkPlan::decide(
        &pools,
        recorded,
        &workload(ComponentKind::ApiServer, args),
        Some(&workload(ComponentKind::ControllerManager, args)),
    )
}

fn network(settings: Value, args: &[&str]) -> Result<NodeNetwork, NodeProblem> {
    let plan = plan(&[("manual", settings)], None, args)?;
    let mut service = object("c", json!({"clusterIP": "192.0.2.1", "ports": [{"port": 6443}]}));
    tunnel::add_port(&mut service);
    plan.complete(plan.addresses_of(&service, None).unwrap())
}

#[test]
fn oldest_pool_wins_unless_a_network_is_recorded() {
    let pools = [
        ("local", json!({})),
        ("manual", json!({"podCIDR": "10.1.0.0/16"})),
        ("local", json!({"podCIDR": "10.2.0.0/16"})),
        ("local", json!({"podCIDR": "10.3.0.0/16"})),
    ];
    let decide = |recorded| plan(&pools, recorded, &[]).map(|it| (it.is_local, it.has_tunnel, it.pod_cidr.unwrap()));
    let recorded = network(json!({}), &[]).unwrap();
    assert_eq!(decide(None), Ok((true, false, "10.2.0.0/16".to_owned())));
    assert_eq!(decide(Some(&recorded)), Ok((false, true, "10.244.0.0/16".to_owned())));
}

#[test]
fn unusable_networks_name_the_cause() {
    for (settings, arg, expected) in [
        (json!({"podCIDR": "10.0.0.0/8"}), "--v=0", "overlaps the Service range 10.96.0.0/16"),
        (json!({"podCIDR": "10.1.0.0/25"}), "--v=0", "from /8 to /24"),
        (json!({"podCIDR": "10.1.0.0/16"}), "--cluster-cidr=10.2.0.0/16", "another --cluster-cidr"),
        (json!({"address": "0.0.0.0"}), "--v=0", "spec.network.address"),
        (json!({"address": "10.96.3.4"}), "--v=0", "own range 10.96.0.0/16"),
        (json!({}), "--service-cluster-ip-range=10.244.1.0/24", "overlaps"),
        (json!({}), "--service-cluster-ip-range=10.1.0.0/29", "/28 or larger"),
        (json!({}), "--service-cluster-ip-range=fd00::/108", "IPv4 Service range"),
        (json!({}), "--egress-selector-config-file=own", "spec.network.tunnel"),
    ] {
        let problem = network(settings, &[arg]).unwrap_err();
        assert!(problem.message.contains(expected), "{problem}");
    }
}

#[test]
fn addresses_follow_the_patched_service_range() {
    let args = ["--service_cluster_ip_range", "10.200.0.7/24,fd00::/108"];
    assert_eq!(first_service_ips(&workload(ComponentKind::ApiServer, &args)), ["10.200.0.1", "fd00::1"]);
    assert_eq!(network(json!({}), &args).unwrap().dns.to_string(), "10.200.0.10");
}

#[test]
fn nodes_use_the_outermost_address_of_the_service() {
    let plan = plan(&[("manual", json!({}))], None, &[]).unwrap();
    let ports = json!([{"port": 6443, "nodePort": 30001}, {"name": "konnectivity", "port": 8132, "nodePort": 30002}]);
    for (kind, ingress, expected) in [
        ("ClusterIP", json!({}), Some("192.0.2.1:6443 192.0.2.1:8132")),
        ("NodePort", json!({}), Some("192.0.2.2:30001 192.0.2.2:30002")),
        ("LoadBalancer", json!({"ip": "192.0.2.3"}), Some("192.0.2.3:6443 192.0.2.3:8132")),
        ("LoadBalancer", json!({"ip": "192.0.2.3", "hostname": "a.example"}), Some("192.0.2.3:6443 192.0.2.3:8132")),
        ("LoadBalancer", json!({"hostname": "a.example"}), Some("a.example:6443 192.0.2.4:8132")),
        ("LoadBalancer", json!({"hostname": "not a name"}), None),
    ] {
        let spec = json!({"type": kind, "clusterIP": "192.0.2.1", "ports": ports});
        let service = json!({"spec": spec, "status": {"loadBalancer": {"ingress": [ingress]}}});
        let (mut plan, service) = (plan.clone(), serde_json::from_value(service).unwrap());
        if let Some(name) = service_host_name(&service, Some("192.0.2.2")) {
            plan.advertise(name, vec![[192, 0, 2, 4].into()], None).unwrap();
        }
        let found = plan.addresses_of(&service, Some("192.0.2.2")).map(|it| plan.complete(it).unwrap());
        assert_eq!(found.map(|it| format!("{} {}", it.endpoint(), it.tunnel.unwrap())).as_deref(), expected);
    }
}

#[test]
fn a_name_keeps_its_addresses_while_it_does_not_resolve() {
    let resolve = |settings: Value, found: &[&str], recorded: Option<&NodeNetwork>| {
        let mut plan = plan(&[("manual", settings)], recorded, &[])?;
        plan.advertise(plan.host.clone().unwrap(), found.iter().map(|it| it.parse().unwrap()).collect(), recorded)?;
        let mut service = object("c", json!({"ports": [{"port": 6443}]}));
        tunnel::add_port(&mut service);
        plan.complete(plan.addresses_of(&service, None).unwrap())
    };
    let named = |name: &str| json!({"address": name});
    let first = resolve(named("a.example"), &["192.0.2.9", "127.0.1.1", "192.0.2.3", "192.0.2.9"], None).unwrap();
    assert_eq!(json!(first.advertised), json!({"host": "a.example", "addresses": ["192.0.2.3", "192.0.2.9"]}));
    assert_eq!(resolve(named("a.example"), &[], Some(&first)).as_ref(), Ok(&first));
    assert!(resolve(named("b.example"), &[], Some(&first)).unwrap_err().message.contains("cannot resolve b.example"));
    assert!(resolve(named("a.example"), &["192.0.2.3", "10.244.0.1"], None).unwrap_err().message.contains("own range"));

    let forwarded =
        resolve(json!({"address": "192.0.2.7", "listenAddress": "10.0.0.4"}), &["192.0.2.7"], None).unwrap();
    assert_eq!([forwarded.endpoint(), forwarded.api_server.to_string()], ["192.0.2.7:6443", "10.0.0.4:6443"]);
}

#[test]
fn the_cluster_network_is_a_default_and_its_conflicts_name_the_field() {
    let pods = |ranges: &[&str]| json!({"pods": {"cidrBlocks": ranges}});
    let same =
        json!({"services": {"cidrBlocks": ["10.96.0.0/16"]}, "serviceDomain": "cluster.local", "apiServerPort": 6443});
    for (settings, cluster, range, conflict) in [
        (json!({}), pods(&["192.168.0.0/16"]), "192.168.0.0/16", ""),
        (json!({}), same, "10.244.0.0/16", ""),
        (json!({}), pods(&["fd00::/48", "10.1.0.0/16"]), "10.1.0.0/16", "pods"),
        (json!({}), pods(&["10.0.0.0/8"]), "10.244.0.0/16", "pods"),
        (json!({"podCIDR": "10.1.0.0/16"}), pods(&["10.2.0.0/16"]), "10.1.0.0/16", "pods"),
        (json!({}), json!({"services": {"cidrBlocks": ["10.128.0.0/12"]}}), "10.244.0.0/16", "services"),
        (json!({}), json!({"serviceDomain": "example.com"}), "10.244.0.0/16", "serviceDomain"),
        (json!({}), json!({"apiServerPort": 443}), "10.244.0.0/16", "apiServerPort"),
    ] {
        let (mut plan, cluster) =
            (plan(&[("manual", settings)], None, &[]).unwrap(), ClusterNetwork::parse(&cluster).unwrap());
        plan.default_to(&cluster);
        let api_server = "192.0.2.1:6443".parse().unwrap();
        let network = plan.complete(Addresses { api_server, tunnel: None, spare_port: None }).unwrap();
        assert_eq!(network.pod_cidr, range);
        match cluster.check(&network) {
            Ok(()) => assert_eq!(conflict, ""),
            Err(problem) => assert!(problem.message.contains(&format!("clusterNetwork.{conflict} ")), "{problem}"),
        }
    }
    assert_eq!(ClusterNetwork::parse(&json!({"pods": {}})), None);
}

#[test]
fn api_server_gets_a_tunnel_or_direct_routing() {
    let adapted = |tunnel: bool, args: &[&str]| {
        let mut workload = workload(ComponentKind::ApiServer, args);
        adapt_to_nodes(&mut workload, &plane(), &network(json!({"tunnel": tunnel}), &[]).unwrap(), None);
        workload
    };
    let (direct, tunneled) = (adapted(false, &["--kubelet-certificate-authority="]), adapted(true, &[]));
    let flag = |name| [direct.flag(name), tunneled.flag(name)];
    assert_eq!(flag("enable-aggregator-routing"), [Some("true"), None]);
    assert_eq!(flag("kubelet-certificate-authority"), [Some(""), Some("/etc/kubernetes/pki/ca/tls.crt")]);
    assert_eq!(flag("service-account-jwks-uri"), [Some("https://kubernetes.default.svc/openid/v1/jwks"); 2]);
    assert_eq!(adapted(false, &["--external-hostname=api.example"]).flag("service-account-jwks-uri"), None);
    assert_eq!(flag(tunnel::EGRESS_FLAG).map(|value| value.is_some()), [false, true]);
    assert!(json!(tunneled.stateful_set).to_string().contains("--server-count=3"));
}

#[test]
fn only_local_nodes_raise_the_burst_of_the_controller_manager() {
    let burst = |is_local: bool, args: &[&str]| {
        let network = NodeNetwork { is_local, ..network(json!({}), &[]).unwrap() };
        let mut workload = workload(ComponentKind::ControllerManager, args);
        adapt_to_nodes(&mut workload, &plane(), &network, None);
        workload.flag("kube-api-burst").map(str::to_owned)
    };
    assert_eq!(burst(true, &[]).as_deref(), Some("300"));
    assert_eq!(burst(true, &["--kube-api-burst=40"]).as_deref(), Some("40"));
    assert_eq!(burst(false, &[]), None);
}

#[test]
fn default_scheduler_exists_only_while_it_is_needed_or_edited() {
    let decide = |named: &[&NestedScheduler], has_nodes| {
        let named: Vec<_> = named.iter().map(|&scheduler| Arc::new(scheduler.clone())).collect();
        decide_scheduler(&plane(), &named, has_nodes, false)
    };
    let Some(SchedulerStep::Create(default)) = decide(&[], true) else { panic!("nodes need a scheduler") };
    let (own, mut edited) = (object("a", json!({"controlPlane": "c"})), default.clone());
    edited.spec.component.replicas = Some(2);
    let delete = Some(SchedulerStep::Delete(default.clone()));
    assert_eq!(decide(&[&default], false), delete);
    assert_eq!(decide(&[&own, &default], true), delete);
    assert_eq!(decide(&[], false), None);
    for (scheduler, has_nodes) in [(&default, true), (&own, true), (&own, false), (&edited, false)] {
        assert_eq!(decide(&[scheduler], has_nodes), None);
        assert_eq!(NestedScheduler::from(Component::from(scheduler.clone())), *scheduler);
    }
}

#[test]
fn scheduler_follows_the_api_server_unless_it_has_a_version_or_channel() {
    for (spec, expected) in [
        (json!({"controlPlane": "c"}), "1.36.3"),
        (json!({"controlPlane": "c", "channel": "stable"}), "1.35.4"),
        (json!({"controlPlane": "c", "version": "1.37.0"}), "kube-scheduler 1.37.0 is newer than the API server"),
    ] {
        let mut component = Component::from(object::<NestedScheduler>("c", spec));
        component.metadata.annotations.get_or_insert_default().insert(names::RESOLVED_VERSION.into(), "1.35.4".into());
        let plan = decide_update(&component, Ok("1.36.3".into()), Some((ComponentKind::ApiServer, "1.36.3")), |_| {
            Ok(workload(ComponentKind::Scheduler, &[]))
        });
        let outcome = plan.blocked.map(|it| it.message).or_else(|| plan.target?.0.version).unwrap();
        assert!(outcome.starts_with(expected), "{outcome}");
    }
}

#[test]
fn channels_without_a_scheduler_offer_the_versions_of_the_api_server() {
    let mut files = Channels::embedded().to_files();
    files.retain(|path, _| !path.contains("kube-scheduler"));
    files.get_mut("edge").unwrap().push_str("- {name: kube-scheduler, version: 1.35.1}\n");
    let channels = Channels::from_files(files).unwrap();
    assert_eq!(channels.head(ComponentKind::Scheduler, "stable"), channels.head(ComponentKind::ApiServer, "stable"));
    assert_eq!(channels.head(ComponentKind::Scheduler, "edge").unwrap(), "1.35.1");
}

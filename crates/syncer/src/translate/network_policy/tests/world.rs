//! A random cluster on a fixed host, and the connections that its tenant, the platform and the host each allow.

use std::net::IpAddr;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_testutil::rng::Rng;
use allotment_workloads::{Kind, Object};

use super::evaluator::{Endpoint, Labels, Policy, Port, Side, allows, labels};
use crate::names::{SOURCE, Source};
use crate::translate::namespace::Wiring;
use crate::translate::network_policy::{Allowances, HostRanges, Inputs, NodeRanges, PodClass, SharedBackend, compile};
use crate::translate::pod::host_labels;
use crate::translate::tests::{cluster, parse, settings, wiring};

const NAMESPACES: [&str; 3] = ["kube-system", "shop", "blog"];
const POD_LABELS: [&str; 5] = ["{}", "{app: web}", "{app: db}", "{app: web, tier: a}", "{app: db, tier: b}"];
const POD_SELECTORS: [&str; 8] = [
    "{}",
    "{matchLabels: {app: web}}",
    "{matchLabels: {app: db, tier: b}}",
    "{matchLabels: {k8s-app: kube-dns}}",
    "{matchExpressions: [{key: app, operator: In, values: [web, db]}]}",
    "{matchExpressions: [{key: app, operator: NotIn, values: [web]}]}",
    "{matchExpressions: [{key: tier, operator: Exists}]}",
    "{matchLabels: {app: web}, matchExpressions: [{key: tier, operator: DoesNotExist}]}",
];
const NAMESPACE_SELECTORS: [&str; 6] = [
    "{}",
    "{matchLabels: {team: red}}",
    "{matchLabels: {team: none}}",
    "{matchExpressions: [{key: team, operator: NotIn, values: [red]}]}",
    "{matchLabels: {kubernetes.io/metadata.name: kube-system}}",
    "{matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [gate, data, others, shop]}]}",
];
/// Only the last block divides the Pods' range.
const BLOCKS: [&str; 11] = [
    "{cidr: 0.0.0.0/0}",
    "{cidr: '::/0'}",
    "{cidr: 0.0.0.0/0, except: [10.0.0.0/8, 203.0.113.0/25]}",
    "{cidr: 0.0.0.0/0, except: [192.168.0.0/17, 192.168.128.0/17]}",
    "{cidr: 10.0.0.0/8}",
    "{cidr: 10.96.0.0/12}",
    "{cidr: 192.0.0.0/2}",
    "{cidr: 192.168.0.0/16, except: [192.168.0.1/32]}",
    "{cidr: 192.168.0.53/32}",
    "{cidr: 203.0.113.0/24}",
    "{cidr: 10.244.0.0/30}",
];
const RULE_PORTS: [&str; 10] = [
    "{protocol: TCP}",
    "{protocol: UDP, port: 53}",
    "{protocol: TCP, port: 53}",
    "{protocol: TCP, port: 80}",
    "{protocol: TCP, port: 443}",
    "{protocol: TCP, port: 8080}",
    "{protocol: TCP, port: 5000, endPort: 8080}",
    "{protocol: TCP, port: http}",
    "{protocol: UDP, port: http}",
    "{protocol: TCP, port: sql}",
];
const PORTS: [(&str, i64); 9] = [
    ("TCP", 53),
    ("UDP", 53),
    ("UDP", 1053),
    ("TCP", 5432),
    ("TCP", 5433),
    ("TCP", 7444),
    ("TCP", 8080),
    ("TCP", 9090),
    ("UDP", 40000),
];

/// Everything outside the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Own(usize),
    Controller,
    Shared,
    /// A Pod beside the shared Service's.
    BesideShared,
    Bystander,
    /// A load balancer in one of the source ranges, which also contain the Pods' range.
    Balancer,
    Platform,
    NameServer,
    DockerResolver,
    /// An address that the platform allows, or denies.
    Open(&'static str),
    Closed(&'static str),
}

const OUTSIDE: [Role; 17] = [
    Role::Controller,
    Role::Shared,
    Role::BesideShared,
    Role::Bystander,
    Role::Balancer,
    Role::Platform,
    Role::NameServer,
    Role::DockerResolver,
    Role::Open("203.0.113.5"),
    Role::Open("203.0.113.200"),
    Role::Open("2001:db8::1"),
    Role::Open("192.168.7.7"),
    // The platform's machine.
    Role::Open("192.0.0.254"),
    Role::Closed("192.168.8.8"),
    // A Node and a Pod with public addresses.
    Role::Closed("203.0.113.9"),
    Role::Closed("2001:db8:1::5"),
    Role::Closed("fd00::1"),
];

pub(super) type Connection = (Role, Role, Port);

/// Returns a YAML list of fewer than `bound` items.
fn random_list(random: &mut Rng, bound: usize, mut item: impl FnMut(&mut Rng) -> String) -> String {
    let items: Vec<String> = (0..random.below(bound)).map(|_| item(random)).collect();
    format!("[{}]", items.join(", "))
}

#[derive(Clone, Default)]
pub(super) struct World {
    pub(super) divides_pods: bool,
    pub(super) namespaces: Vec<Object>,
    pub(super) pods: Vec<Object>,
    pub(super) services: Vec<Object>,
    pub(super) policies: Vec<Object>,
}

pub(super) fn new_object(namespace: &str, name: &str, labels: &str, spec: &str) -> Object {
    let metadata = format!("{{namespace: '{namespace}', name: {name}, labels: {labels}}}");
    Object::new(parse(&format!("{{metadata: {metadata}, spec: {spec}}}")))
}

pub(super) fn allowances() -> Allowances {
    let settings = settings(
        "egress: [192.168.7.0/24], owner: {servesTenants: true, keep: [machine]},
         ingress: {classes: [a], domain: test, namespaces: [gate], sourceRanges: [10.128.0.0/9, 10.244.0.0/24]}",
    );
    let ports = vec![parse("{protocol: TCP, port: 80, targetPort: 8080}")];
    let controller = new_object("gate", "gate", "{}", "{clusterIP: 10.96.0.80, selector: {app: web}, ports: [{}]}");
    let controllers = vec![SharedBackend::of_controller(&controller, ports).unwrap()];
    let (platform, nameservers) = ("192.168.0.1:7444".parse().unwrap(), vec![[192, 168, 0, 53].into()]);
    let node = "{spec: {podCIDRs: [10.244.0.0/16, '2001:db8:1::/64']}, status: {addresses: [{address: 203.0.113.9}]}}";
    let ports = "[{protocol: TCP, port: 80, targetPort: 5432}, {protocol: TCP, port: 443, targetPort: sql}]";
    let shared =
        new_object("data", "db", "{}", &format!("{{clusterIP: 10.96.0.9, selector: {{app: db}}, ports: {ports}}}"));
    let (host, shared) = (HostRanges::new([NodeRanges::of(&parse(node))].iter()), SharedBackend::of(&shared).unwrap());
    Allowances::new(&settings, &Wiring { platform, nameservers, controllers, ..wiring() }, &host, &[&shared])
}

impl World {
    pub(super) fn new(random: &mut Rng, divides_pods: bool) -> Self {
        let mut world = World { divides_pods, ..World::default() };
        world.label_namespaces(random);
        world.pods.push(new_object("kube-system", "dns", "{k8s-app: kube-dns}", "{}"));
        for namespace in ["shop", "shop", "shop", "blog"] {
            let port = format!("{{name: http, protocol: TCP, containerPort: {}}}", random.choose(&["8080", "9090"]));
            let spec = format!("{{containers: [{{ports: [{port}]}}]}}");
            world.pods.push(new_object(namespace, "pod", random.choose(&POD_LABELS), &spec));
        }
        world.replace_services(random);
        world.replace_policies(random);
        world
    }

    pub(super) fn label_namespaces(&mut self, random: &mut Rng) {
        let mut labels =
            |name| format!("{{kubernetes.io/metadata.name: {name}, team: {}}}", random.choose(&["red", "blue"]));
        self.namespaces = NAMESPACES.map(|name| new_object("", name, &labels(name), "{}")).into();
    }

    pub(super) fn relabel_pod(&mut self, random: &mut Rng) {
        let index = 1 + random.below(self.pods.len() - 1);
        let mut pod = self.pods[index].to_value();
        pod.set("metadata.labels", parse(random.choose(&POD_LABELS)));
        self.pods[index] = Object::new(pod);
    }

    pub(super) fn replace_services(&mut self, random: &mut Rng) {
        let mut service = |index: usize| {
            let port = format!("{{protocol: TCP, port: 80, targetPort: {}}}", random.choose(&["8080", "http", "sql"]));
            let (type_, selector) =
                (random.choose(&["ClusterIP", "NodePort", "LoadBalancer"]), random.choose(&POD_LABELS));
            let spec = format!("{{type: {type_}, selector: {selector}, ports: [{port}]}}");
            new_object(random.choose(&["shop", "shop", "blog"]), &format!("s{index}"), "{}", &spec)
        };
        self.services = (0..3).map(&mut service).collect();
    }

    /// Keeps some of the policies, and adds others.
    pub(super) fn replace_policies(&mut self, random: &mut Rng) {
        let blocks = &BLOCKS[..BLOCKS.len() - usize::from(!self.divides_pods)];
        let peer = |random: &mut Rng| match (random.below(5), random.choose(&POD_SELECTORS)) {
            (0, pods) => format!("{{podSelector: {pods}}}"),
            (1, _) => format!("{{namespaceSelector: {}}}", random.choose(&NAMESPACE_SELECTORS)),
            (2, pods) => format!("{{namespaceSelector: {}, podSelector: {pods}}}", random.choose(&NAMESPACE_SELECTORS)),
            _ => format!("{{ipBlock: {}}}", random.choose(blocks)),
        };
        let rules = |random: &mut Rng, peers: &str| {
            random_list(random, 3, |random| {
                let ports = random_list(random, 3, |random| random.choose(&RULE_PORTS).to_owned());
                format!("{{{peers}: {}, ports: {ports}}}", random_list(random, 4, peer))
            })
        };
        self.policies.retain(|_| random.below(3) == 0);
        for index in 0..random.below(6) {
            let (types, selector) =
                (random.choose(&["Ingress", "Egress", "Ingress, Egress"]), random.choose(&POD_SELECTORS));
            let rules = format!("ingress: {}, egress: {}", rules(random, "from"), rules(random, "to"));
            let spec = format!("{{policyTypes: [{types}], podSelector: {selector}, {rules}}}");
            let namespace = random.choose(&["kube-system", "shop", "shop", "shop", "blog"]);
            let policy = new_object(namespace, &format!("p{index}"), "{}", &spec);
            self.policies.retain(|it| (it.namespace(), it.name()) != (policy.namespace(), policy.name()));
            self.policies.push(policy);
        }
    }

    /// Returns the host's policies, and the names of the tenant's that are too large.
    pub(super) fn compile(&self) -> (Vec<Value>, Vec<String>) {
        let copy = |service: &Object| {
            let source = Source::of(Kind::Service, service);
            let mut copy = cluster().object(&source.copy_name());
            copy.set_entry("metadata.annotations", SOURCE, source.to_string());
            copy.set("spec", service.field("spec").clone());
            let selector = service.map("spec.selector").filter(|selector| !selector.is_empty());
            copy.set(
                "spec.selector",
                selector.map_or(Value::Null, |it| host_labels(service.namespace(), Some(it)).into()),
            );
            Object::new(copy)
        };
        let services: Vec<Object> = self.services.iter().map(copy).collect();
        let classes: Vec<PodClass> = self.pods.iter().map(PodClass::of).collect();
        let (cluster, allowances, policies, namespaces) = (&cluster(), &allowances(), &self.policies, &self.namespaces);
        let compiled =
            compile(&Inputs { cluster, allowances, services: &services, policies, namespaces, classes: &classes });
        (compiled.policies, compiled.too_large.iter().map(|it| it.name().to_owned()).collect())
    }

    /// Returns the labels of the host's Pods.
    pub(super) fn host_pods(&self) -> Vec<Labels> {
        let relabel = |pod| PodClass::of(pod).relabel(&Object::new(json!({})));
        self.pods.iter().map(|pod| labels(relabel(pod).field("metadata.labels"))).collect()
    }

    /// Returns every connection from or to a Pod of the cluster.
    pub(super) fn connections(&self) -> Vec<Connection> {
        let roles: Vec<Role> = (0..self.pods.len()).map(Role::Own).chain(OUTSIDE).collect();
        let pairs = roles.iter().flat_map(|from| roles.iter().map(move |to| (*from, *to)));
        let pairs = pairs.filter(|pair| pair.0 != pair.1 && matches!(pair, (Role::Own(_), _) | (_, Role::Own(_))));
        let port = |to: Role, (protocol, number): (&'static str, i64)| {
            let (name, named) = match to {
                Role::Own(index) => {
                    let containers = self.pods[index].list("spec.containers");
                    ("http", containers.first().and_then(|it| it.list("ports")[0].int("containerPort")))
                }
                _ => ("sql", matches!(to, Role::Shared | Role::BesideShared).then_some(5433)),
            };
            Port { protocol, number, name: (protocol == "TCP" && named == Some(number)).then_some(name) }
        };
        pairs.flat_map(|(from, to)| PORTS.map(|it| (from, to, port(to, it)))).collect()
    }

    /// Returns for each of the [`Self::connections`] whether a host with these policies and Pods allows it.
    pub(super) fn on_host<'a>(&self, policies: impl IntoIterator<Item = &'a Value>, pods: &[Labels]) -> Vec<bool> {
        let (policies, namespace): (Vec<Policy>, _) =
            (policies.into_iter().map(Policy::new).collect(), cluster().namespace);
        let own = pods.iter().enumerate().map(|(index, labels)| pod(index + 1, &namespace, labels.clone()));
        let endpoints: Vec<Endpoint> = own.chain(OUTSIDE.map(outside)).collect();
        let find = |role: Role| match role {
            Role::Own(index) => &endpoints[index],
            role => &endpoints[pods.len() + OUTSIDE.iter().position(|it| *it == role).unwrap()],
        };
        let is_allowed = |(from, to, port): Connection| {
            let (from, to) = (find(from), find(to));
            allows(&policies, Side::Egress, from, to, port) && allows(&policies, Side::Ingress, to, from, port)
        };
        self.connections().into_iter().map(is_allowed).collect()
    }

    pub(super) fn platform_allows(&self, (from, to, port): Connection) -> bool {
        let is_exposed = |pod: &Object| {
            self.services.iter().any(|service| {
                let (selector, target) =
                    (labels(service.field("spec.selector")), service.list("spec.ports")[0].field("targetPort"));
                service.text("spec.type") != "ClusterIP"
                    && service.namespace() == pod.namespace()
                    && !selector.is_empty()
                    && selector.iter().all(|(key, value)| pod.label(key) == Some(value))
                    && port.protocol == "TCP"
                    && (target.as_i64() == Some(port.number) || (port.name.is_some() && target.as_str() == port.name))
            })
        };
        match (from, to) {
            (Role::Own(_) | Role::Controller | Role::Balancer, Role::Own(_)) | (_, Role::Open(_)) => true,
            (_, Role::Own(index)) => is_exposed(&self.pods[index]),
            (_, Role::Controller) => port.number == 8080,
            (_, Role::Shared) => matches!(port.number, 5432 | 5433),
            (_, Role::Platform) => port.number == 7444,
            (_, Role::NameServer) => port.number == 53,
            (_, Role::DockerResolver) => port.number == 40000,
            _ => false,
        }
    }

    /// Returns for each of the [`Self::connections`] whether the tenant's policies allow it.
    pub(super) fn in_cluster(&self) -> Vec<bool> {
        let policies: Vec<Policy> = self.policies.iter().map(|policy| Policy::new(policy)).collect();
        let own = |index: usize| {
            let source = &self.pods[index];
            let namespace = self.namespaces.iter().find(|it| it.name() == source.namespace()).unwrap();
            let namespace = Some((namespace.name().to_owned(), labels(namespace.field("metadata.labels"))));
            Endpoint { namespace, ..pod(index + 1, "", labels(source.field("metadata.labels"))) }
        };
        let is_allowed = |(from, to, port): Connection| {
            let source = match from {
                Role::Own(index) => own(index),
                Role::Controller => outside(from),
                _ => address(outside(from).address),
            };
            // The addresses and ports by which the tenant knows the destination.
            let (endpoints, numbers) = match (to, port.number) {
                (Role::Own(0), 1053) => (vec![own(0)], vec![1053, 53]),
                (Role::Own(index), number) => (vec![own(index)], vec![number]),
                (Role::Platform, number) => (vec![outside(to)], vec![number, 443, 6443]),
                (Role::DockerResolver, _) => (vec![outside(Role::NameServer)], vec![53]),
                (Role::Controller, number) => (vec![outside(to), address([10, 96, 0, 80].into())], vec![number, 80]),
                (Role::Shared, number) => {
                    let numbers = if number == 5432 { vec![number, 80] } else { vec![443] };
                    (vec![outside(to), address([10, 96, 0, 9].into())], numbers)
                }
                (_, number) => (vec![outside(to)], vec![number]),
            };
            let views =
                || endpoints.iter().flat_map(|it| numbers.iter().map(move |&number| (it, Port { number, ..port })));
            views().any(|(to, port)| allows(&policies, Side::Egress, &source, to, port))
                && views().any(|(to, port)| allows(&policies, Side::Ingress, to, &source, port))
        };
        self.connections().into_iter().map(is_allowed).collect()
    }
}

fn address(address: IpAddr) -> Endpoint {
    Endpoint { address, namespace: None, labels: Labels::new() }
}

fn pod(number: usize, namespace: &str, labels: Labels) -> Endpoint {
    let name = [("kubernetes.io/metadata.name".to_owned(), namespace.to_owned())].into();
    Endpoint { address: [10, 244, 0, number as u8].into(), namespace: Some((namespace.to_owned(), name)), labels }
}

fn outside(role: Role) -> Endpoint {
    let app = |name: &str| [("app".to_owned(), name.to_owned())].into();
    match role {
        Role::Controller => pod(101, "gate", app("web")),
        Role::Shared => pod(102, "data", app("db")),
        Role::BesideShared => pod(103, "data", app("web")),
        Role::Bystander | Role::Own(_) => pod(104, "others", app("db")),
        Role::Balancer => address([10, 200, 0, 1].into()),
        Role::Platform => address([192, 168, 0, 1].into()),
        Role::NameServer => address([192, 168, 0, 53].into()),
        Role::DockerResolver => address([127, 0, 0, 11].into()),
        Role::Open(text) | Role::Closed(text) => address(text.parse().unwrap()),
    }
}

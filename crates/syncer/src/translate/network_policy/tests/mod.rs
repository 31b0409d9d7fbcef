//! Properties of the compiled policies, and of the order in which they are written.

mod evaluator;
mod world;

use std::collections::BTreeMap;

use allotment_testutil::rng::Rng;

use super::*;
use crate::strict::strict;
use crate::translate::tests::{cluster, parse, settings, wiring};
use evaluator::Labels;
use world::{Role, World, new_object};

fn seeds(count: u64) -> std::ops::Range<u64> {
    0..if std::env::var_os("ALLOTMENT_SOAK").is_some() { count * 30 } else { count }
}

/// The policies and the Pods of a host namespace.
#[derive(Clone, Default)]
struct Host {
    policies: BTreeMap<String, Value>,
    pods: Vec<Labels>,
}

impl Host {
    fn of(world: &World) -> Self {
        let empty = Host { pods: world.host_pods(), ..Host::default() };
        empty.states(world, &mut Rng::congruential(0)).pop().unwrap()
    }

    /// Returns the state after each write that the syncer makes for `world`. Concurrent writes come in random order.
    fn states(&self, world: &World, random: &mut Rng) -> Vec<Host> {
        let current: Vec<Object> = self.policies.values().cloned().map(Object::new).collect();
        let (pods, mut host, mut states) = (world.host_pods(), self.clone(), Vec::new());
        let relabels = !world.policies.is_empty() && pods != self.pods;
        let Transition { narrow, widen } = Transition::new(&cluster(), &current, &world.compile().0, relabels);
        let widen = widen.into_iter().map(Write::Apply).collect();
        for (stage, mut writes) in narrow.into_iter().chain([widen]).enumerate() {
            for (index, labels) in pods.iter().enumerate().filter(|_| stage == 3 && relabels) {
                if std::mem::replace(&mut host.pods[index], labels.clone()) != *labels {
                    states.push(host.clone());
                }
            }
            while !writes.is_empty() {
                match writes.swap_remove(random.below(writes.len())) {
                    Write::Apply(policy) => host.policies.insert(policy.text("metadata.name").to_owned(), policy),
                    Write::Delete(policy) => host.policies.remove(policy.name()),
                };
                states.push(host.clone());
            }
        }
        states
    }

    fn allowed(&self, world: &World) -> Vec<bool> {
        world.on_host(self.policies.values(), &self.pods)
    }
}

#[test]
fn host_allows_a_connection_exactly_if_the_tenant_and_the_platform_do() {
    let mut narrowed = 0;
    for seed in seeds(200) {
        let world = World::new(&mut Rng::congruential(seed), seed % 5 == 0);
        let host = Host::of(&world);
        host.policies.values().for_each(|policy| drop(strict(Kind::NetworkPolicy, policy.clone())));
        let verdicts = host.allowed(&world).into_iter().zip(world.in_cluster());
        for (connection, (on_host, in_cluster)) in world.connections().into_iter().zip(verdicts) {
            let by_platform = world.platform_allows(connection);
            narrowed += usize::from(by_platform && !in_cluster);
            // A block that divides the Pods' range selects none of them.
            let is_pod = |role| matches!(role, Role::Own(_) | Role::Controller | Role::Shared);
            let may_deny = world.divides_pods && is_pod(connection.0) && is_pod(connection.1);
            assert!(
                on_host == (in_cluster && by_platform) || (may_deny && !on_host),
                "seed {seed}: {connection:?}: host {on_host}, tenant {in_cluster}, platform {by_platform}\n{}",
                Value::from(world.policies.iter().map(Object::to_value).collect::<Vec<_>>())
            );
        }
    }
    assert!(narrowed > 10_000, "the random policies deny too little: {narrowed}");
}

#[test]
fn no_write_allows_more_than_the_old_or_the_new_state() {
    for seed in seeds(60) {
        let random = &mut Rng::congruential(seed);
        let mut world = World::new(random, true);
        let is_upgrade = seed % 4 == 0;
        let mut host =
            Host::of(&if is_upgrade { World { policies: Vec::new(), ..world.clone() } } else { world.clone() });
        host.pods.iter_mut().filter(|_| is_upgrade).for_each(|labels| drop(labels.remove(POD_CLASS)));
        let old = host.allowed(&world);

        world.replace_policies(random);
        for change in [World::label_namespaces, World::replace_services, World::relabel_pod] {
            if random.below(2) == 0 && !world.policies.is_empty() {
                change(&mut world, random);
            }
        }
        let new = Host::of(&world).allowed(&world);
        // The syncer crashes once, and then starts again from what it finds.
        let mut states = host.states(&world, random);
        states.truncate(random.below(states.len() + 1));
        states.extend(states.last().unwrap_or(&host).states(&world, random));
        for (index, state) in states.iter().enumerate() {
            let allowed = state.allowed(&world);
            let is_within = |limit: &[bool]| allowed.iter().zip(limit).all(|(allowed, limit)| !allowed || *limit);
            assert!(is_within(&old) || is_within(&new), "seed {seed}: write {index}");
        }
        let last = states.last().unwrap_or(&host);
        assert!(last.allowed(&world) == new && last.states(&world, random).is_empty(), "seed {seed} does not converge");
    }
}

fn world_with(policies: impl IntoIterator<Item = (&'static str, String)>) -> World {
    let policies = policies.into_iter().enumerate();
    let policies =
        policies.map(|(index, (namespace, spec))| new_object(namespace, &format!("p{index:03}"), "{}", &spec));
    World { policies: policies.collect(), ..World::new(&mut Rng::congruential(1), false) }
}

#[test]
fn tenant_cannot_widen_the_platforms_policy() {
    let everyone = "[{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: '::/0'}}, {ipBlock: {cidr: 192.168.8.8/32}},
        {namespaceSelector: {}}, {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: others}}},
        {podSelector: {matchLabels: {virtual.allotment.dev/namespace: shop}}}]";
    let unrestricted = world_with([]);
    for rules in
        ["ingress: [{}], egress: [{}]", &format!("ingress: [{{from: {everyone}}}], egress: [{{to: {everyone}}}]")]
    {
        let world = world_with([("shop", format!("{{podSelector: {{}}, policyTypes: [Ingress, Egress], {rules}}}"))]);
        assert!(Host::of(&world).allowed(&world) == Host::of(&unrestricted).allowed(&unrestricted), "{rules}");
    }
}

#[test]
fn rule_with_only_forbidden_or_ambiguous_peers_allows_nothing() {
    for block in
        ["{cidr: 192.168.8.0/24}", "{cidr: '::ffff:203.0.113.0/120'}", "{cidr: 0.0.0.0/0, except: [0010.0.0.0/8]}"]
    {
        let spec = format!("{{podSelector: {{}}, policyTypes: [Egress], egress: [{{to: [{{ipBlock: {block}}}]}}]}}");
        let (policies, _) = world_with([("shop", spec)]).compile();
        assert!(policies.iter().all(|it| !it.text("metadata.name").starts_with("p000")), "{block}");
    }
}

#[test]
fn policies_beyond_the_limits_isolate_but_allow_nothing() {
    let open = || "{podSelector: {}, policyTypes: [Egress], egress: [{}]}".to_owned();
    let huge = format!("{{podSelector: {{}}, policyTypes: [Egress], egress: [{}]}}", "{},".repeat(1000));
    let world = world_with([("shop", huge), ("blog", open())]);
    assert_eq!(world.compile().1, ["p000"]);
    let allowed = world.connections().into_iter().zip(Host::of(&world).allowed(&world)).filter(|(_, it)| *it);
    let sources: Vec<Role> = allowed.map(|((from, ..), _)| from).collect();
    assert!(sources.contains(&Role::Own(4)) && !sources.contains(&Role::Own(1)));

    let (policies, too_large) = world_with((0..600).map(|_| ("shop", open()))).compile();
    assert!(policies.iter().map(|policy| policy.to_vec().len()).sum::<usize>() < MAX_CLUSTER_COST);
    assert!(too_large.contains(&"p599".to_owned()) && !too_large.contains(&"p200".to_owned()));
}

#[test]
fn new_pod_or_edited_rule_takes_one_write() {
    let spec = |port: i64| {
        let rule = format!("{{from: [{{podSelector: {{}}}}], ports: [{{protocol: TCP, port: {port}}}]}}");
        ("blog", format!("{{podSelector: {{}}, policyTypes: [Ingress], ingress: [{rule}]}}"))
    };
    let (host, mut grown) = (Host::of(&world_with([spec(80)])), world_with([spec(80)]));
    assert_eq!(host.states(&world_with([spec(81)]), &mut Rng::congruential(0)).len(), 1);
    grown.pods.push(new_object("shop", "new", "{job: new}", "{}"));
    assert_eq!(Host { pods: grown.host_pods(), ..host }.states(&grown, &mut Rng::congruential(0)).len(), 1);
}

#[test]
fn public_ipv6_addresses_are_optional() {
    let has_ipv6 = |fields: &str| {
        let allowances = Allowances::new(&settings(fields), &wiring(), &HostRanges::new([].iter()), &[]);
        Value::from(allowances.egress()).to_string().contains("2000::/3")
    };
    assert!(has_ipv6("") && has_ipv6("egressIPv6: true") && !has_ipv6("egressIPv6: false"));
}

#[test]
fn only_the_owner_reaches_the_machine_and_its_networks() {
    let node = NodeRanges::of(&parse("{spec: {podCIDRs: [10.244.0.0/24]}}"));
    for (fields, expected) in [
        ("", [false, false, false]),
        ("owner: {}", [true, true, false]),
        ("owner: {servesTenants: true}", [false, false, false]),
        ("owner: {servesTenants: true, keep: [machine]}", [true, false, false]),
    ] {
        let allowances = Allowances::new(&settings(fields), &wiring(), &HostRanges::new([&node].into_iter()), &[]);
        let reaches = |address: &str| allowances.blocks.iter().any(|block| block.contains(address.parse().unwrap()));
        assert_eq!(["192.0.0.254/32", "192.168.1.5/32", "10.244.0.7/32"].map(reaches), expected, "{fields}");
    }
}

#[test]
fn source_range_admits_no_range_of_pods() {
    let node = NodeRanges::of(&parse("{spec: {podCIDRs: [10.244.0.0/24]}}"));
    let host = HostRanges::new([&node].into_iter());
    let ranges = ["10.0.0.0/8", "10.244.0.0/24", "10.244.0.0/25", "10.244.0.1/32"];
    assert_eq!(ranges.map(|range| host.admits_from(range)), [true, false, false, true]);
}

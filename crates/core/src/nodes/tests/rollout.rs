//! Runs the rollout of a local pool against a model of its machines and Nodes.

use std::collections::BTreeMap;

use allotment_api::nodes::{NodePool, names};
use allotment_fields::Fields as _;
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{merge, pool, ready_node};
use crate::dependents::volumes::removal_problem;
use crate::nodes::cluster_api::{render_machine_deployment, replaces_machines};
use crate::nodes::rollout::{Action, DrainCause, ObservedPool, delays_drain, is_lost_in_drain};
use crate::nodes::{Machine, Node};

#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    machines: BTreeMap<String, Machine>,
    nodes: BTreeMap<String, Value>,
    /// Whether a disruption budget blocks every drain.
    is_blocked: bool,
}

impl Model {
    fn nodes(&self) -> Vec<Node> {
        self.nodes.values().map(Node::parse).collect()
    }

    /// Reconciles once, and crashes after `writes` writes.
    fn reconcile(&mut self, pool: &NodePool, minor: u64, mut writes: usize) {
        let (nodes, machines, version) = (self.nodes(), self.machines.clone(), Version::new(1, minor, 0));
        let (nodes, machines) = (nodes.iter().collect(), machines.values().collect());
        for action in (ObservedPool { pool, version: Some(&version), machines, nodes, is_last: false }).decide(&[]) {
            if writes > 0 {
                let before = self.clone();
                self.apply(action, false);
                writes -= usize::from(*self != before);
            }
        }
        assert!(self.nodes().iter().filter(|node| node.is_unschedulable).count() <= 1, "two drains at once");
    }

    fn apply(&mut self, action: Action<'_>, is_drained: bool) {
        let serves = |name: &str| self.nodes().iter().any(|node| node.name() == name && node.is_ready && !is_drained);
        match action {
            Action::CreateNode(node) => drop(self.nodes.insert(node.text("metadata.name").to_owned(), node)),
            Action::PatchNode(node, patch) => merge(self.nodes.get_mut(node.name()).unwrap(), &patch),
            Action::Run { name, version } => {
                let restarts = self.machines.get(&name).is_some_and(|old| old.version != version);
                assert!(!(restarts && serves(&name)), "{name} was upgraded without a drain");
                self.machines.insert(
                    name.clone(),
                    Machine {
                        name,
                        pool: "a".to_owned(),
                        version,
                        problem: None,
                        started: Some(Timestamp::UNIX_EPOCH),
                        mounts: None,
                        is_waiting: false,
                    },
                );
            }
            Action::Remove(name) if self.machines.contains_key(name) => {
                assert!(!serves(name), "{name} was removed without a drain");
                self.machines.remove(name);
            }
            Action::Remove(name) => drop(self.nodes.remove(name)),
            Action::Drain(node, _) if !node.is_unschedulable => {
                self.apply(Action::PatchNode(node, Node::drain_patch(Some(""))), false)
            }
            Action::Drain(..) if self.is_blocked => {}
            Action::Drain(_, next) => self.apply(*next, true),
        }
    }

    fn run_kubelets(&mut self) {
        for (name, node) in &mut self.nodes {
            if let Some(machine) = self.machines.get(name) {
                let ready = json!([{"type": "Ready", "status": "True"}]);
                node["status"] = json!({"conditions": ready, "nodeInfo": {"kubeletVersion": machine.version}});
            }
        }
    }

    /// Converges one write at a time. Returns the lowest number of nodes that could take Pods meanwhile.
    fn settle(&mut self, replicas: usize, minor: u64) -> usize {
        let mut lowest = usize::MAX;
        for _ in 0..200 {
            let before = self.clone();
            self.reconcile(&local(replicas), minor, 1);
            lowest = lowest.min(self.nodes().iter().filter(|node| node.is_ready && !node.is_unschedulable).count());
            self.run_kubelets();
            if *self == before {
                return lowest;
            }
        }
        panic!("the pool does not settle: {self:?}");
    }

    fn assert_has(&self, replicas: usize, minor: u64) {
        let names: Vec<_> = (1..=replicas).map(|index| format!("a-{index}")).collect();
        assert!(self.machines.keys().eq(&names) && self.nodes.keys().eq(&names), "{self:?}");
        let is_done =
            |it: &Node| it.runs(&Version::new(1, minor, 0)) && !it.is_unschedulable && !it.is_removal_requested();
        assert!(self.nodes().iter().all(is_done), "{self:?}");
    }
}

fn local(replicas: usize) -> NodePool {
    pool("a", "local", json!({"replicas": replicas}))
}

#[test]
fn an_upgrade_keeps_the_pools_capacity() {
    for replicas in [1, 3] {
        let mut model = Model::default();
        model.settle(replicas, 35);
        assert_eq!(model.settle(replicas, 36), replicas);
        model.assert_has(replicas, 36);
    }
}

#[test]
fn a_blocked_drain_removes_nothing_and_can_be_cancelled() {
    let mut model = Model { is_blocked: true, ..Model::default() };
    model.settle(3, 36);
    assert_eq!((model.settle(1, 36), model.machines.len()), (2, 3));
    model.settle(3, 36);
    model.assert_has(3, 36);
}

#[test]
fn a_drain_waits_only_for_pods_that_can_leave() {
    let terminating = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    let owned = |kind| json!({"metadata": {"ownerReferences": [{"kind": kind, "controller": true}]}});
    let pods = [owned("ReplicaSet"), owned("DaemonSet"), json!({"status": {"phase": "Failed"}}), terminating];
    let check = |is_ready| pods.each_ref().map(|pod| delays_drain(pod, &Node { is_ready, ..Node::default() }));
    assert_eq!((check(true), check(false)), ([true, false, false, true], [true, false, false, false]));
}

#[test]
fn a_drain_loses_only_running_pods_without_a_controller() {
    for (mut pod, expected) in [
        (json!({"status": {"phase": "Running"}}), true),
        (json!({"metadata": {"ownerReferences": [{"kind": "ConfigMap"}]}}), true),
        (json!({"metadata": {"ownerReferences": [{"kind": "ReplicaSet", "controller": true}]}}), false),
        (json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}), false),
        (json!({"status": {"phase": "Succeeded"}}), false),
    ] {
        assert!(!is_lost_in_drain(&pod), "a Pod without a node stays");
        pod["spec"] = json!({"nodeName": "a-1"});
        assert_eq!(is_lost_in_drain(&pod), expected, "{pod}");
    }
}

#[test]
fn only_a_requested_removal_or_a_checked_upgrade_loses_pods() {
    let (checked, other) = (Version::new(1, 35, 2), Version::new(1, 35, 3));
    let upgrade = Action::Run { name: "a-1".to_owned(), version: checked.to_string() };
    let removal = Action::Remove("a-1");
    let plain = Node::default();
    let requested = Node::parse(&json!({"metadata": {"annotations": {names::REMOVE: ""}}}));

    for (node, next, api_version, own_version, expected) in [
        (&plain, &upgrade, &checked, None, true),
        (&plain, &upgrade, &other, None, false),
        (&plain, &upgrade, &checked, Some("1.35.2"), false),
        (&plain, &removal, &checked, None, false),
        (&requested, &removal, &other, None, true),
    ] {
        let mut pool = NodePool::new("a", Default::default());
        pool.metadata.annotations = Some(BTreeMap::from([(names::CHECKED_UPGRADE.to_owned(), checked.to_string())]));
        pool.spec.version = own_version.map(str::to_owned);
        let observed = ObservedPool { pool: &pool, version: None, machines: vec![], nodes: vec![], is_last: false };

        let cause = DrainCause::of(node, next, api_version);
        assert_eq!(observed.may_lose_pods(cause), expected, "{cause:?} {own_version:?}");
        assert!(ObservedPool { is_last: true, ..observed }.may_lose_pods(cause));
    }
}

proptest! {
    #[test]
    fn converges_after_any_edits_and_crashes(steps in prop::collection::vec((0..4usize, 35..37u64, 1..6usize, 0..8u8), 1..25)) {
        let mut model = Model::default();
        for (replicas, minor, writes, event) in steps {
            model.reconcile(&local(replicas), minor, writes);
            match (event, model.nodes.first_entry()) {
                (0, Some(node)) => drop(node.remove()),
                (1, Some(node)) => node.into_mut()["metadata"]["annotations"][names::REMOVE] = json!("true"),
                (2, _) => {}
                _ => model.run_kubelets(),
            }
        }
        model.settle(2, 36);
        model.assert_has(2, 36);
    }
}

#[test]
fn scale_down_passes_over_a_kept_node() {
    let nodes = ["a-1", "a-2", "a-3"].map(|name| Node::parse(&ready_node(name, "a", "192.0.2.1")));
    for (source, endangered, removed) in [("local", 2, vec![Action::Remove("a-2")]), ("clusterAPI", 3, Vec::new())] {
        let pool = pool("a", source, json!({"replicas": 1}));
        let observed = ObservedPool {
            pool: &pool,
            version: None,
            machines: Vec::new(),
            nodes: nodes.iter().collect(),
            is_last: false,
        };
        let mut actions = observed.decide(&["a-3"]);
        actions.retain(|action| !matches!(action, Action::PatchNode(..)));
        assert_eq!((observed.endangered_nodes().len(), actions), (endangered, removed));
    }
}

#[test]
fn every_way_to_lose_a_node_keeps_the_one_with_a_hosted_volume() {
    let requirement = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": ["a-2"]});
    let volumes = [json!({"spec": {"claimRef": {"namespace": "allot-v-dev"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [requirement]}]}}}})];
    let nodes = ["a-1", "a-2"].map(|name| Node::parse(&ready_node(name, "a", "192.0.2.1")));
    for (source, replicas, minor, is_deleted, expected) in [
        ("local", 2, 37, false, false),
        ("local", 1, 36, false, true),
        ("local", 2, 36, true, true),
        ("manual", 2, 36, true, true),
        ("clusterAPI", 2, 36, false, false),
        ("clusterAPI", 1, 36, false, true),
        ("clusterAPI", 2, 37, false, true),
        ("clusterAPI", 2, 36, true, true),
    ] {
        let (mut pool, version) = (pool("a", source, json!({"replicas": replicas})), Version::new(1, minor, 3));
        pool.metadata.deletion_timestamp =
            serde_json::from_value(json!(is_deleted.then_some("2026-01-01T00:00:00Z"))).unwrap();
        let (machines, nodes) = (Vec::new(), nodes.iter().collect());
        let observed = ObservedPool { pool: &pool, version: Some(&version), machines, nodes, is_last: is_deleted };
        let mut kept = observed.endangered_nodes();
        kept.retain(|node| removal_problem(node, Ok(&volumes), None).is_some());
        let kept = Vec::from_iter(kept.into_iter().map(Node::name));
        assert_eq!(kept, Vec::from_iter(expected.then_some("a-2")), "{source} {replicas} {minor} {is_deleted}");
        assert!(!observed.decide(&kept).contains(&Action::Remove("a-2")));
    }
}

#[test]
fn another_template_replaces_the_machines_of_cluster_api() {
    let render = |change: &Value| {
        let mut pool = json!(pool("a", "clusterAPI", json!({})));
        merge(&mut pool["spec"]["source"]["clusterAPI"], change);
        let pool: NodePool = serde_json::from_value(pool).unwrap();
        render_machine_deployment(&pool, pool.spec.template.source.cluster_api.as_ref().unwrap(), "c", "v1.36.3")
    };
    let live = render(&json!({}));
    let changes = [json!({}), json!({"infrastructureRef": {"name": "large"}}), json!({"bootstrapTemplate": "own"})];
    assert_eq!(changes.map(|change| replaces_machines(&live, &render(&change))), [false, true, true]);
    assert!(!replaces_machines(&Value::Null, &live));
}

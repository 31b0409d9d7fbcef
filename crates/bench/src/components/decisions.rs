//! Benchmarks request decisions against a large snapshot.
//!
//! Each decision is for a different request and follows an update of one Cluster. The update changes a condition
//! message and, in the last scenario, the tenants. Plans are not applied.

use std::hint::black_box;
use std::sync::Arc;
use std::time::Instant;

use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, Purpose};
use allotment_core::requests::{Object, Plan, Snapshot, decide_request};
use allotment_core::write::{ObjectKey, Write};
use anyhow::{Context as _, Result};
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::figure::{per_second, rate};
use crate::row::Row;
use crate::scale::scaled;

const CLUSTERS: usize = 10_000;
const REQUESTS: usize = 100_000;
/// Number of shared Purposes that the Clusters are spread over.
const PURPOSES: usize = 50;
/// Number of decisions per scenario.
const DECISIONS: usize = 100_000;

fn read<T: DeserializeOwned>(object: Value) -> Result<Arc<T>> {
    Ok(Arc::new(serde_json::from_value(object)?))
}

fn cluster(index: usize, tenants: &[usize], iteration: usize) -> Result<Object> {
    let tenants: Vec<Value> = tenants
        .iter()
        .map(|request| {
            json!({"requestUID": format!("request-{request}"), "namespace": format!("team-{}", request % 997),
                "name": format!("r{request}"), "prefix": format!("p{request}-")})
        })
        .collect();
    let message = format!("the control plane is healthy, {iteration}");
    Ok(Object::Cluster(read::<Cluster>(json!({
        "metadata": {"name": format!("c{index}"), "namespace": "allot-clusters", "uid": format!("cluster-{index}"),
            "resourceVersion": iteration.to_string(), "finalizers": ["cluster.openmcp.cloud/cluster"]},
        "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {"version": "1.36.3"},
            "purposes": [format!("purpose-{}", index % PURPOSES)], "dedicated": false, "deletionPolicy": "WhenIdle",
            "idleGrace": "5m", "tenants": tenants},
        "status": {"phase": "Succeeded", "kubernetes": {"version": "1.36.3"}, "conditions": [{"type": "ClusterHealthy",
            "status": "True", "reason": "AllGood", "message": message, "lastTransitionTime": "2027-01-01T00:00:00Z"}]}
    }))?))
}

fn request(index: usize, clusters: usize, spec: Value) -> Result<Object> {
    Ok(Object::Request(read::<ClusterRequest>(json!({
        "metadata": {"name": format!("r{index}"), "namespace": format!("team-{}", index % 997),
            "uid": format!("request-{index}"), "generation": 1, "finalizers": ["cluster.openmcp.cloud/request"],
            "annotations": {"cluster.openmcp.cloud/cluster-name": format!("allot-clusters/c{}", index % clusters)}},
        "spec": spec
    }))?))
}

fn key(index: usize) -> ObjectKey {
    ObjectKey::new(format!("team-{}", index % 997), format!("r{index}"))
}

/// Builds a snapshot with the given numbers of Clusters and bound requests.
fn landscape(clusters: usize, requests: usize) -> Result<Snapshot> {
    let mut snapshot = Snapshot::new();
    snapshot.apply(Object::Provider(read::<ClusterProvider>(json!({"metadata": {"name": "local"},
        "spec": {"package": "builtin:local"}, "status": {"ready": true, "profiles": [{"name": "local",
            "providerConfigRef": {"name": "local"}, "supportedVersions": [{"version": "1.36.3"}],
            "supportedTraits": [{"trait": "cluster.openmcp.cloud/workerless"}]}]}}))?));
    for index in 0..PURPOSES {
        snapshot.apply(Object::Purpose(read::<Purpose>(
            json!({"metadata": {"name": format!("purpose-{index}")}, "spec": {"maxTenants": 500}}),
        )?));
    }
    for index in 0..clusters {
        let tenants: Vec<usize> = (index..requests).step_by(clusters).collect();
        snapshot.apply(cluster(index, &tenants, 0)?);
    }
    for index in 0..requests {
        let cluster_index = index % clusters;
        let purposes = json!([format!("purpose-{}", cluster_index % PURPOSES)]);
        snapshot.apply(request(index, clusters, json!({"purposes": purposes}))?);
        snapshot.apply(Object::Grant(read::<ClusterRequestGrant>(json!({
            "metadata": {"name": format!("r{index}"), "namespace": format!("team-{}", index % 997), "uid": format!("grant-{index}")},
            "spec": {"requestUID": format!("request-{index}"), "prefix": format!("p{index}-"),
                "clusterRef": {"name": format!("c{cluster_index}"), "namespace": "allot-clusters", "uid": format!("cluster-{cluster_index}")},
                "resolved": {"purposes": purposes, "dedicated": false}}
        }))?));
    }
    snapshot.take_dirty();
    Ok(snapshot)
}

/// Applies a request's status writes to the snapshot until none remain.
fn converge(snapshot: &mut Snapshot, key: &ObjectKey, now: Timestamp) -> Result<()> {
    loop {
        let mut names = std::iter::empty();
        match decide_request(snapshot, key, now, &mut names) {
            Plan::WriteStatus(Write::ApplyStatus { object, .. }) => {
                let mut request = snapshot.request(key).cloned().context("request not found")?;
                request.status = Some(serde_json::from_value(object.to_value()["status"].take())?);
                snapshot.apply(Object::Request(Arc::new(request)));
            }
            Plan::WriteGrantStatus(Write::ApplyStatus { object, .. }) => {
                let mut grant = snapshot.grant(key).cloned().context("Grant not found")?;
                grant.status = Some(serde_json::from_value(object.to_value()["status"].take())?);
                snapshot.apply(Object::Grant(Arc::new(grant)));
            }
            _ => return Ok(()),
        }
    }
}

/// The Cluster update that precedes each decision.
#[derive(Clone, Copy)]
enum Changes {
    /// Only the health message changes.
    Message,
    /// The health message changes, and an orphaned tenant is added or removed.
    Tenants,
}

/// Runs one scenario and reports its throughput.
fn measure(
    name: &str,
    snapshot: &mut Snapshot,
    kind_of_change: Changes,
    request_index: impl Fn(usize) -> usize,
) -> Result<()> {
    let (clusters, requests, decisions) = (scaled(CLUSTERS), scaled(REQUESTS), scaled(DECISIONS));
    let now: Timestamp = "2027-01-02T00:00:00Z".parse()?;
    // Decode the updates in advance to keep parsing out of the measurement.
    let mut changes = Vec::with_capacity(decisions);
    for iteration in 0..decisions {
        let index = iteration * 7919 % clusters;
        let mut tenants: Vec<usize> = (index..requests).step_by(clusters).collect();
        // Each Cluster changes once every `clusters` iterations.
        if matches!(kind_of_change, Changes::Tenants) && iteration / clusters % 2 == 0 {
            tenants.push(10 * (requests + DECISIONS) + index);
        }
        changes.push(cluster(index, &tenants, iteration + 1)?);
    }
    let mut names = (0u64..).map(|number| format!("b{number:09}"));
    let start = Instant::now();
    for (iteration, change) in changes.into_iter().enumerate() {
        snapshot.apply(change);
        black_box(snapshot.take_dirty());
        black_box(&decide_request(snapshot, &key(request_index(iteration)), now, &mut names));
    }
    let row = Row::new(format!("Decisions: {name}"), rate(decisions, start.elapsed()));
    match kind_of_change {
        Changes::Message => row.at_least(per_second(100_000.0)).report(),
        Changes::Tenants => row.report(),
    }
}

pub(crate) fn run() -> Result<()> {
    let (clusters, requests, decisions) = (scaled(CLUSTERS), scaled(REQUESTS), scaled(DECISIONS));
    let mut snapshot = landscape(clusters, requests)?;
    measure("granted, status written", &mut snapshot, Changes::Message, |iteration| iteration % requests)?;
    let now: Timestamp = "2027-01-02T00:00:00Z".parse()?;
    for index in 0..requests.min(decisions) {
        converge(&mut snapshot, &key(index), now)?;
    }
    snapshot.take_dirty();
    measure("granted, no change", &mut snapshot, Changes::Message, |iteration| iteration % requests)?;
    let new = requests;
    for index in 0..decisions {
        snapshot.apply(request(new + index, clusters, json!({"purposes": [format!("purpose-{}", index % PURPOSES)]}))?);
    }
    snapshot.take_dirty();
    measure("new, capacity reserved", &mut snapshot, Changes::Message, |iteration| new + iteration)?;
    for index in 0..decisions {
        snapshot.delete(allotment_core::requests::ObjectKind::Request, &key(new + index));
    }
    let denied = 1000;
    for index in 0..denied {
        let purposes = [format!("purpose-{}", index % PURPOSES)];
        snapshot.apply(request(
            new + index,
            clusters,
            json!({"purposes": purposes, "kubernetes": {"version": "1.99"}}),
        )?);
    }
    snapshot.take_dirty();
    measure("denied, findings written", &mut snapshot, Changes::Message, |iteration| new + iteration % denied)?;
    for index in 0..denied {
        converge(&mut snapshot, &key(new + index), now)?;
    }
    snapshot.take_dirty();
    measure("denied, no change", &mut snapshot, Changes::Message, |iteration| new + iteration % denied)?;
    let name = "granted, with tenant churn";
    measure(name, &mut snapshot, Changes::Tenants, |iteration| iteration % requests)
}

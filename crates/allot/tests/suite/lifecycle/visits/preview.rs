//! A cluster of the member `jane` that publishes an application through an Ingress and an HTTPRoute.

use allotment_api::hosts::URLS;
use allotment_api::names::ACTIVE_AT;
use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::ENDPOINTS_CONTROLLER;
use serde_json::{Value, json};

use crate::garden::{User, Verb};
use crate::harness::{create_namespace, eventually, until};
use crate::lifecycle::host::Host;
use crate::lifecycle::{admin, cluster_of, pod_spec, request};
use crate::teams::Fixture;
use crate::traffic::install;

pub(super) const REWRITE: &str = "nginx.ingress.kubernetes.io/rewrite-target";
pub(super) const SSL_REDIRECT: &str = "nginx.ingress.kubernetes.io/ssl-redirect";
pub(super) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
pub(super) const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
pub(super) const NETWORKING: &str = "networking.k8s.io/v1";

/// The objects of its application have the cluster's name, and the first image is `NAME:1`.
pub(super) struct Preview {
    pub(super) name: String,
    pub(super) host_name: String,
    /// Jane's access to the cluster.
    pub(super) user: User,
    /// Reads the platform's objects.
    pub(super) admin: User,
}

/// The place that the host's routes lead to.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Backend {
    Listener,
    Pods,
}

/// Adds a host that publishes Ingresses and routes.
pub(super) async fn add_host(fixture: &Fixture, name: &str) -> Host {
    let host = Host::add(fixture, name).await;
    install(&host.client, GATEWAY_GROUP, "HTTPRoute", "httproutes").await;
    install(&host.client, GATEWAY_GROUP, "GRPCRoute", "grpcroutes").await;
    create_namespace(&host.client, "edge").await;
    let class = json!({"apiVersion": NETWORKING, "kind": "IngressClass", "metadata": {"name": "public"},
        "spec": {"controller": ENDPOINTS_CONTROLLER}});
    User(host.client.clone()).can(Verb::Create, &class).await;
    let flags = "--ingress-class public --gateway edge/main --ingress-namespace edge --allow-path-patterns";
    let [port] = allotment_testkit::ports::unused().expect("a port");
    // Pods may reach every port of a public address, so the platform needs another. Nothing connects to this one.
    let address = format!("198.18.0.1:{port}");
    fixture.operate(&format!("create host {name} --domain apps.test --platform-address {address} {flags}"), "is ready");
    host
}

impl Preview {
    /// Creates a cluster with these flags, and deploys nothing.
    pub(super) async fn connect(fixture: &Fixture, name: &str, flags: &str) -> Self {
        let jane = fixture.person("jane");
        let user = User(jane.cluster(&format!("{name} {flags}")).await);
        let host_name = jane.can(&format!("host-name {name}"), "").trim().to_owned();
        Preview { name: name.to_owned(), host_name, user, admin: admin(fixture).await }
    }

    /// Creates a cluster with these flags, and deploys the application.
    pub(super) async fn deploy(fixture: &Fixture, name: &str, flags: &str) -> Self {
        let preview = Preview::connect(fixture, name, flags).await;
        install(&preview.user.0, GATEWAY_GROUP, "HTTPRoute", "httproutes").await;
        let service = manifest("v1", "Service", name, json!({"selector": {"app": name}, "ports": [{"port": 80}]}));
        for object in [workload("Deployment", name), service, ingress(name), http_route(name)] {
            preview.user.can(Verb::Create, &object).await;
        }
        preview.wait_for_url().await;
        preview
    }

    /// Deploys into a cluster that has no sleep settings, and waits until the application runs.
    pub(super) async fn awake(fixture: &Fixture, host: &Host, name: &str) -> Self {
        let preview = Preview::deploy(fixture, name, "--pods").await;
        preview.user.wait_for(&workload("Deployment", name), |it| it["status"]["readyReplicas"] == 1).await;
        preview.wait_for_routes(host, Backend::Pods).await;
        preview
    }

    /// Deploys into a cluster that starts asleep.
    pub(super) async fn asleep(fixture: &Fixture, host: &Host, name: &str) -> Self {
        let preview = Preview::deploy(fixture, name, "--pods --asleep --wake-on-visit").await;
        preview.wait_for_stopped_pods(&[preview.image().as_str()]).await;
        preview.wait_for_reason("Idle").await;
        preview.wait_for_routes(host, Backend::Listener).await;
        preview
    }

    pub(super) fn image(&self) -> String {
        format!("{}:1", self.name)
    }

    pub(super) fn set_idle_time(&self, fixture: &Fixture, time: &str) {
        fixture.person("jane").can(&format!("sleep cluster {} --wake-on-visit --after-idle {time}", self.name), "");
    }

    /// Lets idle times pass until the condition has this reason. The next idle time outlasts the test.
    pub(super) async fn idle_until(&self, fixture: &Fixture, reason: &str) {
        self.set_idle_time(fixture, "2s");
        self.wait_for_reason(reason).await;
        self.set_idle_time(fixture, "1h");
    }

    pub(super) async fn set_image(&self, kind: &str, name: &str, image: &str) {
        let patch = json!({"spec": {"template": {"spec": pod_spec(image, "Always")}}});
        self.user.can(Verb::Merge(patch), &workload(kind, name)).await;
    }

    /// Returns the time of the last activity, or null.
    pub(super) async fn activity(&self) -> Value {
        cluster_of(&self.admin, &self.name).await["metadata"]["annotations"][ACTIVE_AT].take()
    }

    /// Waits until the listener can find the cluster by its host name.
    pub(super) async fn wait_for_url(&self) {
        until("the cluster has its URL", async || {
            let cluster = cluster_of(&self.admin, &self.name).await;
            cluster.entry("metadata.annotations", URLS).is_some_and(|urls| urls.contains(&self.host_name))
        })
        .await;
    }

    pub(super) async fn wait_for_reason(&self, reason: &str) {
        self.admin.wait_for_reason(&request(&self.name), "Sleeping", reason).await;
    }

    /// Waits until the Pods of the namespace `default` are stopped, and have these images in the order of their names.
    pub(super) async fn wait_for_stopped_pods(&self, images: &[&str]) {
        eventually(async || {
            let pods = self.user.can(Verb::List, &manifest("v1", "Pod", "", Value::Null)).await;
            let pods = pods.as_array().expect("a list");
            let found: Vec<&Value> = pods.iter().map(|pod| &pod["spec"]["containers"][0]["image"]).collect();
            let are_stopped = pods.iter().all(|pod| pod["status"]["reason"] == "Sleeping");
            if are_stopped && json!(found) == json!(images) { Ok(()) } else { Err(json!(pods)) }
        })
        .await;
    }

    /// Waits until the host's Ingress and HTTPRoute both lead to a backend.
    pub(super) async fn wait_for_routes(&self, host: &Host, expected: Backend) {
        eventually(async || {
            let ingress = self.ingress_copy(host).await;
            let route = self.route_copy(host).await;
            let services = self.copies(host, "v1", "Service").await;
            for reference in [
                &ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"],
                &route["spec"]["rules"][0]["backendRefs"][0],
            ] {
                let service = services.iter().find(|service| service["metadata"]["name"] == reference["name"]);
                let backend = match service {
                    Some(service) if service["metadata"]["name"] == "visits" => Some(Backend::Listener),
                    Some(service) if service.has("spec.selector") => Some(Backend::Pods),
                    _ => None,
                };
                if backend != Some(expected) {
                    return Err(format!("a route of {} leads to {reference}, not to {expected:?}", self.name));
                }
            }
            Ok(())
        })
        .await;
    }

    pub(super) async fn ingress_copy(&self, host: &Host) -> Value {
        self.wait_for_copy(host, NETWORKING, "Ingress", "/spec/rules/0/host").await
    }

    pub(super) async fn route_copy(&self, host: &Host) -> Value {
        self.wait_for_copy(host, GATEWAY_API, "HTTPRoute", "/spec/hostnames/0").await
    }

    /// Lists a kind in the cluster's namespace on the host.
    pub(super) async fn copies(&self, host: &Host, version: &str, kind: &str) -> Vec<Value> {
        let ingress = self.ingress_copy(host).await;
        let mut all = list(host, version, kind).await;
        all.retain(|copy| copy["metadata"]["namespace"] == ingress["metadata"]["namespace"]);
        all
    }

    /// Waits for the host's object that has the cluster's host name at a JSON pointer.
    async fn wait_for_copy(&self, host: &Host, version: &str, kind: &str, pointer: &str) -> Value {
        let name = json!(self.host_name);
        eventually(async || {
            let all = list(host, version, kind).await;
            let copy = all.into_iter().find(|copy| copy.pointer(pointer) == Some(&name));
            copy.ok_or_else(|| format!("the host has no {kind} for {name}"))
        })
        .await
    }
}

/// Lists a kind on a host. It retries while the platform starts.
async fn list(host: &Host, version: &str, kind: &str) -> Vec<Value> {
    let user = User(host.client.clone());
    let selection = json!({"apiVersion": version, "kind": kind, "metadata": {}});
    let items = eventually(async || user.send(&Verb::List, &selection).await).await;
    items.as_array().cloned().unwrap_or_default()
}

/// Returns a manifest in the namespace `default`.
pub(super) fn manifest(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "default"}, "spec": spec})
}

/// Returns a Deployment or a StatefulSet with the image `NAME:1`.
pub(super) fn workload(kind: &str, name: &str) -> Value {
    let labels = json!({"app": name});
    let template = json!({"metadata": {"labels": labels}, "spec": pod_spec(&format!("{name}:1"), "Always")});
    manifest("apps/v1", kind, name, json!({"selector": {"matchLabels": labels}, "template": template}))
}

/// Returns an Ingress that rewrites paths.
pub(super) fn ingress(name: &str) -> Value {
    let backend = json!({"service": {"name": name, "port": {"number": 80}}});
    let path = json!({"path": "/api(/|$)(.*)", "pathType": "ImplementationSpecific", "backend": backend});
    let mut ingress = manifest(NETWORKING, "Ingress", name, json!({"rules": [{"http": {"paths": [path]}}]}));
    ingress["metadata"]["annotations"] = json!({REWRITE: "/$2", SSL_REDIRECT: "false"});
    ingress
}

/// Returns an HTTPRoute that rewrites paths.
pub(super) fn http_route(name: &str) -> Value {
    let rewrite = json!({"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"}});
    let rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": "/shop"}}],
        "filters": [{"type": "URLRewrite", "urlRewrite": rewrite}], "backendRefs": [{"name": name, "port": 80}]});
    manifest(GATEWAY_API, "HTTPRoute", name, json!({"parentRefs": [{"name": "main"}], "rules": [rule]}))
}

//! The admission webhooks of an API group's owner, in a logical cluster and under the name prefix policy.

use std::collections::BTreeSet;

use allotment_api::names::API_VERSION;
use allotment_core::api_groups::WEBHOOKS_REMOVED;
use allotment_fields::Fields as _;
use futures::future::join_all;
use serde_json::{Value, json};

use super::webhook_server::{DENIAL, WebhookServer};
use super::{Fixture, GROUP, OWNED, crd, custom, label, object};
use crate::existing::{SHARED, apply_example, kubernetes_with};
use crate::garden::Verb::{Apply, Create, Delete, Get, List, Merge};
use crate::garden::{User, builtin};
use crate::harness::{Server, TestEnv, client, embedded_only, eventually, kube_apiserver_in_soak, until};

const FLAGS: [&str; 2] = ["--allow-webhook-address", "127.0.0.1/32"];
const ADMISSION: &str = "admissionregistration.k8s.io";
const VALIDATING: &str = "ValidatingWebhookConfiguration";
const MUTATING: &str = "MutatingWebhookConfiguration";
const RESOURCES: [&str; 2] = ["validatingwebhookconfigurations", "mutatingwebhookconfigurations"];
const NAME_LABEL: &str = "kubernetes.io/metadata.name";
const SKIP_CONTROLLERS: &str =
    "!request.userInfo.username.matches('^system:(kube-controller-manager|serviceaccount:kube-system:.*)$')";
/// The group of the neighbor.
const OTHER: &str = "other.example.com";
/// More writes than a whole logical cluster may have calls, and the calls that one of its groups may have.
const HELD_WRITES: usize = 40;
const HELD_CALLS: usize = 8;

/// Gives kube-apiserver fewer seats than the held writes would take.
const FEW_SEATS: [&str; 3] =
    ["--enable-priority-and-fairness=true", "--max-requests-inflight=20", "--max-mutating-requests-inflight=10"];
const OWNERS_LEVEL: &str = "allot-foo-tenant-webhooks";

/// A shared cluster on which `foo-` owns [`GROUP`] and `bar-` owns [`OTHER`], at first without `allNamespaces`.
struct Tenants {
    fixture: Fixture,
    server: WebhookServer,
    /// An identity of `foo-` that can write its objects in `foo-a`.
    owner: User,
    /// An identity of `foo-` that can configure its webhooks.
    author: User,
    /// An identity of `bar-` that RBAC does not restrict.
    neighbor: User,
}

fn author_permissions() -> Value {
    json!([
        {"rules": [
            {"apiGroups": [ADMISSION], "resources": RESOURCES, "verbs": ["create"]},
            {"apiGroups": [ADMISSION], "resources": RESOURCES, "verbs": ["get", "patch", "delete"],
             "resourceNames": ["foo-tenant-webhooks"]},
        ]},
        {"namespace": "foo-a", "rules": [{"apiGroups": [""], "resources": ["services"], "verbs": ["*"]}]},
    ])
}

fn configuration(kind: &str, name: &str, webhook: &Value) -> Value {
    json!({"apiVersion": format!("{ADMISSION}/v1"), "kind": kind, "metadata": {"name": name}, "webhooks": [webhook]})
}

fn other_thing(key: &str) -> Value {
    object(&format!("{OTHER}/v1"), "Thing", key, json!({}))
}

fn with(base: &Value, path: &str, value: Value) -> Value {
    let mut changed = base.clone();
    changed.set(path, value);
    changed
}

fn with_rule(webhook: &Value, path: &str, value: Value) -> Value {
    with(webhook, "rules", json!([with(&webhook["rules"][0], path, value)]))
}

fn selector(operator: &str, namespaces: &[&str]) -> Value {
    json!({"matchExpressions": [{"key": NAME_LABEL, "operator": operator, "values": namespaces}]})
}

fn conditions(expressions: &[&str]) -> Value {
    let named = expressions.iter().enumerate();
    named.map(|(index, expression)| json!({"name": format!("c{index}"), "expression": expression})).collect()
}

/// Waits until a webhook denies, or until none denies, a marked update of the object.
async fn wait_for_verdict(user: &User, object: &Value, is_denied: bool) {
    eventually(async || match user.send(&label("verdict", &json!("deny")), object).await {
        Ok(_) if !is_denied => Ok(()),
        Err(kube::Error::Api(status)) if is_denied && status.message.contains(DENIAL) => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

/// Returns the number of requests that wait or execute in the owner's priority level, if kube-apiserver has that level.
async fn requests_in_owners_level(cluster: &kube::Client) -> Option<usize> {
    let request = http::Request::get("/debug/api_priority_and_fairness/dump_priority_levels");
    let table = cluster.request_text(request.body(Vec::new()).expect("a request")).await.expect("the levels");
    let cells = |line: &str| Vec::from_iter(line.split(',').map(|cell| cell.trim().to_owned()));
    let header = cells(table.lines().next().expect("a header"));
    let row = table.lines().map(cells).find(|row| row[0] == OWNERS_LEVEL)?;
    let count = |column: &str| {
        let index = header.iter().position(|name| name == column).expect(column);
        row[index].parse::<usize>().expect("a number")
    };
    Some(count("WaitingRequests") + count("ExecutingRequests"))
}

impl Tenants {
    async fn new(fixture: Fixture) -> Self {
        let server = WebhookServer::start().await;
        let (owner, neighbor) = fixture.populate().await;
        let bar = fixture.request("bar", &[]);
        fixture.admin.can(Merge(json!({"spec": {"apiGroups": [OTHER]}})), &bar).await;
        fixture.admin.wait_for_reason(&bar, OWNED, "Owned").await;
        let author = fixture.access(&fixture.jane, "author", "foo", author_permissions()).await;
        neighbor.can(Create, &crd("Thing", OTHER, "Namespaced")).await;
        eventually(async || neighbor.send(&Create, &other_thing("bar-a/t")).await).await;
        let alias = json!({"type": "ExternalName", "externalName": "127.0.0.1"});
        author.can(Create, &object("v1", "Service", "foo-a/hooks", alias.clone())).await;
        neighbor.can(Create, &object("v1", "Service", "bar-a/hooks", alias)).await;
        Tenants { fixture, server, owner, author, neighbor }
    }

    /// Returns the broadest webhook that the owner of `group` can have in one namespace.
    fn webhook(&self, group: &str, namespace: &str) -> Value {
        let service = json!({"namespace": namespace, "name": "hooks", "port": self.server.port, "path": "/validate"});
        json!({"name": "hook.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "clientConfig": {"service": service, "caBundle": self.server.ca_bundle},
            "matchPolicy": "Equivalent", "matchConditions": conditions(&[SKIP_CONTROLLERS]),
            "namespaceSelector": selector("In", &[namespace]),
            "rules": [{"apiGroups": [group], "apiVersions": ["*"], "resources": ["*/*"], "operations": ["*"],
                "scope": "Namespaced"}]})
    }

    fn own_configuration(&self) -> Value {
        configuration(VALIDATING, "foo-tenant-webhooks", &self.webhook(GROUP, "foo-a"))
    }

    /// Checks that neither a creation nor a patch can give the owner one of these webhooks.
    async fn check_refused(&self, cases: Vec<(Value, &str)>) {
        for (webhook, text) in cases {
            let refused = configuration(MUTATING, "foo-tenant-webhooks", &webhook);
            self.author.cannot(Create, &refused, &[text]).await;
            self.author.cannot(Merge(json!({"webhooks": [webhook]})), &self.own_configuration(), &[text]).await;
        }
    }

    async fn check_rules(&self) {
        let valid = self.webhook(GROUP, "foo-a");
        let own = self.own_configuration();
        self.author.can(Apply, &own).await;
        let groups = "only API groups that you own";
        let namespaces = "select only your namespaces";
        let asks = "authorizer.serviceAccount('bar-a', 'default').group('').resource('pods').check('get').allowed()";
        let foreign_rule = with(&valid["rules"][0], "apiGroups", json!([OTHER]));
        self.check_refused(vec![
            (with_rule(&valid, "apiGroups", json!(["*"])), groups),
            (with_rule(&valid, "apiGroups", json!([""])), groups),
            (with_rule(&valid, "apiGroups", json!([GROUP, "autoscaling"])), groups),
            (with_rule(&valid, "apiGroups", json!(["foo-"])), groups),
            (with(&valid, "rules", json!([valid["rules"][0], foreign_rule])), groups),
            (with_rule(&valid, "scope", json!("*")), namespaces),
            (with(&valid, "namespaceSelector", Value::Null), namespaces),
            (with(&valid, "namespaceSelector", selector("In", &["foo-a", "bar-a"])), namespaces),
            (with(&valid, "namespaceSelector", selector("NotIn", &["foo-a"])), namespaces),
            (with(&valid, "namespaceSelector", json!({"matchLabels": {NAME_LABEL: "bar-a"}})), namespaces),
            (with(&valid, "clientConfig.service.namespace", json!("bar-a")), "must start with your prefix"),
            (with(&valid, "matchConditions", conditions(&[asks])), "without the word authorizer"),
            (with(&valid, "matchConditions", conditions(&["true"; 5])), "can have 4 expressions"),
        ])
        .await;
        let many = (0..65).map(|index| with(&valid, "name", json!(format!("h{index}.example.com"))));
        self.author.cannot(Merge(json!({"webhooks": Vec::from_iter(many)})), &own, &["can have 64 entries"]).await;
        let mut dependent = configuration(MUTATING, "foo-tenant-webhooks", &self.webhook(GROUP, "foo-a"));
        dependent["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "v1", "kind": "Namespace", "name": "bar-a", "uid": "1"}]);
        self.author.cannot(Create, &dependent, &["remove metadata.ownerReferences"]).await;
        for name in ["foo-more", "bar-tenant-webhooks"] {
            let misnamed = configuration(MUTATING, name, &valid);
            self.author.cannot(Create, &misnamed, &["set metadata.name to foo-tenant-webhooks"]).await;
        }

        // Neither tenant can change the other's configuration, and the owner cannot read it.
        let by_label = json!({"matchLabels": {NAME_LABEL: "bar-a"}});
        let theirs = with(&self.webhook(OTHER, "bar-a"), "namespaceSelector", by_label);
        let theirs = self.neighbor.can(Create, &configuration(VALIDATING, "bar-tenant-webhooks", &theirs)).await;
        for verb in [Get, List, Merge(json!({"webhooks": null})), Delete] {
            self.author.cannot(verb, &theirs, &["cannot "]).await;
        }
        for verb in [Merge(json!({"webhooks": null})), Delete] {
            self.neighbor.cannot(verb, &own, &["have to begin with"]).await;
        }
        let reads_all = json!([{"rules": [{"apiGroups": [ADMISSION], "resources": RESOURCES, "verbs": ["get"]}]}]);
        let spec = json!({"requestRef": {"name": "foo"}, "permissions": reads_all});
        let wide = self.fixture.jane.can(Create, &object(API_VERSION, "AccessRequest", "team/wide", spec)).await;
        self.fixture.wait_for_status(&wide, "ExceedsCeiling", "resourceNames: [foo-tenant-webhooks]").await;

        wait_for_verdict(&self.owner, &custom("Widget", "foo-a/w"), true).await;
        self.neighbor.can(label("a", &json!("b")), &custom("Widget", "bar-a/w")).await;
        self.neighbor.can(label("a", &json!("b")), &custom("Gadget", "bar-g")).await;
        self.author.can(label("a", &json!("b")), &builtin("Service", "foo-a/hooks")).await;
        assert_eq!(self.server.seen("namespace"), BTreeSet::from(["foo-a".to_owned()]));
        assert_eq!(self.server.seen("requestResource.group"), BTreeSet::from([GROUP.to_owned()]));
    }

    /// Checks the rules that only the name prefix policy has.
    async fn check_policy_rules(&self) {
        let valid = self.webhook(GROUP, "foo-a");
        let url = format!("https://127.0.0.1:{}/validate", self.server.port);
        let unconditional = with(&valid, "matchConditions", Value::Null);
        self.check_refused(vec![
            (with(&valid, "clientConfig", json!({"url": url})), "clientConfig.url is not available"),
            (with(&valid, "timeoutSeconds", json!(11)), "can be at most 10"),
            (unconditional.clone(), SKIP_CONTROLLERS),
        ])
        .await;
        let creations = with_rule(&unconditional, "operations", json!(["CREATE"]));
        let creations = self.author.can(Create, &configuration(MUTATING, "foo-tenant-webhooks", &creations)).await;
        self.author.can(Delete, &creations).await;
    }

    /// Gives the owner all namespaces, and checks what its webhooks can do with the neighbor's objects.
    async fn check_all_namespaces(&self) {
        self.fixture.permit(json!([{"group": "*.example.com", "allNamespaces": true}])).await;
        let everywhere = with(&self.webhook(GROUP, "foo-a"), "namespaceSelector", json!({}));
        let everywhere = with_rule(&everywhere, "scope", json!("*"));
        let mutating = with(&everywhere, "clientConfig.service.path", json!("/mutate"));
        self.author.can(Apply, &configuration(VALIDATING, "foo-tenant-webhooks", &everywhere)).await;
        self.author.can(Apply, &configuration(MUTATING, "foo-tenant-webhooks", &mutating)).await;
        self.check_refused(vec![(with_rule(&everywhere, "apiGroups", json!([OTHER])), "groups that you own")]).await;
        wait_for_verdict(&self.neighbor, &custom("Gadget", "bar-g"), true).await;

        let patch = |path: &str, value: &str| json!({"patch": [{"op": "add", "path": path, "value": value}]});
        let widget = self.neighbor.can(Create, &custom("Widget", "bar-a/patched")).await;
        let paint = Merge(json!({"spec": patch("/spec/color", "blue")}));
        until("the mutation", async || {
            self.neighbor.send(&paint, &widget).await.is_ok_and(|widget| widget["spec"]["color"] == "blue")
        })
        .await;
        // A webhook's patch cannot move an object out of its author's reach.
        let moved = with(&custom("Widget", "bar-a/moved"), "spec", patch("/metadata/namespace", "foo-a"));
        self.neighbor.cannot(Create, &moved, &["does not match the namespace"]).await;
        let renamed = with(&custom("Gadget", "bar-renamed"), "spec", patch("/metadata/name", "foo-renamed"));
        self.neighbor.cannot(Create, &renamed, &["have to begin with"]).await;
    }

    /// Holds the owner's calls open while other groups are written. A call that timed out would fail its write.
    async fn check_held_calls(&self) {
        let count = || self.server.seen("name").iter().filter(|name| name.starts_with("held")).count();
        self.check_others_pass(async || count() >= HELD_CALLS).await;
    }

    /// Starts the owner's writes, and writes other groups once `are_held` is true.
    async fn check_others_pass(&self, are_held: impl AsyncFn() -> bool) {
        wait_for_verdict(&self.neighbor, &other_thing("bar-a/t"), true).await;
        let widgets = Vec::from_iter((0..HELD_WRITES).map(|index| custom("Widget", &format!("bar-a/held{index}"))));
        let held = join_all(widgets.iter().map(|widget| self.neighbor.send(&Create, widget)));
        let others = async {
            until("the calls are held", async || are_held().await).await;
            self.neighbor.can(Create, &other_thing("bar-a/passes")).await;
            self.neighbor.can(Create, &builtin("ConfigMap", "bar-a/passes")).await;
            self.server.release_held_calls();
        };
        let (results, ()) = tokio::join!(held, others);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert!(self.server.seen("name").contains("passes"), "the other group's webhook was called");
    }

    /// Checks that a webhook which denies all deletions does not hold up the deletion of a namespace.
    async fn check_namespace_deletion(&self) {
        let namespace = self.neighbor.can(Create, &builtin("Namespace", "bar-b")).await;
        let widget = self.neighbor.can(Create, &custom("Widget", "bar-b/w")).await;
        self.neighbor.cannot(Delete, &widget, &[DENIAL]).await;
        self.neighbor.can(Delete, &namespace).await;
        self.neighbor.wait_for(&namespace, Value::is_null).await;
    }

    async fn wait_for_removal(&self, configuration: &Value, cause: &str) {
        let has_cause = |it: &Value| it.entry("metadata.annotations", WEBHOOKS_REMOVED).unwrap_or("").contains(cause);
        self.neighbor.wait_for(configuration, |it| it.list("webhooks").is_empty() && has_cause(it)).await;
    }

    async fn check_endings(&self) {
        let Tenants { fixture, author, neighbor, .. } = self;
        let own = self.own_configuration();
        let theirs = configuration(VALIDATING, "bar-tenant-webhooks", &json!({}));
        fixture.permit(json!([{"group": GROUP}])).await;
        self.wait_for_removal(&own, "select only your namespaces").await;
        wait_for_verdict(neighbor, &custom("Gadget", "bar-g"), false).await;
        self.wait_for_removal(&theirs, "only API groups that you own").await;
        wait_for_verdict(neighbor, &other_thing("bar-a/t"), false).await;

        author.can(Apply, &with(&own, "metadata.finalizers", json!(["example.com/keep"]))).await;
        wait_for_verdict(&self.owner, &custom("Widget", "foo-a/w"), true).await;
        fixture.jane.can(Delete, &object(API_VERSION, "AccessRequest", "team/author", json!({}))).await;
        self.wait_for_removal(&own, "no AccessRequest").await;
        wait_for_verdict(&self.owner, &custom("Widget", "foo-a/w"), false).await;

        // The released owner's configuration is deleted despite its finalizer.
        fixture.jane.can(Delete, &fixture.request("foo", &[])).await;
        neighbor.wait_for(&own, Value::is_null).await;
    }
}

#[tokio::test]
async fn logical_cluster_confines_the_webhooks_of_a_groups_owner() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &FLAGS).await;
    let tenants = Tenants::new(Fixture::new(&env, "onboarding").await).await;
    tenants.check_rules().await;
    tenants.check_all_namespaces().await;
    tenants.check_held_calls().await;
    tenants.check_namespace_deletion().await;

    // Without any match condition, the garbage collector passes too. A URL needs no Service.
    let url = format!("https://127.0.0.1:{}/validate", tenants.server.port);
    let mut webhook = with(&tenants.webhook(GROUP, "foo-a"), "matchConditions", Value::Null);
    webhook["namespaceSelector"] = json!({});
    webhook["clientConfig"] = json!({"url": url, "caBundle": tenants.server.ca_bundle});
    let replace = Merge(json!({"webhooks": [webhook]}));
    tenants.author.can(replace, &tenants.own_configuration()).await;
    let parent = tenants.neighbor.can(Create, &builtin("ConfigMap", "bar-a/parent")).await;
    let reference =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "parent", "uid": parent["metadata"]["uid"]});
    let child = with(&custom("Widget", "bar-a/child"), "metadata.ownerReferences", json!([reference]));
    tenants.neighbor.can(Create, &child).await;
    tenants.neighbor.cannot(Delete, &child, &[DENIAL]).await;
    tenants.neighbor.can(Delete, &parent).await;
    tenants.neighbor.wait_for(&child, Value::is_null).await;

    tenants.check_endings().await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn kube_apiserver_confines_the_webhooks_of_a_groups_owner() {
    embedded_only!("the imported cluster is a kube-apiserver in both modes");
    let env = TestEnv::new();
    let flags = FEW_SEATS.map(str::to_owned).into();
    let (_server, kubernetes) = tokio::join!(Server::start(&env), kubernetes_with(&env, flags));
    let cluster = client(&kubernetes.kubeconfig()).await;
    let fixture = Fixture::new(&env, SHARED).await;
    apply_example(&fixture.admin.0, &std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig")).await;
    let tenants = Tenants::new(fixture).await;
    tenants.check_rules().await;
    tenants.check_policy_rules().await;
    tenants.check_all_namespaces().await;
    until("the owner has a priority level", async || requests_in_owners_level(&cluster).await.is_some()).await;
    tenants.check_others_pass(async || requests_in_owners_level(&cluster).await == Some(HELD_WRITES)).await;
    tenants.check_namespace_deletion().await;
    tenants.check_endings().await;
    until("the priority level is gone", async || requests_in_owners_level(&cluster).await.is_none()).await;
}

#[tokio::test]
async fn own_api_server_enforces_the_policys_rules_for_webhooks() {
    embedded_only!("the imported cluster is the API of `allot up` in both modes");
    let env = TestEnv::new();
    let imported = TestEnv::new();
    let _servers = tokio::join!(Server::start(&env), Server::start_with(&imported, &FLAGS));
    let fixture = Fixture::new(&env, SHARED).await;
    apply_example(&fixture.admin.0, &std::fs::read_to_string(imported.kubeconfig()).expect("a kubeconfig")).await;
    let tenants = Tenants::new(fixture).await;
    tenants.check_rules().await;
    tenants.check_policy_rules().await;
    tenants.check_all_namespaces().await;
    tenants.check_held_calls().await;
}

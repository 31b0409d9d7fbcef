//! Table tests for RBAC decisions, and a property test against an unindexed model.

use std::sync::Arc;

use allotment_machinery::json;
use allotment_machinery::json::{Value, parse};
use allotment_machinery::object::Encoded;
use allotment_machinery::rbac::{PolicyRule, ResourceRequest};
use allotment_store::{Entry, Key, Resource, Revision, Tenant};
use proptest::prelude::*;

use super::aggregate::aggregated_rules;
use super::binding::{Binding, Subject};
use super::policy::Policy;
use super::table::{Parsed, SharedTables};
use super::{RBAC_GROUP, bootstrap_policy};
use crate::auth::{Action, ActionTarget, Decision, UserInfo};

fn entry(plural: &str, object: &Value) -> Arc<Entry> {
    let text = |field: &str| object.at(&["metadata", field]).and_then(Value::as_str).unwrap_or_default();
    let (resource, tenant) = (Resource::new(plural, RBAC_GROUP), Tenant::platform());
    let key = Key { tenant, resource, namespace: text("namespace").into(), name: text("name").into() };
    // These objects have no UID, so the resourceVersion is spliced in after the opening brace.
    Arc::new(Entry::of(key, Revision(1), Encoded { bytes: object.to_vec(), splice: 1 }))
}

fn add(policy: &mut Policy, plural: &str, object: &Value) {
    let entry = entry(plural, object);
    let name = (Arc::clone(&entry.namespace), Arc::clone(&entry.name));
    if plural.ends_with("bindings") {
        policy.put(name.clone(), Parsed::Binding(Arc::new(Binding::parse(object, &name.0))));
    } else {
        policy.put(name, Parsed::Role(Arc::new(super::policy::Role::new(entry))));
    }
}

fn role(namespace: &str, name: &str, rules: Value) -> Value {
    json!({"metadata": {"namespace": namespace, "name": name}, "rules": rules})
}

fn binding(namespace: &str, name: &str, role_kind: &str, role: &str, subjects: Value) -> Value {
    json!({
        "metadata": {"namespace": namespace, "name": name},
        "roleRef": {"apiGroup": RBAC_GROUP, "kind": role_kind, "name": role},
        "subjects": subjects
    })
}

fn user(name: &str, groups: &[&str]) -> UserInfo {
    UserInfo {
        name: name.to_owned(),
        groups: groups.iter().map(|group| (*group).to_owned()).collect(),
        ..UserInfo::default()
    }
}

/// Parses `verb group/resource/subresource name @namespace` or `verb /path`.
fn action(text: &str) -> Action<'_> {
    let mut words = text.split(' ');
    let verb = words.next().expect("a verb");
    let target = words.next().expect("a resource or path");
    if target.starts_with('/') {
        return Action { namespace: "", target: ActionTarget::Path { verb, path: target } };
    }
    let mut parts = target.split('/');
    let api_group = parts.next().filter(|group| *group != "core").unwrap_or_default();
    let resource = parts.next().expect("a resource");
    let subresource = parts.next().unwrap_or_default();
    let rest: Vec<&str> = words.collect();
    let name = rest.iter().find(|word| !word.starts_with('@')).copied().unwrap_or_default();
    let namespace = rest.iter().find_map(|word| word.strip_prefix('@')).unwrap_or_default();
    Action {
        namespace,
        target: ActionTarget::Resource(ResourceRequest { verb, api_group, resource, subresource, name }),
    }
}

/// Decides in both ways, which must agree.
fn decide(policy: &Policy, requester: &UserInfo, action: &Action<'_>) -> Decision {
    let decision = policy.grants(requester, action.namespace).decide(requester, action);
    assert_eq!(policy.try_decide(requester, action, true).as_ref(), Some(&decision));
    let unexplained = match &decision {
        Decision::Allow { .. } => Decision::Allow { reason: String::new() },
        denied => denied.clone(),
    };
    assert_eq!(policy.try_decide(requester, action, false), Some(unexplained));
    decision
}

fn allowed(policy: &Policy, requester: &UserInfo, request: &str) -> bool {
    matches!(decide(policy, requester, &action(request)), Decision::Allow { .. })
}

fn policy_for_bob(rules: Value) -> Policy {
    let mut policy = Policy::default();
    add(&mut policy, "roles", &role("ns", "r", rules));
    add(&mut policy, "rolebindings", &binding("ns", "b", "Role", "r", json!([{"kind": "User", "name": "bob"}])));
    policy
}

#[test]
fn a_change_of_an_initial_object_reaches_no_other_tenant() {
    let reader = |verb: &str| role("", "reader", json!([{"apiGroups": [""], "resources": ["pods"], "verbs": [verb]}]));
    let grant = binding("", "readers", "ClusterRole", "reader", json!([{"kind": "User", "name": "u"}]));
    let (tables, entries) =
        (SharedTables::default(), [entry("clusterroles", &reader("get")), entry("clusterrolebindings", &grant)]);
    let table = || {
        tables.get_or_build(entries.to_vec(), |entry| match entry.resource.as_str().starts_with("clusterroles.") {
            true => Parsed::Role(Arc::new(super::policy::Role::new(Arc::clone(entry)))),
            false => Parsed::Binding(Arc::new(Binding::parse(&grant, ""))),
        })
    };
    let may_get = |policy: &Policy| {
        matches!(decide(policy, &user("u", &[]), &action("get core/pods a @n")), Decision::Allow { .. })
    };
    let [mut edited, mut revoked, untouched] = [(); 3].map(|()| Policy::new(table()));
    assert!(Arc::ptr_eq(&table(), &table()));
    add(&mut edited, "clusterroles", &reader("list"));
    revoked.remove(&("".into(), "readers".into()), false);
    assert_eq!([&edited, &revoked, &untouched].map(may_get), [false, false, true]);

    // The last user of a table changes it in place.
    let mut last = untouched;
    last.remove(&("".into(), "reader".into()), true);
    assert_eq!([&last, &Policy::new(table())].map(may_get), [false, true]);
}

#[test]
fn role_applies_only_in_its_namespace() {
    let policy = policy_for_bob(json!([
        {"verbs": ["get"], "apiGroups": [""], "resources": ["pods/log", "configmaps"]},
        {"verbs": ["update"], "apiGroups": ["apps"], "resources": ["*/scale"]},
        {"verbs": ["delete"], "apiGroups": [""], "resources": ["secrets"], "resourceNames": ["mine"]},
        {"verbs": ["*"], "apiGroups": ["example.com"], "resources": ["*"]}
    ]));
    let bob = user("bob", &[]);
    for (request, expect) in [
        ("get core/configmaps a @ns", true),
        ("get core/configmaps a @other", false),
        ("get core/configmaps a", false),
        ("list core/configmaps @ns", false),
        ("get core/pods a @ns", false),
        ("get core/pods/log a @ns", true),
        ("get core/pods/exec a @ns", false),
        ("get core/configmaps/status a @ns", false),
        ("update apps/deployments/scale a @ns", true),
        ("update apps/deployments a @ns", false),
        ("update core/replicationcontrollers/scale a @ns", false),
        ("delete core/secrets mine @ns", true),
        ("delete core/secrets yours @ns", false),
        ("deletecollection core/secrets @ns", false),
        ("delete core/secrets @ns", false),
        ("patch example.com/things/status a @ns", true),
        ("patch example.org/things a @ns", false),
        ("get /version", false),
    ] {
        assert_eq!(allowed(&policy, &bob, request), expect, "{request}");
    }
    assert!(!allowed(&policy, &user("eve", &["bob"]), "get core/configmaps a @ns"), "a group is not a user");
}

#[test]
fn non_resource_urls_require_a_cluster_role_binding() {
    let mut policy = Policy::default();
    let rules = json!([{"verbs": ["get"], "nonResourceURLs": ["/healthz", "/apis/*"]}]);
    add(&mut policy, "clusterroles", &role("", "paths", rules));
    let everyone = json!([{"kind": "Group", "name": "g"}]);
    add(&mut policy, "clusterrolebindings", &binding("", "b", "ClusterRole", "paths", everyone.clone()));
    let member = user("x", &["g"]);
    for (request, expect) in [
        ("get /healthz", true),
        ("get /healthz/etcd", false),
        ("get /apis/", true),
        ("get /apis/apps/v1", true),
        ("get /apis", false),
        ("post /healthz", false),
    ] {
        assert_eq!(allowed(&policy, &member, request), expect, "{request}");
    }
    let mut local = Policy::default();
    add(&mut local, "clusterroles", &role("", "paths", json!([{"verbs": ["get"], "nonResourceURLs": ["*"]}])));
    add(&mut local, "rolebindings", &binding("ns", "b", "ClusterRole", "paths", everyone));
    assert!(!allowed(&local, &member, "get /healthz"), "a RoleBinding must not grant non-resource URLs");
}

#[test]
fn binds_service_accounts_by_name_and_group() {
    let mut policy = Policy::default();
    let rules = json!([{"verbs": ["list"], "apiGroups": [""], "resources": ["pods"]}]);
    add(&mut policy, "clusterroles", &role("", "r", rules));
    let account = |namespace: Value| json!([{"kind": "ServiceAccount", "name": "s", "namespace": namespace}]);
    let here = binding("here", "named", "ClusterRole", "r", account("home".into()));
    add(&mut policy, "rolebindings", &here);
    add(&mut policy, "rolebindings", &binding("there", "local", "ClusterRole", "r", account(Value::Null)));
    add(&mut policy, "clusterrolebindings", &binding("", "nowhere", "ClusterRole", "r", account(Value::Null)));
    let all = json!([{"kind": "Group", "name": "system:serviceaccounts:home"}]);
    add(&mut policy, "rolebindings", &binding("shared", "group", "ClusterRole", "r", all));
    let account = |namespace| UserInfo::service_account(namespace, "s", "u");
    for (requester, request, expect) in [
        (account("home"), "list core/pods @here", true),
        (account("there"), "list core/pods @here", false),
        (account("there"), "list core/pods @there", true),
        (account("home"), "list core/pods @there", false),
        (account("home"), "list core/pods @shared", true),
        (account("there"), "list core/pods @shared", false),
        (account("home"), "list core/pods", false),
        (account(""), "list core/pods", false),
    ] {
        assert_eq!(allowed(&policy, &requester, request), expect, "{} {request}", requester.name);
    }
}

#[test]
fn reason_names_the_binding_or_missing_role() {
    let mut policy = Policy::default();
    let rules = json!([{"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}]);
    add(&mut policy, "clusterroles", &role("", "r", rules));
    let subjects = json!([
        {"kind": "Group", "name": "others"},
        {"kind": "ServiceAccount", "name": "s", "namespace": "home"},
        {"kind": "Group", "name": "system:serviceaccounts"}
    ]);
    add(&mut policy, "clusterrolebindings", &binding("", "crb", "ClusterRole", "r", subjects.clone()));
    add(&mut policy, "rolebindings", &binding("ns", "rb", "ClusterRole", "r", subjects));
    let account = UserInfo::service_account("home", "s", "u");
    let allow = |reason: &str| Decision::Allow { reason: reason.to_owned() };
    assert_eq!(
        decide(&policy, &account, &action("get core/pods a @ns")),
        allow("RBAC: allowed by ClusterRoleBinding \"crb\" of ClusterRole \"r\" to ServiceAccount \"s/home\"")
    );
    policy.remove(&("".into(), "crb".into()), false);
    assert_eq!(
        decide(&policy, &account, &action("get core/pods a @ns")),
        allow("RBAC: allowed by RoleBinding \"rb/ns\" of ClusterRole \"r\" to ServiceAccount \"s/home\"")
    );
    let bob = json!([{"kind": "User", "name": "bob"}]);
    add(&mut policy, "rolebindings", &binding("ns", "x", "Role", "gone", bob.clone()));
    let none = |reason: &str| Decision::NoOpinion { reason: reason.to_owned() };
    let bob_user = user("bob", &[]);
    assert_eq!(
        decide(&policy, &bob_user, &action("get core/pods a @ns")),
        none("RBAC: role.rbac.authorization.k8s.io \"gone\" not found")
    );
    add(&mut policy, "rolebindings", &binding("ns", "y", "ClusterRole", "lost", bob));
    assert_eq!(
        decide(&policy, &bob_user, &action("get core/pods a @ns")),
        none(
            "RBAC: [role.rbac.authorization.k8s.io \"gone\" not found, \
             clusterrole.rbac.authorization.k8s.io \"lost\" not found]"
        )
    );
    assert_eq!(decide(&policy, &bob_user, &action("get core/pods a @other")), none(""));
}

#[test]
fn updated_binding_drops_old_subjects() {
    let mut policy = policy_for_bob(json!([{"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}]));
    let (bob, eve) = (user("bob", &[]), user("eve", &[]));
    assert!(allowed(&policy, &bob, "get core/pods a @ns"));
    add(&mut policy, "rolebindings", &binding("ns", "b", "Role", "r", json!([{"kind": "User", "name": "eve"}])));
    assert!(!allowed(&policy, &bob, "get core/pods a @ns"));
    assert!(allowed(&policy, &eve, "get core/pods a @ns"));
    add(&mut policy, "roles", &role("ns", "r", json!([])));
    assert!(!allowed(&policy, &eve, "get core/pods a @ns"), "an updated role must be parsed again");
}

fn bootstrapped() -> (Policy, Vec<(String, Value)>) {
    let mut policy = Policy::default();
    let mut objects = Vec::new();
    for entry in bootstrap_policy("2026-07-01T00:00:00Z".parse().expect("a time")) {
        let object = parse(&entry.body.bytes).expect("JSON");
        let plural = entry.resource.as_str().trim_end_matches(&format!(".{RBAC_GROUP}")).to_owned();
        add(&mut policy, &plural, &object);
        objects.push((plural, object));
    }
    (policy, objects)
}

fn name_of(object: &Value) -> &str {
    object.at(&["metadata", "name"]).and_then(Value::as_str).expect("a name")
}

#[test]
fn bootstrap_policy_grants_default_permissions() {
    let (policy, objects) = bootstrapped();
    let count = |resource: &str| objects.iter().filter(|(plural, _)| plural == resource).count();
    let counts = ["clusterroles", "clusterrolebindings", "roles", "rolebindings"].map(count);
    assert_eq!(counts, [69, 50, 7, 7], "counts must match kube-apiserver 1.36");
    let (authenticated, unauthenticated) =
        (user("x", &["system:authenticated"]), user("x", &["system:unauthenticated"]));
    for (requester, request, expect) in [
        (&user("x", &["system:masters"]), "delete core/nodes n", true),
        (&authenticated, "get /api", true),
        (&authenticated, "get /openapi/v3", true),
        (&authenticated, "get /metrics", false),
        (&authenticated, "create authorization.k8s.io/selfsubjectaccessreviews", true),
        (&authenticated, "create authentication.k8s.io/selfsubjectreviews", true),
        (&authenticated, "create authorization.k8s.io/subjectaccessreviews", false),
        (&authenticated, "list core/pods @default", false),
        (&unauthenticated, "get /version", true),
        (&unauthenticated, "get /apis", false),
        (&UserInfo::service_account("a", "b", "c"), "get /openid/v1/jwks", true),
        (&user("system:kube-controller-manager", &[]), "list example.com/things", true),
        (
            &user("system:kube-controller-manager", &[]),
            "get core/configmaps extension-apiserver-authentication @kube-system",
            true,
        ),
    ] {
        assert_eq!(allowed(&policy, requester, request), expect, "{} {request}", requester.name);
    }
}

#[test]
fn bootstrap_policy_is_valid_and_deterministic() {
    let (_, objects) = bootstrapped();
    let roles: Vec<&Value> =
        objects.iter().filter(|(plural, _)| plural.ends_with("roles")).map(|(_, role)| role).collect();
    for role in &roles {
        for rule in PolicyRule::list_from_json(role.get("rules")) {
            let on_paths = !rule.non_resource_urls.is_empty();
            assert!(!rule.verbs.is_empty(), "{}", name_of(role));
            assert_eq!(on_paths, rule.resources.is_empty() && rule.api_groups.is_empty(), "{}: {rule}", name_of(role));
            let words = rule.verbs.iter().chain(&rule.resources).chain(&rule.api_groups).chain(&rule.resource_names);
            assert!(words.clone().all(|word| !word.contains([' ', ',', '='])), "{}: {rule}", name_of(role));
        }
    }
    for (plural, binding) in objects.iter().filter(|(plural, _)| plural.ends_with("bindings")) {
        let role_name = binding.at(&["roleRef", "name"]).and_then(Value::as_str).expect("a role");
        let namespace = binding.at(&["metadata", "namespace"]);
        let found =
            roles.iter().any(|role| name_of(role) == role_name && role.at(&["metadata", "namespace"]) == namespace);
        assert!(found, "{plural} {} refers to {role_name}, which is absent", name_of(binding));
    }
    let mut uids: Vec<&Value> = objects.iter().filter_map(|(_, object)| object.at(&["metadata", "uid"])).collect();
    uids.sort_by_key(|uid| uid.to_string());
    uids.dedup();
    assert_eq!(uids.len(), objects.len());
    let again = bootstrap_policy("2026-07-01T00:00:00Z".parse().expect("a time"));
    let bodies: Vec<&Encoded> = again.iter().map(|entry| &entry.body).collect();
    let first: Vec<Value> = objects.into_iter().map(|(_, object)| object).collect();
    assert!(bodies.iter().zip(&first).all(|(body, object)| parse(&body.bytes).expect("JSON") == *object));
}

#[test]
fn admin_covers_edit_covers_view() {
    let (_, objects) = bootstrapped();
    let rules = |name: &str| {
        let role = objects.iter().find(|(plural, role)| plural == "clusterroles" && name_of(role) == name);
        PolicyRule::list_from_json(role.expect("the role").1.get("rules"))
    };
    let (admin, edit, view) = (rules("admin"), rules("edit"), rules("view"));
    assert!(!view.is_empty());
    for (name, held, required) in [
        ("edit has view", &edit, &view),
        ("admin has edit", &admin, &edit),
        ("view has its aggregated rules", &view, &rules("system:aggregate-to-view")),
    ] {
        assert_eq!(allotment_machinery::rbac::uncovered(held, required), [], "{name}");
    }
    assert_ne!(allotment_machinery::rbac::uncovered(&view, &edit), []);
    assert_ne!(allotment_machinery::rbac::uncovered(&edit, &admin), []);
}

#[test]
fn aggregation_deduplicates_and_orders_rules() {
    let get = |resource: &str| json!({"verbs": ["get"], "apiGroups": [""], "resources": [resource]});
    let part = |name: &str, label: &str, rules: Value| json!({"metadata": {"name": name, "labels": {label: "true"}}, "rules": rules});
    let select = |label: &str| json!({"matchLabels": {label: "true"}});
    let aggregate = json!({
        "metadata": {"name": "all", "labels": {"x": "true"}},
        "aggregationRule": {"clusterRoleSelectors": [(select("x")), (select("y"))]},
        "rules": [(get("old"))]
    });
    let roles = [
        part("b", "x", json!([(get("b"))])),
        part("a", "x", json!([(get("a")), (get("b"))])),
        part("c", "y", json!([(get("a")), (get("c"))])),
        part("d", "z", json!([(get("d"))])),
        aggregate.clone(),
    ];
    assert_eq!(aggregated_rules(&aggregate, &roles), Some(vec![get("a"), get("b"), get("c")]));
    assert_eq!(aggregated_rules(&roles[0], &roles), None);
}

/// A reference model that evaluates RBAC without an index.
#[derive(Clone, Debug)]
struct Model {
    roles: Vec<Value>,
    bindings: Vec<Value>,
}

impl Model {
    fn policy(&self) -> Policy {
        let mut policy = Policy::default();
        for role in &self.roles {
            add(&mut policy, if namespace_of(role).is_empty() { "clusterroles" } else { "roles" }, role);
        }
        for binding in &self.bindings {
            let plural = if namespace_of(binding).is_empty() { "clusterrolebindings" } else { "rolebindings" };
            add(&mut policy, plural, binding);
        }
        policy
    }

    /// Scans every binding and rule.
    fn allows(&self, requester: &UserInfo, action: &Action<'_>) -> bool {
        self.bindings.iter().any(|binding| {
            let binding_namespace = namespace_of(binding);
            let in_scope = binding_namespace.is_empty() || binding_namespace == action.namespace;
            let applies = Subject::parse_all(binding, binding_namespace).iter().any(|subject| match subject {
                Subject::User(name) => *name == requester.name,
                Subject::Group(name) => requester.groups.contains(name),
                Subject::ServiceAccount { namespace, name } => {
                    requester.name == format!("system:serviceaccount:{namespace}:{name}")
                }
            });
            let role_name = binding.at(&["roleRef", "name"]);
            let role_namespace =
                if binding.at(&["roleRef", "kind"]) == Some(&"ClusterRole".into()) { "" } else { binding_namespace };
            let role = self
                .roles
                .iter()
                .find(|role| role.at(&["metadata", "name"]) == role_name && namespace_of(role) == role_namespace);
            let rules = PolicyRule::list_from_json(role.and_then(|role| role.get("rules")));
            in_scope && applies && rules.iter().any(|rule| action.is_allowed_by(rule))
        })
    }
}

fn namespace_of(object: &Value) -> &str {
    object.at(&["metadata", "namespace"]).and_then(Value::as_str).unwrap_or_default()
}

fn pick(words: &'static [&'static str]) -> impl Strategy<Value = &'static str> {
    prop::sample::select(words)
}

fn arb_rule() -> impl Strategy<Value = Value> {
    let list = |words| prop::collection::vec(pick(words), 1..3);
    let names = prop::collection::vec(pick(&["a", "b"]), 0..2);
    let resource_rules =
        (list(&["get", "list", "*"]), list(&["", "apps", "*"]), list(&["pods", "pods/log", "*", "*/log"]), names);
    let resource_rules = resource_rules.prop_map(|(verbs, groups, resources, names)| {
        let values = |words: Vec<&str>| words.into_iter().map(Value::from).collect::<Vec<_>>();
        json!({
            "verbs": (values(verbs)), "apiGroups": (values(groups)), "resources": (values(resources)),
            "resourceNames": (values(names))
        })
    });
    let paths = pick(&["/version", "/api*", "*"]).prop_map(|path| json!({"verbs": ["get"], "nonResourceURLs": [path]}));
    prop_oneof![4 => resource_rules, 1 => paths]
}

fn arb_role() -> impl Strategy<Value = Value> {
    let rules = prop::collection::vec(arb_rule(), 0..3);
    (pick(&["", "n1", "n2"]), pick(&["r1", "r2"]), rules)
        .prop_map(|(namespace, name, rules)| role(namespace, name, Value::Array(rules)))
}

fn arb_subject() -> impl Strategy<Value = Value> {
    prop_oneof![
        pick(&["u1", "u2"]).prop_map(|name| json!({"kind": "User", "name": name})),
        pick(&["g1", "g2"]).prop_map(|name| json!({"kind": "Group", "name": name})),
        (pick(&["s1"]), pick(&["", "n1", "n2"]))
            .prop_map(|(name, namespace)| json!({"kind": "ServiceAccount", "name": name, "namespace": namespace})),
    ]
}

fn arb_binding() -> impl Strategy<Value = Value> {
    let subjects = prop::collection::vec(arb_subject(), 0..3);
    let key = (pick(&["", "n1", "n2"]), pick(&["b1", "b2", "b3"]));
    (key, pick(&["Role", "ClusterRole"]), pick(&["r1", "r2", "r3"]), subjects).prop_map(
        |((namespace, name), kind, role, subjects)| {
            let kind = if namespace.is_empty() { "ClusterRole" } else { kind };
            binding(namespace, name, kind, role, Value::Array(subjects))
        },
    )
}

/// Keeps the last object with each name, as sequential writes would.
fn distinct(objects: Vec<Value>) -> Vec<Value> {
    let mut out: Vec<Value> = Vec::new();
    for object in objects {
        out.retain(|existing| (namespace_of(existing), name_of(existing)) != (namespace_of(&object), name_of(&object)));
        out.push(object);
    }
    out
}

proptest! {
    #[test]
    fn index_matches_linear_scan(
        roles in prop::collection::vec(arb_role(), 0..6),
        bindings in prop::collection::vec(arb_binding(), 0..8),
        requester in pick(&["u1", "u2", "system:serviceaccount:n1:s1", "system:serviceaccount:n2:s1"]),
        groups in prop::collection::vec(pick(&["g1", "g2", "u1"]), 0..3),
        request in pick(&[
            "get core/pods a @n1", "get core/pods/log a @n1", "list apps/pods @n2", "get core/pods a", "list core/pods/log",
            "get /version", "get /apis", "delete apps/pods b @n1",
        ]),
    ) {
        let model = Model { roles: distinct(roles.clone()), bindings: distinct(bindings.clone()) };
        let requester = user(requester, &groups);
        let request = action(request);
        // Overwriting objects one by one must give the same index as loading the final state.
        let written = Model { roles, bindings };
        for policy in [model.policy(), written.policy()] {
            let decided = matches!(decide(&policy, &requester, &request), Decision::Allow { .. });
            prop_assert_eq!(decided, model.allows(&requester, &request));
        }
        // Removing all bindings must revoke everything.
        let mut emptied = written.policy();
        for binding in &model.bindings {
            emptied.remove(&(namespace_of(binding).into(), name_of(binding).into()), false);
        }
        prop_assert_eq!(decide(&emptied, &requester, &request), Decision::NoOpinion { reason: String::new() });
    }
}

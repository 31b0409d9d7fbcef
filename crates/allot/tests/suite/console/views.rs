//! The views of placement, profiles, control planes and releases, compared with the JSON output of their commands.

use std::path::PathBuf;

use allotment_api::controlplanes::names;
use allotment_api::traits::SIMULATED_ROLLOUTS;
use allotment_fields::Fields as _;
use allotment_testkit::payload;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use kube::Api;
use kube::config::Kubeconfig;
use serde_json::{Value, json};

use super::{Console, Events};
use crate::garden::Verb::{Create, List, Merge, MergeStatus};
use crate::garden::{Garden, binding, builtin, manifest, shoot};
use crate::harness::{Server, TestEnv, allot, client_from, create, embedded_only};

const HOSTILE: &str = "<script>alert(\"&\")";

/// A user's console and command line.
struct Session<'a> {
    env: &'a TestEnv,
    kubeconfig: PathBuf,
    console: Console,
}

/// One rendering of a view.
pub(super) struct Page {
    html: String,
}

impl<'a> Session<'a> {
    async fn admin(env: &'a TestEnv) -> Self {
        Session { env, kubeconfig: env.kubeconfig(), console: Console::start(env, &env.kubeconfig(), &[]).await }
    }

    async fn tenant(env: &'a TestEnv, user: &str, namespace: &str) -> Self {
        let mut config = Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig");
        config.auth_infos[0].auth_info.as_mut().expect("a user").impersonate = Some(user.to_owned());
        config.contexts[0].context.as_mut().expect("a context").namespace = Some(namespace.to_owned());
        let kubeconfig = env.path().join(user);
        std::fs::write(&kubeconfig, serde_json::to_string(&config).expect("JSON")).expect("a file");
        Session { env, console: Console::start(env, &kubeconfig, &[]).await, kubeconfig }
    }

    /// Opens a view, and returns its first rendering that contains `text`.
    async fn page(&self, path: &str, text: &str) -> Page {
        Page::next(&mut self.console.watch(path).await, text).await
    }

    fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.text(&format!("{command} -o json"))).expect("JSON")
    }

    fn text(&self, command: &str) -> String {
        let mut allot = allot(self.env);
        let output = allot.env("KUBECONFIG", &self.kubeconfig).args(command.split(' ')).output();
        let output = output.expect("the command runs");
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

impl Page {
    pub(super) async fn next(events: &mut Events, text: &str) -> Self {
        let event: Value = serde_json::from_str(&events.wait_for(text).await["data: ".len()..]).expect("JSON");
        let html = event["html"].as_str().expect("HTML").to_owned();
        assert!(!html.contains("<script") && !html.contains(" style="), "{html}");
        Page { html }
    }

    /// Asserts that the page has the text, in escaped form. Code counts as text between backticks.
    #[track_caller]
    pub(super) fn has(&self, text: &str) -> &Self {
        let html = self.html.replace("<code>", "`").replace("</code>", "`");
        assert!(html.contains(&maud::html! { (text) }.into_string()), "expected {text:?} in {}", self.html);
        self
    }

    #[track_caller]
    pub(super) fn lacks(&self, text: &str) -> &Self {
        assert!(!self.html.contains(text), "unexpected {text:?} in {}", self.html);
        self
    }

    /// Asserts that the page has these fields of every entry in a list, which must not be empty.
    #[track_caller]
    fn has_fields(&self, list: &Value, fields: &[&str]) -> &Self {
        assert!(!list.list("").is_empty(), "no entries in {list}");
        for (entry, field) in list.list("").iter().flat_map(|entry| fields.iter().map(move |field| (entry, *field))) {
            self.has(entry[field].as_str().unwrap_or_else(|| panic!("no {field} in {entry}")));
        }
        self
    }

    /// Returns the element `tag` that contains `text`.
    #[track_caller]
    pub(super) fn part(&self, tag: &str, text: &str) -> Page {
        let (start, end) = (format!("<{tag}"), format!("</{tag}>"));
        let mut parts = self.html.split(&start).filter_map(|part| Some(part.split_once(&end)?.0));
        let part = parts.find(|part| part.contains(text));
        Page { html: part.unwrap_or_else(|| panic!("no {tag} with {text:?} in {}", self.html)).to_owned() }
    }
}

#[tokio::test]
async fn placement_and_profiles_agree_with_the_commands() {
    embedded_only!("the views do not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    Session::admin(&env).await.page("/placement", "No Seeds").await;
    garden.add_seed("shared", "eu", json!({})).await;
    garden.add_seed("private", "eu", json!({"owner": "acme"})).await;
    garden.add_project("shop", "ada").await;
    garden.add_project("lab", "bob").await;
    garden.add_group("acme", "ada", &["shop"]).await;
    garden.operator.can(Create, &binding("gardenprojectgroup-acme/acme-only", true, json!({"owner": "acme"}))).await;
    let copy = binding("garden-shop/acme-only", true, json!({}));
    garden.user("ada").await.wait_for(&copy, |copy| copy["status"]["copiedFrom"].is_object()).await;
    garden.admin.wait_for(&manifest("Seed", "private", json!({})), |seed| seed["spec"]["taints"].is_array()).await;
    // These consoles start now, so that their first lists have all of the objects above.
    let (admin, ada) = (Session::admin(&env).await, Session::tenant(&env, "ada", "garden-shop").await);

    shows_the_map(&admin, &ada).await;
    let bob = Session::tenant(&env, "bob", "garden-lab").await;
    for path in ["/placement", "/placement/seeds/private"] {
        bob.page(path, "another team").await.lacks("acme-only");
    }
    explains_a_shoot(&garden, &admin, &ada).await;
    does_not_guess_from_partial_data(&env, &garden).await;
    compares_profiles(&garden, &admin, &ada).await;
    pages_and_filters(&garden, &admin).await;
}

async fn shows_the_map(admin: &Session<'_>, ada: &Session<'_>) {
    let page = admin.page("/placement", "Reserved by acme-only").await;
    page.part("svg", "Groups").has("acme").has("shop").has("lab").has("private").has("shared");
    let map = admin.json("placement map");
    assert_eq!(map.list("reach").len(), 2, "{map}");
    for reach in map.list("reach") {
        let row = page.part("tr", &format!(">{}<", reach["projects"][0].as_str().expect("a project")));
        row.has_fields(&reach["excluded"], &["cause"]);
        row.part("td", "Can reach").has(reach["seeds"][0].as_str().expect("a Seed"));
    }
    admin.page("/placement/seeds/private", "SeedReserved").await.part("tr", ">shop<").has("In reach");
    let own = ada.page("/placement", "Reserved by acme-only").await;
    own.has("allot placement map -n garden-shop").lacks(">lab<").lacks("incomplete");
    own.has(&format!("--kubeconfig {} --context ", ada.kubeconfig.display())).has("covers Shoots in garden-shop.");
    admin.page("/search?q=private", "/placement/seeds/private").await;
}

async fn explains_a_shoot(garden: &Garden, admin: &Session<'_>, ada: &Session<'_>) {
    let (path, waiting) = ("/placement/shoots/garden-shop/web", shoot("garden-shop/web", "us"));
    let mut events = ada.console.watch(path).await;
    events.wait_for("does not exist").await;
    garden.admin.can(Create, &waiting).await;
    garden.admin.wait_for(&waiting, |shoot| shoot["status"]["conditions"][0]["status"] == "False").await;
    for session in [admin, ada] {
        let (page, report) =
            (session.page(path, "RegionMismatch").await, session.json("explain shoot web -n garden-shop"));
        page.has(report["placement"]["message"].as_str().expect("a message"));
        page.has_fields(&report["uses"], &["path", "value"]).lacks("Feasible");
        assert_eq!(report.list("placement.seeds").len(), 2, "{report}");
        for seed in report.list("placement.seeds") {
            let row = page.part("tr", &format!("/seeds/{}\"", seed["name"].as_str().expect("a name")));
            row.has_fields(&seed["failures"], &["reason", "cause", "remedy"]);
        }
    }
    admin.page("/placement", "1 Shoot needs attention").await;
    ada.page("/placement/shoots/garden-lab/web", "You do not have access").await;

    let far = garden.add_seed("far", "us", json!({"owner": "acme"})).await;
    events.wait_for("bound to Seed far").await;
    let status = json!({"conditions": [{"type": "Ready", "status": "True", "message": HOSTILE}]});
    garden.operator.can(MergeStatus(status), &far).await;
    admin.page("/placement/seeds/far", "alert(").await.has(HOSTILE);
}

/// `eve` can read the Shoots of a project, but not its SeedBindings.
async fn does_not_guess_from_partial_data(env: &TestEnv, garden: &Garden) {
    let rbac = |kind: &str| json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": kind, "metadata": {"namespace": "garden-shop", "name": "eve"}});
    let (mut role, mut grant) = (rbac("Role"), rbac("RoleBinding"));
    role["rules"] =
        json!([{"apiGroups": ["core.gardener.cloud"], "resources": ["shoots"], "verbs": ["get", "list", "watch"]}]);
    (grant["roleRef"], grant["subjects"]) =
        (json!({"kind": "Role", "name": "eve"}), json!([{"kind": "User", "name": "eve"}]));
    // Only a binding that eve cannot see keeps this Shoot off the Seed.
    let mut waiting = shoot("garden-shop/excluded", "eu");
    waiting["spec"]["seedSelector"] = json!({"matchLabels": {"name.seed.gardener.cloud/shared": "true"}});
    for object in [&role, &grant, &waiting] {
        garden.admin.can(Create, object).await;
    }
    garden.user("eve").await.can(List, &waiting).await;
    let eve = Session::tenant(env, "eve", "garden-shop").await;
    let page = eve.page("/placement/shoots/garden-shop/excluded", "BindingSelectsNoSeed").await;
    page.has("you cannot read the SeedBindings in namespace garden-shop").lacks("would be bound").lacks("Feasible");
    page.part("tr", "/seeds/shared").has("Unknown");
    page.part("tr", "/seeds/private").lacks("SeedReserved");
    let text = eve.text("explain shoot excluded");
    assert!(text.contains("unknown: cannot read the SeedBindings"), "{text}");
    assert!(!text.contains("SeedReserved") && !text.contains("would be bound"), "{text}");
    assert!(!eve.text("placement map").contains("RESERVED FOR OTHERS"));
    assert_eq!(eve.json("placement map")["lacksBindings"], true);
    eve.page("/placement", "The reach is unknown").await.has("This page may be incomplete").lacks("<svg");
    eve.page("/profiles/central", "not visible").await.lacks("not blocked<");
}

async fn compares_profiles(garden: &Garden, admin: &Session<'_>, ada: &Session<'_>) {
    let machine = |name: &str, cpu: &str| json!({"name": name, "cpu": cpu, "gpu": "0", "memory": "4Gi"});
    let in_days = |days: i64| (Timestamp::now() + SignedDuration::from_hours(24 * days)).strftime("%FT%TZ").to_string();
    let spec = json!({"parent": "central", "machineTypes": [machine("large", "8")],
        "regions": [{"name": "moon", "zones": [{"name": HOSTILE}]}]});
    garden.admin.can(Create, &manifest("PrivateCloudProfile", "garden-shop/own", spec)).await;
    garden.admin.can(Create, &manifest("PrivateCloudProfile", "garden-lab/secret", json!({"parent": "central"}))).await;
    let mut events = ada.console.watch("/profiles/garden-shop/own").await;
    Page::next(&mut events, "spec.machineTypes[large]")
        .await
        .has("<script>alert(")
        .lacks("The parent takes precedence");

    let versions = json!([{"version": "1.36.2"}, {"version": "1.35.1", "expirationDate": in_days(200)},
        {"version": "1.34.1", "expirationDate": in_days(10)}]);
    let spec =
        json!({"machineTypes": [machine("small", "2"), machine("large", "4")], "kubernetes": {"versions": versions}});
    garden.admin.can(Merge(json!({"spec": spec})), &manifest("CloudProfile", "central", json!({}))).await;
    let (page, diff) =
        (Page::next(&mut events, "The parent takes precedence").await, ada.json("catalog diff own -n garden-shop"));
    page.has_fields(&diff["profiles"][0]["differences"], &["path"]);
    page.has_fields(&diff["profiles"][0]["conflicts"], &["path", "reason", "parentValue", "childValue"]);

    let page = admin.page("/profiles", "kubernetes 1.35.1").await;
    page.has_fields(&admin.json("catalog expiring --within 365d")["versions"], &["version"]);
    admin.page("/profiles?within=30d", "kubernetes 1.34.1").await.lacks("1.35.1");
    let report = admin.json("explain cloudprofile central");
    let blockers: Vec<&str> = report.list("deletionWaitsFor").iter().filter_map(Value::as_str).collect();
    admin.page("/profiles/central", &format!("would wait for {}", blockers.join(" and "))).await.has("secret");
    for path in ["/profiles", "/profiles/central"] {
        ada.page(path, "/profiles/garden-shop/own").await.lacks("secret");
    }
    ada.page("/profiles/garden-lab/secret", "You do not have access").await;

    let spec = json!({"parent": {"name": "central"}, "machineTypes": [machine("huge", "64")]});
    garden.admin.can(Create, &manifest("NamespacedCloudProfile", "garden-shop/own", spec)).await;
    let path = "/profiles/namespaced/garden-shop/own";
    ada.page("/profiles", path).await;
    ada.page(path, "spec.machineTypes[huge]").await.has("NamespacedCloudProfile in namespace garden-shop");
}

async fn pages_and_filters(garden: &Garden, admin: &Session<'_>) {
    let shoots: Vec<Value> = (10..61).map(|index| shoot(&format!("garden-lab/many-{index}"), "eu")).collect();
    futures::future::join_all(shoots.iter().map(|shoot| garden.admin.can(Create, shoot))).await;
    let page = admin.page("/placement?view=shoots&q=many&page=2", "51–51 of 51").await;
    assert_eq!(page.html.matches("/placement/shoots/").count(), 1, "{}", page.html);
    admin.page("/placement?view=shoots&q=%3Cscript%3E", "No matches").await.has("<script>");
    admin.page("/placement?namespace=%3Cscript%3E", "is not the name of a namespace").await.has("<script>");
}

#[tokio::test]
async fn control_planes_and_releases_agree_with_the_commands() {
    embedded_only!("the views do not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--controlplane-runtime", "logical", "--leaf-lifetime", "20d"]).await;
    let (garden, admin) = (Garden::new(&env).await, Session::admin(&env).await);
    garden.admin.can(Create, &builtin("Namespace", "team")).await;
    let mut role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
        "metadata": {"namespace": "team", "name": "ada"}});
    let mut grant = role.clone();
    role["rules"] = json!([{"apiGroups": [names::GROUP, "cluster.openmcp.cloud"], "resources": ["*"], "verbs": ["*"]}]);
    (grant["kind"], grant["roleRef"]) = (json!("RoleBinding"), json!({"kind": "Role", "name": "ada"}));
    grant["subjects"] = json!([{"kind": "User", "name": "ada"}]);
    garden.admin.can(Create, &role).await;
    garden.admin.can(Create, &grant).await;
    garden.user("ada").await.can(List, &nested("NestedControlPlane", json!({}))).await;
    let ada = Session::tenant(&env, "ada", "team").await;

    describes_a_control_plane(&garden, &admin, &ada).await;
    follows_a_rollout(&env, &garden, &admin, &ada).await;
}

fn nested(kind: &str, spec: Value) -> Value {
    let version = format!("{}/v1alpha4", names::GROUP);
    json!({"apiVersion": version, "kind": kind, "metadata": {"namespace": "team", "name": "demo"}, "spec": spec})
}

async fn describes_a_control_plane(garden: &Garden, admin: &Session<'_>, ada: &Session<'_>) {
    let mut list = ada.console.watch("/control-planes").await;
    list.wait_for("No control planes").await;
    let kinds =
        [("etcd", "NestedEtcd"), ("apiserver", "NestedAPIServer"), ("controllerManager", "NestedControllerManager")];
    let mut plane = nested("NestedControlPlane", json!({}));
    for (field, kind) in kinds {
        plane["spec"][field] = json!({"apiVersion": plane["apiVersion"], "kind": kind, "name": "demo"});
    }
    garden.admin.can(Create, &plane).await;
    let waiting = garden.admin.wait_for(&plane, |plane| plane["status"]["phase"] == "Pending").await;
    let ready = waiting.list("status.conditions").iter().find(|condition| condition["type"] == "Ready");
    Page::next(&mut list, ">Pending<").await.has(ready.and_then(|ready| ready["message"].as_str()).expect("a message"));
    let components = kinds.map(|(_, kind)| nested(kind, json!({})));
    for component in &components {
        garden.admin.can(Create, component).await;
    }
    garden.admin.wait_for_reason(&plane, "Ready", "Ready").await;

    let path = "/control-planes/team/demo";
    let (page, report) = (admin.page(path, "demo-kubeconfig").await, admin.json("explain controlplane demo -n team"));
    page.has(report["endpoint"].as_str().expect("an endpoint")).has_fields(&report["components"], &["kind"]);
    page.has_fields(&report["status"]["conditions"], &["type"]).lacks("-----BEGIN");
    let secrets = admin.json("certs demo -n team");
    page.has_fields(&secrets, &["name"]);
    for secret in secrets.list("").iter().filter(|secret| !secret.list("certificates").is_empty()) {
        let row = page.part("tr", &format!(">{}<", secret["name"].as_str().expect("a name")));
        row.has_fields(&secret["certificates"], &["subject", "notAfter"]);
    }

    // The leaf certificates last 20 days, and the CAs for years.
    let overview = admin.page("/", "Certificate demo-").await;
    overview.part("tr", "/control-planes/team/demo").has(" expires (and ").lacks("demo-ca");
    ada.page("/overview", "The certificates of 1 control plane were not checked").await.lacks("Certificate demo-");

    let mut events = ada.console.watch(path).await;
    Page::next(&mut events, "The certificates cannot be read").await.has("NestedAPIServer").lacks("kubernetes-admin");
    let annotate = Merge(json!({"metadata": {"annotations": {names::MANAGED_BY: HOSTILE}}}));
    garden.admin.can(annotate, &components[2]).await;
    Page::next(&mut events, "Managed by").await.has(HOSTILE);
    ada.page("/control-planes/default/demo", "You do not have access").await;
}

async fn follows_a_rollout(env: &TestEnv, garden: &Garden, admin: &Session<'_>, ada: &Session<'_>) {
    let release = |version: &str| {
        let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "product",
            "annotations": {"include.release.openshift.io/self-managed-high-availability": "true"}}});
        let (directory, text) = (env.path().join(version), object.to_string());
        payload::write(&directory, version, &[("release-manifests/0000_10_product_00.json", &*text)])
            .expect("a payload");
        directory
    };
    admin.page("/releases", "No fleets").await;
    let config = json!({"apiVersion": "local.cluster.openmcp.cloud/v1alpha1", "kind": "ProviderConfig",
        "metadata": {"name": "hosted"},
        "spec": {"providerRef": "local", "simulateRollouts": true, "release": {"payload": release("1.0.0")}}});
    // `profiles` is only a preference. The trait keeps a spare off the default profile until this one is published.
    let purpose = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose",
        "metadata": {"name": "hosted"},
        "spec": {"dedicated": true, "warm": 2, "profiles": ["hosted"], "traits": [{"trait": SIMULATED_ROLLOUTS}]}});
    garden.admin.can(Create, &config).await;
    garden.admin.can(Create, &purpose).await;
    let mut events = admin.console.watch("/releases/local/hosted").await;
    events.wait_for("2 of 2 up to date with 1.0.0").await;

    let update = |release: Value| Merge(json!({"spec": {"release": release}}));
    garden.admin.can(update(json!({"payload": release("2.0.0"), "maxUnavailable": 0})), &config).await;
    let page = Page::next(&mut events, "0 of 2 up to date with 2.0.0").await;
    let fleets = admin.json("release status --all");
    page.has_fields(&fleets, &["state", "desiredVersion"]).has("spare");
    page.has_fields(&fleets[0]["clusters"], &["name", "version", "reason", "message"]);
    admin.page("/releases", "Progressing").await.has("/releases/local/hosted");
    ada.page("/releases", "No fleets").await.has("only the Clusters that you can read").lacks("hosted");

    garden.admin.can(update(json!({"payload": env.path().join("missing")})), &config).await;
    Page::next(&mut events, "The rollout has stopped").await.has("PayloadNotUsable");
    admin.page("/releases/local/%3Cscript%3E", "Not found").await.has("fleet local/<script>");
}

#[tokio::test]
async fn hosts_and_quotas_appear_where_the_user_can_read_them() {
    use allotment_api::traits::{COMPUTE, VIRTUAL};

    embedded_only!("the console behaves the same in both modes");
    let fixture = crate::hosts::Fixture::new().await;
    fixture.check("create cluster dev --pods", 2, "allot create host");
    let admin = Session::admin(&fixture.env).await;
    admin.page("/requests/default/dev", "this platform has none").await;
    fixture.create_host(&[COMPUTE, VIRTUAL]).await;
    fixture.report(1, &["NetworkIsolated"]).await;
    fixture.check("create cluster dev --pods", 0, "Created");
    let cluster = fixture.report_usage("dev").await;
    admin
        .page("/", "1/9")
        .await
        .has("Administrators only")
        .has("Network isolated: failed")
        .has("repair NetworkIsolated");
    let path = format!("/clusters/default/{cluster}");
    // The Pods are read directly, but the usage comes from the console's cache.
    admin.page(&path, "3/50").await;
    admin.page(&path, "No Pods yet").await.has("3/50").has("30m/8");
    limits_the_list_of_pods(&admin).await;
    Session::tenant(&fixture.env, "alice", "default").await.page("/overview", "Capacity").await.lacks("Hosts");
}

async fn limits_the_list_of_pods(admin: &Session<'_>) {
    let client = client_from(&admin.text("get kubeconfig dev --static")).await;
    create(&Api::<ServiceAccount>::namespaced(client.clone(), "default"), json!({"metadata": {"name": "app"}})).await;
    let pods = Api::<Pod>::namespaced(client, "default");
    let add = async |name: String, bytes: usize| {
        let metadata = json!({"name": name, "annotations": {"padding": "x".repeat(bytes)}});
        let spec = json!({"serviceAccountName": "app", "containers": [{"name": "app", "image": "app"}]});
        create(&pods, json!({"metadata": metadata, "spec": spec})).await;
    };
    futures::future::join_all((0..=50).map(|index| add(format!("small-{index:02}"), 0))).await;
    admin.page("/requests/default/dev", "There are more Pods").await.has("small-49").lacks("small-50");
    for index in 0..9 {
        add(format!("large-{index}"), 250_000).await;
    }
    admin.page("/requests/default/dev", "The Pods are not listed here").await.has("kubectl get pods -A");
}

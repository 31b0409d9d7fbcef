//! The platform of one row: two projects, and a profile for each way to get a cluster.

use std::path::PathBuf;

use allotment_api::names::API_VERSION;
use allotment_api::nodes::names::LOCAL_NODES_ROLE;
use allotment_api::traits::LOCAL_NODES;
use allotment_testkit::simulated_node::SimulatedNode;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::Rule;
use super::volumes::VolumeHosts;
use crate::agent::fixture::Garden as Example;
use crate::create_cluster::check_command;
use crate::garden::Verb::{Create, Merge};
use crate::garden::{Garden, binding, builtin, manifest, member};
use crate::harness::{Server, TestEnv, allot, client_from};

/// The projects. Each has an administrator with the same name.
pub(super) const LEDGER: &str = "ledger";
pub(super) const BLOG: &str = "blog";
/// An invited administrator of `ledger`.
pub(super) const MEMBER: &str = "invited:ledger:member";
/// The label that selects the Seed `vault`, or places a profile on it.
pub(super) const ON_VAULT: &str = "name.seed.gardener.cloud/vault";

pub(super) struct RuleFixture {
    pub(super) garden: Garden,
    /// Present in a row of the ways with volumes.
    pub(super) volumes: Option<VolumeHosts>,
    server: Mutex<Option<Server>>,
    env: TestEnv,
}

/// Returns a manifest of the requests API. The key is `name` or `namespace/name`.
pub(super) fn object(kind: &str, key: &str, spec: Value) -> Value {
    let mut object = manifest(kind, key, spec);
    object["apiVersion"] = json!(API_VERSION);
    object
}

fn provider_config(provider: &str, name: &str, spec: Value) -> Value {
    let mut config = manifest("ProviderConfig", name, spec);
    config["apiVersion"] = json!(format!("{provider}.{API_VERSION}"));
    config["spec"]["providerRef"] = json!(provider);
    config
}

impl RuleFixture {
    pub(super) async fn start(rule: Rule) -> Self {
        let platform = RuleFixture::start_without_rule().await;
        platform.check("create cluster source", "Created");
        platform.check("create snapshot golden --cluster source", "Created");
        platform.establish(rule).await;
        platform
    }

    pub(super) async fn with_volumes(rule: Rule) -> Self {
        let mut platform = RuleFixture::start_without_rule().await;
        platform.volumes = Some(VolumeHosts::start(&platform).await);
        platform.establish(rule).await;
        platform
    }

    async fn start_without_rule() -> Self {
        let env = TestEnv::new();
        let server = Mutex::new(Some(Server::start(&env).await));
        Example::create(&env).await.add_provider().await;
        let platform = RuleFixture { garden: Garden::new(&env).await, volumes: None, server, env };
        for team in [LEDGER, BLOG] {
            let members = json!({"spec": {"members": [member(team, "admin")]}});
            platform.garden.admin.can(Merge(members), &manifest("Project", team, json!({}))).await;
            platform.bind(team, "allotment:snapshots-use").await;
        }
        platform.log_in_member(LEDGER);
        platform
    }

    /// Sets up the rules that are not settings of a Purpose.
    async fn establish(&self, rule: Rule) {
        let admin = &self.garden.admin;
        let location = Merge(json!({"metadata": {"labels": {ON_VAULT: "true"}}}));
        admin.can(location, &object("ClusterProvider", "local", json!({}))).await;
        match rule {
            Rule::Reservation => {
                admin.wait_for(&builtin("Namespace", "gardenprojectgroup-finance"), Value::is_object).await;
                let labels = json!({"department": "finance"});
                admin.can(Create, &binding("gardenprojectgroup-finance/own", true, labels)).await;
                admin.wait_for(&manifest("Seed", "vault", json!({})), |it| it["spec"]["taints"].is_array()).await;
            }
            Rule::Lock => {
                for (team, department) in [(BLOG, "marketing"), (LEDGER, "finance")] {
                    let mut lock = binding(&format!("garden-{team}/{team}"), false, json!({"department": department}));
                    lock["metadata"]["annotations"] = json!({"allotment.dev/locked": "true"});
                    admin.can(Create, &lock).await;
                }
            }
            Rule::LocalNodes => {
                self.bind(LEDGER, LOCAL_NODES_ROLE).await;
                // The trait alone decides who gets a profile, so no node starts.
                let spec = json!({"runtime": "logical", "traits": [LOCAL_NODES]});
                admin.can(Create, &provider_config("nested", "marked", spec)).await;
                let traits = Merge(json!({"spec": {"traits": [LOCAL_NODES]}}));
                admin.can(traits, &provider_config("gardener", "ledger", json!({}))).await;
            }
            Rule::TeamQuota => drop(self.check("quota team blog --clusters 0", "clusters=0")),
            Rule::Lifetime | Rule::Ceiling | Rule::RequestLimit | Rule::ClusterLimit => {}
            Rule::PermittedGroup | Rule::OwnedGroup => {}
        }
    }

    /// Adds the host `lab`, which is a Shoot on `vault`.
    pub(super) async fn add_host(&self) -> SimulatedNode {
        let flags = "-n garden-ledger --trait infrastructure/vendor/sandbox --static --write-kubeconfig -";
        let kubeconfig = self.check(&format!("create cluster machines {flags}"), "Created");
        let node = SimulatedNode::start(client_from(&kubeconfig).await).await;
        let (admin, request) = (&self.garden.admin, object("ClusterRequest", "garden-ledger/machines", json!({})));
        let cluster = admin.wait_for(&request, Value::is_object).await["status"]["clusterRef"].take();
        admin.can(Create, &object("ClusterProvider", "virtual", json!({"package": "builtin:virtual"}))).await;
        let host =
            admin.can(Create, &provider_config("virtual", "lab", json!({"host": {"clusterRef": cluster}}))).await;
        admin.wait_for_reason(&host, "NetworkIsolated", "Passed").await;
        node
    }

    /// Replaces the platform with its backup.
    pub(super) async fn restore(&self) {
        let mut server = self.server.lock().await;
        server.take().expect("a server").interrupt().await;
        self.check("backup saved --data-dir data", "Wrote");
        std::fs::remove_dir_all(self.env.data()).expect("the directory exists");
        self.check("restore saved --data-dir data --take-over --keep-access", "Restored");
        *server = Some(Server::start(&self.env).await);
    }

    async fn bind(&self, user: &str, role: &str) {
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "metadata": {"name": format!("{user}:{role}")}, "subjects": [{"kind": "User", "name": user}],
            "roleRef": {"kind": "ClusterRole", "name": role}});
        self.garden.admin.can(Create, &binding).await;
    }

    /// Runs a command with the login of [`MEMBER`].
    pub(super) fn check_as_member(&self, line: &str, expect: &str) -> String {
        self.check_as(LEDGER, line, 0, expect)
    }

    /// Invites an administrator of a team, and logs them in.
    pub(super) fn log_in_member(&self, team: &str) {
        let login = self.check(&format!("invite member --team {team}"), "Invited");
        self.check_as(team, login.trim().trim_start_matches("allot "), 0, "Logged in");
    }

    /// Runs a command with the login of a team's invited member.
    pub(super) fn check_as(&self, team: &str, line: &str, code: i32, expect: &str) -> String {
        check_command(allot(&self.env).env("HOME", self.path(&format!("{team}-member"))), line, code, expect)
    }

    /// Returns a file in the directory in which [`Self::check`] runs its commands.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.env.path().join(name)
    }

    /// Runs a command as the platform's administrator.
    pub(super) fn check(&self, line: &str, expect: &str) -> String {
        let mut command = allot(&self.env);
        check_command(command.current_dir(self.env.path()).env("KUBECONFIG", self.env.kubeconfig()), line, 0, expect)
    }
}

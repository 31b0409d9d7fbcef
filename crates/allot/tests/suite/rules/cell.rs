//! Makes the attempts of one cell.

use std::time::Instant;

use allotment_api::traits::LOCAL_NODES;
use allotment_core::write::merge_apply;
use allotment_fields::Fields as _;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::platform::{LEDGER, MEMBER, ON_VAULT, RuleFixture, object};
use super::volumes::{HOSTS, IMPORTED, SEEDED, VolumeHosts};
use super::{Rule, Way};
use crate::agent::fixture::secret_text;
use crate::garden::Verb::{Create, Get, List, Merge};
use crate::garden::{User, manifest};
use crate::harness::{client_from, code, eventually, retry_forbidden};

/// The parameters of a request and its access.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub(super) team: &'static str,
    pub(super) name: &'static str,
    pub(super) lifetime: Option<&'static str>,
    /// The resource to list in the cluster.
    pub(super) resource: &'static str,
    /// A text of the error or status that must end the attempt.
    pub(super) refusal: Option<&'static str>,
}

impl Attempt {
    pub(super) const ALLOWED: Attempt =
        Attempt { team: LEDGER, name: "allowed", lifetime: None, resource: "configmaps", refusal: None };

    fn is_refused_by(&self, text: &impl ToString) -> bool {
        self.refusal.is_some_and(|refusal| text.to_string().contains(refusal))
    }
}

pub(super) struct Cell<'a> {
    pub(super) platform: &'a RuleFixture,
    pub(super) rule: Rule,
    pub(super) way: Way,
}

impl Cell<'_> {
    pub(super) async fn check(&self) {
        let (way, violation) = (self.way, self.rule.violation(self.way));
        if way == Way::OwnShoot {
            self.create_shoot(Attempt::ALLOWED).await.expect("a Shoot");
            return assert_eq!(self.create_shoot(violation).await, None);
        }
        let _node = if way == Way::Host { Some(self.platform.add_host().await) } else { None };
        if way == Way::Import {
            VolumeHosts::import(self.platform, self.rule);
        }
        self.admin().can(Create, &self.purpose()).await;
        let spares = self.wait_for_spare().await;

        let started = Instant::now();
        let request = self.request(Attempt::ALLOWED).await.expect("a grant");
        let cluster = &request["status"]["clusterRef"]["name"];
        assert!(spares.is_none_or(|names| names.contains(cluster)), "{way:?} did not take the spare");
        let config_maps = self.access(Attempt::ALLOWED, &request).await.expect("access");
        if let Some(volumes) = &self.platform.volumes {
            volumes.check_data(self.platform, &request).await;
            if way == Way::Move {
                VolumeHosts::move_cluster(self.platform, self.rule, &request).await;
                volumes.check_data(self.platform, &request).await;
                eventually(async || config_maps.list(&ListParams::default()).await).await;
            }
        }

        if self.rule != Rule::ClusterLimit {
            self.wait_for_spare().await;
        }
        self.check_refusal(violation, &request).await;
        if way == Way::Restore {
            self.platform.restore().await;
            eventually(async || config_maps.list(&ListParams::default()).await).await;
            // The scheduler decides the restored attempt before the later one.
            self.check_refusal(Attempt { name: "later", ..violation }, &request).await;
            self.check_refusal(violation, &request).await;
        }
        if self.rule == Rule::Lifetime {
            self.check_expiry(&request, started, &config_maps).await;
        }
    }

    fn admin(&self) -> &User {
        &self.platform.garden.admin
    }

    fn name(&self) -> String {
        format!("{:?}", self.way).to_lowercase()
    }

    fn key(&self, attempt: Attempt) -> String {
        format!("garden-{}/{}-{}", attempt.team, self.name(), attempt.name)
    }

    fn has_spare(&self) -> bool {
        matches!(self.way, Way::Spare | Way::SpareShoot)
    }

    /// Returns a Purpose that has the rule, and offers only this way.
    fn purpose(&self) -> Value {
        let profiles: &[&str] = match (self.way, self.rule) {
            (Way::Host, _) => &["lab"],
            (Way::VolumeCopy | Way::Import | Way::Move, _) => &HOSTS,
            (Way::Shoot | Way::SpareShoot | Way::SharedShoot, _) => &["ledger"],
            (_, Rule::LocalNodes) => &["marked"],
            _ => &["local"],
        };
        let traits = Vec::from_iter((self.rule == Rule::LocalNodes).then(|| json!({"trait": LOCAL_NODES})));
        let ceiling = json!([{"apiGroups": [""], "resources": ["*"], "verbs": ["*"], "scope": "PrefixedNamespaces"}]);
        let spec = json!({"profiles": profiles, "traits": traits, "warm": self.has_spare().then_some(1),
            "dedicated": !matches!(self.way, Way::Sharing | Way::SharedShoot), "permissionCeiling": ceiling});
        let mut purpose = object("Purpose", &self.name(), spec);
        merge_apply(&mut purpose, &self.rule.purpose());
        purpose
    }

    /// Waits until the Purpose has a ready spare, if it should, and returns the names of the Clusters at that time.
    async fn wait_for_spare(&self) -> Option<Vec<Value>> {
        if !self.has_spare() {
            return None;
        }
        self.admin().wait_for(&self.purpose(), |it| it["status"]["spares"] == 1).await;
        let clusters = self.admin().can(List, &object("Cluster", "allot-clusters/", json!({}))).await;
        Some(clusters.list("").iter().map(|it| it["metadata"]["name"].clone()).collect())
    }

    async fn check_refusal(&self, violation: Attempt, granted: &Value) {
        let request = if self.way == Way::ClusterRef && violation.team != LEDGER {
            // A team cannot lift a rule for another by admitting it to its cluster.
            let spec = json!({"from": [{"namespace": format!("garden-{}", violation.team)}],
                "permissions": permissions("default", violation)});
            self.admin().can(Create, &object("AccessPolicy", &self.key(Attempt::ALLOWED), spec)).await;
            granted.clone()
        } else {
            let Some(request) = self.request(violation).await else { return };
            assert_eq!(self.rule, Rule::Ceiling, "{:?} granted {violation:?}", self.way);
            request
        };
        assert!(self.access(violation, &request).await.is_none(), "{:?} granted {violation:?}", self.way);
    }

    /// Moves the deadline close, and waits until the access and the Cluster have ended.
    async fn check_expiry(&self, request: &Value, started: Instant, config_maps: &Api<ConfigMap>) {
        assert_eq!(request["spec"]["lifetime"], "1h");
        let user = self.platform.garden.user(LEDGER).await;
        let soon = || Merge(json!({"spec": {"lifetime": format!("{}s", started.elapsed().as_secs() + 3)}}));
        eventually(async || user.send(&soon(), request).await).await;
        eventually(async || match code(config_maps.list(&ListParams::default()).await) {
            401 | 403 | 404 => Ok(()),
            code => Err(format!("{:?} still responds with {code}", self.way)),
        })
        .await;
        let mut cluster = object("Cluster", "", json!({}));
        cluster["metadata"] = request["status"]["clusterRef"].clone();
        // The data of a restored cluster stays for some days.
        let is_kept = |it: &Value| it["metadata"]["annotations"]["cluster.openmcp.cloud/keep-until"].is_string();
        self.admin().wait_for(&cluster, |it| it.is_null() || (self.way == Way::Restore && is_kept(it))).await;
    }

    async fn request(&self, attempt: Attempt) -> Option<Value> {
        let snapshot = match self.way {
            Way::Copy => json!({"namespace": "default", "name": "golden"}),
            Way::VolumeCopy | Way::Move => json!({"namespace": "default", "name": SEEDED}),
            Way::Import => json!({"namespace": "garden-ledger", "name": IMPORTED}),
            _ => Value::Null,
        };
        let spec = json!({"purposes": [self.name()], "lifetime": attempt.lifetime, "snapshotRef": snapshot,
            "apiGroups": self.rule.api_group(attempt).map(|group| [group])});
        self.submit(attempt, &object("ClusterRequest", &self.key(attempt), spec), is_granted).await
    }

    /// Requests access to the cluster of a granted request. Returns its ConfigMaps, unless the access is refused.
    async fn access(&self, attempt: Attempt, request: &Value) -> Option<Api<ConfigMap>> {
        let mut grant = request.clone();
        grant["kind"] = json!("ClusterRequestGrant");
        let grant = self.admin().can(Get, &grant).await;
        let namespace = format!("{}default", grant["spec"]["prefix"].as_str().unwrap_or_default());
        let mut spec = json!({"permissions": permissions(&namespace, attempt)});
        if self.rule.api_group(attempt).is_some() {
            // The ceiling has this only for the owner of a group.
            let rule = json!({"apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"], "verbs": ["create"]});
            spec["permissions"] = json!([spec["permissions"][0], {"rules": [rule]}]);
        }
        if self.way == Way::ClusterRef {
            spec["clusterRef"] = request["status"]["clusterRef"].clone();
        } else {
            spec["requestRef"] = json!({"name": request["metadata"]["name"]});
        }
        if self.way == Way::Personal {
            spec["subject"] = json!({"kind": "User", "name": MEMBER});
        }
        let access = self.submit(attempt, &object("AccessRequest", &self.key(attempt), spec), is_granted).await?;
        let kubeconfig = if self.way == Way::Personal {
            self.platform.check_as_member(&format!("get kubeconfig {}-{}", self.name(), attempt.name), "")
        } else {
            let secrets = Api::<Secret>::namespaced(self.admin().0.clone(), &format!("garden-{}", attempt.team));
            let name = access["status"]["access"]["secretRef"]["name"].as_str().expect("a Secret");
            secret_text(&secrets.get(name).await.expect("the Secret exists"), "kubeconfig")
        };
        let (config_maps, all) = (Api::namespaced(client_from(&kubeconfig).await, &namespace), ListParams::default());
        if attempt.refusal.is_none() {
            retry_forbidden(|| config_maps.list(&all)).await;
        }
        Some(config_maps)
    }

    async fn create_shoot(&self, attempt: Attempt) -> Option<Value> {
        let has_nodes = self.rule == Rule::LocalNodes;
        let labels =
            if has_nodes { json!({"seed.allotment.dev/machines": "local"}) } else { json!({ON_VAULT: "true"}) };
        let spec = json!({"cloudProfile": {"name": "sandbox"}, "region": "lab", "provider": {"type": "sandbox"},
            "kubernetes": {"version": "1.36.3"}, "seedSelector": {"matchLabels": labels}});
        // No Seed has machines, so admission is the only step for local nodes.
        let is_placed = |it: &Value| has_nodes || it["spec"]["seedName"] == "vault";
        self.submit(attempt, &manifest("Shoot", &self.key(attempt), spec), is_placed).await
    }

    /// Creates the object as the team's user, unless it exists. Returns it once it has succeeded, or `None` once admission
    /// or its status has the expected refusal.
    async fn submit(&self, attempt: Attempt, object: &Value, has_succeeded: impl Fn(&Value) -> bool) -> Option<Value> {
        let user = self.platform.garden.user(attempt.team).await;
        let is_stored = eventually(async || match user.send(&Create, object).await {
            Err(kube::Error::Api(status)) if attempt.is_refused_by(&status.message) => Ok(false),
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(true),
            result => result.map(|_| true),
        });
        if !is_stored.await {
            return None;
        }
        let is_decided = |it: &Value| has_succeeded(it) || attempt.is_refused_by(&it["status"]);
        Some(user.wait_for(object, is_decided).await).filter(has_succeeded)
    }
}

fn is_granted(object: &Value) -> bool {
    object["status"]["status"] == "Granted"
}

fn permissions(namespace: &str, attempt: Attempt) -> Value {
    json!([{"namespace": namespace, "rules": [{"apiGroups": [""], "resources": [attempt.resource], "verbs": ["list"]}]}])
}

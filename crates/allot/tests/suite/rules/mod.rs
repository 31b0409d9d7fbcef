//! Every rule against every way to get or keep a cluster.
//!
//! Each cell makes one attempt that obeys the rule and must end with a working kubeconfig, and one that breaks it and must
//! be refused. Both are made by users who are not administrators. A new rule or way joins every row or column, unless
//! [`exemption`] says why it does not apply.

mod cell;
mod platform;
mod volumes;

use allotment_api::nodes::names::LOCAL_NODES_VERB;
use futures::future::join_all;
use serde_json::{Value, json};

use self::cell::{Attempt, Cell};
use self::platform::{BLOG, LEDGER, RuleFixture};
use crate::harness::kube_apiserver_in_soak;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rule {
    /// The Seed `vault`, which runs every cluster, is reserved for the group of `ledger`.
    Reservation,
    /// The project `ledger` is locked to `vault`, and `blog` to another Seed.
    Lock,
    /// Only the user `ledger` has the verb `use-local-nodes`.
    LocalNodes,
    /// The Purpose has a `maxLifetime`.
    Lifetime,
    /// The Purpose's `permissionCeiling` allows only ConfigMaps.
    Ceiling,
    /// The Purpose allows one request for each namespace.
    RequestLimit,
    /// The Purpose allows one Cluster with one tenant.
    ClusterLimit,
    /// The quota of the project `blog` allows no cluster.
    TeamQuota,
    /// The Purpose lets tenants own only the API groups below `example.com`.
    PermittedGroup,
    /// The Purpose has one Cluster, on which `ledger` owns an API group.
    OwnedGroup,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    /// A request that causes a new Cluster.
    Request,
    /// A request that takes a spare.
    Spare,
    /// A request that joins a shared Cluster.
    Sharing,
    /// A request for a copy of a snapshot.
    Copy,
    /// A request for a virtual cluster, on a host that is a Shoot.
    Host,
    /// A request that the provider `gardener` serves with a new Shoot.
    Shoot,
    /// A request that takes a spare Shoot.
    SpareShoot,
    /// A request that joins a shared Shoot.
    SharedShoot,
    /// A Shoot that the user writes.
    OwnShoot,
    /// An AccessRequest that names the Cluster instead of a request.
    ClusterRef,
    /// An AccessRequest that names a person, who gets a token with their login.
    Personal,
    /// A request that comes back from a backup.
    Restore,
    /// A request for a copy of a snapshot with volumes.
    VolumeCopy,
    /// A request for a copy of a snapshot that a member has made of a file.
    Import,
    /// A request whose cluster then moves to another host, with its volume.
    Move,
}

/// The ways that need transfer Pods, and so have a platform of their own.
const VOLUME_WAYS: [Way; 3] = [Way::VolumeCopy, Way::Import, Way::Move];

/// All other ways but [`Way::Restore`], which stops the platform.
const CONCURRENT_WAYS: [Way; 11] = [
    Way::Request,
    Way::Spare,
    Way::Sharing,
    Way::Copy,
    Way::Host,
    Way::Shoot,
    Way::SpareShoot,
    Way::SharedShoot,
    Way::OwnShoot,
    Way::ClusterRef,
    Way::Personal,
];

/// Returns why a rule does not apply to a way.
fn exemption(rule: Rule, way: Way) -> Option<&'static str> {
    match (rule, way) {
        (Rule::LocalNodes, Way::Copy | Way::VolumeCopy | Way::Import) => {
            Some("only clusters without nodes of their own have snapshots")
        }
        (Rule::LocalNodes, Way::Host | Way::Move) => Some("the Pods of a virtual cluster cannot be privileged"),
        (Rule::LocalNodes, Way::Personal) => Some("only logical and virtual clusters have personal access"),
        (Rule::RequestLimit | Rule::ClusterLimit | Rule::TeamQuota, Way::ClusterRef) => {
            Some("access adds no request and no Cluster")
        }
        (Rule::TeamQuota, Way::OwnShoot) => Some("the quota counts requests, and a ResourceQuota limits Shoots"),
        (Rule::Lifetime | Rule::Ceiling | Rule::RequestLimit | Rule::ClusterLimit, Way::OwnShoot) => {
            Some("the rule is a setting of a Purpose, and such a Shoot has none")
        }
        (Rule::PermittedGroup | Rule::OwnedGroup, Way::Sharing | Way::SharedShoot | Way::Personal | Way::Restore) => {
            None
        }
        (Rule::PermittedGroup | Rule::OwnedGroup, _) => Some("only the tenants of a shared Cluster own API groups"),
        _ => None,
    }
}

impl Rule {
    fn concerns_places(self) -> bool {
        matches!(self, Rule::Reservation | Rule::Lock)
    }

    /// Returns the API group that an attempt asks for.
    fn api_group(self, attempt: Attempt) -> Option<&'static str> {
        match self {
            Rule::PermittedGroup if attempt.refusal.is_some() => Some("ledger.example.org"),
            Rule::PermittedGroup | Rule::OwnedGroup => Some("ledger.example.com"),
            _ => None,
        }
    }

    /// Returns the rule's patch for a Purpose.
    fn purpose(self) -> Value {
        match self {
            Rule::Reservation | Rule::Lock | Rule::LocalNodes | Rule::TeamQuota => json!({}),
            Rule::Lifetime => json!({"spec": {"maxLifetime": "1h", "idleGrace": "1s"}}),
            Rule::Ceiling => {
                let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"],
                    "scope": "PrefixedNamespaces"});
                json!({"spec": {"permissionCeiling": [rule]}})
            }
            Rule::RequestLimit => {
                json!({"metadata": {"annotations": {"allotment.dev/max-requests-per-namespace": "1"}}})
            }
            Rule::ClusterLimit => json!({"spec": {"maxClusters": 1, "maxTenants": 1}}),
            Rule::PermittedGroup | Rule::OwnedGroup => {
                json!({"spec": {"dedicated": false, "maxClusters": 1, "tenantAPIGroups": [{"group": "*.example.com"}]}})
            }
        }
    }

    /// Returns an attempt that breaks the rule, once [`Attempt::ALLOWED`] has succeeded.
    fn violation(self, way: Way) -> Attempt {
        let by = |team, refusal| Attempt { team, name: "refused", refusal: Some(refusal), ..Attempt::ALLOWED };
        match (self, way) {
            (Rule::Reservation, Way::OwnShoot) => by(BLOG, "SeedReserved"),
            (Rule::Reservation, _) => by(BLOG, "reserved for other projects"),
            (Rule::Lock, Way::OwnShoot) => by(BLOG, "BindingSelectsNoSeed"),
            (Rule::Lock, _) => by(BLOG, "is outside the locations"),
            (Rule::LocalNodes, _) => by(BLOG, LOCAL_NODES_VERB),
            (Rule::Lifetime, _) => Attempt { lifetime: Some("2h"), ..by(LEDGER, "allows at most 1h") },
            (Rule::Ceiling, _) => Attempt { resource: "secrets", ..by(LEDGER, "ceiling") },
            (Rule::RequestLimit, _) => by(LEDGER, "limit of 1 request"),
            (Rule::ClusterLimit, _) => by(BLOG, "maxClusters"),
            (Rule::TeamQuota, _) => by(BLOG, "can have clusters=0"),
            (Rule::PermittedGroup, _) => by(BLOG, "does not let tenants own"),
            (Rule::OwnedGroup, _) => by(BLOG, "has claimed API group"),
        }
    }
}

async fn check_row(rule: Rule) {
    let platform = RuleFixture::start(rule).await;
    let check = async |way: Way| {
        if exemption(rule, way).is_none() {
            Cell { platform: &platform, rule, way }.check().await;
        }
    };
    join_all(CONCURRENT_WAYS.map(&check)).await;
    check(Way::Restore).await;
}

async fn check_row_with_volumes(rule: Rule) {
    let platform = RuleFixture::with_volumes(rule).await;
    if rule == Rule::Reservation {
        // Outside the reserved Seed, the second host would rightly take the other team's copy.
        volumes::place_on_vault(&platform, volumes::HOSTS[1]).await;
    }
    for way in VOLUME_WAYS {
        if exemption(rule, way).is_none() {
            Cell { platform: &platform, rule, way }.check().await;
        }
    }
}

#[tokio::test]
async fn reservation_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::Reservation).await;
}

#[tokio::test]
async fn lock_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::Lock).await;
}

#[tokio::test]
async fn verb_for_local_nodes_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::LocalNodes).await;
}

#[tokio::test]
async fn lifetime_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::Lifetime).await;
}

#[tokio::test]
async fn ceiling_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::Ceiling).await;
}

#[tokio::test]
async fn request_limit_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::RequestLimit).await;
}

#[tokio::test]
async fn cluster_limit_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::ClusterLimit).await;
}

#[tokio::test]
async fn team_quota_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::TeamQuota).await;
}

#[tokio::test]
async fn permission_for_api_groups_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::PermittedGroup).await;
}

#[tokio::test]
async fn ownership_of_an_api_group_holds_on_every_way() {
    kube_apiserver_in_soak!();
    check_row(Rule::OwnedGroup).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn reservation_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::Reservation).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn lock_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::Lock).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn lifetime_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::Lifetime).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn ceiling_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::Ceiling).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn request_limit_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::RequestLimit).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn cluster_limit_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::ClusterLimit).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn team_quota_holds_on_the_ways_with_volumes() {
    check_row_with_volumes(Rule::TeamQuota).await;
}

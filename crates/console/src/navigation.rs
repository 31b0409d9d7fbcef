//! The sections of the console, and which of them a user can use.
//!
//! Hiding a section protects nothing. Its URL still works, and RBAC decides what the page shows.

use std::time::Duration;

use allotment_api::catalog::{NamespacedCloudProfile, PrivateCloudProfile, Shoot};
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::HostConfig;
use allotment_api::nodes::NodePool;
use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest, ClusterSnapshot};
use allotment_api::tenancy::Project;
use futures::future::join_all;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::problem::Problem;

/// The time for which the sections are kept. Finding them takes a few requests for each.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The time after which a view is shown with the previous sections.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of namespaces to try for a section.
const MAX_NAMESPACES: usize = 8;

/// An entry of the navigation.
pub(crate) struct Section {
    pub(crate) path: &'static str,
    pub(crate) label: &'static str,
    /// The heading above the entry, if it has one.
    pub(crate) group: &'static str,
    /// The key that opens the section after `g`.
    pub(crate) key: char,
    /// The data of an SVG path on a 24 by 24 grid.
    pub(crate) icon: &'static str,
    audience: Audience,
}

type Kind = fn(&()) -> ApiResource;

/// The users who get a section.
enum Audience {
    /// Those who can list the ClusterRequests of all namespaces.
    Operators,
    /// All others.
    Tenants,
    /// Those who can list all objects of the kind.
    GlobalReaders(Kind),
    /// Those who can list all Projects, or who are in one.
    Members,
    /// Those who can list the kind in some namespace.
    Readers(Kind),
    /// Those who can list all objects of one of the kinds, or who have one. Every tenant may list these kinds.
    Owners(&'static [Kind]),
}

const CLUSTER_ICON: &str = "M12 3l8 4v10l-8 4-8-4V7zM4 7l8 4 8-4M12 11v10";

static SECTIONS: [Section; 13] = [
    Section {
        path: "/",
        label: "Overview",
        group: "",
        key: 'o',
        icon: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
        audience: Audience::Operators,
    },
    Section {
        path: "/requests",
        label: "My clusters",
        group: "",
        key: 'r',
        icon: CLUSTER_ICON,
        audience: Audience::Tenants,
    },
    Section {
        path: "/requests",
        label: "Requests",
        group: "",
        key: 'r',
        icon: "M4 13l3-8h10l3 8v6H4zM4 13h5l1 2h4l1-2h5",
        audience: Audience::Operators,
    },
    Section {
        path: "/clusters",
        label: "Clusters",
        group: "",
        key: 'c',
        icon: CLUSTER_ICON,
        audience: Audience::GlobalReaders(ApiResource::erase::<Cluster>),
    },
    Section {
        path: "/teams",
        label: "Teams",
        group: "",
        key: 't',
        icon: "M9 11a3 3 0 100-6 3 3 0 000 6zM3 19c0-3 3-5 6-5s6 2 6 5M16 5a3 3 0 010 6M18 14c2 1 3 3 3 5",
        audience: Audience::Members,
    },
    Section {
        path: "/snapshots",
        label: "Snapshots",
        group: "",
        key: 's',
        icon: "M9 9h11v11H9zM15 9V4H4v11h5",
        audience: Audience::Readers(ApiResource::erase::<ClusterSnapshot>),
    },
    Section {
        path: "/providers",
        label: "Providers",
        group: "Infrastructure",
        key: 'v',
        icon: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
        audience: Audience::GlobalReaders(ApiResource::erase::<ClusterProvider>),
    },
    Section {
        path: "/hosts",
        label: "Hosts",
        group: "Infrastructure",
        key: 'h',
        icon: "M4 11l8-7 8 7v9H4zM10 20v-6h4v6",
        audience: Audience::GlobalReaders(ApiResource::erase::<HostConfig>),
    },
    Section {
        path: "/control-planes",
        label: "Control planes",
        group: "Infrastructure",
        key: 'n',
        icon: "M4 4h16v6H4zM4 14h16v6H4zM8 7h1M8 17h1",
        audience: Audience::Readers(ApiResource::erase::<NestedControlPlane>),
    },
    Section {
        path: "/nodes",
        label: "Nodes",
        group: "Infrastructure",
        key: 'd',
        icon: "M6 6h12v12H6zM10 3v3M14 3v3M10 18v3M14 18v3M3 10h3M3 14h3M18 10h3M18 14h3",
        audience: Audience::Readers(ApiResource::erase::<NodePool>),
    },
    Section {
        path: "/releases",
        label: "Releases",
        group: "Infrastructure",
        key: 'e',
        icon: "M4 4h8l8 8-8 8-8-8zM8 8h1",
        audience: Audience::GlobalReaders(ApiResource::erase::<Cluster>),
    },
    Section {
        path: "/placement",
        label: "Placement",
        group: "Shoots",
        key: 'p',
        icon: "M3 10h5v4H3zM16 4h5v4h-5zM16 16h5v4h-5zM8 12h4M16 6h-4v12h4",
        audience: Audience::Owners(&[ApiResource::erase::<Shoot>]),
    },
    Section {
        path: "/profiles",
        label: "Cloud profiles",
        group: "Shoots",
        key: 'f',
        icon: "M12 4l9 4-9 4-9-4zM3 12l9 4 9-4M3 16l9 4 9-4",
        audience: Audience::Owners(&[
            ApiResource::erase::<Shoot>,
            ApiResource::erase::<PrivateCloudProfile>,
            ApiResource::erase::<NamespacedCloudProfile>,
        ]),
    },
];

/// The sections of one user.
#[derive(Default)]
pub(crate) struct Navigation(Mutex<Known>);

#[derive(Default)]
struct Known {
    sections: Vec<&'static Section>,
    /// The namespaces that were tried, and when.
    checked: Option<(Vec<String>, Instant)>,
}

impl Navigation {
    /// Returns the sections that the user can use. While the API server fails, they stay as they were.
    pub(crate) async fn sections(&self, client: &Client, mut namespaces: Vec<String>) -> Vec<&'static Section> {
        namespaces.truncate(MAX_NAMESPACES);
        let mut known = self.0.lock().await;
        if known.checked.as_ref().is_none_or(|(tried, at)| *tried != namespaces || at.elapsed() >= REFRESH_INTERVAL) {
            if let Ok(Ok(sections)) = timeout(PROBE_TIMEOUT, find_sections(client, &namespaces)).await {
                known.sections = sections;
            }
            known.checked = (!known.sections.is_empty()).then(|| (namespaces, Instant::now()));
        }
        known.sections.clone()
    }
}

async fn find_sections(client: &Client, namespaces: &[String]) -> Result<Vec<&'static Section>, Problem> {
    let is_operator = probe(client, ApiResource::erase::<ClusterRequest>, None).await?.is_some();
    let results =
        join_all(SECTIONS.iter().map(|section| section.audience.includes(client, namespaces, is_operator))).await;
    let mut sections = Vec::new();
    for (section, is_included) in SECTIONS.iter().zip(results) {
        sections.extend(is_included?.then_some(section));
    }
    Ok(sections)
}

impl Audience {
    async fn includes(&self, client: &Client, namespaces: &[String], is_operator: bool) -> Result<bool, Problem> {
        let (kinds, min_objects) = match self {
            Audience::Operators => return Ok(is_operator),
            Audience::Tenants => return Ok(!is_operator),
            Audience::GlobalReaders(kind) => return Ok(probe(client, *kind, None).await?.is_some()),
            Audience::Members => {
                let reads_all = probe(client, ApiResource::erase::<Project>, None).await?.is_some();
                return Ok(reads_all || allotment_client::teams::team_list::is_member(client).await?);
            }
            Audience::Readers(kind) => (std::slice::from_ref(kind), 0),
            Audience::Owners(kinds) => (*kinds, 1),
        };
        for kind in kinds {
            if probe(client, *kind, None).await?.is_some() {
                return Ok(true);
            }
            for namespace in namespaces {
                if probe(client, *kind, Some(namespace.as_str())).await?.is_some_and(|objects| objects >= min_objects) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// Lists at most one object, without starting a watch. Returns `None` if the kind is forbidden or not served.
async fn probe(client: &Client, kind: Kind, namespace: Option<&str>) -> Result<Option<usize>, Problem> {
    let api: Api<DynamicObject> = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &kind(&())),
        None => Api::all_with(client.clone(), &kind(&())),
    };
    match api.list_metadata(&ListParams::default().limit(1)).await.map_err(Problem::from) {
        Ok(list) => Ok(Some(list.items.len())),
        Err(Problem::Forbidden(_) | Problem::NotFound(_)) => Ok(None),
        Err(problem) => Err(problem),
    }
}

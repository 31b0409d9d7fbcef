//! Lists the Projects or ProjectGroups that the user can read (docs/adr/projects-and-shoots.md#requests-in-projects).
//!
//! RBAC cannot filter a list. A member's roles name its teams, so the user's own rules say which objects to read.

use std::collections::BTreeSet;

use allotment_api::catalog::GROUP;
use allotment_api::tenancy::Project;
use allotment_api::tenancy::names::PROJECT_NAMESPACE_PREFIX;
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::text::join_truncated;
use allotment_views::team::TeamSummary;
use anyhow::anyhow;
use futures::{StreamExt as _, stream};

use crate::calls::listing::{ListError, PAGE_SIZE};
use crate::calls::nouns::Noun;
use crate::calls::reader::{Object, Reader};
use crate::calls::{errors, rules};
use crate::clusters::request_spec::DEFAULT_PURPOSE;
use crate::connection::PlatformClient;

/// Maximum number of concurrent reads. A user can create 100 Projects.
const MAX_CONCURRENCY: usize = 16;
/// Maximum number of namespaces in a hint.
const MAX_NAMES: usize = 5;

/// Lists all objects if the user may, and otherwise those of which the user is a member.
pub async fn list<K: Object + Into<TeamSummary>>(platform: &PlatformClient) -> anyhow::Result<Vec<TeamSummary>> {
    match platform.list::<K>(None, PAGE_SIZE).await {
        Err(ListError::Forbidden(_)) => {}
        all => return Ok(all?.into_iter().map(Into::into).collect()),
    }
    list_own::<K>(platform).await
}

/// Says why [`list`] has returned no Project.
pub async fn explain_absence(platform: &PlatformClient) -> &'static str {
    match platform.list::<Project>(None, PAGE_SIZE).await {
        Err(ListError::Forbidden(_)) => {
            "You may not list the teams, and are a member of none. Ask an administrator for the role allotment:on-call."
        }
        _ => "No teams found. An administrator can run `allot create team NAME`.",
    }
}

/// Counts the clusters of the teams whose status has no usage, as far as the user can list them.
pub async fn count_clusters(platform: &PlatformClient, teams: &mut [TeamSummary]) {
    let all = Noun::CLUSTER.names(platform, None).await.ok();
    for team in teams.iter_mut().filter(|team| team.usage.is_none()) {
        let count = match &all {
            Some(all) => Some(all.iter().filter(|(namespace, _)| *namespace == team.namespace).count()),
            None => Noun::CLUSTER.names(platform, Some(&team.namespace)).await.ok().map(|names| names.len()),
        };
        team.usage = count.map(allotment_views::team::usage_without_pods);
    }
}

/// Lists the objects of which the user is a member.
pub async fn list_own<K: Object + Into<TeamSummary>>(platform: &PlatformClient) -> anyhow::Result<Vec<TeamSummary>> {
    let plural = K::plural(&());
    let failed = |error: kube::Error| anyhow!("cannot list your {plural}: {}", errors::explain(&error));
    let names = readable_names(&platform.client, &platform.namespace, &plural).await.map_err(failed)?;
    let mut reads = stream::iter(&names).map(|name| platform.get::<K>(None, name)).buffered(MAX_CONCURRENCY);
    let mut teams = Vec::new();
    while let Some(read) = reads.next().await {
        match read {
            // An owner's role outlives its object, and a role in a namespace does not apply to these kinds.
            Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => {}
            read => teams.push(read.map_err(failed)?.into()),
        }
    }
    Ok(teams)
}

pub fn namespace_of(project: &Project) -> String {
    project.clone().namespace_name()
}

/// Returns the Project that has a namespace, if the user can read it.
pub async fn of_namespace(platform: &PlatformClient, namespace: &str) -> Option<Project> {
    let read = async |name: &str| {
        let project = platform.get::<Project>(None, name).await.ok()?;
        (namespace_of(&project) == namespace).then_some(project)
    };
    // Most teams have the default namespace, which saves a list.
    if let Some(name) = namespace.strip_prefix(PROJECT_NAMESPACE_PREFIX)
        && dns1123_subdomain(name).is_empty()
        && let Some(project) = read(name).await
    {
        return Some(project);
    }
    let all = list::<Project>(platform).await.ok()?;
    read(&all.iter().find(|team| team.namespace == namespace)?.name).await
}

/// Returns the Purpose of a request that names none.
pub async fn default_purpose(platform: &PlatformClient, namespace: &str) -> String {
    let of_team = of_namespace(platform, namespace).await.and_then(|team| team.spec.default_purpose);
    of_team.unwrap_or_else(|| DEFAULT_PURPOSE.to_owned())
}

/// Returns whether the user is in a Project.
pub async fn is_member(client: &kube::Client) -> kube::Result<bool> {
    Ok(!readable_names(client, "default", "projects").await?.is_empty())
}

/// Adds the namespaces of the user's Projects to an error, unless the command has `selected` one of them.
pub(crate) async fn suggest_namespaces(
    platform: &PlatformClient,
    selected: Option<&str>,
    error: anyhow::Error,
) -> anyhow::Error {
    let projects = list::<Project>(platform).await.unwrap_or_default();
    if projects.is_empty() || projects.iter().any(|project| Some(project.namespace.as_str()) == selected) {
        return error;
    }
    let flags: Vec<String> = projects.iter().map(|project| format!("`-n {}`", project.namespace)).collect();
    anyhow!(
        "{}\nhint: Select the namespace of your Project: {}.",
        errors::describe(&error),
        join_truncated(&flags, MAX_NAMES)
    )
}

/// Returns the objects of a Gardener resource that the user's RBAC rules name.
async fn readable_names(client: &kube::Client, namespace: &str, resource: &str) -> kube::Result<BTreeSet<String>> {
    let all = rules::review(client, namespace).await?.resource_rules;
    let readable = all.into_iter().filter(|rule| rules::covers(rule, "get", GROUP, resource));
    let names = readable.flat_map(|rule| rule.resource_names.unwrap_or_default());
    // A rule can name any text, which must not become part of a URL.
    Ok(names.filter(|name| dns1123_subdomain(name).into_iter().next().is_none()).collect())
}

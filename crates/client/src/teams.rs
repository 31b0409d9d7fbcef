//! Lists the Projects or ProjectGroups that the user can read (ADR 83).
//!
//! RBAC cannot filter a list. A member's roles name its teams, so the user's own rules say which objects to read.

use std::collections::BTreeSet;

use allotment_api::catalog::GROUP;
use allotment_machinery::names::dns1123_subdomain;
use allotment_views::team::TeamSummary;
use anyhow::anyhow;
use futures::{StreamExt as _, stream};

use crate::connection::PlatformClient;
use crate::listing::{ListError, PAGE_SIZE};
use crate::reader::{Object, Reader};
use crate::{errors, rules};

/// Maximum number of concurrent reads. A user can create 100 Projects.
const MAX_CONCURRENCY: usize = 16;

/// Lists all objects if the user may, and otherwise those of which the user is a member.
pub async fn list<K: Object + Into<TeamSummary>>(platform: &PlatformClient) -> anyhow::Result<Vec<TeamSummary>> {
    match platform.list::<K>(None, PAGE_SIZE).await {
        Err(ListError::Forbidden(_)) => {}
        all => return Ok(all?.into_iter().map(Into::into).collect()),
    }
    let plural = K::plural(&());
    let failed = |error: kube::Error| anyhow!("cannot list your {plural}: {}", errors::explain(&error));
    let names = readable_names(platform, &plural).await.map_err(failed)?;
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

/// Returns the objects of a Gardener resource that the user's RBAC rules name.
async fn readable_names(platform: &PlatformClient, resource: &str) -> kube::Result<BTreeSet<String>> {
    let all = rules::review(&platform.client, &platform.namespace).await?.resource_rules;
    let readable = all.into_iter().filter(|rule| rules::covers(rule, "get", GROUP, resource));
    let names = readable.flat_map(|rule| rule.resource_names.unwrap_or_default());
    // A rule can name any text, which must not become part of a URL.
    Ok(names.filter(|name| dns1123_subdomain(name).into_iter().next().is_none()).collect())
}

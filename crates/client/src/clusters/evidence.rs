//! Exports the objects, Events and logs of a cluster to a directory. It never reads a Secret.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use allotment_machinery::names::dns1123_subdomain;
use allotment_system::files::{create_private_dir, write_private};
use allotment_views::format;
use futures::{AsyncReadExt as _, StreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ApiResource, DynamicObject, ListParams, LogParams};
use kube::core::GroupVersion;
use kube::{Api, Client, ResourceExt as _};
use serde_json::Value;

use crate::calls::errors;

const MAX_CONCURRENCY: usize = 8;
const MAX_LOG_BYTES: i64 = 16 << 20;
const MAX_LOG_LINES: i64 = 100_000;
const PAGE_SIZE: u32 = 500;

/// Writes `objects/RESOURCE.yaml`, `events.txt` and `logs/`. With `namespaces`, it reads only those.
///
/// Returns what it had to leave out, because a failed cluster is often partly broken.
pub async fn export(client: &Client, namespaces: &[String], dir: &Path) -> anyhow::Result<Vec<String>> {
    ["objects", "logs"].iter().try_for_each(|name| create_private_dir(&dir.join(name)))?;
    let groups =
        client.list_api_groups().await.map_err(|error| errors::about("cannot read the cluster", &error))?.groups;
    let versions = groups.into_iter().filter_map(|group| Some(group.preferred_version?.group_version));
    let mut resources = Vec::new();
    let mut omissions = Vec::new();
    // The core group has the same Events, and metrics are no objects.
    let is_exported =
        |version: &String| !["events.k8s.io/", "metrics.k8s.io/"].iter().any(|it| version.starts_with(it));
    for version in ["v1".to_owned()].into_iter().chain(versions.filter(is_exported)) {
        let list = if version == "v1" {
            client.list_core_api_resources("v1").await
        } else {
            client.list_api_group_resources(&version).await
        };
        let (Ok(list), Ok(parsed)) = (list, version.parse::<GroupVersion>()) else {
            omissions.push(format!("the API {version} is unavailable"));
            continue;
        };
        let listable =
            list.resources.into_iter().filter(|it| it.verbs.iter().any(|verb| verb == "list") && it.name != "secrets");
        let visible =
            listable.filter(|it| (it.namespaced || namespaces.is_empty()) && dns1123_subdomain(&it.name).is_empty());
        resources
            .extend(visible.map(|it| ApiResource::from_gvk_with_plural(&parsed.clone().with_kind(&it.kind), &it.name)));
    }
    let export = async |resource: &ApiResource| {
        let result = export_resource(client, namespaces, resource, dir).await;
        result.unwrap_or_else(|error| vec![format!("{}: {}", resource.plural, errors::describe(&error))])
    };
    omissions.extend(stream::iter(&resources).map(export).buffered(MAX_CONCURRENCY).concat().await);
    Ok(omissions)
}

async fn export_resource(
    client: &Client,
    namespaces: &[String],
    resource: &ApiResource,
    dir: &Path,
) -> anyhow::Result<Vec<String>> {
    let scoped = namespaces.iter().map(|namespace| Api::namespaced_with(client.clone(), namespace, resource));
    let all = namespaces.is_empty().then(|| Api::<DynamicObject>::all_with(client.clone(), resource));
    let mut objects = Vec::new();
    let mut omissions = Vec::new();
    for api in scoped.chain(all) {
        let mut params = ListParams::default().limit(PAGE_SIZE);
        loop {
            let page = match api.list(&params).await {
                Err(kube::Error::Api(status)) if matches!(status.code, 403..=405) => break,
                page => page?,
            };
            objects.extend(page.items);
            let Some(token) = page.metadata.continue_.filter(|token| !token.is_empty()) else { break };
            params = params.continue_token(&token);
        }
    }
    let mut text = String::new();
    for object in &mut objects {
        object.metadata.managed_fields = None;
        object.types =
            Some(kube::core::TypeMeta { api_version: resource.api_version.clone(), kind: resource.kind.clone() });
        text += &format!("---\n{}\n", format::yaml(object)?.trim_end());
    }
    let name = format!("{}.{}", resource.plural, resource.group);
    if !objects.is_empty() {
        write_private(&dir.join("objects").join(format!("{}.yaml", name.trim_end_matches('.'))), text.as_bytes())?;
    }
    match name.as_str() {
        "events." => write_private(&dir.join("events.txt"), event_table(&objects).as_bytes())?,
        "pods." => {
            let logs = stream::iter(&objects).map(|pod| export_logs(client, pod, dir));
            omissions = logs.buffered(MAX_CONCURRENCY).concat().await;
        }
        _ => {}
    }
    Ok(omissions)
}

fn event_table(events: &[DynamicObject]) -> String {
    let row = |event: &DynamicObject| {
        let text = |path: &str| event.data.pointer(path).and_then(Value::as_str).unwrap_or_default().to_owned();
        let time = [text("/lastTimestamp"), text("/eventTime")].into_iter().max().unwrap_or_default();
        let object = format!("{}/{}", text("/involvedObject/kind"), text("/involvedObject/name"));
        vec![time, event.namespace().unwrap_or_default(), text("/type"), text("/reason"), object, text("/message")]
    };
    let mut rows: Vec<_> = events.iter().map(row).collect();
    rows.sort();
    format::table(&["TIME", "NAMESPACE", "TYPE", "REASON", "OBJECT", "MESSAGE"], &rows) + "\n"
}

/// Writes the log of each container that has started, and that of its previous run.
async fn export_logs(client: &Client, pod: &DynamicObject, dir: &Path) -> Vec<String> {
    let namespace = pod.namespace().unwrap_or_default();
    let name = pod.name_any();
    let mut omissions = Vec::new();
    let statuses = ["initContainerStatuses", "containerStatuses"].map(|field| pod.data["status"][field].as_array());
    for status in statuses.into_iter().flatten().flatten() {
        let container = status["name"].as_str().filter(|it| dns1123_subdomain(it).is_empty()).unwrap_or_default();
        let runs =
            [(false, status["state"]["waiting"].is_null()), (true, !status["lastState"]["terminated"].is_null())];
        for (previous, _) in runs.into_iter().filter(|(_, exists)| *exists) {
            let file = format!("{namespace}_{name}_{container}{}.log", if previous { ".previous" } else { "" });
            let limit_bytes = Some(MAX_LOG_BYTES);
            let tail_lines = Some(MAX_LOG_LINES);
            let params = LogParams {
                container: Some(container.to_owned()),
                previous,
                limit_bytes,
                tail_lines,
                ..LogParams::default()
            };
            let write = async {
                let mut log = Vec::new();
                Api::<Pod>::namespaced(client.clone(), &namespace)
                    .log_stream(&name, &params)
                    .await?
                    .read_to_end(&mut log)
                    .await?;
                anyhow::Ok(File::create(dir.join("logs").join(&file))?.write_all(&log)?)
            };
            omissions.extend(write.await.err().map(|error| format!("{file}: {}", errors::describe(&error))));
        }
    }
    omissions
}

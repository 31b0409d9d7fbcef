//! Stores the platform's [`Instance`] in a ConfigMap, which replicas share and which moves with the platform.

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_core::instance::Instance;
use allotment_framework::{is_conflict, with_timeout};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::api::{ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

/// The name of the record in the system namespace.
pub const INSTANCE_CONFIG_MAP: &str = "allot-instance";
/// The ConfigMap in the system namespace that identifies the first API server of a platform that has left it.
pub const FIRST_SERVER_CONFIG_MAP: &str = "allot-first-api-server";
/// Its key with the UID of that server's namespace `kube-system`.
pub const FIRST_SERVER_KEY: &str = "uid";
const ID: &str = "id";
const RESTORED_AT: &str = "restoredAt";
const TAKE_OVER: &str = "takeOver";
const ACCESS_SUSPENDED: &str = "accessSuspended";

/// Reads the instance. Without a record, the platform was never restored.
pub async fn read_instance(platform: &Client) -> kube::Result<Instance> {
    Ok(with_timeout(config_maps(platform).get_opt(INSTANCE_CONFIG_MAP))
        .await?
        .as_ref()
        .map(parse_instance)
        .unwrap_or_default())
}

/// Records a restored instance. Repeating the call keeps a takeover or a confirmation that came in between.
pub async fn replace_instance(platform: &Client, instance: &Instance) -> kube::Result<()> {
    if create_instance(platform, instance).await?.id == instance.id {
        return Ok(());
    }
    patch(platform, fields(instance).into_iter().collect()).await
}

/// Requests a takeover of all targets. Fails with 404 if the platform was never restored and has used no target.
pub async fn take_over(platform: &Client, now: Timestamp) -> kube::Result<()> {
    patch(platform, json!({TAKE_OVER: now.to_string()})).await
}

/// Moves the times of the restore and its takeover to `time`, so that the objects created until then count as restored.
pub async fn postpone_restore(platform: &Client, time: Timestamp) -> kube::Result<()> {
    let taken_over_at = read_instance(platform).await?.taken_over_at;
    let mut data = json!({RESTORED_AT: time.to_string()});
    if taken_over_at.is_some_and(|taken_over_at| taken_over_at < time) {
        data[TAKE_OVER] = json!(time.to_string());
    }
    patch(platform, data).await
}

/// Returns the UID by which Seeds know the platform: that of `kube-system` on its first API server.
pub(crate) async fn first_server(platform: &Client) -> kube::Result<String> {
    let record = with_timeout(config_maps(platform).get_opt(FIRST_SERVER_CONFIG_MAP)).await?;
    if let Some(uid) = record.and_then(|record| record.data?.remove(FIRST_SERVER_KEY)) {
        return Ok(uid);
    }

    let system = with_timeout(Api::<Namespace>::all(platform.clone()).get("kube-system")).await?;
    Ok(system.uid().unwrap_or_default())
}

/// Ends the suspension of access that a restore has begun.
pub async fn confirm_access(platform: &Client) -> kube::Result<()> {
    patch(platform, json!({ACCESS_SUSPENDED: null})).await
}

/// Returns the ConfigMap of an instance.
pub fn render_instance(instance: &Instance) -> ConfigMap {
    let data = fields(instance).into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let metadata = ObjectMeta { name: Some(INSTANCE_CONFIG_MAP.to_owned()), ..ObjectMeta::default() };
    ConfigMap { metadata, data: Some(data.collect()), ..ConfigMap::default() }
}

/// Returns the instance in a ConfigMap. An invalid value never permits more than a valid one.
pub fn parse_instance(map: &ConfigMap) -> Instance {
    let field = |key: &str| map.data.as_ref()?.get(key).filter(|value| !value.is_empty());
    Instance {
        id: field(ID).cloned().or_else(|| map.uid()).unwrap_or_default(),
        restored_at: field(RESTORED_AT).map(|time| time.parse().unwrap_or(Timestamp::MAX)),
        taken_over_at: field(TAKE_OVER).and_then(|time| time.parse().ok()),
        is_access_suspended: field(ACCESS_SUSPENDED).is_some_and(|value| value != "false"),
    }
}

/// Records `instance` unless the platform has one, and returns the recorded one.
pub(super) async fn create_instance(platform: &Client, instance: &Instance) -> kube::Result<Instance> {
    let api = config_maps(platform);
    let stored = match with_timeout(api.create(&PostParams::default(), &render_instance(instance))).await {
        Err(error) if is_conflict(&error) => with_timeout(api.get(INSTANCE_CONFIG_MAP)).await?,
        created => created?,
    };
    Ok(parse_instance(&stored))
}

fn fields(instance: &Instance) -> [(&'static str, Option<String>); 4] {
    let [restored, taken_over] = [instance.restored_at, instance.taken_over_at].map(|time| Some(time?.to_string()));
    let suspended = instance.is_access_suspended.then(|| true.to_string());
    [(ID, Some(instance.id.clone())), (RESTORED_AT, restored), (TAKE_OVER, taken_over), (ACCESS_SUSPENDED, suspended)]
}

async fn patch(platform: &Client, data: Value) -> kube::Result<()> {
    let patch = Patch::Merge(json!({"data": data}));
    with_timeout(config_maps(platform).patch(INSTANCE_CONFIG_MAP, &PatchParams::default(), &patch)).await.map(drop)
}

fn config_maps(platform: &Client) -> Api<ConfigMap> {
    Api::namespaced(platform.clone(), SYSTEM_NAMESPACE)
}

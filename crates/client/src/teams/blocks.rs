//! Creates, lists and lifts UserBlocks.

use std::collections::BTreeMap;

use allotment_api::requests::{UserBlock, UserBlockSpec};
use allotment_framework::{is_conflict, is_not_found};
use allotment_machinery::printable::sanitize;
use allotment_pki::login::block_name;
use jiff::Timestamp;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, ResourceExt as _};

use crate::access::revocation::Preview;
use crate::calls::dry_run::DryRun;
use crate::calls::errors;
use crate::calls::scope::post_params;
use crate::connection::PlatformClient;

/// Returns the UserBlock that keeps a user out of a namespace.
pub(crate) fn render(namespace: &str, user: &str, groups: Vec<String>) -> UserBlock {
    let mut block = UserBlock::new(&block_name(user), UserBlockSpec::new(user, groups));
    block.metadata.namespace = Some(namespace.to_owned());
    block
}

/// Returns the users who are blocked in a namespace.
pub async fn list(platform: &PlatformClient, namespace: &str) -> kube::Result<Vec<String>> {
    Ok(creation_times(platform, namespace).await?.into_keys().collect())
}

/// Returns since when each user is blocked in a namespace.
pub(crate) async fn creation_times(
    platform: &PlatformClient,
    namespace: &str,
) -> kube::Result<BTreeMap<String, Timestamp>> {
    let blocks = api(platform, namespace).list(&ListParams::default()).await?;
    let entry = |block: UserBlock| Some((block.spec.user, block.metadata.creation_timestamp?.0));
    Ok(blocks.into_iter().filter_map(entry).collect())
}

/// Deletes a user's block. Returns whether there was one.
pub async fn lift(platform: &PlatformClient, namespace: &str, user: &str) -> anyhow::Result<bool> {
    match api(platform, namespace).delete(&block_name(user), &DeleteParams::default()).await {
        Ok(_) => Ok(true),
        Err(error) if is_not_found(&error) => Ok(false),
        Err(error) => Err(errors::about(&format!("cannot unblock {}", sanitize(user)), &error)),
    }
}

/// Asks the platform what a block would do. It fails if the user may not create it.
pub(crate) async fn preview(platform: &PlatformClient, block: &UserBlock) -> anyhow::Result<Preview> {
    let dry_run = DryRun::new(platform)?;
    submit(&dry_run.platform, block, &PostParams { dry_run: true, ..post_params() }).await?;
    Ok(Preview::parse(dry_run.take_warnings()))
}

pub(crate) async fn ensure(platform: &PlatformClient, block: &UserBlock) -> anyhow::Result<()> {
    submit(platform, block, &post_params()).await
}

async fn submit(platform: &PlatformClient, block: &UserBlock, params: &PostParams) -> anyhow::Result<()> {
    match api(platform, &block.namespace().unwrap_or_default()).create(params, block).await {
        Err(error) if !is_conflict(&error) => {
            Err(errors::about(&format!("cannot block {}", sanitize(&block.spec.user)), &error))
        }
        _ => Ok(()),
    }
}

fn api(platform: &PlatformClient, namespace: &str) -> Api<UserBlock> {
    Api::namespaced(platform.client.clone(), namespace)
}

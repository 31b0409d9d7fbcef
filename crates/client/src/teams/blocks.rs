//! Creates, lists and lifts UserBlocks.

use allotment_api::requests::{UserBlock, UserBlockSpec};
use allotment_framework::{is_conflict, is_not_found};
use allotment_machinery::printable::sanitize;
use allotment_pki::login::block_name;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, ResourceExt as _};

use crate::access::revocation::Preview;
use crate::calls::dry_run::DryRun;
use crate::calls::errors;
use crate::calls::listing::{ListError, PAGE_SIZE};
use crate::calls::reader::Reader as _;
use crate::calls::scope::post_params;
use crate::connection::PlatformClient;

/// Returns the UserBlock that keeps a user out of a namespace.
pub(crate) fn render(namespace: &str, user: &str) -> UserBlock {
    let mut block = UserBlock::new(&block_name(user), UserBlockSpec::new(user, Vec::new()));
    block.metadata.namespace = Some(namespace.to_owned());
    block
}

/// Returns the users who are blocked in a namespace.
pub async fn list(platform: &PlatformClient, namespace: &str) -> kube::Result<Vec<String>> {
    let blocks = api(platform, namespace).list(&ListParams::default()).await?;
    let mut users: Vec<String> = blocks.into_iter().map(|block| block.spec.user).collect();
    users.sort();
    Ok(users)
}

/// Returns the blocks of one namespace or all, or none if the caller may not list them.
pub(crate) async fn list_visible(platform: &PlatformClient, namespace: Option<&str>) -> anyhow::Result<Vec<UserBlock>> {
    match platform.list::<UserBlock>(namespace, PAGE_SIZE).await {
        Ok(blocks) => Ok(blocks),
        Err(ListError::Forbidden(_)) => Ok(Vec::new()),
        Err(ListError::Failed(error)) => Err(error),
    }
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

//! `allot restore`: loads a backup into an empty data directory or etcd prefix.

use std::fs::File;
use std::io::BufReader;

use allotment_server::env::system_env;
use allotment_server::transfer::{Content, Location, PlatformData, Side};
use allotment_store::Export;
use allotment_system::exit::Outcome;
use anyhow::Context as _;

use super::{access, location, not_empty};
use crate::cli::Restore;
use crate::output::{self, counted, note};

/// Restores a backup. The whole file is read and verified before anything is written.
pub(crate) async fn run(arguments: Restore) -> Outcome {
    let Restore { file, data_dir, etcd, encryption, invalidate_access, dry_run } = arguments;
    let keyring = encryption.keyring()?;
    let read =
        || PlatformData::from_export(Export::from_archive(BufReader::new(File::open(&file)?), keyring.as_ref())?);
    let mut data = read().with_context(|| format!("cannot read the backup {}", file.display()))?;
    let returning = access::describe(&data.objects);
    if invalidate_access {
        access::invalidate(&mut data.objects, &*system_env().entropy)?;
    }
    let (objects, tenants) = (data.objects.object_count(), data.objects.tenants().count());
    let content = format!("{} in {}", counted(objects, "object"), counted(tenants, "storage tenant"));
    if dry_run {
        note(&format!("The backup is intact, and holds {content}. Nothing was changed."));
    } else {
        let mut target = location(data_dir, &etcd, &encryption, Side::Target).await?;
        let restored = restore(&mut *target, &data).await;
        target.close().await;
        restored?;
        note(&format!("Restored {content} to {target}.\n{}", data.start_hint()));
    }
    note("This access comes back, even if it was revoked after the backup:");
    output::data(&returning)?;
    note(describe_tokens(invalidate_access, data.identity.platform.is_some()));
    Ok(())
}

/// Explains which credentials work after the restore.
fn describe_tokens(are_invalidated: bool, is_external: bool) -> &'static str {
    match (are_invalidated, is_external) {
        (true, false) => {
            "With --invalidate-access, earlier ServiceAccount tokens and shared kubeconfigs no longer work. \
             AccessRequests get new tokens, so delete those that were revoked."
        }
        // Shared kubeconfigs authenticate with ServiceAccounts of the external API server.
        (true, true) => {
            "With --invalidate-access, earlier tokens for these clusters no longer work. AccessRequests get new tokens, \
             and shared kubeconfigs still fetch them, so delete the AccessRequests that were revoked."
        }
        (false, _) => {
            "warning: the earlier tokens and shared kubeconfigs of this access work again; repeat every revocation, or \
             restore with --invalidate-access"
        }
    }
}

async fn restore(target: &mut dyn Location, data: &PlatformData) -> Outcome {
    let marker = data.new_marker();
    match target.content().await? {
        Content::Empty => {}
        // An earlier attempt was interrupted.
        Content::Marked(found) if found.moved_to.is_none() && found.platform == marker.platform => {}
        Content::Platform | Content::Marked(_) => return Err(not_empty(target)),
    }
    target.import(data, &marker).await?;
    target.activate().await
}

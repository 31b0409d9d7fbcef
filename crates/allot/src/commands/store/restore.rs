//! `allot restore`: loads a backup into an empty data directory or etcd prefix.

use std::fs::File;
use std::io::{self, Seek as _};
use std::path::Path;

use allotment_core::instance::Instance;
use allotment_server::env::system_env;
use allotment_server::transfer::{Content, Location, PlatformData, Side};
use allotment_system::exit::Outcome;
use anyhow::Context as _;

use super::access::{ReturningAccess, SUSPENSION_HINT};
use super::deadlines::ReturningDeadlines;
use super::directories::MissingDirectories;
use super::invalidation::Accounts;
use super::{location, new_instance, not_empty};
use crate::cli::Restore;
use crate::output::{self, counted, note};

/// Restores a backup. The whole file is read and verified before anything is written.
pub(crate) async fn run(arguments: Restore) -> Outcome {
    let Restore { file, data_dir, etcd, encryption, keep_access, invalidate_access, take_over, dry_run } = arguments;
    let keyring = encryption.keyring()?;
    let mut access = ReturningAccess::default();
    let mut accounts = Accounts::default();
    let mut deadlines = ReturningDeadlines::default();
    let mut directories = MissingDirectories::default();
    let read = async {
        PlatformData::from_backup(open(&file)?, keyring, &mut |tenant, entry| {
            access.observe(tenant, entry);
            accounts.observe(tenant, entry);
            deadlines.observe(tenant, entry);
            directories.observe(tenant, entry);
        })
        .await
    };
    let (mut data, summary) = read.await.with_context(|| format!("cannot read the backup {}", file.display()))?;
    let is_external = data.identity.platform.is_some();
    if invalidate_access {
        data.objects = accounts.invalidate(data.objects, &*system_env().entropy);
    }
    let content = format!("{} in {}", counted(summary.objects, "object"), counted(summary.tenants, "storage tenant"));
    if dry_run {
        note(&format!("The backup is intact, and holds {content}. Nothing was changed."));
    } else {
        let instance = Instance { is_access_suspended: !keep_access, ..new_instance(take_over) };
        let data = data.into_new_instance(&instance)?;
        let mut target = location(data_dir, &etcd, &encryption, Side::Target).await?;
        let hint = data.start_hint();
        let restored = restore(&mut *target, data).await;
        target.close().await;
        restored?;
        note(&format!("Restored {content} to {target}.\n{hint}"));
        if !take_over {
            note(super::take_over::HINT);
        }
    }

    access.tidy();
    note("The backup has this access, even if it was revoked later:");
    output::data(&access.table())?;
    if keep_access {
        note("With --keep-access, it works as soon as the server starts.");
    } else {
        note(SUSPENSION_HINT);
    }
    if invalidate_access {
        note(describe_invalidation(is_external));
    }
    for warning in deadlines.describe().into_iter().chain(directories.describe()) {
        note(&warning);
    }
    Ok(())
}

/// Opens a backup so that it can be read twice. A pipe is copied to a private temporary file.
fn open(path: &Path) -> io::Result<File> {
    let mut file = File::open(path)?;
    if file.stream_position().is_ok_and(|position| position == 0) {
        return Ok(file);
    }
    let mut copy = tempfile::tempfile()?;
    io::copy(&mut file, &mut copy)?;
    copy.rewind()?;
    Ok(copy)
}

fn describe_invalidation(is_external: bool) -> &'static str {
    // Shared kubeconfigs authenticate with ServiceAccounts of the external API server.
    if is_external {
        return "With --invalidate-access, earlier tokens for these clusters no longer work. AccessRequests get new \
                tokens, and shared kubeconfigs still fetch them, so delete the AccessRequests that were revoked.";
    }
    "With --invalidate-access, earlier ServiceAccount tokens and shared kubeconfigs no longer work. AccessRequests get \
     new tokens, so delete those that were revoked. Invitations and their logins have ended, so invite the members \
     again who should stay, and remove the others. Repeat each later `allot block`."
}

async fn restore(target: &mut dyn Location, data: PlatformData) -> Outcome {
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

//! `allot catalog expiring`: lists expiring versions with the profiles and Shoots that they affect.

use std::path::PathBuf;

use allotment_api::catalog::{CachedProfile, CloudProfile, PrivateCloudProfileSpec};
use allotment_client::catalog::profile_files::{self, Kind};
use allotment_client::catalog::profiles::read_catalog;
use allotment_client::connection::{PlatformClient, Target};
use allotment_core::catalog::{CachedShoot, IndexedCloudProfile};
use allotment_machinery::time;
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_views::catalog::{CatalogView, expiring_versions};
use allotment_views::versions;
use anyhow::{anyhow, bail};
use serde_json::json;

use crate::cli::{CatalogExpiring, ExplainFormat, ReadFlags};
use crate::output;

/// Prints the versions that expire before the end of the period.
pub(crate) async fn run(target: &Target, arguments: &CatalogExpiring) -> Outcome {
    let now = arguments.at.unwrap_or_else(|| system_env().now());
    let until = now.checked_add(arguments.within).map_err(|_| anyhow!("--within is too large"))?;
    let namespace = arguments.namespace.as_deref();
    let view = match arguments.files.as_slice() {
        [] => read_catalog(&PlatformClient::connect(target).await?, namespace).await?,
        files => load_files(files, arguments.read)?,
    };
    view.note_warnings(namespace, output::note);
    let rows = expiring_versions(&view, now, until);
    if rows.is_empty() && matches!(arguments.output, ExplainFormat::Text) {
        let qualifier = if view.omissions.is_empty() && view.decode_errors.is_empty() { "" } else { " visible" };
        output::note(&format!("no{qualifier} versions expire before {}", time::format(until)));
        return Ok(());
    }
    let report = json!({
        "at": time::format(now), "until": time::format(until), "versions": rows, "unseen": view.omissions,
        "unread": view.decode_errors,
    });
    output::report(arguments.output, &report, || versions::table(&rows, now))
}

fn load_files(files: &[PathBuf], flags: ReadFlags) -> anyhow::Result<CatalogView> {
    let mut view = CatalogView::default().with_all_private_profiles();
    for document in profile_files::read(files, flags.recursive, &Kind::ALL)? {
        document.print_warnings();
        let invalid = |cause: String| anyhow!(document.describe(&cause));
        let object = document.metadata().map_err(invalid)?;
        match document.kind {
            Kind::Public => {
                let profile = CloudProfile { metadata: object, spec: document.spec().map_err(invalid)?, status: None };
                view.add_profile(IndexedCloudProfile::new(profile));
            }
            Kind::Private | Kind::Namespaced => {
                let overrides_parent = document.kind == Kind::Namespaced;
                let spec = PrivateCloudProfileSpec { overrides_parent, ..document.spec().map_err(invalid)? };
                view.add_private(CachedProfile { metadata: object, spec, ..CachedProfile::default() });
            }
            Kind::Shoot => {
                document.require_name().map_err(invalid)?;
                view.add_shoot(CachedShoot::read(&document.shoot().map_err(invalid)?).into());
            }
        }
        document.check()?;
    }
    if view.cloud_profiles.is_empty() {
        bail!("the files contain no CloudProfile; add the file that defines it");
    }
    Ok(view)
}

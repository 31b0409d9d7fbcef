//! `allot channels export` and `allot controlplane templates`.

use std::fs;
use std::sync::Arc;

use allotment_api::controlplanes::ComponentKind;
use allotment_core::controlplanes::Channels;
use allotment_processes::assets::load_channels;
use allotment_system::exit::Outcome;
use anyhow::{Context, anyhow};
use serde_json::json;

use crate::cli::{ChannelsExport, CpTemplates};
use crate::output;

/// Writes the embedded directory. It never overwrites a user's edits.
pub(crate) fn export(ChannelsExport { dir }: &ChannelsExport) -> Outcome {
    if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(anyhow!("{} is not empty; choose a new or empty directory", dir.display()).into());
    }
    let files = Channels::embedded().to_files();
    for (name, text) in &files {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap_or(dir))
            .and_then(|()| fs::write(&path, text))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    output::note(&format!("wrote {} to {}", output::counted(files.len(), "file"), dir.display()));
    Ok(())
}

/// Prints each template's component, version and channels.
pub(crate) fn templates(arguments: &CpTemplates) -> Outcome {
    let channels = match &arguments.channels {
        Some(dir) => Arc::new(load_channels(dir)?),
        None => Channels::embedded(),
    };
    let mut items = Vec::new();
    let mut names = Vec::new();
    let mut rows = Vec::new();
    for kind in ComponentKind::ALL {
        for (version, listed) in channels.versions(kind) {
            let component = kind.program();
            let listed = listed.iter().map(String::as_str).collect::<Vec<_>>();
            items.push(json!({"component": component, "version": version.to_string(), "channels": listed}));
            names.push(format!("{component}/{version}"));
            rows.push(vec![component.to_owned(), version.to_string(), listed.join(",")]);
        }
    }
    let table = || output::table(&["COMPONENT", "VERSION", "CHANNELS"], &rows);
    output::object(&items, arguments.output, &names.join("\n"), table)
}

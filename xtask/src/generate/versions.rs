//! Renders the table of the resources and fields that each minor version of Kubernetes added. The table's header
//! describes the format, and `builtin::minor` in `allotment-apiserver` reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Map, Value};

const HEADER: &str = "\
# The resources and fields that each minor version of Kubernetes added, generated from the discovery and OpenAPI
# documents of its source by `cargo xtask generate versions`; do not edit.
#
# MINOR API_VERSION RESOURCE[/SUBRESOURCE]
# MINOR PACKAGE.MESSAGE FIELD     the fields of an embedded message count as those of the outer one
";

/// The published documents have all feature gates enabled. These resources of stable API versions were behind a gate
/// that was disabled by default before the given minor version.
const GATED: &[(u8, &str, &str)] = &[(33, "v1", "pods/resize")];

/// Names by their owner.
type Members = BTreeMap<String, BTreeSet<String>>;

/// The stable API of one release.
pub(super) struct Api {
    minor: u8,
    resources: Members,
    fields: Members,
}

impl Api {
    /// Reads the documents in the source directory of a release.
    pub(super) fn read(minor: u8, source: &Path) -> Result<Api> {
        let mut api = Api { minor, resources: Members::new(), fields: Members::new() };
        for file in std::fs::read_dir(source.join("api/discovery"))? {
            let list = read_json(&file?.path())?;
            let Some(version) = list["groupVersion"].as_str().filter(|version| is_stable(version)) else { continue };
            let is_gated = |name| GATED.iter().any(|gated| minor < gated.0 && (version, name) == (gated.1, gated.2));
            let names = list["resources"].as_array().into_iter().flatten().filter_map(|it| it["name"].as_str());
            api.resources.insert(version.to_owned(), names.filter(|name| !is_gated(*name)).map(Into::into).collect());
        }
        let swagger = read_json(&source.join("api/openapi-spec/swagger.json"))?;
        for (name, schema) in swagger["definitions"].as_object().context("the OpenAPI document has no definitions")? {
            if let [.., package, version, message] = name.split('.').collect::<Vec<_>>()[..]
                && is_stable(version)
            {
                let fields = schema["properties"].as_object().into_iter().flat_map(Map::keys);
                api.fields.insert(format!("{package}/{version}.{message}"), fields.cloned().collect());
            }
        }
        Ok(api)
    }
}

/// Renders the table for consecutive releases. It omits the fields of a new message, which only new fields refer to.
pub(super) fn render(releases: &[Api]) -> Result<String> {
    let (mut out, none) = (HEADER.to_owned(), BTreeSet::new());
    for (old, new) in releases.iter().zip(releases.iter().skip(1)) {
        let resources =
            new.resources.iter().map(|(owner, all)| (owner, all, old.resources.get(owner).unwrap_or(&none)));
        let fields = new.fields.iter().filter_map(|(owner, all)| Some((owner, all, old.fields.get(owner)?)));
        for (owner, all, known) in resources.chain(fields) {
            all.difference(known).try_for_each(|name| writeln!(out, "{} {owner} {name}", new.minor))?;
        }
    }
    Ok(out)
}

fn is_stable(version: &str) -> bool {
    !version.contains("alpha") && !version.contains("beta")
}

fn read_json(path: &Path) -> Result<Value> {
    let text = std::fs::read(path).with_context(|| format!("read {}", path.display()))?;
    serde_json::from_slice(&text).with_context(|| format!("parse {}", path.display()))
}

//! Loads the files of `allot explain shoot`: one Shoot, and profiles that override those on the server.

use std::path::PathBuf;

use allotment_api::catalog::{CachedProfile, CloudProfile, PrivateCloudProfileSpec, Shoot};
use allotment_core::catalog::{IndexedCloudProfile, PrivateKind};
use anyhow::{anyhow, bail};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;

use crate::catalog::profile_files::{self, Document, Kind};
use crate::catalog::shoot::Overrides;

/// The objects in the input files.
#[derive(Debug)]
pub struct Files {
    pub shoot: Shoot,
    cloud: Vec<IndexedCloudProfile>,
    private: Vec<CachedProfile>,
}

impl Files {
    /// Reads the files and prints their warnings. They must contain exactly one Shoot.
    pub fn read(paths: &[PathBuf], recursive: bool) -> anyhow::Result<Files> {
        let documents = profile_files::read_any(paths, recursive, &Kind::ALL)?;
        documents.iter().for_each(Document::print_warnings);
        Files::from_documents(&documents, &profile_files::display_names(paths))
    }

    fn from_documents(documents: &[Document], files: &str) -> anyhow::Result<Files> {
        let mut shoots = Vec::new();
        let mut cloud = Vec::new();
        let mut private = Vec::new();
        for document in documents {
            let invalid = |cause: String| anyhow!(document.describe(&cause));
            match document.kind {
                Kind::Public => {
                    let spec = document.spec().map_err(invalid)?;
                    cloud.push(IndexedCloudProfile::new(CloudProfile {
                        metadata: identity(document),
                        spec,
                        status: None,
                    }));
                }
                Kind::Private | Kind::Namespaced => {
                    let metadata = identity(document);
                    let spec = document.spec().map_err(invalid)?;
                    let spec = PrivateCloudProfileSpec { overrides_parent: document.kind == Kind::Namespaced, ..spec };
                    private.push(CachedProfile { metadata, spec, ..CachedProfile::default() });
                }
                Kind::Shoot => shoots.push(document.shoot().map_err(invalid)?),
            }
            document.check()?;
        }
        match (shoots.pop(), shoots.len()) {
            (Some(mut shoot), 0) => {
                // Prevent `name_any` from falling back to `generateName`.
                shoot.metadata.name.get_or_insert_default();
                Ok(Files { shoot, cloud, private })
            }
            (None, _) => bail!("{files} contains no Shoot"),
            (Some(_), more) => bail!("{files} contains {} Shoots; pass only one", more + 1),
        }
    }

    /// Returns the Shoot and the profiles available in `namespace`, which is also the default for private profiles.
    pub fn within(self, namespace: &str) -> anyhow::Result<(Shoot, Overrides)> {
        let mut overrides = Overrides::default();
        for profile in self.cloud {
            let name = profile.parent.name().to_owned();
            if overrides.cloud.insert(name.clone(), profile).is_some() {
                bail!("CloudProfile {name} is defined more than once: remove the duplicate");
            }
        }
        for mut private in self.private {
            let current = private.metadata.namespace.get_or_insert_with(|| namespace.to_owned());
            if current != namespace {
                continue;
            }
            let kind = PrivateKind::of(&private.spec);
            let name = private.name_any();
            if overrides.private.insert(kind.qualify(&name), private).is_some() {
                bail!("{} {namespace}/{name} is defined more than once: remove the duplicate", kind.as_str());
            }
        }
        Ok((self.shoot, overrides))
    }
}

/// Returns only the name and namespace, dropping any server-set metadata in an exported file.
fn identity(document: &Document) -> ObjectMeta {
    let non_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    ObjectMeta { name: non_empty(&document.name), namespace: non_empty(&document.namespace), ..ObjectMeta::default() }
}

#[cfg(test)]
mod tests {
    use allotment_core::catalog::{Parent, Reference, reference};

    use super::*;

    const FILE: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata: {name: central}
spec:
  type: aws
  kubernetes: {versions: [{version: 1.31.0}, {version: 1.30.2, expirationDate: 2025-06-1T00:00:00Z}]}
  machineImages: [{name: linux, versions: [{version: 15.10}]}]
---
apiVersion: core.gardener.cloud/v1beta1
kind: NamespacedCloudProfile
metadata: {name: own, namespace: team, uid: of-a-server}
spec: {parent: {kind: CloudProfile, name: central}, providerConfig: {a: b}}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata: {namespace: team}
spec: {cloudProfile: {kind: NamespacedCloudProfile, name: own}, kubernetes: {version: 1.30.2}}
";

    #[test]
    fn corrects_formatting_and_reads_namespaced_profiles() {
        let documents = profile_files::parse_file("all.yaml", FILE, &Kind::ALL).expect("YAML");
        let warnings: Vec<String> = documents.iter().flat_map(Document::all_warnings).collect();
        let expect = [
            "all.yaml: CloudProfile central: spec.kubernetes.versions[1.30.2].expirationDate: \"2025-06-1T00:00:00Z\": must be an RFC 3339 timestamp",
            "all.yaml: CloudProfile central: spec.machineImages[linux].versions[15.10].version: 15.10: must be a string",
            "all.yaml: NamespacedCloudProfile team/own: spec.providerConfig: is ignored",
        ];
        assert!(
            warnings.len() == expect.len()
                && warnings.iter().zip(expect).all(|(warnings, expect)| warnings.starts_with(expect)),
            "{warnings:#?}"
        );

        let (shoot, overrides) =
            Files::from_documents(&documents, "all.yaml").and_then(|files| files.within("team")).expect("a Shoot");
        let name = PrivateKind::Namespaced.qualify("own");
        assert_eq!(reference(&shoot.spec, None), Ok(Reference::private(&name)));
        assert_eq!(overrides.private[&name].metadata.uid, None);
        let parent: &Parent = &overrides.cloud["central"].parent;
        let date = parent.spec().kubernetes.as_ref().and_then(|current| current.versions[1].expiration_date.clone());
        assert_eq!(date.map(|date| date.to_string()).as_deref(), Some("2025-06-01T00:00:00Z"));
        assert_eq!(parent.spec().machine_images[0].versions[0].version, "15.10");
    }

    #[test]
    fn errors_name_the_invalid_document() {
        let check = |from: &str, to: &str, expect: &str| {
            let documents = profile_files::parse_file("all.yaml", &FILE.replace(from, to), &Kind::ALL).expect("YAML");
            assert_eq!(Files::from_documents(&documents, "all.yaml").expect_err(to).to_string(), expect);
        };
        check("kind: Shoot", "kind: Seed", "all.yaml contains no Shoot");
        check(
            "{name: own, namespace",
            "{namespace",
            "all.yaml: NamespacedCloudProfile team/: metadata.name: Required value: the NamespacedCloudProfile needs a name (line 12)",
        );
        check(
            "kubernetes: {version: 1.30.2}",
            "region: 1",
            "all.yaml: Shoot team/: spec.region: Invalid value: 1: expected a string: put it in quotes (line 18)",
        );
    }
}

//! A loaded payload, and the selection of the manifests that one cluster gets from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::file::{self, BOOTSTRAP, Content, Documents, IMAGE_REFERENCES, MANIFESTS, Parsed, RELEASE_METADATA};
use super::template::{self, Variables};
use super::{
    ClusterProfile, Duplicate, Exclusion, Location, Manifest, ObjectId, PayloadError, PayloadFile, Problem,
    ProfileDeclaration, ReleaseInfo, Selector, inclusion,
};

/// The manifests of one version, for all profiles.
#[derive(Clone, Default)]
pub struct Payload {
    /// The version and source.
    pub info: ReleaseInfo,
    /// The content of `profiles.yaml`, if the payload has one.
    pub declared_profiles: Option<Vec<ProfileDeclaration>>,
    profiles: BTreeSet<ClusterProfile>,
    images: BTreeMap<String, String>,
    files: Vec<(String, Documents)>,
    lists: Vec<Location>,
}

/// The result of the filters for one manifest.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The manifest, with its template rendered.
    pub manifest: Arc<Manifest>,
    /// The first filter's reason to exclude the manifest, or `None` if it is included.
    pub exclusion: Option<Exclusion>,
}

/// The manifests that a [`Selector`] includes.
#[derive(Clone, Debug, Default)]
pub struct Release {
    /// The payload's version and source.
    pub info: ReleaseInfo,
    /// The selector's profile.
    pub profile: ClusterProfile,
    /// The manifests to apply or delete, in load order.
    pub manifests: Vec<Arc<Manifest>>,
    /// The manifests for an installer, which the updater never applies.
    pub bootstrap: Vec<Arc<Manifest>>,
    /// The objects that only an override excludes.
    pub unmanaged: BTreeSet<ObjectId>,
}

impl Payload {
    /// Parses pairs of path and content, ignoring the paths that are not part of a payload. Fails like [`Payload::new`].
    pub fn load(
        image: &str,
        digest: &str,
        files: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>,
    ) -> Result<Payload, PayloadError> {
        let mut files = files.into_iter().map(|(path, bytes)| (path.as_ref().to_owned(), bytes)).collect();
        file::retain_payload_files(&mut files);
        Payload::new(
            image,
            digest,
            files.iter().map(|(path, bytes)| PayloadFile::parse(path, bytes.as_ref())).collect(),
        )
    }

    /// Assembles parsed files, which may be in any order.
    ///
    /// # Errors
    /// Returns the errors of all files, including those of rendering the templates for the default profile.
    pub fn new(image: &str, digest: &str, mut files: Vec<PayloadFile>) -> Result<Payload, PayloadError> {
        files.sort_by_cached_key(|file| (!file.path.starts_with(BOOTSTRAP), file.path.clone()));
        let mut payload = Payload::default();
        let mut problems = Vec::new();
        let mut stream_name = None;
        if files.iter().any(|file| file::is_versioned(&file.path))
            && !files.iter().any(|file| file.path == RELEASE_METADATA)
        {
            let message = r#"the file is missing; create it with content such as {"version": "1.0.0"}"#;
            problems.push(Problem::new(RELEASE_METADATA, None, message));
        }
        for PayloadFile { path, content } in files {
            match content {
                Ok(Content::Documents(documents)) => payload.files.push((path, documents)),
                Ok(Content::Metadata(info)) => payload.info = info,
                Ok(Content::Images(stream)) => (stream_name, payload.images) = (Some(stream.name), stream.images),
                Ok(Content::Profiles(declared)) => payload.declared_profiles = Some(declared),
                Err(errors) => problems.extend(errors),
            }
        }
        (payload.info.image, payload.info.digest) = (image.to_owned(), digest.to_owned());
        let version = &payload.info.version;
        if let Some(name) = stream_name.filter(|name| !version.is_empty() && name != version) {
            let message = format!("metadata.name is {name:?}, but must be the release's version {version:?}");
            problems.push(Problem::new(IMAGE_REFERENCES, None, message));
        }
        let Parsed { manifests, lists } = payload.render(&ClusterProfile::default(), problems)?;
        if manifests.is_empty() {
            return Err(PayloadError::Empty);
        }
        payload.lists = lists;
        payload.profiles = manifests
            .iter()
            .filter(|manifest| !manifest.is_bootstrap())
            .flat_map(|manifest| manifest.profiles())
            .collect();
        Ok(payload)
    }

    /// Returns the profiles that include a manifest outside `bootstrap/`.
    pub fn profiles(&self) -> &BTreeSet<ClusterProfile> {
        &self.profiles
    }

    /// Returns the documents that are Lists, including those without items.
    pub fn lists(&self) -> &[Location] {
        &self.lists
    }

    /// Decides on every manifest, in load order.
    ///
    /// # Errors
    /// Fails only if a template renders to an invalid document under this profile.
    pub fn explain(&self, selector: &Selector) -> Result<Vec<Decision>, PayloadError> {
        let major_version = semver::Version::parse(&self.info.version).ok().map(|version| version.major);
        let decide = |manifest: Arc<Manifest>| {
            let exclusion = inclusion::check(&manifest, selector, major_version).err();
            Decision { manifest, exclusion }
        };
        Ok(self.render(&selector.profile, Vec::new())?.manifests.into_iter().map(decide).collect())
    }

    /// Returns the manifests that [`Payload::explain`] includes. All commands and controllers select through this.
    ///
    /// # Errors
    /// Also fails if no manifest is included, or if two included manifests describe the same object.
    pub fn select(&self, selector: &Selector) -> Result<Release, PayloadError> {
        let decisions = self.explain(selector)?;
        let duplicates = duplicates(&decisions);
        if !duplicates.is_empty() {
            return Err(PayloadError::Duplicates(duplicates));
        }
        let mut release = Release { info: self.info.clone(), profile: selector.profile.clone(), ..Release::default() };
        for Decision { manifest, exclusion } in decisions {
            match (exclusion, manifest.is_bootstrap()) {
                (None, true) => release.bootstrap.push(manifest),
                (None, false) => release.manifests.push(manifest),
                (Some(Exclusion::Unmanaged), false) => {
                    release.unmanaged.insert(manifest.id.clone());
                }
                (Some(_), _) => {}
            }
        }
        if release.manifests.is_empty() && release.unmanaged.is_empty() {
            return Err(PayloadError::UnknownProfile { profile: release.profile, known: self.profiles.clone() });
        }
        Ok(release)
    }

    /// Returns whether the payload has `manifests/`, where the updater's own Deployment belongs.
    pub(super) fn has_updater_directory(&self) -> bool {
        self.files.iter().any(|(path, _)| path.starts_with(MANIFESTS))
    }

    /// Returns all manifests, or the template errors together with the given `problems`.
    fn render(&self, profile: &ClusterProfile, mut problems: Vec<Problem>) -> Result<Parsed, PayloadError> {
        let variables =
            Variables { release_image: &self.info.image, cluster_profile: profile.as_str(), images: &self.images };
        let mut all = Parsed::default();
        for (path, documents) in &self.files {
            match documents {
                Documents::Parsed(parsed) => all.extend(parsed),
                Documents::Template(text) => {
                    match template::render(path, text, &variables).and_then(|text| file::parse_manifests(path, &text)) {
                        Ok(rendered) => all.extend(&rendered),
                        Err(errors) => problems.extend(errors),
                    }
                }
            }
        }
        problems.sort_by(|a, b| a.file.cmp(&b.file));
        if problems.is_empty() { Ok(all) } else { Err(PayloadError::Invalid(problems)) }
    }
}

/// Omits the files, which may contain Secrets.
impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Payload").field("info", &self.info).finish_non_exhaustive()
    }
}

impl Release {
    /// Iterates over the bootstrap manifests and then the others.
    pub fn with_bootstrap(&self) -> impl Iterator<Item = &Manifest> {
        self.bootstrap.iter().chain(&self.manifests).map(Arc::as_ref)
    }

    /// Computes the FNV-1a hash of the manifests, which detects changes but not tampering.
    pub fn hash(&self) -> String {
        const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
        const PRIME: u64 = 0x100_0000_01b3;
        let bytes = self.manifests.iter().flat_map(|manifest| manifest.json());
        format!("{:016x}", bytes.fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME)))
    }

    /// Returns whether the release deploys the updater, or would without an override.
    pub(crate) fn has_updater(&self) -> bool {
        let updater = ObjectId::updater();
        self.unmanaged.contains(&updater)
            || self.manifests.iter().any(|manifest| manifest.id == updater && !manifest.is_delete())
    }
}

pub(super) fn duplicates(decisions: &[Decision]) -> Vec<Duplicate> {
    let mut seen = BTreeMap::new();
    let mut duplicates = Vec::new();
    for Decision { manifest, .. } in decisions.iter().filter(|decision| decision.exclusion.is_none()) {
        if let Some(first) = seen.insert(manifest.id.offline_key(), &manifest.location) {
            duplicates.push(Duplicate {
                id: manifest.id.clone(),
                first: first.clone(),
                second: manifest.location.clone(),
            });
        }
    }
    duplicates
}

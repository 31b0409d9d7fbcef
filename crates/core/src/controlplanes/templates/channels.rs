//! The channels directory: the versions of each component, and their templates.
//!
//! | File | Content |
//! |---|---|
//! | `<channel>` | `manifests: [{name, version}]` |
//! | `packages/<name>/<version>/*.yaml` | The template of one version |
//! | `packages/<name>/*.yaml` | The template of every listed version that has no directory |
//!
//! kube-scheduler is optional. By default it has the versions and channels of kube-apiserver, and the built-in template.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, OnceLock};

use allotment_api::controlplanes::ComponentKind;
use allotment_api::reasons::ControlPlaneReason;
use allotment_machinery::version::Version;
use allotment_machinery::yaml;
use serde::Deserialize;

use super::template::Template;
use crate::controlplanes::Problem;

macro_rules! embed {
    ($($path:literal),* $(,)?) => { &[$(($path, include_str!(concat!("../../../embedded/channels/", $path)))),*] };
}

const EMBEDDED: &[(&str, &str)] = embed![
    "edge",
    "stable",
    "packages/etcd/manifest.yaml",
    "packages/kube-apiserver/manifest.yaml",
    "packages/kube-controller-manager/manifest.yaml",
];
const DEFAULT_SCHEDULER: &str = include_str!("../../../embedded/channels/packages/kube-scheduler/manifest.yaml");

/// A validated channels directory.
#[derive(Debug)]
pub struct Channels {
    /// Unset until the embedded directory is first used.
    index: OnceLock<Index>,
}

/// An invalid file or package in a channels directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {problem}")]
pub struct ChannelsError {
    path: String,
    problem: String,
}

#[derive(Debug, Default)]
struct Index {
    /// The text of each channel's file.
    channels: BTreeMap<String, String>,
    packages: BTreeMap<(ComponentKind, Version), Package>,
}

#[derive(Debug)]
struct Package {
    template: Arc<Template>,
    channels: BTreeSet<String>,
}

#[derive(Deserialize)]
struct ChannelFile {
    manifests: Vec<ChannelEntry>,
}

#[derive(Deserialize)]
struct ChannelEntry {
    name: String,
    version: String,
}

impl Channels {
    /// Returns the directory that is compiled into the program.
    pub fn embedded() -> Arc<Channels> {
        static CHANNELS: LazyLock<Arc<Channels>> = LazyLock::new(|| Arc::new(Channels { index: OnceLock::new() }));
        CHANNELS.clone()
    }

    /// Parses a directory, given as file contents by relative path. Unrelated files are ignored.
    ///
    /// # Errors
    /// Fails if a channel or template is malformed, or if a channel lists a version that has no template.
    pub fn from_files(files: BTreeMap<String, String>) -> Result<Channels, ChannelsError> {
        Ok(Channels { index: Index::parse(files)?.into() })
    }

    /// Returns the directory's files by relative path, with a separate template for each version.
    pub fn to_files(&self) -> BTreeMap<String, String> {
        let mut files = self.index().channels.clone();
        for ((kind, version), package) in &self.index().packages {
            for (name, text) in package.template.files() {
                files.insert(format!("packages/{}/{version}/{name}", kind.program()), text.clone());
            }
        }
        files
    }

    /// Returns the versions of a component, oldest first, each with the channels that list it.
    pub fn versions(&self, kind: ComponentKind) -> impl DoubleEndedIterator<Item = (&Version, &BTreeSet<String>)> {
        let packages = self.index().packages.iter().filter(move |((of, _), _)| *of == kind);
        packages.map(|((_, version), package)| (version, &package.channels))
    }

    /// Returns the highest version of a component in a channel.
    ///
    /// # Errors
    /// Returns `TemplateNotFound` if the channel does not exist or does not list the component.
    pub fn head(&self, kind: ComponentKind, channel: &str) -> Result<String, Problem> {
        let head = self.versions(kind).rfind(|(_, channels)| channels.contains(channel));
        head.map(|(version, _)| version.to_string()).ok_or_else(|| self.not_found(kind, "channel", channel))
    }

    pub(super) fn template(&self, kind: ComponentKind, version: &str) -> Result<&Template, Problem> {
        let package = parse_version(version).ok().and_then(|version| self.index().packages.get(&(kind, version)));
        package.map(|package| &*package.template).ok_or_else(|| self.not_found(kind, "version", version))
    }

    fn not_found(&self, kind: ComponentKind, field: &str, value: &str) -> Problem {
        let list = |items: Vec<String>| if items.is_empty() { "none".to_owned() } else { items.join(", ") };
        let channels: BTreeSet<_> = self.versions(kind).flat_map(|(_, channels)| channels).collect();
        let message = format!(
            "spec.{field}: there is no {} template for {field} {value:?}; use an available version ({}) or channel ({})",
            kind.program(),
            list(self.versions(kind).map(|(version, _)| version.to_string()).collect()),
            list(channels.into_iter().cloned().collect()),
        );
        Problem::new(ControlPlaneReason::TemplateNotFound, message)
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| {
            let files = EMBEDDED.iter().map(|&(path, text)| (path.to_owned(), text.to_owned()));
            Index::parse(files.collect()).expect("the embedded channels are valid")
        })
    }
}

/// Returns whether `name` matches `[a-z]+`.
pub fn is_valid_channel_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// Returns whether `version` matches `[a-z0-9.-]+` and has no leading dot.
pub fn is_valid_template_version(version: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-');
    !version.is_empty() && !version.starts_with('.') && version.bytes().all(is_allowed)
}

impl Index {
    fn parse(files: BTreeMap<String, String>) -> Result<Index, ChannelsError> {
        let mut channels = BTreeMap::new();
        let mut directories: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
        for (path, text) in files {
            if is_valid_channel_name(&path) {
                channels.insert(path, text);
            } else if let Some((directory, name)) =
                path.strip_prefix("packages/").and_then(|rest| rest.rsplit_once('/'))
                && name.ends_with(".yaml")
            {
                directories.entry(directory.to_owned()).or_default().insert(name.to_owned(), text);
            }
        }
        if directories.is_empty() {
            let problem = "no templates found; start from the output of `allot channels export`".to_owned();
            return Err(ChannelsError { path: "packages".to_owned(), problem });
        }

        let mut index = Index::default();
        let mut shared = BTreeMap::new();
        for (directory, files) in directories {
            let invalid = |problem| ChannelsError { path: format!("packages/{directory}"), problem };
            let (name, version) = directory.split_once('/').unwrap_or((&directory, ""));
            let kind = parse_kind(name).map_err(invalid)?;
            let template = Arc::new(Template::parse(kind, files).map_err(invalid)?);
            if version.is_empty() {
                shared.insert(kind, template);
            } else {
                let version = parse_version(version).map_err(invalid)?;
                index.packages.insert((kind, version), Package { template, channels: BTreeSet::new() });
            }
        }
        let scheduler = Arc::clone(shared.entry(ComponentKind::Scheduler).or_insert_with(|| {
            let files = [("manifest.yaml".to_owned(), DEFAULT_SCHEDULER.to_owned())].into();
            Arc::new(Template::parse(ComponentKind::Scheduler, files).expect("the embedded template is valid"))
        }));
        for (name, text) in &channels {
            index.add_channel(name, text, &shared).map_err(|problem| ChannelsError { path: name.clone(), problem })?;
        }
        index.add_schedulers(&scheduler);
        Ok(Index { channels, ..index })
    }

    /// Gives each API server version a scheduler, in those of its channels that list no scheduler themselves.
    fn add_schedulers(&mut self, template: &Arc<Template>) {
        let of = |role| self.packages.iter().filter(move |((of, _), _)| *of == role);
        let explicit: BTreeSet<_> =
            of(ComponentKind::Scheduler).flat_map(|(_, package)| package.channels.clone()).collect();
        let implied: Vec<_> = of(ComponentKind::ApiServer)
            .map(|((_, version), package)| (version.clone(), &package.channels - &explicit))
            .collect();
        for (version, channels) in implied {
            let new = || Package { template: template.clone(), channels: BTreeSet::new() };
            self.packages.entry((ComponentKind::Scheduler, version)).or_insert_with(new).channels.extend(channels);
        }
    }

    fn add_channel(
        &mut self,
        channel: &str,
        text: &str,
        shared: &BTreeMap<ComponentKind, Arc<Template>>,
    ) -> Result<(), String> {
        let document = yaml::parse(text).map_err(|error| error.to_string())?;
        let file: ChannelFile = super::template::decode(&document)?;
        for ChannelEntry { name, version } in file.manifests {
            let key = (parse_kind(&name)?, parse_version(&version)?);
            if let Some(package) = self.packages.get_mut(&key) {
                package.channels.insert(channel.to_owned());
            } else if let Some(template) = shared.get(&key.0) {
                self.packages
                    .insert(key, Package { template: template.clone(), channels: [channel.to_owned()].into() });
            } else {
                return Err(format!("{name} {version} has no template; add packages/{name}/{version}/manifest.yaml"));
            }
        }
        Ok(())
    }
}

fn parse_kind(name: &str) -> Result<ComponentKind, String> {
    let kind = ComponentKind::ALL.into_iter().find(|kind| kind.program() == name);
    kind.ok_or_else(|| {
        format!("unknown package {name:?}; use etcd, kube-apiserver, kube-controller-manager or kube-scheduler")
    })
}

fn parse_version(text: &str) -> Result<Version, String> {
    let version = text.parse().ok().filter(|_| is_valid_template_version(text) && !text.starts_with('v'));
    version.ok_or_else(|| format!("{text:?} is not a version such as 1.36.3, without a leading v"))
}

//! Parses image references by the grammar and the defaults of Docker.

use anyhow::{Result, anyhow, ensure};

use super::digest::Digest;

pub(super) const DOCKER_HUB: &str = "docker.io";
const DOCKER_HUB_HOST: &str = "index.docker.io";
const MAX_REPOSITORY_BYTES: usize = 255;
const MAX_TAG_BYTES: usize = 128;

/// An image's name. Every part is safe to use in a URL.
pub(super) struct Reference {
    /// The host, with an optional port.
    pub(super) registry: String,
    pub(super) repository: String,
    tag: String,
    pub(super) digest: Option<Digest>,
}

impl Reference {
    pub(super) fn parse(text: &str) -> Result<Self> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        let digest = digest.map(|digest| Digest::try_from(digest.to_owned())).transpose();
        let digest = digest.map_err(|message| anyhow!(message))?;
        let (name, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, "latest"));
        let (registry, repository) = match name.split_once('/') {
            Some((DOCKER_HUB_HOST, repository)) => (DOCKER_HUB, repository),
            Some((host, repository)) if host == "localhost" || host.contains(['.', ':']) => (host, repository),
            _ => (DOCKER_HUB, name),
        };
        let is_valid = is_registry(registry) && repository.split('/').all(is_path_component) && is_tag(tag);
        ensure!(is_valid, "invalid reference format");
        let namespace = if registry == DOCKER_HUB && !repository.contains('/') { "library/" } else { "" };
        let repository = format!("{namespace}{repository}");
        ensure!(
            repository.len() <= MAX_REPOSITORY_BYTES,
            "repository name must not be more than {MAX_REPOSITORY_BYTES} characters"
        );
        Ok(Reference { registry: registry.to_owned(), repository, tag: tag.to_owned(), digest })
    }

    /// Returns the host and port that serve the registry's API.
    pub(super) fn host(&self) -> &str {
        if self.registry == DOCKER_HUB { DOCKER_HUB_HOST } else { &self.registry }
    }

    /// Returns the digest if there is one, or else the tag.
    pub(super) fn version(&self) -> String {
        self.digest.as_ref().map_or_else(|| self.tag.clone(), Digest::to_string)
    }
}

fn is_registry(registry: &str) -> bool {
    let (host, port) = registry.split_once(':').unwrap_or((registry, "443"));
    let is_label = |label: &str| {
        let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
        label.starts_with(is_alphanumeric)
            && label.ends_with(is_alphanumeric)
            && label.chars().all(|c| is_alphanumeric(c) || matches!(c, '-' | '_'))
    };
    host.split('.').all(is_label) && !port.starts_with('+') && port.parse::<u16>().is_ok()
}

/// Lowercase letters and digits may be separated by a period, one or two underscores, or any number of hyphens.
fn is_path_component(component: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator = |text: &str| matches!(text, "." | "_" | "__") || text.chars().all(|c| c == '-');
    component.starts_with(is_alphanumeric)
        && component.ends_with(is_alphanumeric)
        && component.split(is_alphanumeric).all(is_separator)
}

fn is_tag(tag: &str) -> bool {
    (1..=MAX_TAG_BYTES).contains(&tag.len())
        && !tag.starts_with(['.', '-'])
        && tag.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applies_the_defaults_of_docker() {
        let digest = format!("sha256:{}", "0".repeat(64));
        for (text, registry, host, repository, version) in [
            ("a", "docker.io", "index.docker.io", "library/a", "latest"),
            ("a/b:1", "docker.io", "index.docker.io", "a/b", "1"),
            ("docker.io/a:1", "docker.io", "index.docker.io", "library/a", "1"),
            ("index.docker.io/a/b", "docker.io", "index.docker.io", "a/b", "latest"),
            ("localhost/a", "localhost", "localhost", "a", "latest"),
            ("host:5000/a--b/c__d.e", "host:5000", "host:5000", "a--b/c__d.e", "latest"),
            ("Example.com/a:_V1.0-rc", "Example.com", "Example.com", "a", "_V1.0-rc"),
            (&format!("example.com/a:1@{digest}"), "example.com", "example.com", "a", &digest),
        ] {
            let image = Reference::parse(text).unwrap();
            let parts = (image.registry.as_str(), image.host(), image.repository.as_str(), image.version());
            assert_eq!(parts, (registry, host, repository, version.to_owned()), "{text}");
        }
    }

    #[test]
    fn rejects_malformed_references() {
        let names = ["", "a.b/", "a.b/C", "a.b/../c", "a.b//c", "a.b/c___d", "a.b/c?d", "a.b:x/c", "a.b#/c", "u@a.b/c"];
        let long = [format!("a.b/{}", "c".repeat(256)), format!("a.b/c:{}", "1".repeat(129))];
        let versions = ["a.b/c:", "a.b/c:.1", "a.b/c:1?", "a.b/c@sha256:0", &long[0], &long[1]];
        for text in names.into_iter().chain(versions) {
            assert!(Reference::parse(text).is_err(), "{text}");
        }
    }
}

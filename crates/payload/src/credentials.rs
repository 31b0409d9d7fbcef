//! Finds a registry's credentials in the files that `podman login` and `docker login` write.

use std::path::{Path, PathBuf};

use allotment_http::basic_auth;
use anyhow::{Context as _, Result, anyhow, bail};
use docker_credential::{CredentialRetrievalError, DockerCredential};
use http::HeaderValue;
use serde_json::Value;

use super::reference::{DOCKER_HUB, Reference};

/// The key under which Docker stores the credentials for `docker.io`.
const DOCKER_HUB_KEY: &str = "https://index.docker.io/v1/";

/// The credentials for one repository.
pub(super) struct Credentials {
    /// The `Authorization` header with the password, or `None` for anonymous access.
    pub(super) basic_auth: Option<HeaderValue>,
    /// The explanation to show if the registry denies access.
    pub(super) origin: String,
}

/// Returns the first credentials that match. A file that is unusable does not prevent pulling a public image.
pub(super) fn find(image: &Reference) -> Credentials {
    let mut origin = "no credentials were found".to_owned();
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    // Usually only root may look into `/run/containers`, which is no error for other users.
    for file in files(variable, rustix::process::getuid().as_raw()).into_iter().filter(|file| file.exists()) {
        match read(&file, image) {
            Ok(basic_auth @ Some(_)) => {
                return Credentials { basic_auth, origin: format!("the credentials are from {}", file.display()) };
            }
            Ok(None) => {}
            Err(error) => origin = format!("cannot use {}: {error:#}", file.display()),
        }
    }
    Credentials { basic_auth: None, origin }
}

fn files(variable: impl Fn(&str) -> Option<PathBuf>, uid: u32) -> Vec<PathBuf> {
    if let Some(file) = variable("REGISTRY_AUTH_FILE") {
        return vec![file];
    }
    let or_home = |name: &str, default: &str| variable(name).or_else(|| Some(variable("HOME")?.join(default)));
    let [runtime, config] = [variable("XDG_RUNTIME_DIR"), or_home("XDG_CONFIG_HOME", ".config")]
        .map(|directory| Some(directory?.join("containers/auth.json")));
    let runtime = runtime.unwrap_or_else(|| format!("/run/containers/{uid}/auth.json").into());
    let docker = or_home("DOCKER_CONFIG", ".docker").map(|directory| directory.join("config.json"));
    [runtime].into_iter().chain(config).chain(docker).collect()
}

fn read(file: &Path, image: &Reference) -> Result<Option<HeaderValue>> {
    let bytes = allotment_pki::input::read_file(file)?;
    let config: Value = serde_json::from_slice(&bytes).context("invalid JSON")?;
    match docker_credential::get_credential_from_reader(bytes.as_slice(), &key(&config, image)) {
        Ok(DockerCredential::UsernamePassword(user, password)) => Ok(Some(basic_auth(&user, &password))),
        Ok(DockerCredential::IdentityToken(_)) => bail!("identity tokens are not supported, only passwords"),
        Err(CredentialRetrievalError::NoCredentialConfigured) => Ok(None),
        // The program's output may contain secrets.
        Err(CredentialRetrievalError::HelperFailure { helper, .. }) => bail!("{helper} returned no credentials"),
        Err(error) => Err(anyhow!(error)),
    }
}

/// Returns the most specific key in `auths`, which may name a repository or one of its parents, or else the registry.
fn key(config: &Value, image: &Reference) -> String {
    let repository = format!("{}/{}", image.registry, image.repository);
    let scopes = std::iter::successors(Some(repository.as_str()), |scope| Some(scope.rsplit_once('/')?.0));
    let mut keys = scopes.chain((image.registry == DOCKER_HUB).then_some(DOCKER_HUB_KEY));
    keys.find(|key| config["auths"].get(key).is_some()).unwrap_or(&image.registry).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_file_of_podman_with_and_without_a_runtime_directory() {
        assert_eq!(files(|_| None, 7), [Path::new("/run/containers/7/auth.json")]);
        let variable = |name: &str| (name == "XDG_RUNTIME_DIR").then(|| "/runtime".into());
        assert_eq!(files(variable, 7), [Path::new("/runtime/containers/auth.json")]);
    }
}

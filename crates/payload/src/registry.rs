//! Pulls a payload from an OCI registry. The functions block, and run the client on the current Tokio runtime.

use std::io::{self, Read};
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use bytes::{Buf as _, Bytes};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use oci_client::client::{ClientConfig, ClientProtocol};
use oci_client::errors::OciDistributionError;
use oci_client::manifest::{
    IMAGE_MANIFEST_LIST_MEDIA_TYPE, IMAGE_MANIFEST_MEDIA_TYPE, OCI_IMAGE_INDEX_MEDIA_TYPE, OCI_IMAGE_MEDIA_TYPE,
};
use oci_client::{Client, Reference};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

use super::credentials::{self, Credentials};
use super::digest::Digest;
use super::files::Files;
use super::image::{self, BlobStore, ImageManifest};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const PULL_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const MANIFEST_TYPES: &[&str] =
    &[OCI_IMAGE_MEDIA_TYPE, OCI_IMAGE_INDEX_MEDIA_TYPE, IMAGE_MANIFEST_MEDIA_TYPE, IMAGE_MANIFEST_LIST_MEDIA_TYPE];

/// Returns the image's reference by digest, and its files.
pub(super) fn pull(reference: &str, plain_http: bool) -> Result<(String, Files)> {
    let image: Reference = reference.parse().context("expected HOST/REPOSITORY:TAG or HOST/REPOSITORY@DIGEST")?;
    let (protocol, scheme) = if plain_http { (ClientProtocol::Http, "http://") } else { (ClientProtocol::Https, "") };
    let (credentials, deadline) = (credentials::find(&image), Instant::now() + PULL_TIMEOUT);
    let mut repository = Repository { client: client(protocol)?, image, credentials, deadline };

    // The client checks the manifest against the reference's digest and the registry's.
    let mut response = repository.pull_manifest(&repository.image)?;
    // Like Docker, allow a registry on this machine to run without TLS.
    if is_loopback(repository.image.registry()) && response.as_ref().is_err_and(is_wrong_protocol) {
        repository.client = client(ClientProtocol::Http)?;
        let retried = repository.pull_manifest(&repository.image)?;
        if !retried.as_ref().is_err_and(is_wrong_protocol) {
            response = retried;
        }
    }
    let (bytes, digest) = response.map_err(|error| repository.describe(error))?;
    let files = image::read(&repository, ImageManifest::parse(&bytes)?)?;
    Ok((format!("{scheme}{}", repository.image.clone_with_digest(digest).whole()), files))
}

fn client(protocol: ClientProtocol) -> Result<Client> {
    let variable = |name: &str| {
        [name.to_owned(), name.to_lowercase()]
            .iter()
            .find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    };
    let config = ClientConfig {
        protocol,
        connect_timeout: Some(CONNECT_TIMEOUT),
        read_timeout: Some(READ_TIMEOUT),
        user_agent: concat!("allot/", env!("CARGO_PKG_VERSION")),
        https_proxy: variable("HTTPS_PROXY"),
        http_proxy: variable("HTTP_PROXY"),
        no_proxy: Some(format!("localhost,127.0.0.0/8,{}", variable("NO_PROXY").unwrap_or_default())),
        ..ClientConfig::default()
    };
    Client::try_from(config).context("cannot create the registry client")
}

fn is_loopback(registry: &str) -> bool {
    let host = registry.split(':').next().unwrap_or_default();
    host == "localhost" || host.parse::<Ipv4Addr>().is_ok_and(|address| address.is_loopback())
}

fn is_wrong_protocol(error: &OciDistributionError) -> bool {
    matches!(error, OciDistributionError::RequestError(_) | OciDistributionError::ServerError { code: 400, .. })
}

struct Repository {
    client: Client,
    image: Reference,
    credentials: Credentials,
    deadline: Instant,
}

impl Repository {
    fn block_on<T>(&self, request: impl Future<Output = T>) -> io::Result<T> {
        Handle::current()
            .block_on(timeout_at(self.deadline, request))
            .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, format!("the pull timed out after {PULL_TIMEOUT:?}")))
    }

    fn pull_manifest(&self, image: &Reference) -> io::Result<Result<(Bytes, String), OciDistributionError>> {
        self.block_on(self.client.pull_manifest_raw(image, &self.credentials.auth, MANIFEST_TYPES))
    }

    /// Adds the fix to an error and drops its URL, which may be signed after a redirect.
    fn describe(&self, error: OciDistributionError) -> anyhow::Error {
        let (registry, origin) = (self.image.registry(), &self.credentials.origin);
        match error {
            OciDistributionError::UnauthorizedError { .. } | OciDistributionError::AuthenticationFailure(_) => {
                anyhow!(
                    "{registry} denied access ({origin}); run `docker login {registry}` or `podman login {registry}`"
                )
            }
            OciDistributionError::RegistryError { envelope, .. } => {
                let messages: Vec<_> = envelope.errors.into_iter().map(|error| error.message).collect();
                anyhow!("{registry} responded with {:?}; check the repository and tag", messages.join(", "))
            }
            OciDistributionError::ServerError { code, .. } => anyhow!("{registry} responded with HTTP status {code}"),
            OciDistributionError::RequestError(error) => anyhow!(
                "cannot reach {registry}: {}; check the address, and set SSL_CERT_FILE for a private CA",
                anyhow!(error.without_url()).root_cause()
            ),
            other => anyhow!("{other}"),
        }
    }
}

impl BlobStore for Repository {
    fn blob(&self, digest: &Digest) -> Result<Box<dyn Read + '_>> {
        let digest = digest.to_string();
        let response = self.block_on(self.client.pull_blob_stream(&self.image, digest.as_str()))?;
        let stream = response.map_err(|error| self.describe(error))?.boxed();
        Ok(Box::new(Download { repository: self, stream: Ok(Some(stream)), chunk: Bytes::new() }))
    }

    fn manifest(&self, digest: &Digest) -> Result<Box<dyn Read + '_>> {
        let response = self.pull_manifest(&self.image.clone_with_digest(digest.to_string()))?;
        let (bytes, _) = response.map_err(|error| self.describe(error))?;
        Ok(Box::new(bytes.reader()))
    }
}

/// A blocking reader for a response body.
struct Download<'a> {
    repository: &'a Repository,
    /// The body, which is `None` after its end. A failure is kept, so that it is never mistaken for the end.
    stream: Result<Option<BoxStream<'static, io::Result<Bytes>>>, String>,
    chunk: Bytes,
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let Some(stream) = self.stream.as_mut().map_err(|cause| io::Error::other(cause.clone()))? else { break };
            match self.repository.block_on(stream.next())? {
                Some(Ok(chunk)) => self.chunk = chunk,
                Some(Err(error)) => {
                    self.stream = Err(format!("cannot download a blob: {}", anyhow!(error).root_cause()))
                }
                None => self.stream = Ok(None),
            }
        }
        (&mut self.chunk).reader().read(buffer)
    }
}

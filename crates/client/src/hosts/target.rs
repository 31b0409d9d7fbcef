//! The cluster that becomes a host, reached with the user's own kubeconfig.

use std::path::Path;

use allotment_controllers::providers::host_role::{self, RoleError};
use allotment_controllers::providers::untrusted_client;
use allotment_framework::client::{ClientConfig, ConfigError, Kubeconfig, Retry, Section};
use allotment_pki::KubeconfigUser;
use anyhow::{Context as _, anyhow, bail, ensure};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use zeroize::Zeroizing;

use crate::calls::errors;

/// A context of a kubeconfig. Its credentials install the role, and are never stored.
pub struct HostTarget {
    pub context: String,
    pub server: String,
    config: ClientConfig,
    authority: String,
}

impl HostTarget {
    /// Reads the named context, or the file's only one, and checks that the platform can use its address.
    pub fn load(file: &Path, context: Option<&str>) -> anyhow::Result<Self> {
        let path = file.display();
        let unusable = |error: ConfigError| anyhow!("the kubeconfig {path} cannot be used: {error}");
        // The loader's own error recommends --kubeconfig, which selects the platform.
        std::fs::metadata(file).with_context(|| format!("cannot read the host's kubeconfig {path}"))?;
        let kubeconfig = Kubeconfig::load(&[file.to_owned()]).map_err(unusable)?;
        let names = kubeconfig.names(Section::Contexts);
        let name = match (context, &names[..]) {
            (_, []) => bail!("the kubeconfig {path} has no context"),
            (Some(name), _) if names.contains(&name) => name,
            (None, [only]) => only,
            _ => bail!("select the host with --host-context; the kubeconfig {path} has {}", names.join(", ")),
        };
        let context = kubeconfig.context(Some(name)).map_err(unusable)?;
        let config = ClientConfig::new(&context).map_err(unusable)?.with_retry(Retry::ReadsAndWrites);
        ensure!(
            context.cluster.text("proxy-url").map_err(unusable)?.is_none(),
            "context {name} uses proxy-url, but the platform connects to a host directly; use the server's own address"
        );
        let authority = config.certificate_authority().map_err(unusable)?.with_context(|| {
            format!("context {name} has no CA, which the platform needs to verify the host; set certificate-authority")
        })?;
        let target = HostTarget { context: name.to_owned(), server: config.server(), config, authority };
        untrusted_client(&target.kubeconfig(KubeconfigUser::Token("placeholder".to_owned().into())))
            .map_err(|fault| anyhow!("context {name}: {fault}"))?;
        Ok(target)
    }

    /// Returns why claims would stay pending with the offered `classes`, if the host's StorageClasses can be read.
    pub async fn storage_problem(&self, classes: &[String]) -> Option<String> {
        let api = Api::<StorageClass>::all(self.client().ok()?);
        let found = api.list_metadata(&ListParams::default()).await.ok()?.items;
        let missing = classes.iter().find(|name| !name.is_empty() && found.iter().all(|it| it.name_any() != **name))?;
        Some(format!("the host has no StorageClass {missing}, so its claims need volumes that exist already"))
    }

    pub(super) fn client(&self) -> anyhow::Result<Client> {
        self.config.client().map_err(|error| anyhow!("context {} {error}", self.context))
    }

    /// Returns the UID that tells this cluster from others.
    pub(super) async fn identify(&self, client: &Client) -> anyhow::Result<String> {
        cluster_uid(client).await.map_err(|error| self.failed(&error, "read Namespace kube-system"))
    }

    /// Installs the role, and returns a self-contained kubeconfig for its ServiceAccount.
    pub(super) async fn install(&self, client: &Client) -> anyhow::Result<Zeroizing<String>> {
        match host_role::install(client).await {
            Ok(user) => Ok(self.kubeconfig(user)),
            Err(RoleError::Request { object, source }) => Err(self.failed(&source, &format!("install {object}"))),
            Err(error) => Err(error.into()),
        }
    }

    fn kubeconfig(&self, user: KubeconfigUser) -> Zeroizing<String> {
        let kubeconfig = allotment_pki::Kubeconfig {
            name: "host".to_owned(),
            server: self.server.clone(),
            ca_pem: Some(self.authority.clone()),
            tls_server_name: self.config.tls_server_name().map(str::to_owned),
            namespace: None,
            user,
        };
        kubeconfig.to_yaml()
    }

    fn failed(&self, error: &kube::Error, action: &str) -> anyhow::Error {
        let cause = match error {
            kube::Error::Api(status) if matches!(status.code, 401 | 403) => {
                format!("{}; use a context with the role cluster-admin on the host", status.message.trim())
            }
            kube::Error::Api(status) if status.code == 404 => {
                format!("{}; a host needs Kubernetes 1.30 or later", status.message.trim())
            }
            error => errors::explain(error),
        };
        anyhow!("cannot {action} on {} (context {}): {cause}", self.server, self.context)
    }
}

/// Returns the UID of `kube-system`, which stays the same when a cluster's address or certificates change.
pub(super) async fn cluster_uid(client: &Client) -> kube::Result<String> {
    Ok(Api::<Namespace>::all(client.clone()).get("kube-system").await?.uid().unwrap_or_default())
}

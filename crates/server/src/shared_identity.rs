//! The platform's keys and public URL in a store that several replicas share.
//!
//! They are one Secret, so that the store encrypts them, in a storage tenant that no API server serves.

use allotment_machinery::json;
use std::net::SocketAddr;
use std::sync::Arc;

use allotment_machinery::json::Value;
use allotment_machinery::object::Encoded;
use allotment_pki::{CertificateAuthority, PrivateKey};
use allotment_store::{Entry, Expect, Key, Resource, Store, StoreError, Template, Tenant, Write};
use allotment_system::data_dir::Identity;
use anyhow::Context as _;

/// The storage tenant.
pub(crate) const TENANT: &str = allotment_landscape::SYSTEM_TENANT;

/// The settings on which all replicas of a platform agree.
pub struct SharedIdentity {
    pub identity: Identity,
    /// The `https://HOST[:PORT]` in issued kubeconfigs and tokens.
    pub url: String,
    /// The earlier values of `url`, newest first. Their logins and kubeconfigs stay valid.
    pub former_urls: Vec<String>,
    /// The listen address of the server that a backup or a migration was made from, if there was a single one.
    pub listen: Option<SocketAddr>,
    /// The `kube-system` UID of the external API server, or `None` in embedded mode.
    pub platform: Option<String>,
}

impl SharedIdentity {
    /// Reads the identity, if the store has one.
    pub(crate) async fn load(store: &dyn Store) -> anyhow::Result<Option<Self>> {
        let entry = store.get(&key()).await.context("cannot read the platform's keys from the store")?;
        entry.map(|entry| Self::decode(&entry)).transpose()
    }

    /// Stores the identity unless the store has one, and returns the stored one.
    pub(crate) async fn create(self, store: &dyn Store) -> anyhow::Result<Self> {
        let template = Arc::new(Template { id: "empty".to_owned(), entries: Vec::new() });
        let instantiate = Write::Instantiate { tenant: key().tenant, template };
        store.commit(instantiate).await.context("cannot store the platform's keys")?;
        match store.commit(Write::Put { key: key(), expect: Expect::Absent, body: self.encode()? }).await {
            Ok(_) => Ok(self),
            Err(StoreError::Conflict { current: Some(current) }) => Self::decode(&current),
            Err(error) => Err(error).context("cannot store the platform's keys"),
        }
    }

    /// Stores the identity, and replaces any existing one.
    pub(crate) async fn save(&self, store: &dyn Store) -> anyhow::Result<()> {
        let template = Arc::new(Template { id: "empty".to_owned(), entries: Vec::new() });
        let saved = async {
            store.commit(Write::Instantiate { tenant: key().tenant, template }).await?;
            let expect = store.get(&key()).await?.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
            store.commit(Write::Put { key: key(), expect, body: self.encode()? }).await?;
            anyhow::Ok(())
        };
        saved.await.context("cannot store the platform's keys")
    }

    pub(crate) fn encode(&self) -> anyhow::Result<Encoded> {
        let authority = &self.identity.authority;
        let listen = self.listen.map(|address| address.to_string()).unwrap_or_default();
        let object = json!({
            "metadata": {"name": "identity", "uid": (authority.certificate().fingerprint())},
            "stringData": {
                "ca.crt": (authority.pair().certificate_pem().as_str()),
                "ca.key": (authority.pair().key_pem().as_str()),
                "sa.key": (self.identity.service_account_key.to_pem().as_str()),
                "url": (self.url.as_str()),
                "formerURLs": (self.former_urls.join(" ")),
                "listen": (listen.as_str()),
                "platform": (self.platform.as_deref().unwrap_or_default())
            }
        });
        object.as_object().and_then(Encoded::of).context("cannot encode the platform's keys")
    }

    pub(crate) fn decode(entry: &Entry) -> anyhow::Result<Self> {
        let decode = || {
            let object = json::parse(&entry.body()).ok().context("invalid JSON")?;
            let field = |name: &str| {
                object.at(&["stringData", name]).and_then(Value::as_str).with_context(|| format!("{name} is missing"))
            };
            let authority = CertificateAuthority::from_pem(field("ca.crt")?, field("ca.key")?)?;
            let identity = Identity { authority, service_account_key: PrivateKey::from_pem(field("sa.key")?)? };
            let platform = Some(field("platform")?.to_owned()).filter(|uid| !uid.is_empty());
            let listen = field("listen").ok().and_then(|address| address.parse().ok());
            let former_urls = field("formerURLs").unwrap_or_default().split_whitespace().map(str::to_owned).collect();
            anyhow::Ok(SharedIdentity { identity, url: field("url")?.to_owned(), former_urls, listen, platform })
        };
        decode().context("the platform's keys in the store are damaged; restore the store from a backup")
    }
}

pub(crate) fn key() -> Key {
    let resource = Resource::new("secrets", "");
    Key { tenant: Tenant::logical(TENANT), resource, namespace: "".into(), name: "identity".into() }
}

//! The record of a logical control plane: one Secret.

use std::collections::BTreeMap;

use allotment_api::names::CLUSTER_UID;
use allotment_framework::{Env, ObjectKey, decode_metadata};
use allotment_machinery::json::scan;
use allotment_pki::{CertificateAuthority, KeySource, PkiError, PrivateKey};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;

use super::Tenant;
use crate::contract::{ClusterContext, records};
use crate::error::ProviderError;

/// The namespace for all Secrets that hold or can issue admin credentials.
pub const PLANES_NAMESPACE: &str = "allot-planes";

/// The Secret type that Cluster API tools recognize.
const SECRET_TYPE: &str = "cluster.x-k8s.io/secret";
const CLUSTER_LABEL: &str = "cluster.x-k8s.io/cluster-name";
const CLUSTER: &str = "cluster.openmcp.cloud/cluster";
/// Annotation of a record whose storage tenant has been created.
pub(super) const HAS_DATA: &str = "cluster.openmcp.cloud/has-data";

/// Number of records per list request.
pub(super) const PAGE_SIZE: u32 = 500;

pub(super) const TENANT: &str = "tenant";
pub(super) const VERSION: &str = "version";
/// Releases 0.4 and 0.5 used this key instead of [`VERSION`] while a virtual cluster slept or moved.
const HELD_VERSION: &str = "held-version";
const HOME: &str = "home";
const CA_CERTIFICATE: &str = "ca.crt";
const CA_KEY: &str = "ca.key";
pub(super) const SERVICE_ACCOUNT_KEY: &str = "sa.key";
pub(super) const SERVICE_ACCOUNT_PUBLIC_KEY: &str = "sa.pub";

/// Lifetime of a control plane's certificate authority: ten years, as in kubeadm.
const CA_LIFETIME_SECS: i64 = 10 * 365 * 24 * 3600;

/// Returns `c-` followed by 16 hexadecimal digits of the SHA-256 of the Cluster's UID.
pub(super) fn record_name(cluster_uid: &str) -> String {
    format!("c-{}", records::uid_hash(cluster_uid))
}

/// Generates the ID and keys of a new control plane.
pub(super) fn new_tenant(
    context: &ClusterContext,
    home: &str,
    keys: &dyn KeySource,
    env: &Env,
) -> Result<Tenant, ProviderError> {
    let generate = || -> Result<Tenant, PkiError> {
        let now = env.now().as_second();
        let authority = CertificateAuthority::new(&record_name(&context.uid), keys.generate()?, now, CA_LIFETIME_SECS)?;
        Ok(Tenant {
            id: env.entropy.uid(),
            cluster: ObjectKey::new(&context.namespace, &context.name),
            cluster_uid: context.uid.clone(),
            version: context.version.clone(),
            authority,
            service_account_key: keys.generate()?,
            home: home.to_owned(),
        })
    };
    generate().map_err(|error| ProviderError::Pki(Box::new(error)))
}

/// Returns the Secret that records `tenant`.
pub(super) fn to_secret(tenant: &Tenant, context: &ClusterContext) -> Secret {
    let name = record_name(&context.uid);
    let pair = tenant.authority.pair();
    let key = tenant.service_account_key.to_pem();
    let entries: [(&str, &str); 6] = [
        (TENANT, &tenant.id),
        (VERSION, &tenant.version),
        (CA_CERTIFICATE, &pair.certificate_pem()),
        (CA_KEY, &pair.key_pem()),
        (SERVICE_ACCOUNT_KEY, &key),
        (SERVICE_ACCOUNT_PUBLIC_KEY, &tenant.service_account_key.public_key().to_pem()),
    ];
    // The key is omitted if the platform has only one store.
    let home = Some((HOME, tenant.home.as_str())).filter(|(_, home)| !home.is_empty());
    let data = entries.into_iter().chain(home);
    let data = data.map(|(name, text)| (name.to_owned(), ByteString(text.as_bytes().to_vec())));
    Secret {
        metadata: ObjectMeta {
            name: Some(name.clone()),
            namespace: Some(PLANES_NAMESPACE.to_owned()),
            labels: Some(BTreeMap::from([
                (CLUSTER_LABEL.to_owned(), name),
                (CLUSTER_UID.to_owned(), context.uid.clone()),
            ])),
            annotations: Some(BTreeMap::from([(
                CLUSTER.to_owned(),
                format!("{}/{}", context.namespace, context.name),
            )])),
            ..ObjectMeta::default()
        },
        type_: Some(SECRET_TYPE.to_owned()),
        data: Some(data.collect()),
        ..Secret::default()
    }
}

/// Returns the label selector that matches all records.
pub(super) fn selector() -> String {
    format!("{CLUSTER_LABEL},{CLUSTER_UID}")
}

/// Returns the key and UID of a record's Cluster, or `None` if the Secret is not a record.
pub(super) fn owner(metadata: &ObjectMeta) -> Option<(ObjectKey, &str)> {
    let uid = metadata.labels.as_ref()?.get(CLUSTER_UID)?;
    let key = ObjectKey::parse(metadata.annotations.as_ref()?.get(CLUSTER)?)?;
    (metadata.name == Some(record_name(uid))).then_some((key, uid.as_str()))
}

/// The Cluster and the storage tenant of a record.
#[derive(Debug, PartialEq)]
pub(super) struct Listed {
    pub(super) cluster: ObjectKey,
    pub(super) uid: String,
    pub(super) tenant: String,
}

/// Appends the records in a page of Secrets, without decoding their keys. Returns the token for the next page.
pub(super) fn read_page(page: &str, records: &mut Vec<Listed>) -> serde_json::Result<Option<String>> {
    let read = |secret: &str| {
        let metadata = decode_metadata(secret).ok()?;
        let (cluster, uid) = owner(&metadata)?;
        let ByteString(tenant) = serde_json::from_str(scan::field(scan::seek(secret, "data")?, TENANT)?).ok()?;
        Some(Listed { cluster, uid: uid.to_owned(), tenant: String::from_utf8(tenant).ok()? })
    };
    records.extend(scan::seek(page, "items").into_iter().flat_map(scan::items).filter_map(read));
    let metadata: kube::core::ListMeta = serde_json::from_str(scan::field(page, "metadata").unwrap_or_default())?;
    Ok(metadata.continue_.filter(|token| !token.is_empty()))
}

/// Returns the ID of the storage tenant, unless it belongs to another store than `home`.
pub(super) fn tenant_in<'a>(secret: &'a Secret, home: &str) -> Option<&'a str> {
    records::entry(secret, TENANT).filter(|_| records::entry(secret, HOME).unwrap_or_default() == home)
}

/// Returns whether the Cluster only has the ID of the record's owner, as a copy of a reattached Cluster does.
pub(super) fn has_other_owner(secret: &Secret, context: &ClusterContext) -> bool {
    owner(&secret.metadata).is_some_and(|(key, _)| key != ObjectKey::new(&context.namespace, &context.name))
}

/// Returns the ID of the storage tenant, without parsing the keys. Fails if the record belongs to another Cluster.
pub(super) fn tenant_id<'a>(secret: &'a Secret, context: &ClusterContext) -> Result<&'a str, ProviderError> {
    records::check(secret, context)?;
    if has_other_owner(secret, context) {
        return Err(records::invalid(secret, "the record of a Cluster with another name"));
    }
    records::entry(secret, TENANT).ok_or_else(|| records::invalid(secret, "missing key tenant"))
}

/// Returns whether a record says that its control plane has had data.
pub(super) fn is_marked(secret: &Secret) -> bool {
    secret.metadata.annotations.as_ref().is_some_and(|annotations| annotations.contains_key(HAS_DATA))
}

/// Returns the Kubernetes version in a record. During a rolling upgrade, the leader can still write either key.
pub(super) fn version(secret: &Secret) -> Option<&str> {
    records::entry(secret, VERSION).or_else(|| records::entry(secret, HELD_VERSION))
}

/// Decodes a record. Fails if it is incomplete or belongs to another Cluster.
pub(super) fn from_secret(secret: &Secret, context: &ClusterContext) -> Result<Tenant, ProviderError> {
    let id = tenant_id(secret, context)?.to_owned();
    let entry = |name: &str, missing: &'static str| {
        records::entry(secret, name).ok_or_else(|| records::invalid(secret, missing))
    };
    let home = secret.data.as_ref().and_then(|data| data.get(HOME)).map(|bytes| String::from_utf8_lossy(&bytes.0));
    let authority = CertificateAuthority::from_pem(
        entry(CA_CERTIFICATE, "missing key ca.crt")?,
        entry(CA_KEY, "missing key ca.key")?,
    )
    .map_err(|error| ProviderError::Pki(Box::new(error)))?;
    let service_account_key = PrivateKey::from_pem(entry(SERVICE_ACCOUNT_KEY, "missing key sa.key")?)
        .map_err(|error| ProviderError::Pki(Box::new(error)))?;
    Ok(Tenant {
        id,
        cluster: ObjectKey::new(&context.namespace, &context.name),
        cluster_uid: context.uid.clone(),
        version: version(secret).ok_or_else(|| records::invalid(secret, "missing key version"))?.to_owned(),
        authority,
        service_account_key,
        home: home.unwrap_or_default().into_owned(),
    })
}

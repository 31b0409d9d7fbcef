//! Reads a control plane's objects and data, and recreates its objects.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_api::controlplanes::{Component, ComponentKind, EtcdAddress, NestedControlPlane, RuntimeKind, names};
use allotment_api::nodes::{NestedScheduler, NodePool};
use allotment_core::controlplanes::transfer::put_to_sleep;
use allotment_core::controlplanes::update::has_started;
use allotment_core::controlplanes::{ControlPlane, SecretKind, Secrets};
use allotment_core::metadata::annotation;
use allotment_core::nodes::NodeNetwork;
use allotment_framework::{is_conflict, with_timeout};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, ObjectMeta, PostParams};
use kube::{Api, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Location;
use super::tunnel::{self, MemberConnection};
use crate::controlplanes::RuntimeError;
use crate::runtimes::etcd::{EtcdClient, EtcdError, Snapshot};

/// The value of the pause annotation while a recreated control plane still lacks objects or data.
pub const RESTORING: &str = "restoring";

/// The API objects of a control plane. It holds keys, so it does not implement `Debug`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Backup {
    /// The NestedControlPlane.
    pub control_plane: NestedControlPlane,
    components: Vec<Component>,
    secrets: Vec<Secret>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scheduler: Option<NestedScheduler>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pools: Vec<NodePool>,
}

impl Backup {
    /// Reads the objects. Fails unless the control plane is initialized.
    pub async fn read(location: &Location) -> Result<Self, RuntimeError> {
        let control_plane = location.get().await?;
        if !control_plane.is_initialized() {
            return Err(location.error("has no data yet; wait until it is ready"));
        }
        let components = location.components(&control_plane).await?;
        let mut backup = Backup { control_plane, components, secrets: Vec::new(), scheduler: None, pools: Vec::new() };
        let plane = backup.plane();
        let api = location.api::<Secret>();
        for kind in SecretKind::all() {
            backup.secrets.extend(with_timeout(api.get_opt(&plane.secret_name(kind))).await?);
        }
        // These kinds may not be installed, so they are read only if the control plane has them.
        let mut summaries = backup.control_plane.status.iter().flat_map(|status| &status.components);
        let scheduler = summaries.find(|it| it.kind == ComponentKind::Scheduler.kind()).map(|it| it.name.clone());
        if let Some(name) = scheduler {
            backup.scheduler = with_timeout(location.api().get_opt(&name)).await?;
        }
        if NodeNetwork::recorded(&backup.control_plane).is_some() {
            backup.pools = with_timeout(location.api().list(&ListParams::default())).await?.items;
            backup.pools.retain(|pool| pool.spec.control_plane == plane.name);
        }
        Ok(backup)
    }

    /// Returns the identity of the saved control plane.
    pub fn plane(&self) -> ControlPlane {
        // An initialized control plane has recorded its runtime, so the default does not apply.
        ControlPlane::of(&self.control_plane, RuntimeKind::Logical)
    }

    /// Returns the saved pools.
    pub fn pools(&self) -> &[NodePool] {
        &self.pools
    }

    /// Returns a saved component.
    pub fn component(&self, kind: ComponentKind) -> Option<&Component> {
        self.components.iter().find(|component| component.kind == kind)
    }

    /// Returns the kind of a component that was missing or that Allotment did not run.
    pub fn unmanaged_component(&self) -> Option<ComponentKind> {
        ComponentKind::REFERENCED.into_iter().find(|kind| !self.component(*kind).is_some_and(has_started))
    }

    /// Returns the addresses of etcd's members.
    pub fn etcd_addresses(&self) -> &[EtcdAddress] {
        let status = self.component(ComponentKind::Etcd).and_then(|etcd| etcd.status.as_ref());
        status.map_or(&[], |status| &status.addresses)
    }

    /// Returns the version that etcd ran.
    pub fn etcd_version(&self) -> Option<&str> {
        self.component(ComponentKind::Etcd)?.status.as_ref()?.common.version.as_deref()
    }

    /// Returns the names of the missing Secrets that the controller would not create again.
    pub fn missing_authorities(&self) -> Vec<String> {
        let plane = self.plane();
        let secrets = self.secrets();
        let kinds = [SecretKind::Ca, SecretKind::ProxyCa, SecretKind::EtcdCa, SecretKind::ServiceAccount];
        kinds.into_iter().filter(|kind| !secrets.contains_key(kind)).map(|kind| plane.secret_name(kind)).collect()
    }

    /// Starts a snapshot on the first etcd member that responds.
    pub async fn snapshot(&self, location: &Location) -> Result<Snapshot, RuntimeError> {
        let plane = self.plane();
        let in_pods =
            plane.runtime == RuntimeKind::Kubernetes && self.component(ComponentKind::Etcd).is_some_and(has_started);
        let mut cause = "it is not running".to_owned();
        for (ordinal, address) in self.etcd_addresses().iter().enumerate() {
            let attempt = if in_pods {
                let pod = format!("{}-{ordinal}", plane.workload_name(ComponentKind::Etcd));
                tunnel::snapshot(location.api(), pod, &self.secrets()).await
            } else {
                self.snapshot_from(&address.url().unwrap_or_default()).await
            };
            match attempt {
                Ok(snapshot) => return Ok(snapshot),
                Err(error) => cause = error.to_string(),
            }
        }
        Err(location.error(&format!("has no etcd that delivers a snapshot: {cause}; see `allot explain controlplane`")))
    }

    /// Starts a snapshot on the etcd member at `url`.
    pub async fn snapshot_from(&self, url: &str) -> Result<Snapshot, EtcdError> {
        self.etcd(url)?.snapshot().await
    }

    /// Returns a client for the first etcd member, which is the one that a restore gives the data.
    pub(super) async fn connect(&self, location: &Location) -> Result<MemberConnection, RuntimeError> {
        let plane = self.plane();
        if plane.runtime == RuntimeKind::Kubernetes {
            let pod = format!("{}-0", plane.workload_name(ComponentKind::Etcd));
            let forwarded = MemberConnection::forwarded(location.api(), pod, &self.secrets()).await;
            return forwarded.map_err(RuntimeError::other);
        }

        let url = self.etcd_addresses().first().and_then(EtcdAddress::url);
        let url = url.ok_or_else(|| location.error("has no running etcd; see `allot explain controlplane`"))?;
        self.etcd(&url).map(MemberConnection::direct).map_err(RuntimeError::other)
    }

    /// Returns whether the data belongs to the substitute `allot apiserver`. Etcd must be reachable without a tunnel.
    pub(super) async fn has_substitute_data(&self, location: &Location) -> Result<bool, RuntimeError> {
        let mut cause = "it is not running".to_owned();
        for url in self.etcd_addresses().iter().filter_map(EtcdAddress::url) {
            match async { self.etcd(&url)?.has_substitute_data().await }.await {
                Ok(found) => return Ok(found),
                Err(error) => cause = error.to_string(),
            }
        }
        Err(location.error(&format!("has no etcd that responds: {cause}; see `allot explain controlplane`")))
    }

    /// Creates the objects that do not exist at `location`, and returns the NestedControlPlane.
    ///
    /// A new control plane is standalone and paused with [`RESTORING`], and new components sleep. It stays initialized,
    /// so it cannot start without its data. Existing objects stay as they are, so a restore never undoes a rotation.
    pub async fn recreate(&self, location: &Location) -> Result<NestedControlPlane, RuntimeError> {
        let saved = self.plane();
        let mut spec = self.control_plane.spec.clone();
        for reference in [&mut spec.etcd, &mut spec.apiserver, &mut spec.controller_manager].into_iter().flatten() {
            reference.namespace.take_if(|namespace| *namespace != location.key.namespace);
        }
        let mut copy = NestedControlPlane { metadata: copied(&self.control_plane.metadata, None), spec, status: None };
        copy.annotations_mut().insert(names::PAUSED.to_owned(), RESTORING.to_owned());
        create_if_missing(&location.api(), &copy).await?;

        let ncp = location.get().await?;
        let plane = ControlPlane::of(&ncp, saved.runtime);
        for secret in &self.secrets {
            let metadata = copied(&secret.metadata, saved.owns(&secret.metadata).then_some(&plane));
            create_if_missing(&location.api(), &Secret { metadata, ..secret.clone() }).await?;
        }
        for mut component in self.components.clone() {
            put_to_sleep(&mut component);
            let kind = component.kind;
            let metadata = copied(&component.metadata, Some(&plane));
            let object =
                json!({"apiVersion": names::API_VERSION, "kind": kind, "metadata": metadata, "spec": component.spec});
            let object = serde_json::from_value(object).map_err(RuntimeError::other)?;
            create_if_missing(&location.component_api(kind), &object).await?;
        }
        if annotation(&ncp.metadata, names::PAUSED) == Some(RESTORING) {
            self.recreate_nodes(location, &plane).await?;
        }
        Ok(ncp)
    }

    async fn recreate_nodes(&self, location: &Location, plane: &ControlPlane) -> Result<(), kube::Error> {
        if let Some(NestedScheduler { metadata, spec, .. }) = self.scheduler.clone() {
            let scheduler = NestedScheduler { metadata: copied(&metadata, Some(plane)), spec, status: None };
            create_if_missing(&location.api(), &scheduler).await?;
        }
        for NodePool { metadata, spec, .. } in self.pools.clone() {
            if metadata.deletion_timestamp.is_none() {
                create_if_missing(&location.api(), &NodePool { metadata: copied(&metadata, None), spec, status: None })
                    .await?;
            }
        }
        Ok(())
    }

    fn etcd(&self, url: &str) -> Result<EtcdClient, EtcdError> {
        EtcdClient::from_secrets(url, &self.secrets()).map(EtcdClient::verifying_host)
    }

    fn secrets(&self) -> Secrets {
        let plane = self.plane();
        let find = |kind| self.secrets.iter().find(|secret| secret.name_any() == plane.secret_name(kind));
        SecretKind::WITHOUT_NODES.into_iter().filter_map(|kind| Some((kind, Arc::new(find(kind)?.clone())))).collect()
    }
}

pub(super) async fn create_if_missing<K>(api: &Api<K>, object: &K) -> Result<(), kube::Error>
where
    K: Clone + Debug + Serialize + DeserializeOwned,
{
    match with_timeout(api.create(&PostParams::default(), object)).await {
        Err(error) if !is_conflict(&error) => Err(error),
        _ => Ok(()),
    }
}

fn copied(metadata: &ObjectMeta, owner: Option<&ControlPlane>) -> ObjectMeta {
    let ObjectMeta { name, labels, annotations, .. } = metadata.clone();
    let owner_references = owner.map(|plane| vec![plane.owner_reference()]);
    ObjectMeta { name, labels, annotations, owner_references, ..ObjectMeta::default() }
}

//! The requests that the provider sends to a garden, and one watch for each project namespace.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use allotment_api::catalog::{API_VERSION, DELETION_CONFIRMATION, Shoot};
use allotment_api::gardener::{GardenKubeconfigRef, GardenerConfigSpec};
use allotment_api::names::CLUSTER_UID;
use allotment_api::placement::Seed;
use allotment_framework::{ObjectKey, Queue, Synced, Tasks, Writer, run_watch, with_timeout};
use allotment_machinery::sync::IgnorePoison;
use http::header::CONTENT_TYPE;
use k8s_openapi::ByteString;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions,
    ValidationDirective,
};
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::watcher::Event;
use kube::{Api, Client, ResourceExt};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::FIELD_MANAGER;
use crate::contract::records::CLUSTER;
use crate::providers::{KubeconfigSecret, RemoteClient};

pub(super) const CREDENTIAL_LIFETIME: Duration = Duration::from_secs(3600);

/// A project namespace in a garden.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Address {
    /// `None` for the platform's own API.
    pub(super) kubeconfig: Option<GardenKubeconfigRef>,
    pub(super) namespace: String,
}

/// The open connections, which end when no ProviderConfig or Cluster holds them.
pub(super) struct Gardens {
    pub(super) platform: Client,
    pub(super) tasks: Tasks,
    /// Receives the Cluster of every changed Shoot.
    pub(super) clusters: Arc<Queue<ObjectKey>>,
    pub(super) open: Mutex<BTreeMap<String, Weak<Garden>>>,
}

pub(super) struct Garden {
    remote: Option<RemoteClient>,
    pub(super) namespace: String,
    shoots: Api<DynamicObject>,
    watch: Option<Tasks>,
}

impl Address {
    pub(super) fn of(config: &GardenerConfigSpec) -> Self {
        let namespace = config.shoot_template.metadata.namespace.clone();
        Address { kubeconfig: config.garden_kubeconfig_ref.clone(), namespace }
    }

    /// Returns a connection without a watch. It reuses a `known` client if the kubeconfig is the same. The inner error is a
    /// message for users.
    pub(super) async fn open(
        &self,
        platform: &Client,
        known: Option<RemoteClient>,
    ) -> kube::Result<Result<Garden, String>> {
        let mut remote = None;
        if let Some(GardenKubeconfigRef { namespace, name, key, .. }) = &self.kubeconfig {
            let secret = KubeconfigSecret { namespace: namespace.as_deref(), name, key: key.as_deref() };
            match secret.connect(platform, known).await? {
                Ok(client) => remote = Some(client),
                Err(message) => return Ok(Err(format!("spec.gardenKubeconfigRef: {message}"))),
            }
        }

        let client = remote.as_ref().map_or(platform, |remote| &remote.client).clone();
        let shoots = Api::namespaced_with(client, &self.namespace, &ApiResource::erase::<Shoot>(&()));
        Ok(Ok(Garden { remote, namespace: self.namespace.clone(), shoots, watch: None }))
    }
}

impl Gardens {
    /// Returns a connection with the current kubeconfig. The inner error is a message for users.
    pub(super) async fn connect(&self, address: &Address) -> kube::Result<Result<Arc<Garden>, String>> {
        let id = json!(address).to_string();
        let known = self.open.lock().ignore_poison().get(&id).and_then(Weak::upgrade);
        let current = match address.open(&self.platform, known.and_then(|known| known.remote.clone())).await? {
            Ok(garden) => garden,
            Err(message) => return Ok(Err(message)),
        };

        let hash = |garden: &Garden| garden.remote.as_ref().map(|remote| remote.kubeconfig_hash);
        let mut open = self.open.lock().ignore_poison();
        let known = open.get(&id).and_then(Weak::upgrade).filter(|known| hash(known) == hash(&current));
        let garden = known.unwrap_or_else(|| Arc::new(self.with_watch(current)));
        open.retain(|_, garden| garden.strong_count() > 0);
        open.insert(id, Arc::downgrade(&garden));
        Ok(Ok(garden))
    }

    fn with_watch(&self, mut garden: Garden) -> Garden {
        let watch = self.tasks.child();
        let clusters = self.clusters.clone();
        let metadata = Api::<PartialObjectMeta<Shoot>>::namespaced(garden.client(), &garden.namespace);
        watch.spawn(run_watch(metadata, CLUSTER_UID, Synced::default(), move |event| {
            if let Event::Apply(shoot) | Event::InitApply(shoot) | Event::Delete(shoot) = event
                && let Some(cluster) = shoot.annotations().get(CLUSTER).and_then(|text| ObjectKey::parse(text))
            {
                clusters.add(cluster);
            }
        }));
        garden.watch = Some(watch);
        garden
    }
}

impl Garden {
    pub(super) fn is_own(&self) -> bool {
        self.remote.is_none()
    }

    fn client(&self) -> Client {
        self.shoots.clone().into_client()
    }

    /// Lists the Seeds. There are none if the provider may not read them.
    pub(super) async fn seeds(&self) -> kube::Result<Vec<Seed>> {
        let api = Api::<DeserializeGuard<Seed>>::all(self.client());
        match with_timeout(api.list(&ListParams::default())).await {
            Ok(list) => Ok(list.items.into_iter().filter_map(|seed| seed.0.ok()).collect()),
            Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn read(&self, path: &str) -> kube::Result<Value> {
        let request = http::Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError)?;
        with_timeout(self.client().request(request)).await
    }

    /// Returns whether the garden is known not to serve PrivateCloudProfiles. Only another Allotment does.
    pub(super) async fn lacks_private_profiles(&self) -> bool {
        let served = with_timeout(self.client().list_api_group_resources(API_VERSION)).await;
        served.is_ok_and(|list| list.resources.iter().all(|resource| resource.kind != "PrivateCloudProfile"))
    }

    pub(super) async fn get(&self, name: &str) -> kube::Result<Option<DynamicObject>> {
        with_timeout(self.shoots.get_opt(name)).await
    }

    pub(super) async fn create(&self, shoot: &Value) -> kube::Result<DynamicObject> {
        let shoot = DynamicObject::deserialize(shoot).map_err(kube::Error::SerdeError)?;
        Writer::new(FIELD_MANAGER).create(&self.shoots, &shoot).await
    }

    /// Asks whether the garden would create a Shoot, and whether it knows all fields if `validation` is strict.
    pub(super) async fn check_create(&self, shoot: &Value, validation: ValidationDirective) -> kube::Result<()> {
        let url = format!("{}?dryRun=All&fieldValidation={}", self.shoots.resource_url(), validation.as_str());
        let request = http::Request::post(url).header(CONTENT_TYPE, "application/json");
        let request = request.body(shoot.to_string().into_bytes()).map_err(kube::Error::HttpError)?;
        with_timeout(self.client().request_text(request)).await.map(drop)
    }

    /// Asks whether the garden would accept a patch.
    pub(super) async fn check_patch(&self, shoot: &DynamicObject, patch: Value) -> kube::Result<()> {
        self.send_patch(shoot, patch, PatchParams::default().dry_run()).await.map(drop)
    }

    pub(super) async fn patch(&self, shoot: &DynamicObject, patch: Value) -> kube::Result<DynamicObject> {
        self.send_patch(shoot, patch, PatchParams::default()).await
    }

    async fn send_patch(
        &self,
        shoot: &DynamicObject,
        mut patch: Value,
        params: PatchParams,
    ) -> kube::Result<DynamicObject> {
        patch["metadata"]["uid"] = json!(shoot.uid());
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..params };
        with_timeout(self.shoots.patch(&shoot.name_any(), &params, &Patch::Merge(patch))).await
    }

    pub(super) async fn delete(&self, shoot: &DynamicObject) -> kube::Result<()> {
        self.patch(shoot, json!({"metadata": {"annotations": {DELETION_CONFIRMATION: "true"}}})).await?;
        let params = DeleteParams::default().preconditions(Preconditions { uid: shoot.uid(), resource_version: None });
        with_timeout(self.shoots.delete(&shoot.name_any(), &params)).await.map(drop)
    }

    pub(super) async fn admin_kubeconfig(&self, name: &str) -> kube::Result<String> {
        let request = json!({"apiVersion": "authentication.gardener.cloud/v1alpha1", "kind": "AdminKubeconfigRequest",
            "spec": {"expirationSeconds": CREDENTIAL_LIFETIME.as_secs()}});
        let params = PostParams::default();
        let response: Value =
            with_timeout(self.shoots.create_subresource("adminkubeconfig", name, &params, &request)).await?;
        let bytes = ByteString::deserialize(&response["status"]["kubeconfig"]).map_err(kube::Error::SerdeError)?;
        Ok(String::from_utf8_lossy(&bytes.0).into_owned())
    }
}

impl Drop for Garden {
    fn drop(&mut self) {
        if let Some(watch) = &self.watch {
            watch.stopping().cancel();
        }
    }
}

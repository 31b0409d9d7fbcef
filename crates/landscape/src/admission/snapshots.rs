//! The admission plugins that decide who may take and use a ClusterSnapshot
//! (docs/adr/backups-and-snapshots.md#clustersnapshots).
//!
//! Permissions are checked before any object is read, so that a denial does not reveal whether the object exists.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::snapshots::{SnapshotUse, check_copy, protected_annotations, snapshot_use};
use allotment_api::hosts;
use allotment_api::names::GROUP;
use allotment_api::requests::{Cluster, ClusterRequestGrant, ClusterSnapshot, Purpose};
use allotment_api::tenancy::names::MANAGE_OWN;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::loaded_images::{LOADED_IMAGES, LoadedImages};
use allotment_core::metadata::has_finalizer;
use allotment_core::requests::{FILLING, Filling, Object, RequestIndex};
use allotment_core::snapshots::signatures::{copy_message, offer_message, take_message, use_message};
use allotment_core::snapshots::volumes::{DATA_INDEX, warn_of_empty_claims};
use allotment_core::snapshots::{check_source, describe_creator_denial};
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::text::join_truncated;
use allotment_macros::async_impl;
use allotment_syncer::claims_with_data;
use kube::{Api, Client, ResourceExt as _};
use serde::de::DeserializeOwned;

use super::context::{Context, caller, denial_error};
use super::local_nodes::{annotation, set_annotation};
use super::lookup::{LookupError, Permission, failed, is_allowed, with_timeout};
use super::request_limits::{name_of, writes_object};

const SNAPSHOTS: &str = "clustersnapshots";
const REQUESTS: &str = "clusterrequests";
const MAX_NAMED_CLAIMS: usize = 10;

/// Checks the writes that take or use a snapshot, and records the UID of the object that it has checked.
#[derive(Debug)]
pub(crate) struct SnapshotAdmission(pub(crate) Arc<Context>);

/// Signs the writes that [`SnapshotAdmission`] accepts. It runs only for the callers that can get objects signed.
#[derive(Debug)]
pub(crate) struct SnapshotSigner(pub(crate) SnapshotAdmission);

/// The result of a successful check.
#[derive(Default)]
struct Approval {
    /// An annotation that the object must have.
    mark: Option<(&'static str, String)>,
    /// The text that must be signed on an external API server.
    message: Option<String>,
    warning: Option<String>,
    /// The loaded images that a new Cluster inherits from its snapshot.
    images: Option<String>,
    /// The state with which a new Cluster waits for the volumes of its snapshot.
    filling: Option<Filling>,
}

/// The reason why a user may name a snapshot in a ClusterRequest.
#[derive(Clone, Copy, PartialEq)]
enum Right {
    /// The user has the verb `use`.
    Use,
    /// The user has the role `creator`, and the snapshot is for creators.
    Creator,
}

#[async_impl]
impl InProcessAdmission for SnapshotAdmission {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && [SNAPSHOTS, REQUESTS, "clusters", "purposes"].contains(&resource)
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !self.applies_to(request) {
            return Ok(Vec::new());
        }
        // `kubectl replace` omits them.
        for key in protected_annotations(request.kind).iter().chain(&[ClusterSnapshot::SIGNATURE]) {
            if annotation(request.object, key).is_none() {
                set_annotation(request.object, key, annotation(request.old, key).map(str::to_owned));
            }
        }
        if request.resource == SNAPSHOTS && request.object.get("spec") != request.old.get("spec") {
            set_annotation(request.object, ClusterSnapshot::REPLACEMENT_FAILURE, None);
        }
        if changes_source(request) {
            set_annotation(request.object, ClusterSnapshot::FOR_CREATORS, None);
        }
        // This stage only marks a creator's request. The validation repeats the check, because the mutating webhook
        // fails open, and reports a denial after the errors in the request's other fields.
        if request.resource == REQUESTS
            && let Ok(Approval { mark: Some((key, value)), .. }) = self.approve(request).await
        {
            set_annotation(request.object, key, Some(value));
        }
        if matches!(request.resource, SNAPSHOTS | "clusters") {
            let Approval { mark, images, filling, .. } = self.approve(request).await?;
            if let Some((key, value)) = mark {
                set_annotation(request.object, key, Some(value));
            }
            if let Some(filling) = filling {
                set_annotation(request.object, FILLING, Some(filling.encode()));
            }
            if images.is_some() {
                set_annotation(request.object, LOADED_IMAGES, images);
            }
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let Approval { mark, message, warning, .. } = self.approve(request).await?;
        self.check_opening(request).await?;

        let signature = annotation(request.object, ClusterSnapshot::SIGNATURE).unwrap_or_default();
        if mark.is_some_and(|(key, value)| annotation(request.object, key) != Some(value.as_str()))
            || message.zip(self.0.key.get()).is_some_and(|(message, key)| !key.mac.verify(&message, signature))
        {
            return Err(ApiError::unavailable(
                "the platform's mutating webhook did not record the check of the snapshot; no changes were saved, \
                 retry the request",
            ));
        }
        Ok(warning.into_iter().collect())
    }
}

#[async_impl]
impl InProcessAdmission for SnapshotSigner {
    fn covers(&self, group: &str, resource: &str, namespace: &str) -> bool {
        self.0.covers(group, resource, namespace)
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let SnapshotAdmission(context) = &self.0;
        if let Some(key) = context.key.get()
            && let Some(message) = self.0.approve(request).await?.message
        {
            set_annotation(request.object, ClusterSnapshot::SIGNATURE, Some(key.mac.sign(&message)));
        }
        Ok(Vec::new())
    }

    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }
}

impl SnapshotAdmission {
    fn applies_to(&self, request: &AdmissionRequest<'_>) -> bool {
        writes_object(request) && !self.0.config.platform_users.contains(&request.user.name)
    }

    async fn approve(&self, request: &AdmissionRequest<'_>) -> Result<Approval, ApiError> {
        if !self.applies_to(request) {
            return Ok(Approval::default());
        }
        let invalid = |error| denial_error(Denial::Invalid(vec![error]), request);
        match snapshot_use(request.kind, request.namespace, request.object, request.old).map_err(invalid)? {
            None => Ok(Approval { mark: creator_mark(request, Right::Use), ..Approval::default() }),
            Some(SnapshotUse::Take(source)) => self.approve_source(request, &source).await,
            Some(SnapshotUse::Request(key)) => {
                let mark = creator_mark(request, self.require_right_to_copy(request, &key).await?);
                let snapshot = self.read_snapshot(&key).await?;
                let warning = snapshot.and_then(|snapshot| warn_of_empty_claims(&key, snapshot.usable_content()?));
                Ok(Approval {
                    mark,
                    message: Some(use_message(request.namespace, &key)),
                    warning,
                    ..Approval::default()
                })
            }
            Some(SnapshotUse::Purpose(key)) => {
                self.require_use(request, "spec.snapshotRef", &key).await?;
                let snapshot = self.read_snapshot(&key).await?;
                let warning = match snapshot.as_deref().and_then(ClusterSnapshot::usable_content) {
                    Some(content) => warn_of_empty_claims(&key, content),
                    None => Some(format!("requests for this Purpose are denied until ClusterSnapshot {key} is ready")),
                };
                let warning = warning.map(|warning| format!("spec.snapshotRef: {warning}"));

                let purpose = serde_json::from_slice::<Purpose>(&request.object.to_vec()).ok();
                let message = purpose.map(|purpose| offer_message(&purpose));
                Ok(Approval { message, warning, ..Approval::default() })
            }
            Some(SnapshotUse::Cluster(key)) => {
                self.require_use(request, &format!("metadata.annotations[{}]", ClusterSnapshot::COPY_OF), &key).await?;
                let snapshot = self.read_snapshot(&key).await?;
                check_copy(request.object, &key, snapshot.as_deref()).map_err(invalid)?;
                let content = snapshot.as_deref().and_then(ClusterSnapshot::usable_content);
                let images = content.and_then(|content| LoadedImages(content.images.clone()).encode());
                let filling = content.and_then(Filling::initial);
                let warning =
                    snapshot.as_deref().and_then(|snapshot| warn_of_empty_claims(&key, snapshot.usable_content()?));
                let mark = snapshot.map(|it| (ClusterSnapshot::COPY_OF_UID, it.data_id().to_owned()));
                let message = mark.as_ref().map(|(_, uid)| copy_message(request.namespace, uid));
                Ok(Approval { mark, message, warning, images, filling })
            }
        }
    }

    /// Checks that the caller could get full access to the source with an AccessRequest.
    async fn approve_source(&self, request: &AdmissionRequest<'_>, source: &ObjectKey) -> Result<Approval, ApiError> {
        let deny = |cause: String| denial_error(Denial::Forbidden(format!("spec.clusterRequestRef: {cause}")), request);
        let namespace = request.namespace;
        for (verb, group, resource) in [("create", GROUP, "accessrequests"), ("get", "", "secrets")] {
            if !self.has_permission(request, Permission { verb, group, resource, namespace, name: "" }).await? {
                return Err(deny(format!(
                    "a snapshot needs full access to its source, but you cannot {verb} {resource} in namespace \
                     {namespace:?}; ask for the role edit there"
                )));
            }
        }
        let state = with_timeout(read_source(self.client()?, source)).await?;
        let cluster = check_source(&state, source, &request.user.groups).map_err(deny)?;
        let is_virtual = has_finalizer(&cluster.metadata, hosts::FINALIZER);
        if is_virtual {
            self.check_volume_choice(request, cluster).await?;
        }
        if request.object.flag("spec.withVolumes") && !is_virtual {
            let message = format!(
                "spec.withVolumes: the cluster of ClusterRequest {source} is a logical cluster, which runs no Pods and \
                 has no volumes; omit --with-volumes, or remove the field"
            );
            return Err(denial_error(Denial::Forbidden(message), request));
        }
        let uid = cluster.uid().unwrap_or_default();
        let message = Some(take_message(namespace, &uid));
        Ok(Approval { mark: Some((ClusterSnapshot::SOURCE_UID, uid)), message, ..Approval::default() })
    }

    /// Rejects a snapshot that would omit or drop the data of claims although its author has not chosen that.
    async fn check_volume_choice(&self, request: &AdmissionRequest<'_>, cluster: &Cluster) -> Result<(), ApiError> {
        let has_choice = request.object.has("spec.withVolumes");
        let replaces_data = request.object.flag("spec.withVolumes") && annotation(request.old, DATA_INDEX).is_some();
        if has_choice && !replaces_data {
            return Ok(());
        }

        let (store, tenant) = self.0.objects_of(cluster)?;
        let claims =
            claims_with_data(store, &tenant).await.map_err(|error| ApiError::unavailable(error.to_string()))?;
        let message = match (replaces_data, claims.is_empty()) {
            (true, true) => {
                "spec.withVolumes: no claim of the cluster has a volume, so this replacement would delete the \
                             snapshot's data; to accept that, pass --without-volumes (withVolumes: false)"
                    .to_owned()
            }
            (false, false) => format!(
                "spec.withVolumes: the snapshot would lack the data of the claims {}; to copy it, pass --with-volumes \
                 (withVolumes: true), and to leave it out, --without-volumes (withVolumes: false)",
                join_truncated(&claims, MAX_NAMED_CLAIMS)
            ),
            _ => return Ok(()),
        };
        Err(denial_error(Denial::Forbidden(message), request))
    }

    /// Checks that a user who opens a snapshot to creators could copy it too.
    async fn check_opening(&self, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let key = ClusterSnapshot::FOR_CREATORS;
        let value = annotation(request.object, key);
        let is_opened = value.is_some() && value != annotation(request.old, key);
        if request.resource != SNAPSHOTS || !is_opened || !self.applies_to(request) {
            return Ok(());
        }

        let snapshot = ObjectKey::new(request.namespace, name_of(request.object));
        self.require_use(request, &format!("metadata.annotations[{key}]"), &snapshot).await
    }

    async fn require_right_to_copy(&self, request: &AdmissionRequest<'_>, key: &ObjectKey) -> Result<Right, ApiError> {
        if self.may_use(request, key).await? {
            return Ok(Right::Use);
        }

        let namespace = request.namespace;
        let manage_own = Permission { verb: MANAGE_OWN, group: GROUP, resource: REQUESTS, namespace, name: "" };
        let is_creator = key.namespace == namespace && self.has_permission(request, manage_own).await?;
        if !is_creator {
            return Err(deny_use(request, "spec.snapshotRef", key));
        }

        if self.read_snapshot(key).await?.is_some_and(|snapshot| snapshot.is_for_creators()) {
            return Ok(Right::Creator);
        }
        let message = format!("spec.snapshotRef: {}", describe_creator_denial(key));
        Err(denial_error(Denial::Forbidden(message), request))
    }

    async fn require_use(&self, request: &AdmissionRequest<'_>, field: &str, key: &ObjectKey) -> Result<(), ApiError> {
        if self.may_use(request, key).await? { Ok(()) } else { Err(deny_use(request, field, key)) }
    }

    async fn may_use(&self, request: &AdmissionRequest<'_>, key: &ObjectKey) -> Result<bool, LookupError> {
        let verb = ClusterSnapshot::USE_VERB;
        let ObjectKey { namespace, name } = key;
        self.has_permission(request, Permission { verb, group: GROUP, resource: SNAPSHOTS, namespace, name }).await
    }

    async fn has_permission(
        &self,
        request: &AdmissionRequest<'_>,
        permission: Permission<'_>,
    ) -> Result<bool, LookupError> {
        Ok(self.0.config.is_platform(&caller(request.user))
            || with_timeout(is_allowed(self.client()?, request.user, permission)).await?)
    }

    async fn read_snapshot(&self, key: &ObjectKey) -> Result<Option<Arc<ClusterSnapshot>>, LookupError> {
        with_timeout(read(Api::namespaced(self.client()?.clone(), &key.namespace), &key.name)).await
    }

    fn client(&self) -> Result<&Client, LookupError> {
        self.0.client().ok_or(LookupError::NoClient)
    }
}

fn deny_use(request: &AdmissionRequest<'_>, field: &str, key: &ObjectKey) -> ApiError {
    let message = format!(
        "{field}: copying ClusterSnapshot {key} needs the verb {} on it; check the name, or ask an administrator of \
         namespace {:?} for a RoleBinding to the ClusterRole allotment:snapshots-use",
        ClusterSnapshot::USE_VERB,
        key.namespace
    );
    denial_error(Denial::Forbidden(message), request)
}

/// Returns the mark with which the scheduler confines a creator's request. No write removes it.
fn creator_mark(request: &AdmissionRequest<'_>, right: Right) -> Option<(&'static str, String)> {
    let key = ClusterSnapshot::COPIES_AS_CREATOR;
    let was_marked = request.resource == REQUESTS && annotation(request.old, key).is_some();
    (was_marked || right == Right::Creator).then(|| (key, "true".to_owned()))
}

/// Returns whether a snapshot gets the Secrets of another cluster, which are not meant for creators.
fn changes_source(request: &AdmissionRequest<'_>) -> bool {
    let source = "spec.clusterRequestRef.name";
    request.resource == SNAPSHOTS && !request.old.is_null() && request.object.text(source) != request.old.text(source)
}

/// Reads the objects that [`check_source`] needs. A standby's cache could still lack a new cluster.
async fn read_source(client: &Client, request: &ObjectKey) -> Result<RequestIndex, LookupError> {
    let ObjectKey { namespace, name } = request;
    let mut objects = Vec::new();
    objects.extend(read(Api::namespaced(client.clone(), namespace), name).await?.map(Object::Request));
    if let Some(grant) = read(Api::<ClusterRequestGrant>::namespaced(client.clone(), namespace), name).await? {
        let bound = &grant.spec.cluster_ref;
        if let Some(cluster) = read(Api::<Cluster>::namespaced(client.clone(), &bound.namespace), &bound.name).await? {
            for purpose in &cluster.spec.purposes {
                objects.extend(read(Api::all(client.clone()), purpose).await?.map(Object::Purpose));
            }
            let provider = &cluster.spec.cluster_provider_ref.name;
            objects.extend(read(Api::all(client.clone()), provider).await?.map(Object::Provider));
            objects.push(Object::Cluster(cluster));
        }
        objects.push(Object::Grant(grant));
    }
    let mut state = RequestIndex::new();
    for object in objects {
        state.apply(object);
    }
    Ok(state)
}

async fn read<K: Clone + Debug + DeserializeOwned>(api: Api<K>, name: &str) -> Result<Option<Arc<K>>, LookupError> {
    Ok(api.get_opt(name).await.map_err(failed(name))?.map(Arc::new))
}

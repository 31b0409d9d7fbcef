//! Records in a person's AccessRequests that they have signed in, and with which groups.

use allotment_api::requests::AccessRequest;
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::status::ApiError;
use allotment_core::access::people::{Visitor, decide_sign_in};
use allotment_core::write::ObjectKey;
use allotment_framework::{is_conflict, is_not_found};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;
use tracing::warn;

use super::{FIELD_MANAGER, Logins, failed};

/// The members of a group share one record, so their writes can conflict.
const MAX_ATTEMPTS: usize = 20;

impl Logins {
    /// Updates every record that is due. A failure leaves the earlier record, so it does not fail the caller's request.
    pub(super) async fn record_sign_in(&self, user: &UserInfo) -> Result<(), ApiError> {
        let visitor = Visitor { name: &user.name, groups: &user.groups, wants_token: false };
        let due: Vec<ObjectKey> = self.with_index(|index| {
            let all = index.held_access().map(|(access, _)| access);
            let due = all.filter(|access| decide_sign_in(index, access, visitor, self.env.now()).is_some());
            due.map(|access| ObjectKey::of(&access.metadata)).collect()
        })?;
        for key in due {
            if let Err(error) = self.record_in(&key, visitor).await {
                warn!(access = %key, error = error.message, "failed to record a sign-in");
            }
        }
        Ok(())
    }

    /// Records a sign-in in one AccessRequest if that is due. Returns the request, or `None` if it does not exist.
    pub(super) async fn record_in(
        &self,
        key: &ObjectKey,
        visitor: Visitor<'_>,
    ) -> Result<Option<AccessRequest>, ApiError> {
        let requests = Api::<AccessRequest>::namespaced(self.client()?.clone(), &key.namespace);
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        for _ in 0..MAX_ATTEMPTS {
            let Some(access) = requests.get_opt(&key.name).await.map_err(failed)? else { return Ok(None) };
            let annotations = self.with_index(|it| decide_sign_in(it, &access, visitor, self.env.now()))?;
            let Some(annotations) = annotations else { return Ok(Some(access)) };
            let patch = json!({"metadata": {"resourceVersion": access.resource_version(), "annotations": annotations}});
            match requests.patch(&key.name, &params, &Patch::Merge(patch)).await {
                // The next attempt reads the request again, or finds that it was deleted.
                Err(error) if is_conflict(&error) || is_not_found(&error) => {}
                result => return Ok(Some(result.map_err(failed)?)),
            }
        }
        Err(ApiError::unavailable(format!("AccessRequest {key} keeps changing; retry")))
    }
}

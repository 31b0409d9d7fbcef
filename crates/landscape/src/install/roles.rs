//! Installs an area's ClusterRoles and bindings with server-side apply.

use std::fmt::Debug;

use futures::future::try_join_all;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::admission::BundledRoles;
use crate::areas::Roles;
use crate::error::{LandscapeError, call_failed};

/// Applies the roles, then the bindings that refer to them.
pub(crate) async fn apply(client: &Client, manager: &str, mut roles: Roles) -> Result<(), LandscapeError> {
    roles.cluster_roles.iter_mut().for_each(BundledRoles::mark);
    let params = PatchParams::apply(manager).force();
    try_join_all(roles.cluster_roles.iter().map(|role| apply_object(client, &params, role))).await?;
    try_join_all(roles.bindings.iter().map(|binding| apply_object(client, &params, binding))).await.map(drop)
}

async fn apply_object<K>(client: &Client, params: &PatchParams, object: &K) -> Result<(), LandscapeError>
where
    K: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned,
{
    let name = object.name_any();
    let applied = Api::<K>::all(client.clone()).patch(&name, params, &Patch::Apply(object)).await;
    applied.map(drop).map_err(|error| call_failed(format!("apply {} {name}", K::kind(&())), error))
}

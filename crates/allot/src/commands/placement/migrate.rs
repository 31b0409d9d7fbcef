//! `allot shoot migrate`: binds a Shoot to another Seed. The seed agent then moves the control plane.

use allotment_api::catalog::{API_VERSION, Shoot};
use allotment_api::placement::{BINDING_SUBRESOURCE, Seed};
use allotment_client::calls::errors;
use allotment_client::connection::{PlatformClient, Target};
use allotment_system::exit::{Code, Failure, Outcome};
use kube::Api;
use kube::api::{ApiResource, DynamicObject, PostParams};

use crate::cli::ShootMigrate;
use crate::output;

/// Maximum attempts at a conditional write that races with status updates.
const MAX_ATTEMPTS: usize = 10;

pub(crate) async fn run(target: &Target, ShootMigrate { object, seed, dry_run }: ShootMigrate) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let namespace = object.namespace.as_deref().unwrap_or(&platform.namespace);
    let name = &object.name;
    let label = format!("Shoot {namespace}/{name}");
    let previous = bind(&platform, namespace, name, &seed, dry_run).await.map_err(|error| {
        let (code, cause) = match error {
            kube::Error::Api(status) if matches!(status.code, 403 | 422) => (Code::Denied, status.message),
            error => (Code::Failed, errors::explain(&error)),
        };
        Failure::new(code, format!("cannot migrate {label}: {cause}"))
    })?;
    if previous.as_ref() == Some(&seed) {
        return output::data(&format!("{label} is already bound to Seed {seed}"));
    }
    if dry_run {
        return output::data(&format!("{label} can be migrated to Seed {seed} (dry run)"));
    }
    output::data(&format!("{label} is now bound to Seed {seed}"))?;
    if Api::<Seed>::all(platform.client.clone()).get(&seed).await.is_ok_and(|seed| !seed.is_externally_managed()) {
        let wait = format!("kubectl wait shoot/{name} -n {namespace} --for=jsonpath={{.status.seedName}}={seed}");
        output::note(&format!("To wait until the control plane has moved, run: {wait}"));
    }
    Ok(())
}

/// Sets `spec.seedName` and returns its previous value. An external API server does not serve `shoots/binding`, so
/// the webhook checks that permission on a write of the Shoot itself.
async fn bind(
    platform: &PlatformClient,
    namespace: &str,
    name: &str,
    seed: &str,
    dry_run: bool,
) -> kube::Result<Option<String>> {
    let served = platform.client.list_api_group_resources(API_VERSION).await?.resources;
    let has_subresource = served.iter().any(|resource| resource.name == format!("shoots/{BINDING_SUBRESOURCE}"));
    // An untyped object keeps every other field exactly as it is stored.
    let api =
        Api::<DynamicObject>::namespaced_with(platform.client.clone(), namespace, &ApiResource::erase::<Shoot>(&()));
    let params = PostParams { dry_run, field_manager: Some("allot".to_owned()) };
    let mut attempts = 1;
    loop {
        let mut shoot = api.get(name).await?;
        let previous = std::mem::replace(&mut shoot.data["spec"]["seedName"], seed.into());
        let response = if has_subresource {
            api.replace_subresource(BINDING_SUBRESOURCE, name, &params, &shoot).await
        } else {
            api.replace(name, &params, &shoot).await
        };
        match response {
            Err(kube::Error::Api(status)) if status.code == 409 && attempts < MAX_ATTEMPTS => attempts += 1,
            response => return response.map(|_| previous.as_str().map(str::to_owned)),
        }
    }
}

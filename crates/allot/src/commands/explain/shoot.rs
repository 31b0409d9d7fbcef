//! `allot explain shoot`: checks a Shoot against its profile and the Seeds, and lists the profiles it can switch to.

use allotment_api::catalog::{Shoot, Stored};
use allotment_client::catalog::profiles;
use allotment_client::catalog::shoot::{Overrides, explain};
use allotment_client::catalog::shoot_files::Files;
use allotment_client::connection::{PlatformClient, Target};
use allotment_system::exit::Outcome;
use kube::{Api, ResourceExt};

use crate::cli::ExplainShoot;
use crate::output;

/// Explains one Shoot.
pub(crate) async fn run(target: &Target, arguments: ExplainShoot) -> Outcome {
    let files =
        (!arguments.files.is_empty()).then(|| Files::read(&arguments.files, arguments.read.recursive)).transpose()?;
    let platform = PlatformClient::connect(target).await?;
    let named = arguments.namespace.clone().or_else(|| files.as_ref().and_then(|files| files.shoot.namespace()));
    let namespace = named.unwrap_or_else(|| platform.namespace.clone());
    let is_stored = files.is_none();
    let (shoot, overrides) = match files {
        Some(files) => files.within(&namespace)?,
        None => {
            let name = arguments.name.unwrap_or_default();
            let shoots = Api::<Stored<Shoot>>::namespaced(platform.client.clone(), &namespace);
            let shoot = profiles::get(&shoots, "Shoot", &format!("{namespace}/{name}"), &name).await?;
            (shoot, Overrides::default())
        }
    };
    let report = explain(&platform, &namespace, shoot, is_stored, overrides).await?;
    output::report(arguments.output, &report.as_value(), || report.as_text())
}

//! `allot explain` for profiles: shows their dependents, versions in use, conflicts and deletion blockers.

use allotment_client::catalog::profiles;
use allotment_client::connection::{PlatformClient, Target};
use allotment_core::catalog::PrivateKind;
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_views::profile::{CloudProfileReport, PrivateProfileReport};

use crate::cli::{ExplainProfile, ObjectArgs};
use crate::output;

/// Explains a CloudProfile.
pub(crate) async fn cloud_profile(target: &Target, arguments: ExplainProfile) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let namespace = arguments.object.namespace.as_deref();
    let indexed = profiles::cloud_profile(&platform, &arguments.object.name).await?;
    let view = profiles::observe_cloud_profile(&platform, &indexed, namespace).await?;
    let report = CloudProfileReport::new(&indexed, &view, namespace, system_env().now());
    output::report(arguments.output, &report.as_value(), || report.as_text())
}

/// Explains a private profile.
pub(crate) async fn private_profile(target: &Target, kind: PrivateKind, arguments: ExplainProfile) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let ObjectArgs { name, namespace } = &arguments.object;
    let namespace = namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    let private = profiles::private_profile(&platform, kind, &namespace, name).await?;
    let view = profiles::observe_private_profile(&platform, &private).await?;
    let report = PrivateProfileReport::new(&private, &view, system_env().now());
    output::report(arguments.output, &report.as_value(), || report.as_text())
}

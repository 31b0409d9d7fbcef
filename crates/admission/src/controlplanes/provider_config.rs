//! Validation of the ProviderConfigs of the provider `nested`.

use allotment_api::controlplanes::{ComponentKind, NestedConfigSpec, NestedControlPlane, RuntimeKind};
use allotment_core::controlplanes::{Channels, ControlPlane};
use allotment_core::fleet::validate_release;
use allotment_core::providers::nested;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names::dns1123_subdomain;

use super::component::{dry_run, validate_spec};

/// Validates the components that the provider would create.
pub(super) fn validate(config: &NestedConfigSpec, channels: &Channels) -> Vec<FieldError> {
    let spec = Path::new("spec");
    let provider = config.provider_ref.as_str();
    let invalid_name = |detail| FieldError::invalid(&spec.child("providerRef"), provider, detail);
    let mut errors: Vec<_> = dns1123_subdomain(provider).into_iter().map(invalid_name).collect();
    errors.extend(validate_release(config.release.as_ref()));

    let mut example = NestedControlPlane::new("example", Default::default());
    example.metadata.namespace = Some(allotment_api::names::PLANES_NAMESPACE.to_owned());
    let plane = ControlPlane::of(&example, RuntimeKind::Kubernetes);
    for kind in ComponentKind::REFERENCED {
        let component = nested::component_spec(config, kind, &plane.name);
        let at = spec.child(kind.field());
        match validate_spec(kind, &component, &at) {
            found if found.is_empty() && !component.patches.is_empty() => {
                errors.extend(dry_run(channels, &plane, kind, None, &component, &at));
            }
            found => errors.extend(found),
        }
    }
    errors
}

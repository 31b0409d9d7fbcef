//! The rules for the ProviderConfigs of the provider `virtual`, which describe hosts.

use allotment_api::hosts::{HostConfigSpec, HostDrain};
use allotment_machinery::field::{FieldError, Path};

/// Returns whether a change gives clusters more of the machine, or gives them another cluster's machine.
pub fn widens_owner(old: &HostConfigSpec, new: &HostConfigSpec) -> bool {
    let Some(owner) = &new.owner else { return false };
    let Some(old_owner) = &old.owner else { return true };
    // A kept freedom has no effect yet on a host that serves only its owner, but it then passes to tenants.
    let keeps_more = owner.keep.iter().any(|freedom| !old_owner.keep.contains(freedom));
    let is_closed = old_owner.serves_tenants && !owner.serves_tenants;
    let has_new_registry = owner.registry_port.is_some() && owner.registry_port != old_owner.registry_port;
    keeps_more || is_closed || has_new_registry || new.host != old.host
}

/// Returns an error for each setting of a drain that could have no effect beside the others.
pub fn find_contradictions(drain: &HostDrain) -> Vec<FieldError> {
    let mut errors = Vec::new();
    let mut forbid = |field: &str, detail: &str| {
        errors.push(FieldError::forbidden(&Path::new("spec").child("drain").child(field), detail));
    };
    if drain.with_volumes && drain.host_is_lost {
        forbid("hostIsLost", "the volumes of a lost host cannot be copied; remove this field or withVolumes");
    }
    if drain.with_volumes && drain.accept_empty_volumes {
        forbid("acceptEmptyVolumes", "each claim gets a copy of its data; remove this field or withVolumes");
    }
    if drain.with_volumes && drain.accept_older_volumes {
        forbid("acceptOlderVolumes", "each claim gets a copy of its data; remove this field or withVolumes");
    }
    if drain.interrupt_jobs && drain.host_is_lost {
        forbid("interruptJobs", "the drain of a lost host never waits for Jobs; remove this field");
    }
    errors
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_wider_spec_needs_the_verb() {
        let spec = |owner: &serde_json::Value, cluster: &str| -> HostConfigSpec {
            let spec = json!({"providerRef": "virtual", "host": {"clusterRef": {"name": cluster}}, "owner": owner});
            serde_json::from_value(spec).unwrap()
        };
        let opened = json!({"servesTenants": true});
        let with_mounts = json!({"servesTenants": true, "keep": ["mounts"]});
        for (old, new, is_wider) in [
            (&json!(null), &json!({}), true),
            (&json!(null), &opened, true),
            (&opened, &json!({}), true),
            (&opened, &with_mounts, true),
            (&json!({}), &with_mounts, true),
            (&json!({}), &json!({"registryPort": 5001}), true),
            (&json!({}), &opened, false),
            (&with_mounts, &opened, false),
        ] {
            assert_eq!(widens_owner(&spec(old, "a"), &spec(new, "a")), is_wider, "{old} to {new}");
        }
        assert!(widens_owner(&spec(&with_mounts, "a"), &spec(&with_mounts, "b")));
    }
}

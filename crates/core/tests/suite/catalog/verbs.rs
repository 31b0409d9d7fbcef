//! Tests the custom verbs that protect fields of a private profile.

use allotment_api::catalog::PrivateCloudProfileSpec;
use allotment_core::catalog::{Verb, denial, required_verbs};

use super::private;
use super::validation::{image, with_kubernetes};

#[test]
fn any_change_to_protected_field_requires_verb() {
    let (kubernetes, images) = (with_kubernetes("1.30.2", "2027-01-01T00:00:00Z"), image("5", "2027-01-01T00:00:00Z"));
    let types = "{parent: central, machineTypes: [{name: m, cpu: 1, memory: 1Gi}]}";
    let both = kubernetes
        .replace("parent: central", "parent: central, machineImages: [{name: i, versions: [{version: '9'}]}]");
    for (old, new, expect) in [
        (None, types, &[][..]),
        (None, both.as_str(), &[Verb::Kubernetes, Verb::MachineImages]),
        (Some(kubernetes.as_str()), types, &[Verb::Kubernetes]),
        (Some(types), images.as_str(), &[Verb::MachineImages]),
        (Some(images.as_str()), kubernetes.as_str(), &[Verb::Kubernetes, Verb::MachineImages]),
        (Some(images.as_str()), &image("5", "2027-01-01T00:00:01Z"), &[Verb::MachineImages]),
        (Some("{parent: central, kubernetes: {versions: []}}"), types, &[]),
        (Some(both.as_str()), both.as_str(), &[]),
    ] {
        let old: Option<PrivateCloudProfileSpec> = old.map(private);
        assert_eq!(required_verbs(old.as_ref(), &private(new)), expect, "{new}");
    }
}

#[test]
fn denial_lists_all_fields_and_rules() {
    assert_eq!(
        denial("jane", &[Verb::Kubernetes, Verb::MachineImages], true),
        "user \"jane\" is not allowed to modify .spec.kubernetes for \"privatecloudprofiles\"; user \"jane\" is not \
         allowed to modify .spec.machineImages for \"privatecloudprofiles\"; required RBAC rules: {apiGroups: \
         [\"core.gardener.cloud\"], resources: [\"privatecloudprofiles\"], verbs: [\"modify-spec-kubernetes\"]} and \
         {apiGroups: [\"core.gardener.cloud\"], resources: [\"privatecloudprofiles\"], verbs: \
         [\"modify-spec-machineImages\"]}; a bound rule has apiGroups: [\"\"], resources: [\"privatecloudprofile\"]"
    );
}

//! Resources that configure the control plane, devices and storage drivers of a cluster.

use super::{ResourceSpec, status, with_rules};
use crate::builtin::rules::Rules;
use crate::builtin::{apiregistration, certificates, devices, flowcontrol, service_addresses, storage};
use crate::registry::{Subresource, Subresources};

pub(super) fn resources() -> Vec<ResourceSpec> {
    [control_plane(), networking(), devices(), storage()].into_iter().flatten().collect()
}

fn cluster_scoped(group: &'static str, plural: &'static str, rules: Rules) -> ResourceSpec {
    ResourceSpec { namespaced: false, ..with_rules(group, plural, rules) }
}

fn with_status(resource: ResourceSpec) -> ResourceSpec {
    ResourceSpec { subresources: status(), ..resource }
}

fn control_plane() -> Vec<ResourceSpec> {
    let approval = Subresource {
        name: "approval",
        group_version: None,
        kind: "CertificateSigningRequest",
        verbs: &["get", "patch", "update"],
        connect: None,
    };
    let flow_control = "flowcontrol.apiserver.k8s.io";
    vec![
        ResourceSpec {
            categories: &["api-extensions"],
            ..with_status(cluster_scoped("apiregistration.k8s.io", "apiservices", apiregistration::API_SERVICE))
        },
        ResourceSpec {
            short_names: &["csr"],
            subresources: Subresources { others: vec![approval], ..status() },
            selectable: &["spec.signerName"],
            ..cluster_scoped("certificates.k8s.io", "certificatesigningrequests", certificates::SIGNING_REQUEST)
        },
        with_status(cluster_scoped(flow_control, "flowschemas", flowcontrol::FLOW_SCHEMA)),
        with_status(cluster_scoped(flow_control, "prioritylevelconfigurations", flowcontrol::PRIORITY_LEVEL)),
    ]
}

fn networking() -> Vec<ResourceSpec> {
    let group = "networking.k8s.io";
    vec![
        ResourceSpec { short_names: &["ip"], ..cluster_scoped(group, "ipaddresses", service_addresses::IP_ADDRESS) },
        with_status(cluster_scoped(group, "servicecidrs", service_addresses::SERVICE_CIDR)),
    ]
}

fn devices() -> Vec<ResourceSpec> {
    let group = "resource.k8s.io";
    vec![
        cluster_scoped(group, "deviceclasses", devices::DEVICE_CLASS),
        with_status(with_rules(group, "resourceclaims", devices::RESOURCE_CLAIM)),
        with_rules(group, "resourceclaimtemplates", devices::RESOURCE_CLAIM_TEMPLATE),
        ResourceSpec {
            selectable: &["spec.nodeName", "spec.driver"],
            ..cluster_scoped(group, "resourceslices", devices::RESOURCE_SLICE)
        },
    ]
}

fn storage() -> Vec<ResourceSpec> {
    let group = "storage.k8s.io";
    vec![
        cluster_scoped(group, "csinodes", storage::CSI_NODE),
        with_rules(group, "csistoragecapacities", storage::CSI_STORAGE_CAPACITY),
        with_status(cluster_scoped(group, "volumeattachments", storage::VOLUME_ATTACHMENT)),
        ResourceSpec {
            short_names: &["vac"],
            ..cluster_scoped(group, "volumeattributesclasses", storage::VOLUME_ATTRIBUTES_CLASS)
        },
    ]
}

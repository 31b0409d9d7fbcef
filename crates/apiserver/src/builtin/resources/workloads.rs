//! Workload, networking, quota and storage resources that charts and manifests commonly contain. They are defaulted,
//! validated and stored, but no controller acts on them.

use std::sync::Arc;

use allotment_store::Resource;

use super::{ResourceSpec, resource, status, status_and_scale, with_rules};
use crate::builtin::apps;
use crate::builtin::autoscaling;
use crate::builtin::autoscaling::v1::AutoscalerV1;
use crate::builtin::batch;
use crate::builtin::core::endpoints;
use crate::builtin::core::node;
use crate::builtin::core::pod;
use crate::builtin::core::quota;
use crate::builtin::core::service;
use crate::builtin::networking;
use crate::builtin::policy;
use crate::builtin::storage;
use crate::endpoints::pods::{Binding, Eviction, Stream};
use crate::registry::{Connect, Subresource, Subresources};

const ALL: &[&str] = &["all"];
const AUTOSCALERS: &str = "horizontalpodautoscalers";

pub(super) fn resources() -> Vec<ResourceSpec> {
    [core(), apps(), batch(), networking(), others()].into_iter().flatten().collect()
}

fn pod_subresources() -> Subresources {
    const OBJECT_VERBS: &[&str] = &["get", "patch", "update"];
    const CONNECT_VERBS: &[&str] = &["create", "get"];
    let subresource = |name, kind, verbs, connect| Subresource { name, group_version: None, kind, verbs, connect };
    let stream = |stream: Stream| -> Option<Arc<dyn Connect>> { Some(Arc::new(stream)) };
    let eviction = Subresource {
        group_version: Some(("policy", "v1")),
        ..subresource("eviction", "Eviction", &["create"], Some(Arc::new(Eviction)))
    };
    Subresources {
        others: vec![
            subresource("attach", "PodAttachOptions", CONNECT_VERBS, stream(Stream::Container)),
            subresource("binding", "Binding", &["create"], Some(Arc::new(Binding))),
            subresource("ephemeralcontainers", "Pod", OBJECT_VERBS, None),
            eviction,
            subresource("exec", "PodExecOptions", CONNECT_VERBS, stream(Stream::Container)),
            subresource("log", "Pod", &["get"], stream(Stream::Log)),
            subresource("portforward", "PodPortForwardOptions", CONNECT_VERBS, stream(Stream::PortForward)),
            proxy("PodProxyOptions", Stream::Proxy),
            subresource("resize", "Pod", OBJECT_VERBS, None),
        ],
        ..status()
    }
}

fn proxy(kind: &'static str, stream: Stream) -> Subresource {
    let verbs = &["create", "delete", "get", "patch", "update"];
    Subresource { name: "proxy", group_version: None, kind, verbs, connect: Some(Arc::new(stream)) }
}

fn core() -> Vec<ResourceSpec> {
    vec![
        ResourceSpec {
            short_names: &["svc"],
            categories: ALL,
            subresources: Subresources { others: vec![proxy("ServiceProxyOptions", Stream::ServiceProxy)], ..status() },
            selectable: &["spec.clusterIP", "spec.type"],
            ..with_rules("", "services", service::SERVICE)
        },
        ResourceSpec {
            short_names: &["ep"],
            deprecated: Some(endpoints::DEPRECATED),
            ..with_rules("", "endpoints", endpoints::ENDPOINTS)
        },
        ResourceSpec {
            short_names: &["po"],
            categories: ALL,
            subresources: pod_subresources(),
            selectable: pod::FIELDS,
            ..with_rules("", "pods", pod::POD)
        },
        with_rules("", "podtemplates", pod::POD_TEMPLATE),
        ResourceSpec {
            namespaced: false,
            short_names: &["no"],
            subresources: status(),
            selectable: node::FIELDS,
            ..with_rules("", "nodes", node::NODE)
        },
        ResourceSpec {
            short_names: &["rc"],
            categories: ALL,
            subresources: status_and_scale(),
            selectable: &["status.replicas"],
            ..with_rules("", "replicationcontrollers", apps::REPLICATION_CONTROLLER)
        },
        ResourceSpec { short_names: &["limits"], ..with_rules("", "limitranges", quota::LIMIT_RANGE) },
        ResourceSpec {
            short_names: &["quota"],
            subresources: status(),
            ..with_rules("", "resourcequotas", quota::RESOURCE_QUOTA)
        },
        ResourceSpec {
            namespaced: false,
            short_names: &["pv"],
            subresources: status(),
            ..with_rules("", "persistentvolumes", storage::PERSISTENT_VOLUME)
        },
        ResourceSpec {
            short_names: &["pvc"],
            subresources: status(),
            ..with_rules("", "persistentvolumeclaims", storage::PERSISTENT_VOLUME_CLAIM)
        },
    ]
}

fn apps() -> Vec<ResourceSpec> {
    let workload = |short: &'static [&'static str], subresources: Subresources, resource: ResourceSpec| ResourceSpec {
        short_names: short,
        categories: ALL,
        subresources,
        ..resource
    };
    vec![
        workload(&["deploy"], status_and_scale(), with_rules("apps", "deployments", apps::DEPLOYMENT)),
        workload(&["sts"], status_and_scale(), with_rules("apps", "statefulsets", apps::STATEFUL_SET)),
        workload(&["ds"], status(), with_rules("apps", "daemonsets", apps::DAEMON_SET)),
        workload(&["rs"], status_and_scale(), with_rules("apps", "replicasets", apps::REPLICA_SET)),
        with_rules("apps", "controllerrevisions", apps::CONTROLLER_REVISION),
    ]
}

fn batch() -> Vec<ResourceSpec> {
    vec![
        ResourceSpec {
            categories: ALL,
            subresources: status(),
            selectable: &["status.successful"],
            ..with_rules("batch", "jobs", batch::JOB)
        },
        ResourceSpec {
            short_names: &["cj"],
            categories: ALL,
            subresources: status(),
            ..with_rules("batch", "cronjobs", batch::CRON_JOB)
        },
    ]
}

fn networking() -> Vec<ResourceSpec> {
    let group = "networking.k8s.io";
    vec![
        ResourceSpec {
            short_names: &["ing"],
            subresources: status(),
            ..with_rules(group, "ingresses", networking::INGRESS)
        },
        ResourceSpec { namespaced: false, ..with_rules(group, "ingressclasses", networking::INGRESS_CLASS) },
        ResourceSpec { short_names: &["netpol"], ..with_rules(group, "networkpolicies", networking::NETWORK_POLICY) },
        with_rules("discovery.k8s.io", "endpointslices", endpoints::ENDPOINT_SLICE),
    ]
}

fn others() -> Vec<ResourceSpec> {
    vec![
        ResourceSpec {
            short_names: &["pdb"],
            subresources: status(),
            ..with_rules("policy", "poddisruptionbudgets", policy::POD_DISRUPTION_BUDGET)
        },
        ResourceSpec {
            short_names: &["hpa"],
            categories: ALL,
            subresources: status(),
            version: "v2",
            ..with_rules("autoscaling", AUTOSCALERS, autoscaling::AUTOSCALER)
        },
        ResourceSpec {
            short_names: &["hpa"],
            categories: ALL,
            subresources: status(),
            stored_as: Some(Resource::new(AUTOSCALERS, "autoscaling")),
            ..resource("autoscaling", "autoscaling/v1.HorizontalPodAutoscaler", AUTOSCALERS, AutoscalerV1)
        },
        ResourceSpec {
            namespaced: false,
            short_names: &["pc"],
            ..with_rules("scheduling.k8s.io", "priorityclasses", policy::PRIORITY_CLASS)
        },
        ResourceSpec {
            namespaced: false,
            short_names: &["sc"],
            ..with_rules("storage.k8s.io", "storageclasses", storage::STORAGE_CLASS)
        },
        ResourceSpec { namespaced: false, ..with_rules("storage.k8s.io", "csidrivers", storage::CSI_DRIVER) },
        ResourceSpec { namespaced: false, ..with_rules("node.k8s.io", "runtimeclasses", policy::RUNTIME_CLASS) },
    ]
}

//! Finds a host's IngressClasses and Gateways, and the namespaces in which their controllers run.

use std::collections::BTreeSet;

use allotment_fields::Fields as _;
use allotment_views::host_features::Found;
use allotment_workloads::well_known::DEFAULT_INGRESS_CLASS;
use allotment_workloads::{Kind, Object};
use kube::Client;

const APP_NAME: &str = "app.kubernetes.io/name";
/// The labels with which implementations mark the Pods that they create for a Gateway.
const GATEWAY_LABELS: [&str; 2] =
    ["gateway.networking.k8s.io/gateway-name", "gateway.envoyproxy.io/owning-gateway-name"];

/// The IngressClasses and Gateways of a host. A kind that cannot be listed counts as absent.
pub(super) struct Survey {
    client: Client,
    classes: Vec<Object>,
    /// The Gateways with a listener that admits routes from every namespace.
    gateways: Vec<Object>,
}

impl Survey {
    pub(super) async fn take(client: Client) -> Self {
        let classes = list(&client, Kind::IngressClass, "").await;
        let mut gateways = list(&client, Kind::Gateway, "").await;
        gateways
            .retain(|it| it.list("spec.listeners").iter().any(|it| it.text("allowedRoutes.namespaces.from") == "All"));
        Survey { client, classes, gateways }
    }

    pub(super) fn found(&self) -> Found {
        let gateways = self.gateways.iter().map(|it| format!("{}/{}", it.namespace(), it.name())).collect();
        Found { classes: self.classes.iter().map(|it| it.name().to_owned()).collect(), gateways, ..Found::default() }
    }

    /// Returns the host's default IngressClass, or its only one.
    pub(super) fn default_class(&self) -> Option<String> {
        let default = self.classes.iter().find(|class| class.annotation(DEFAULT_INGRESS_CLASS) == Some("true"));
        default.or(self.classes.first().filter(|_| self.classes.len() == 1)).map(|class| class.name().to_owned())
    }

    /// Returns the namespaces of an IngressClass's controller. A tenant cannot pose as one, because the host never gets its labels.
    pub(super) async fn class_namespaces(&self, name: &str) -> BTreeSet<String> {
        let class = self.classes.iter().find(|class| class.name() == name);
        if let Some(namespace) = class.and_then(|class| class.annotation("meta.helm.sh/release-namespace")) {
            return [namespace.to_owned()].into();
        }
        self.only_namespace(APP_NAME, class.and_then(|class| class.label(APP_NAME)).unwrap_or(name)).await
    }

    /// Returns the namespaces of a Gateway's proxies.
    pub(super) async fn gateway_namespaces(&self, namespace: &str, name: &str) -> BTreeSet<String> {
        let mut namespaces = BTreeSet::from([namespace.to_owned()]);
        for label in GATEWAY_LABELS {
            namespaces.extend(self.only_namespace(label, name).await);
        }
        namespaces
    }

    /// Returns the namespace of the Pods with a label, unless there are several. Its Pods will reach those of every cluster.
    async fn only_namespace(&self, label: &str, value: &str) -> BTreeSet<String> {
        let pods = list(&self.client, Kind::Pod, &format!("labelSelector={label}%3D{value}")).await;
        let namespaces: BTreeSet<String> = pods.iter().map(|pod| pod.namespace().to_owned()).collect();
        if namespaces.len() == 1 { namespaces } else { BTreeSet::new() }
    }
}

async fn list(client: &Client, kind: Kind, query: &str) -> Vec<Object> {
    let Ok(request) = http::Request::get(format!("{}?{query}", kind.path("", ""))).body(Vec::new()) else {
        return Vec::new();
    };
    let text = client.request_text(request).await.unwrap_or_default();
    let list = allotment_machinery::json::parse(text.as_bytes()).unwrap_or_default();
    list.list("items").iter().cloned().map(Object::new).collect()
}

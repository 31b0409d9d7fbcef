//! The rules for Services, claims and Ingresses.

use allotment_machinery::field::Path;
use allotment_machinery::json::Value;
use allotment_workloads::Fields as _;

use super::{Findings, Policy, UNSUPPORTED, items};
use crate::translate::entries;
use crate::translate::objects::{CLAIM_FIELDS, INGRESS_FIELDS};
use crate::translate::services::{HEADLESS, SERVICE_FIELDS, has_selector, is_exposed};

/// The fields of a Service that the syncer translates, or that take effect in the virtual cluster.
const TRANSLATED_SERVICE_FIELDS: &[&str] = &["clusterIPs", "externalName", "ipFamilies", "ipFamilyPolicy", "selector"];
/// The annotations that only clients read.
const CLIENT_ANNOTATIONS: [&str; 2] = ["kubectl.kubernetes.io/", "meta.helm.sh/"];

impl Policy<'_> {
    pub(super) fn check_service(&self, service: &Value, findings: &mut Findings) {
        let (spec, path) = (service.field("spec"), Path::new("spec"));
        let type_ = spec.text("type");
        if is_exposed(service) {
            let entry = if type_ == "NodePort" { "services.nodeports" } else { "services.loadbalancers" };
            if self.settings.limit(entry) == Some(0) {
                let detail = format!(
                    "the cluster has no quota for the type {type_}; use ClusterIP with an Ingress or `kubectl \
                     port-forward`, or ask an operator to raise {entry}"
                );
                return findings.forbid(&path.child("type"), detail);
            }
            if !has_selector(service) {
                findings.forbid(&path.child("selector"), format!("the type {type_} needs a selector; set one"));
            }
        } else if !has_selector(service) && type_ != "ExternalName" && spec.text("clusterIP") != HEADLESS {
            let detail = "the cluster IP reaches only those endpoints that are Pods of this cluster; for other \
                          addresses, set clusterIP: None";
            findings.warn(&path.child("selector"), detail);
        }
        findings.allow_only(spec, &path, &[SERVICE_FIELDS, TRANSLATED_SERVICE_FIELDS], |field| match field {
            "externalIPs" | "loadBalancerIP" => "the Service could take the traffic of other tenants; remove the field",
            "loadBalancerClass" => "the host's default load balancer serves all Services; remove the field",
            _ => UNSUPPORTED,
        });
        if type_ == "LoadBalancer" {
            warn_about_annotations(service, "load balancer", findings);
        }
    }

    pub(super) fn check_claim(&self, spec: &Value, path: &Path, findings: &mut Findings) {
        findings.allow_only(spec, path, &[CLAIM_FIELDS], |field| match field {
            "selector" | "volumeName" => "a claim cannot choose among the host's volumes; remove the field",
            _ => UNSUPPORTED,
        });
        let (Some(permitted), path) = (self.storage_classes, path.child("storageClassName")) else { return };
        match spec.field("storageClassName").as_str() {
            _ if permitted.is_empty() => {
                findings.forbid(
                    &path,
                    "the host offers no StorageClass; ask an operator to run `allot host add` with --storage-class",
                );
            }
            Some(class) if !permitted.iter().any(|name| name == class) => {
                findings.forbid(
                    &path,
                    format!("the host does not offer {class:?}; remove the field, or use one of {permitted:?}"),
                );
            }
            _ => {}
        }
    }

    pub(super) fn check_ingress(&self, ingress: &Value, findings: &mut Findings) {
        let (spec, path) = (ingress.field("spec"), Path::new("spec"));
        let Some(settings) = &self.settings.ingress else {
            let detail = "the host serves no Ingresses; use `kubectl port-forward`, or ask an operator to set spec.ingress in the host's ProviderConfig";
            return findings.forbid(&path, detail);
        };
        findings.allow_only(spec, &path, &[INGRESS_FIELDS], |field| match field {
            "defaultBackend" => "it would get the requests for other tenants' host names; use a rule with a host",
            _ => UNSUPPORTED,
        });
        if spec.field("ingressClassName").as_str().is_some_and(|class| !settings.classes.iter().any(|it| it == class)) {
            let detail = format!("the host does not offer it; remove the field, or use one of {:?}", settings.classes);
            findings.forbid(&path.child("ingressClassName"), detail);
        }
        let domain = format!("{}.{}", self.cluster.subdomain(), settings.domain);
        let rules = items(spec, &path, "rules");
        let hosts = rules.iter().map(|(path, rule)| (path.child("host"), rule.field("host")));
        let certified = items(spec, &path, "tls").into_iter().flat_map(|(path, tls)| items(tls, &path, "hosts"));
        for (path, host) in hosts.chain(certified) {
            if !host.text("").strip_suffix(&domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.')) {
                findings.forbid(&path, format!("this cluster can use only {domain} and its subdomains"));
            }
        }
        for (path, route) in rules.iter().flat_map(|(path, rule)| items(rule, path, "http.paths")) {
            findings.allow_only(route.field("backend"), &path.child("backend"), &[&["service"]], |_| UNSUPPORTED);
            // Some ingress controllers copy the path into their configuration without escaping it.
            if !route.text("path").chars().all(|c| c.is_ascii_alphanumeric() || "/._~%-".contains(c)) {
                findings.forbid(&path.child("path"), "use only letters, digits and the characters /._~%-");
            }
        }
        warn_about_annotations(ingress, "ingress controller", findings);
    }
}

fn warn_about_annotations(object: &Value, reader: &str, findings: &mut Findings) {
    for (key, _) in entries(object, "metadata.annotations") {
        if !CLIENT_ANNOTATIONS.iter().any(|prefix| key.starts_with(prefix)) {
            let path = Path::new("metadata").child("annotations").key(key);
            findings.warn(&path, &format!("the host's {reader} does not see this annotation"));
        }
    }
}

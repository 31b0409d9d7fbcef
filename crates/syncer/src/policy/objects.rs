//! The rules for Services, claims and Ingresses.

use allotment_machinery::field::Path;
use allotment_machinery::json::Value;
use allotment_workloads::Fields as _;

use super::{Findings, Policy, UNSUPPORTED, items};
use crate::translate::entries;
use crate::translate::objects::{CLAIM_FIELDS, HEADLESS, INGRESS_FIELDS, SERVICE_FIELDS};

/// The fields of a Service that the syncer translates, or that take effect in the virtual cluster.
const TRANSLATED_SERVICE_FIELDS: &[&str] =
    &["clusterIPs", "externalName", "ipFamilies", "ipFamilyPolicy", "selector", "type"];
/// The annotations that only clients read.
const CLIENT_ANNOTATIONS: [&str; 2] = ["kubectl.kubernetes.io/", "meta.helm.sh/"];

pub(super) fn check_service(spec: &Value, path: &Path, findings: &mut Findings) {
    if matches!(spec.text("type"), "NodePort" | "LoadBalancer") {
        let detail = "other tenants share the host's ports and load balancers; use the type ClusterIP with an Ingress \
                      or `kubectl port-forward`";
        return findings.forbid(&path.child("type"), detail);
    }
    findings.allow_only(spec, path, &[SERVICE_FIELDS, TRANSLATED_SERVICE_FIELDS], |field| match field {
        "externalIPs" => "the Service would intercept the traffic of other tenants; remove the field",
        _ => UNSUPPORTED,
    });
    let has_address = spec.text("type") != "ExternalName" && spec.text("clusterIP") != HEADLESS;
    if has_address && entries(spec, "selector").next().is_none() {
        let detail = "without a selector, the cluster IP reaches nothing, because the host ignores endpoints that a tenant \
                      writes; set a selector, or clusterIP: None";
        findings.warn(&path.child("selector"), detail);
    }
}

impl Policy<'_> {
    pub(super) fn check_claim(&self, spec: &Value, path: &Path, findings: &mut Findings) {
        findings.allow_only(spec, path, &[CLAIM_FIELDS], |field| match field {
            "selector" | "volumeName" => "a claim cannot choose among the host's volumes; remove the field",
            _ => UNSUPPORTED,
        });
        let (Some(permitted), path) = (self.storage_classes, path.child("storageClassName")) else { return };
        match spec.field("storageClassName").as_str() {
            _ if permitted.is_empty() => {
                findings.forbid(&path, "the host offers no StorageClass; ask an operator to set spec.storageClasses");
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
            let detail =
                "the host serves no Ingresses; use `kubectl port-forward`, or ask an operator to set spec.ingress";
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
        for (key, _) in entries(ingress, "metadata.annotations") {
            if !CLIENT_ANNOTATIONS.iter().any(|prefix| key.starts_with(prefix)) {
                let path = Path::new("metadata").child("annotations").key(key);
                findings.warn(&path, "the host's ingress controller does not see this annotation");
            }
        }
    }
}

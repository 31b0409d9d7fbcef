//! The rules for Services and claims.

use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_workloads::Kind;

use super::{Findings, Policy, UNSUPPORTED};
use crate::translate::node_ports;
use crate::translate::objects::CLAIM_FIELDS;
use crate::translate::services::{Inactive, SERVICE_FIELDS};
use crate::translate::traffic::{Controllers, ignored_annotations};
use crate::views::{Claim, Service};

/// The fields of a Service that the syncer translates, or that take effect in the virtual cluster.
const TRANSLATED_SERVICE_FIELDS: &[&str] =
    &["clusterIPs", "externalName", "ipFamilies", "ipFamilyPolicy", "loadBalancerClass", "selector"];
/// The fields with which a claim would choose among the host's volumes, or read one.
const INACTIVE_CLAIM_FIELDS: &[&str] = &["dataSource", "dataSourceRef", "selector", "volumeAttributesClassName"];

impl Policy<'_> {
    pub(super) fn check_service(&self, service: Service<'_>, findings: &mut Findings) {
        let path = Path::new("spec");
        let inactive = Inactive::of(self.settings, service.0);
        // An inactive Service does not send this address to the host.
        let unused: &[&str] = if inactive.is_some() { &["loadBalancerIP"] } else { &[] };
        let allowed = [SERVICE_FIELDS, TRANSLATED_SERVICE_FIELDS, unused];
        findings.allow_only(service.spec(), &path, &allowed, |field| match field {
            "externalIPs" | "loadBalancerIP" => {
                "the Service could take the traffic of other clusters; remove the field"
            }
            _ => UNSUPPORTED,
        });
        findings.warnings.extend(node_ports::warning(self.settings, service.0).map(str::to_owned));
        if let Some(inactive) = inactive {
            findings.warnings.push(inactive.describe(&self.cluster.host, self.settings.audience()));
        } else if service.is_load_balancer() {
            findings.warnings.extend(ignored_annotations(
                self.settings,
                &Controllers::default(),
                Kind::Service,
                service.0,
            ));
        } else if !service.has_selector() && !service.is_external_name() && !service.is_headless() {
            let detail = "the cluster IP reaches only those endpoints that are Pods of this cluster; for other \
                          addresses, set clusterIP: None";
            findings.warn(&path.child("selector"), detail);
        }
    }

    /// Checks a claim or a template, whose spec is located at `path`.
    pub(super) fn check_claim(&self, claim: Claim<'_>, path: &Path, findings: &mut Findings) {
        let spec = claim.spec();
        findings.allow_only(spec, path, &[CLAIM_FIELDS, INACTIVE_CLAIM_FIELDS], |field| match field {
            // Admission removes this field from a tenant's claim, but not from a template.
            "volumeName" => "a claim cannot choose among the host's volumes; remove the field",
            _ => UNSUPPORTED,
        });
        // One rejected object fails a whole chart, so a claim that the host cannot serve is stored and stays pending.
        if let Some(field) = INACTIVE_CLAIM_FIELDS.iter().find(|field| spec.has(field)) {
            findings.keep_pending(&path.child(field), "the host provides only new, empty volumes; remove the field");
        }
        let Some(permitted) = self.storage_classes else { return };
        let path = path.child("storageClassName");
        let host = &self.cluster.host;
        if permitted.is_empty() {
            let fix = self.settings.audience().ask(&format!("run `allot create host {host} --storage-class NAME`"));
            findings.keep_pending(&path, &format!("the host offers no StorageClass; {fix}"));
        } else if let Some(class) = claim.storage_class()
            && !permitted.iter().any(|name| name == class)
        {
            // The class of a stored claim cannot change, and only the snapshot's own claim gets a copy's data.
            let offer = self.settings.audience().ask(&format!("add the class to spec.storageClasses of host {host}"));
            let replace = format!("replace the claim with an empty one that names no class or one of {permitted:?}");
            findings.keep_pending(&path, &format!("the host does not offer {class:?}; {offer}, or {replace}"));
        }
    }
}

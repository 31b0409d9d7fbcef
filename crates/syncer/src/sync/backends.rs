//! Follows the annotations of the Services behind Ingresses and routes.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::Next;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::traffic::MAX_NOTES;
use super::{Result, Scope, Work};
use crate::names::{Source, digest};
use crate::policy::backends::{self, Ignored};
use crate::policy::protection;
use crate::translate::traffic::{Controllers, offered_classes};

/// Annotation on a copy: one of its backends has had an allowed annotation that may protect it.
pub(super) const PROTECTED_BACKEND: &str = "virtual.allotment.dev/protected-backend";
/// The interval at which an object checks whether the copy of its backend has got a protection.
const PROTECTION_INTERVAL: Duration = Duration::from_secs(1);

impl Scope<'_> {
    /// Returns the controllers of some of the host's IngressClasses.
    pub(super) fn ingress_controllers(&self, classes: &[&str]) -> Controllers {
        Controllers::of_classes(classes.iter().map(|name| self.syncer.cache.get(Kind::IngressClass, "", name)))
    }

    fn ignored_of_backend<'a>(&self, service: &'a Value) -> Vec<Ignored<'a>> {
        backends::ignored(service, self.settings, &self.ingress_controllers(&offered_classes(self.settings)))
    }

    /// Enqueues the routes if an annotation of a Service has changed that may protect them, or that they must report.
    pub(super) fn recheck_backend(&self, source: &Source, service: Option<&Value>) {
        let mut annotations = Vec::new();
        if let Some(service) = service {
            let restrictions = protection::backend_restrictions(service);
            annotations.extend(restrictions.map(|(key, value)| format!("{key}={value}")));
            annotations.extend(self.ignored_of_backend(service).into_iter().map(|it| it.warning));
        }
        let has_changed = if annotations.is_empty() {
            self.state.memory().annotated_backends.remove(source).is_some()
        } else {
            let current = digest(annotations.join("\n").as_bytes());
            self.state.memory().annotated_backends.insert(source.clone(), current.clone()) != Some(current)
        };
        if has_changed {
            self.enqueue(&Work::Routes);
        }
    }

    /// Reports the ignored annotations of the Services in `used`, and marks `desired` if an allowed one protects it.
    /// Returns the time of the next attempt if the copy of a Service does not have such a protection yet.
    pub(super) async fn follow_backends(&self, used: &[Source], desired: &mut Value) -> Result<Option<Next>> {
        let services: BTreeSet<&Source> = used.iter().filter(|source| source.kind == Kind::Service).collect();
        for source in services {
            let Some(service) = self.read(source).await? else { continue };
            for ignored in self.ignored_of_backend(&service).iter().take(MAX_NOTES) {
                self.warn(Kind::Service, &service, "AnnotationIgnored", &ignored.warning).await;
            }
            let copy = self.host.cached(Kind::Service, &source.copy_name());
            for (key, value) in protection::backend_restrictions(&service) {
                // `withhold` deals with a protection that the host does not get.
                if !self.settings.annotations.allows(Kind::Service, key, value) {
                    continue;
                }
                if copy.as_ref().is_some_and(|copy| copy.annotation(key) != Some(value)) {
                    return Ok(Some(Next::After(PROTECTION_INTERVAL)));
                }
                desired.set_entry("metadata.annotations", PROTECTED_BACKEND, "true");
            }
        }
        Ok(None)
    }
}

//! Keeps an Ingress or a load balancer off the host if it would lose its protection.

use allotment_framework::Next;
use allotment_machinery::field::FieldError;
use allotment_machinery::json;
use allotment_workloads::{Kind, Object};

use super::{REJECTION_RETRY_INTERVAL, Result, Scope};
use crate::names::{SOURCE_UID, Source};
use crate::policy::protection;
use crate::views::Service;

impl Scope<'_> {
    /// Returns the time of the next attempt if the host would publish an Ingress or a Service without its protection.
    ///
    /// The copy of a Service stays if it holds the cluster IP. The caller must make that copy inactive.
    pub(super) async fn withhold(&self, source: &Source, object: &Object) -> Result<Option<Next>> {
        let Some(loss) = self.lost_protection(source.kind, object).await? else { return Ok(None) };

        if let Some(copy) = self.host.cached(source.kind, &source.copy_name())
            && !holds_cluster_ip(source.kind, object, &copy)
        {
            self.host.delete(source.kind, &copy).await?;
        }

        self.tenant.set_status(source.kind, object, json!({"loadBalancer": {}})).await?;
        let message = format!("the {} is not published: {loss}", source.kind.name());
        self.warn(source.kind, object, "FailedSync", &message).await;
        Ok(Some(Next::After(REJECTION_RETRY_INTERVAL)))
    }

    /// Returns the first protection that the object's copy lacks.
    async fn lost_protection(&self, kind: Kind, object: &Object) -> Result<Option<FieldError>> {
        if let Some(key) = protection::keys(kind, object, self.settings).first() {
            return Ok(Some(protection::error(key, None)));
        }
        for name in protection::backends(object) {
            if let Some(service) = self.read(&Source::new(Kind::Service, object.namespace(), name)).await?
                && let Some(key) = protection::backend_keys(&service, self.settings).first()
            {
                return Ok(Some(protection::error(key, Some(name))));
            }
        }
        Ok(None)
    }
}

fn holds_cluster_ip(kind: Kind, object: &Object, copy: &Object) -> bool {
    if kind != Kind::Service || Service(object).lacks_address() {
        return false;
    }
    // The copy that admission creates does not name its source yet.
    copy.annotation(SOURCE_UID).is_none_or(|uid| uid == object.uid())
}

//! The ordered chain of admission plugins for the platform API.

use allotment_admission::catalog::is_profile;
use allotment_admission::check_quoted_versions;
use allotment_apiserver::registry::Subresource;
use allotment_apiserver::server::{AdmissionGuard, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_macros::async_impl;

use super::context::denial_error;

/// A list of plugins that acts as one.
///
/// Each stage runs every plugin that covers the resource, in order. Warnings accumulate, and the first denial ends the
/// request. The fixed order also prevents deadlocks between the locks of different plugins.
#[derive(Debug)]
pub(crate) struct Chain {
    plugins: Vec<Box<dyn InProcessAdmission>>,
}

impl Chain {
    pub(crate) fn new(plugins: Vec<Box<dyn InProcessAdmission>>) -> Self {
        Chain { plugins }
    }

    /// Adds a plugin that runs before the others.
    pub(crate) fn with_first(mut self, plugin: impl InProcessAdmission) -> Self {
        self.plugins.insert(0, Box::new(plugin));
        self
    }

    /// Adds a plugin that runs after the others.
    pub(crate) fn with_last(mut self, plugin: impl InProcessAdmission) -> Self {
        self.plugins.push(Box::new(plugin));
        self
    }

    fn matching(&self, request: &AdmissionRequest<'_>) -> Vec<&dyn InProcessAdmission> {
        // In a logical cluster, API groups with the platform's names belong to the cluster's owner.
        if !request.tenant.is_platform() {
            return Vec::new();
        }
        // Every stage of every write gets here, so the list must not grow in steps.
        let mut matching = Vec::with_capacity(self.plugins.len());
        for plugin in &self.plugins {
            if plugin.covers(request.group, request.resource, request.namespace) {
                matching.push(plugin.as_ref());
            }
        }
        matching
    }
}

#[async_impl]
impl InProcessAdmission for Chain {
    fn covers(&self, group: &str, resource: &str, namespace: &str) -> bool {
        self.plugins.iter().any(|plugin| plugin.covers(group, resource, namespace))
    }

    fn subresources(&self, group: &str, resource: &str) -> Vec<Subresource> {
        self.plugins.iter().flat_map(|plugin| plugin.subresources(group, resource)).collect()
    }

    async fn turn(&self, request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        if request.dry_run {
            return Ok(None);
        }
        let mut locks = Vec::new();
        for plugin in self.matching(request) {
            locks.extend(plugin.turn(request).await?);
        }
        // The server reads the stored object again after it gets a lock, so an empty list must be `None`.
        Ok(if locks.is_empty() { None } else { Some(Box::new(locks)) })
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let plugins = self.matching(request);
        let mut warnings = Vec::new();
        if !plugins.is_empty() && request.subresource.is_empty() && !is_profile(request.group, request.kind) {
            check_quoted_versions(request.group, request.kind, request.object, request.old)
                .map_err(|denial| denial_error(denial, request))?;
        }
        for plugin in plugins {
            warnings.append(&mut plugin.mutate(request).await?);
        }
        Ok(warnings)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let mut warnings = Vec::new();
        for plugin in self.matching(request) {
            warnings.append(&mut plugin.validate(request).await?);
        }
        Ok(warnings)
    }

    fn audit_annotations(&self, request: &AdmissionRequest<'_>) -> Vec<(&'static str, String)> {
        let mut annotations = Vec::new();
        for plugin in self.matching(request) {
            annotations.append(&mut plugin.audit_annotations(request));
        }
        annotations
    }

    async fn complete(&self, request: &mut AdmissionRequest<'_>) -> Result<(), ApiError> {
        for plugin in self.matching(request) {
            plugin.complete(request).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use allotment_apiserver::auth::UserInfo;
    use allotment_apiserver::server::AdmissionOperation;
    use allotment_machinery::json;
    use allotment_machinery::json::Value;
    use allotment_store::Tenant;

    use super::*;

    /// A plugin that appends its name to the object and to the warnings, and denies objects named `invalid`.
    #[derive(Debug)]
    struct Fake {
        name: &'static str,
        resource: &'static str,
        lock: Arc<()>,
    }

    #[async_impl]
    impl InProcessAdmission for Fake {
        fn covers(&self, _group: &str, resource: &str, _namespace: &str) -> bool {
            resource == self.resource
        }

        async fn turn(&self, _request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
            Ok(Some(Box::new(self.lock.clone())))
        }

        async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
            request.object.as_array_mut().unwrap().push(Value::from(self.name));
            Ok(vec![self.name.to_owned()])
        }

        async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
            if request.name == "invalid" {
                Err(ApiError::bad_request(self.name))
            } else {
                Ok(vec![self.name.to_owned()])
            }
        }
    }

    fn chain(lock: &Arc<()>) -> Chain {
        let fake = |name, resource| Box::new(Fake { name, resource, lock: lock.clone() });
        Chain::new(vec![fake("a", "shoots"), fake("b", "seeds"), fake("c", "shoots")])
    }

    fn create_shoot<'a>(tenant: &'a Tenant, user: &'a UserInfo, object: &'a mut Value) -> AdmissionRequest<'a> {
        AdmissionRequest {
            tenant,
            user,
            operation: AdmissionOperation::Create,
            group: "core.gardener.cloud",
            version: "v1beta1",
            kind: "Shoot",
            resource: "shoots",
            subresource: "",
            namespace: "team",
            name: "s",
            dry_run: false,
            object,
            old: &Value::Null,
        }
    }

    #[tokio::test]
    async fn runs_matching_plugins_in_order_until_one_denies() {
        let (tenant, user, mut object) = (Tenant::platform(), UserInfo::default(), json!([]));
        let (chain, mut request) = (chain(&Arc::default()), create_shoot(&tenant, &user, &mut object));
        assert_eq!(chain.mutate(&mut request).await.unwrap(), ["a", "c"]);
        assert_eq!(*request.object, json!(["a", "c"]));
        assert_eq!(chain.validate(&request).await.unwrap(), ["a", "c"]);
        request.name = "invalid";
        assert_eq!(chain.validate(&request).await.unwrap_err().message, "a");
    }

    #[tokio::test]
    async fn holds_all_locks_except_for_dry_runs() {
        let (tenant, user, mut object) = (Tenant::platform(), UserInfo::default(), json!([]));
        let lock = Arc::default();
        let (chain, mut request) = (chain(&lock), create_shoot(&tenant, &user, &mut object));
        let unlocked = Arc::strong_count(&lock);
        let _guard = chain.turn(&request).await.unwrap();
        assert_eq!(Arc::strong_count(&lock), unlocked + 2);
        request.dry_run = true;
        assert!(chain.turn(&request).await.unwrap().is_none());
    }

    #[tokio::test]
    async fn skips_logical_clusters() {
        let (tenant, user, mut object) = (Tenant::logical("abc"), UserInfo::default(), json!([]));
        let (chain, request) = (chain(&Arc::default()), create_shoot(&tenant, &user, &mut object));
        assert!(chain.turn(&request).await.unwrap().is_none());
        assert!(chain.validate(&request).await.unwrap().is_empty());
    }
}

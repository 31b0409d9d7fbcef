//! Takes a subject out of the RoleBindings in a team's namespace that no change of the Project reaches.

use std::time::Duration;

use allotment_api::requests::{AccessSubject, SubjectKind};
use allotment_api::tenancy::names::MEMBER_RBAC;
use allotment_framework::{ObjectKey, is_conflict};
use allotment_system::shell::quote;
use anyhow::bail;
use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule, Role, RoleBinding, RoleRef, Subject};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::leftovers::{Leftover, is_of_platform};
use crate::calls::scope::Scope;
use crate::connection::PlatformClient;

/// Maximum number of writes that can lose a race with another writer of the binding.
const MAX_ATTEMPTS: usize = 5;

/// A RoleBinding that names the subject, and that the platform has not written.
pub(super) struct Binding {
    key: ObjectKey,
    role: String,
    /// Whether its role may allow reading Secrets.
    pub(super) gives_secrets: bool,
}

/// Returns nothing to a caller who cannot list RoleBindings. No role in a team can.
pub(super) async fn find(platform: &PlatformClient, namespace: &str, subject: &AccessSubject) -> Vec<Binding> {
    let scope = Scope::new(platform.clone(), Some(namespace), Duration::ZERO);
    let Ok(all) = scope.api::<RoleBinding>().list(&ListParams::default()).await else { return Vec::new() };

    let mut found = Vec::new();
    for binding in all {
        let is_managed = binding.labels().contains_key(MEMBER_RBAC) || is_of_platform(&binding.metadata);
        if is_managed || !binding.subjects.iter().flatten().any(|bound| is_subject(bound, namespace, subject)) {
            continue;
        }
        let gives_secrets = may_give_secrets(&scope, &binding.role_ref).await;
        found.push(Binding { key: ObjectKey::of(&binding.metadata), role: binding.role_ref.name, gives_secrets });
    }
    found
}

impl Binding {
    /// Names what the removal ends.
    pub(super) fn describe(&self) -> String {
        format!("the role {} from RoleBinding {}", self.role, self.key)
    }

    /// Returns the command for a binding that keeps the subject.
    pub(super) fn to_leftover(&self) -> Leftover {
        let command = format!("kubectl edit rolebinding {} -n {}", quote(&self.key.name), self.key.namespace);
        Leftover::manual(command, format!("it gives them the role {}", self.role))
    }

    /// Removes the subject from the binding. The binding and its other subjects stay.
    pub(super) async fn remove(
        &self,
        platform: &PlatformClient,
        subject: &AccessSubject,
        params: &PatchParams,
    ) -> anyhow::Result<()> {
        let ObjectKey { namespace, name } = &self.key;
        let scope = Scope::new(platform.clone(), Some(namespace), Duration::ZERO);
        for _ in 0..MAX_ATTEMPTS {
            let Some(binding) = scope.get::<RoleBinding>(name).await? else { return Ok(()) };
            let version = binding.resource_version();
            let mut others = binding.subjects.unwrap_or_default();
            others.retain(|bound| !is_subject(bound, namespace, subject));

            let patch = Patch::Merge(json!({"metadata": {"resourceVersion": version}, "subjects": others}));
            match scope.api::<RoleBinding>().patch(name, params, &patch).await {
                Ok(_) => return Ok(()),
                Err(error) if is_conflict(&error) => {}
                Err(error) => return Err(scope.error::<RoleBinding>(name, &error)),
            }
        }
        bail!("RoleBinding {} keeps changing; retry", self.key)
    }
}

/// A ServiceAccount goes by its user name. Its namespace defaults to that of the binding.
fn is_subject(bound: &Subject, binding_namespace: &str, subject: &AccessSubject) -> bool {
    if bound.kind != "ServiceAccount" {
        return bound.kind == subject.kind.as_str() && bound.name == subject.name;
    }
    let namespace = bound.namespace.as_deref().unwrap_or(binding_namespace);
    subject.kind == SubjectKind::User && subject.name == format!("system:serviceaccount:{namespace}:{}", bound.name)
}

/// Assumes the worst of a role that the caller cannot read.
async fn may_give_secrets(scope: &Scope, role: &RoleRef) -> bool {
    let rules = if role.kind == "Role" {
        scope.api::<Role>().get(&role.name).await.map(|role| role.rules)
    } else {
        Api::<ClusterRole>::all(scope.platform.client.clone()).get(&role.name).await.map(|role| role.rules)
    };
    let Ok(rules) = rules else { return true };
    rules.iter().flatten().any(reads_secrets)
}

fn reads_secrets(rule: &PolicyRule) -> bool {
    let covers_secrets = rule.resources.iter().flatten().any(|resource| matches!(resource.as_str(), "secrets" | "*"));
    covers_secrets && rule.verbs.iter().any(|verb| matches!(verb.as_str(), "get" | "list" | "watch" | "*"))
}

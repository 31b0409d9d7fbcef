//! Ensures an AccessRequest with a named role, owned by its ClusterRequest.

use std::time::Duration;

use allotment_api::names::SHARED_FILE;
use allotment_api::names::{GRANTED_AT, LIVE_IN, access_secret};
use allotment_api::nodes::names::ALLOW_ROOT;
use allotment_api::reasons::{AccessReason, Verdict};
use allotment_api::requests::AccessSubject;
use allotment_api::requests::{
    AccessRequest, AccessRequestSpec, AccessType, ClusterRequest, ClusterRequestGrant, ObjectRef, Purpose,
};
use allotment_controllers::instance::read_instance;
use allotment_pki::{Kubeconfig, KubeconfigUser};
use allotment_system::daemon::Daemon;
use allotment_system::duration;
use allotment_system::exit::{Code, Failure};
use allotment_views::preview::forecasts_denial;
use anyhow::{anyhow, bail};
use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, Resource, ResourceExt};
use serde_json::json;
use tokio::time::Instant;

use crate::access::roles::{self, Role};
use crate::access::{credentials, revocation};
use crate::calls::dry_run::DryRun;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::clusters::request_status;

/// AccessRequest annotation: the value of `--ttl`, a slash, and the `spec.ttl` that implements it.
const REQUESTED_TTL: &str = "allotment.dev/requested-ttl";
/// The time that a restarted platform has to write its new address to a Secret.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(10);
const ADDRESS_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The requested access. An unset role or TTL keeps its current value, so that repeating a command never widens it.
pub struct RoleAccess<'a> {
    pub name: &'a str,
    pub request: &'a ClusterRequest,
    pub role: Option<Role>,
    pub default_role: Role,
    pub ttl: Option<Ttl>,
    /// The person or group that gets personal tokens. Without one, a Secret has the token.
    pub subject: Option<&'a AccessSubject>,
    /// Whether the Secret's token goes to another person, which opens an owner's host.
    pub is_shared_file: bool,
    /// Whether the role may make another person root on the platform's machine, as it does on local nodes.
    pub allows_root: bool,
}

/// The lifetime of an access.
#[derive(Clone, Copy, Debug)]
pub enum Ttl {
    Never,
    After(Duration),
}

/// Access that is ready to use.
pub struct Granted {
    pub access: AccessRequest,
    pub grant: ClusterRequestGrant,
    /// Personal access has none.
    pub secret: Option<Secret>,
    /// The AccessRequest that had this name before the command.
    pub previous: Option<AccessRequest>,
}

impl RoleAccess<'_> {
    /// Creates or updates the AccessRequest. Returns the Grant of its ClusterRequest, and the earlier AccessRequest.
    pub fn submit<'a>(
        &'a self,
        scope: &'a Scope,
    ) -> LocalBoxFuture<'a, anyhow::Result<(ClusterRequestGrant, Option<AccessRequest>)>> {
        Box::pin(self.submit_in(scope, &[]))
    }

    async fn submit_in(
        &self,
        scope: &Scope,
        added: &[String],
    ) -> anyhow::Result<(ClusterRequestGrant, Option<AccessRequest>)> {
        let grant = scope.grant(self.request).await?;
        let prefix = grant.spec.prefix.as_str();
        // Read first, because admission checks a create and charges it to a quota even if the name is taken.
        let previous = scope.get::<AccessRequest>(self.name).await.ok().flatten();
        let current = previous.as_ref().filter(|it| !self.is_obsolete(it)).map(|it| it.spec.permissions.as_slice());
        let current_role = current.and_then(|permissions| roles::role_of(permissions, prefix));
        let added: &[String] = if prefix.is_empty() { &[] } else { added };
        let access = RoleAccess { role: self.role.or(current_role), ..*self };
        if !added.is_empty() && current.is_some() && access.role.is_none() {
            return Err(self.custom_permissions_error(scope));
        }
        let mut desired = access.desired(scope, &grant).await;
        let kept = roles::namespaces(current_role.and(current).unwrap_or_default());
        roles::add_namespaces(&mut desired.spec.permissions, prefix, kept.chain(added.iter().cloned()));
        let existing = match previous.clone() {
            Some(existing) => existing,
            None => scope.ensure(&desired).await?,
        };
        // Without a role, `apply` keeps the stored permissions.
        let access = if added.is_empty() { self } else { &access };
        access.apply(scope, existing, desired, prefix).await?;
        Ok((grant, previous))
    }

    /// Submits the AccessRequest, and waits for its credentials.
    pub fn ensure<'a>(&'a self, scope: &'a Scope) -> LocalBoxFuture<'a, Result<Granted, Failure>> {
        self.ensure_in(scope, &[])
    }

    /// Works like [`Self::ensure`]. On a shared cluster, the role also applies in the `added` namespaces from now on.
    pub fn ensure_in<'a>(
        &'a self,
        scope: &'a Scope,
        added: &'a [String],
    ) -> LocalBoxFuture<'a, Result<Granted, Failure>> {
        Box::pin(async move {
            let (grant, previous) =
                self.submit_in(scope, added).await.map_err(|error| match error.is::<DeniedChange>() {
                    true => Failure::new(Code::Denied, error.to_string()),
                    false => error.into(),
                })?;
            let decision =
                credentials::wait_for_decision(&scope.platform, &scope.namespace, self.name, scope.deadline()).await;
            let access = decision.map_err(|failure| self.add_earlier_role(failure, previous.as_ref(), &grant))?;
            if let Some(status) = access.status.as_ref().filter(|status| status.status == Some(Verdict::Denied)) {
                // The message of this reason names its own fix.
                let is_not_allowed = status.reason == AccessReason::NotAllowed.as_str();
                // A refused share must not be granted later, such as when its subject is unblocked.
                let is_new = previous.as_ref().is_none_or(|previous| previous.uid() != access.uid());
                if is_not_allowed && is_new && self.subject.is_some() {
                    scope.delete(&access).await?;
                }

                let hint = if is_not_allowed {
                    ""
                } else {
                    "\nhint: to change it, run this command again with --role or --ttl"
                };
                let message = format!(
                    "AccessRequest {}/{} is Denied: {}: {}{hint}",
                    scope.namespace, self.name, status.reason, status.message
                );
                return Err(Failure::new(Code::Denied, message));
            }
            check_not_suspended(scope, &access).await?;
            if self.subject.is_some() {
                return Ok(Granted { access, grant, secret: None, previous });
            }
            let mut secret = credentials::fetch_secret(&scope.platform, &access, &scope.namespace).await?;
            let deadline = Instant::now() + ADDRESS_TIMEOUT.min(scope.remaining());
            while has_old_address(scope, self.request, &secret).await && Instant::now() < deadline {
                tokio::time::sleep(ADDRESS_POLL_INTERVAL).await;
                secret = credentials::fetch_secret(&scope.platform, &access, &scope.namespace).await?;
            }
            Ok(Granted { access, grant, secret: Some(secret), previous })
        })
    }

    /// Adds to the failure of a wait that the cluster may not have lowered the role yet.
    fn add_earlier_role(
        &self,
        failure: Failure,
        previous: Option<&AccessRequest>,
        grant: &ClusterRequestGrant,
    ) -> Failure {
        let Some(previous) = previous.filter(|previous| revocation::is_live(previous)) else { return failure };
        let Some(role) = self.role else { return failure };
        let earlier = roles::role_of_access(previous, &grant.spec.prefix);
        if earlier.is_some_and(|earlier| earlier <= role) {
            return failure;
        }

        let message = format!(
            "{}\nThe change has not reached the cluster, so the access still has the role {}, and {}. The platform \
             keeps trying.",
            errors::describe(&failure.error),
            roles::name_of_access(previous, &grant.spec.prefix),
            revocation::describe_validity(previous)
        );
        Failure::new(failure.code, message)
    }

    async fn desired(&self, scope: &Scope, grant: &ClusterRequestGrant) -> AccessRequest {
        let role = self.role.unwrap_or(self.default_role);
        let mut permissions = roles::permissions(role, &grant.spec.prefix, !has_ceiling(scope, grant).await);
        let has_groups = !grant.spec.prefix.is_empty() && !self.request.spec.api_groups.is_empty();
        if has_groups && role == Role::ClusterAdmin {
            permissions.push(roles::crd_permission());
            permissions.push(roles::webhook_permission(&grant.spec.prefix));
        }
        let spec = AccessRequestSpec {
            request_ref: Some(ObjectRef { name: self.request.name_any(), namespace: None }),
            permissions,
            ttl: match self.ttl {
                Some(Ttl::After(ttl)) => Some(go_duration(ttl)),
                Some(Ttl::Never) | None => None,
            },
            subject: self.subject.cloned(),
            ..AccessRequestSpec::default()
        };
        let mut access = AccessRequest::new(self.name, spec);
        access.owner_references_mut().extend(self.request.owner_ref(&()));
        if self.is_shared_file {
            access.annotations_mut().insert(SHARED_FILE.to_owned(), "true".to_owned());
        }
        if self.gives_root() {
            access.annotations_mut().insert(ALLOW_ROOT.to_owned(), "true".to_owned());
        }
        access
    }

    /// The consent counts only with a role that needs it, so that it does not wait for a later one.
    fn gives_root(&self) -> bool {
        self.allows_root && self.role.is_some_and(|role| role > Role::View)
    }

    async fn apply(
        &self,
        scope: &Scope,
        existing: AccessRequest,
        mut desired: AccessRequest,
        prefix: &str,
    ) -> anyhow::Result<()> {
        if !refers_to(&existing, self.request)
            || existing.spec.type_ == Some(AccessType::Oidc)
            || existing.spec.subject.as_ref() != self.subject
        {
            bail!(
                "AccessRequest {}/{} already exists with another target or type; delete it, or choose another name",
                scope.namespace,
                self.name
            );
        }
        let is_obsolete = self.is_obsolete(&existing);
        let spec = &mut desired.spec;
        if !is_obsolete {
            spec.secret_format = existing.spec.secret_format;
            spec.wakes_on_write = existing.spec.wakes_on_write;
            if self.role.is_none() {
                spec.permissions.clone_from(&existing.spec.permissions);
                spec.role_refs.clone_from(&existing.spec.role_refs);
            }
            if self.ttl.is_none() {
                spec.ttl = requested_ttl(&existing).map(str::to_owned);
            }
        }
        // The access of a former member stays denied, and so does that of a group which the user has left.
        let ended = [AccessReason::Expired].into_iter().chain(self.subject.map(|_| AccessReason::NotAllowed));
        let is_expired =
            ended.into_iter().any(|reason| existing.status.as_ref().is_some_and(|it| it.reason == reason.as_str()));
        if !is_obsolete && !is_expired {
            return self.update(scope, &existing, spec).await;
        }
        // The caller becomes the requester, and may have a higher ceiling than the author of these permissions.
        if !is_obsolete && self.role.is_none() && roles::role_of_access(&existing, prefix).is_none() {
            return Err(self.custom_permissions_error(scope));
        }
        scope.delete(&existing).await?;
        scope.ensure(&desired).await.map(drop)
    }

    /// Returns whether the access is ending, or belongs to an earlier cluster or holder with this name.
    fn is_obsolete(&self, access: &AccessRequest) -> bool {
        let has_owner = access.owner_references().iter().any(|owner| owner.kind == ClusterRequest::kind(&()));
        // A creator's refused request must not pass its role and its limits on to a teammate.
        let is_refused = access.annotations().contains_key(allotment_api::names::OWN_CLUSTERS_ONLY)
            && access.status.as_ref().is_some_and(|it| it.reason == AccessReason::NotAllowed.as_str());
        let is_of_earlier_cluster = has_owner && !is_owned_by(access, self.request);
        let has_holder_left = access.annotations().contains_key(allotment_api::names::HOLDER_LEFT);
        is_refused || is_of_earlier_cluster || has_holder_left || access.metadata.deletion_timestamp.is_some()
    }

    fn custom_permissions_error(&self, scope: &Scope) -> anyhow::Error {
        anyhow!("AccessRequest {}/{} has custom permissions; pass --role to replace them", scope.namespace, self.name)
    }

    /// Changes access that may be in use. It keeps its identity, and so its tokens.
    async fn update(&self, scope: &Scope, existing: &AccessRequest, desired: &AccessRequestSpec) -> anyhow::Result<()> {
        let mut patch = json!({});
        if desired.permissions != existing.spec.permissions {
            patch["spec"]["permissions"] = json!(desired.permissions);
        }
        // A role replaces all permissions, also those of roles that are bound by name.
        if self.role.is_some() && !existing.spec.role_refs.is_empty() {
            patch["spec"]["roleRefs"] = json!(null);
        }
        // The same duration renews the access, because it counts from now.
        let has_or_gets_ttl = desired.ttl.is_some() || existing.spec.ttl.is_some();
        if let Some(ttl) = self.ttl.filter(|_| has_or_gets_ttl) {
            let (total, requested) = match ttl {
                Ttl::Never => (None, None),
                Ttl::After(ttl) => {
                    let total = go_duration(ttl + elapsed(existing, Timestamp::now()));
                    (Some(total.clone()), Some(format!("{}/{total}", go_duration(ttl))))
                }
            };
            patch["metadata"]["annotations"][REQUESTED_TTL] = json!(requested);
            patch["spec"]["ttl"] = json!(total);
        }
        let is_marked = existing.annotations().get(SHARED_FILE).is_some_and(|value| value == "true");
        if self.is_shared_file && !is_marked {
            patch["metadata"]["annotations"][SHARED_FILE] = json!("true");
        }
        let has_consent = existing.annotations().contains_key(ALLOW_ROOT);
        if self.gives_root() {
            patch["metadata"]["annotations"][ALLOW_ROOT] = json!("true");
        } else if has_consent && self.role == Some(Role::View) {
            patch["metadata"]["annotations"][ALLOW_ROOT] = json!(null);
        }
        if patch == json!({}) {
            return Ok(());
        }
        patch["metadata"]["uid"] = json!(existing.uid());
        let patch = Patch::Merge(patch);
        let unchanged = |error| scope.error::<AccessRequest>(self.name, &error).context("the access was not changed");
        if existing.annotations().contains_key(LIVE_IN) {
            let preview = DryRun::new(&scope.platform)?;
            let api = Api::<AccessRequest>::namespaced(preview.platform.client.clone(), &scope.namespace);
            api.patch(self.name, &PatchParams::default().dry_run(), &patch).await.map_err(unchanged)?;
            if let Some(denial) = preview.take_warnings().iter().find(|warning| forecasts_denial(warning)) {
                let message = format!("the access was not changed, because the change {denial}");
                return Err(DeniedChange(message).into());
            }
        }
        scope
            .api::<AccessRequest>()
            .patch(self.name, &PatchParams::default(), &patch)
            .await
            .map(drop)
            .map_err(unchanged)
    }
}

/// Fails for access from the backup of a restored platform, whose credentials do not work although it is granted.
async fn check_not_suspended(scope: &Scope, access: &AccessRequest) -> anyhow::Result<()> {
    if !credentials::is_suspended(access) {
        return Ok(());
    }
    // The condition outlasts a confirmation for a moment. Only an administrator can read the instance.
    let Ok(instance) = read_instance(&scope.platform.client).await else { return Ok(()) };

    if instance.is_access_suspended {
        bail!(
            "AccessRequest {}/{} comes from a backup, and is suspended until you run `allot confirm-access`; to use \
             the cluster before that, share it under a new name",
            scope.namespace,
            access.name_any()
        );
    }
    Ok(())
}

/// Returns whether the Secret predates a move of the local platform that serves the cluster.
pub(crate) async fn has_old_address(scope: &Scope, request: &ClusterRequest, secret: &Secret) -> bool {
    let platform = &scope.platform;
    credentials::text(secret, access_secret::HOST).is_ok_and(|host| !host.starts_with(&format!("{}/", platform.server)))
        && Daemon::of_kubeconfig(&platform.kubeconfig).is_some()
        && request_status::cluster(platform, request).await.as_ref().is_some_and(request_status::is_logical)
}

/// A change that was not submitted, because the platform would deny it and end the access.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct DeniedChange(String);

impl Granted {
    pub fn role(&self) -> &'static str {
        roles::name_of_access(&self.access, &self.grant.spec.prefix)
    }

    /// Returns the earlier AccessRequest, if it had ended and this one replaces it.
    pub fn replaced(&self) -> Option<&AccessRequest> {
        self.previous.as_ref().filter(|previous| previous.uid() != self.access.uid())
    }

    /// Returns whether the command changed the access to a role that may have fewer permissions.
    pub fn is_lowered(&self) -> bool {
        let role = |access: &AccessRequest| roles::role_of_access(access, &self.grant.spec.prefix);
        let previous = self.previous.as_ref().filter(|previous| previous.uid() == self.access.uid());
        previous.zip(role(&self.access)).is_some_and(|(previous, new)| role(previous).is_none_or(|old| new < old))
    }

    /// Describes the access, such as `role edit in namespace shop-default, TTL 8h`.
    pub fn describe(&self) -> String {
        let namespace = match self.namespaces().as_slice() {
            [] => String::new(),
            [name] => format!(" in namespace {name}"),
            names => format!(" in namespaces {}", names.join(", ")),
        };
        let ttl = requested_ttl(&self.access).map(|ttl| format!(", TTL {ttl}")).unwrap_or_default();
        match self.role() {
            "cluster-admin" if !namespace.is_empty() => format!("full access{namespace}{ttl}"),
            role => format!("role {role}{namespace}{ttl}"),
        }
    }

    /// Returns all namespaces in the target cluster that the access names.
    pub fn namespaces(&self) -> Vec<String> {
        roles::namespaces(&self.access.spec.permissions).collect()
    }

    /// Returns the namespace in the target cluster, unless the access is only cluster-wide.
    pub fn namespace(&self) -> Option<String> {
        self.access.spec.permissions.iter().find_map(|permission| permission.namespace.clone())
    }

    pub fn secret(&self) -> anyhow::Result<&Secret> {
        self.secret
            .as_ref()
            .ok_or_else(|| anyhow!("AccessRequest {} is personal, and has no Secret", self.access.name_any()))
    }

    pub fn kubeconfig(&self, scope: &Scope, user: KubeconfigUser) -> anyhow::Result<Kubeconfig> {
        let name = scope.context_name(&self.access.name_any());
        Ok(Kubeconfig { namespace: self.namespace(), ..credentials::cluster_kubeconfig(name, self.secret()?, user)? })
    }
}

/// Returns the TTL that the user asked for. After a change, `spec.ttl` also includes the time before the change.
fn requested_ttl(access: &AccessRequest) -> Option<&str> {
    let total = access.spec.ttl.as_deref()?;
    let recorded = access.annotations().get(REQUESTED_TTL).and_then(|text| text.split_once('/'));
    Some(recorded.filter(|(_, recorded)| *recorded == total).map_or(total, |(requested, _)| requested))
}

/// Returns the whole seconds since the access was granted, which is when `spec.ttl` started.
fn elapsed(access: &AccessRequest, now: Timestamp) -> Duration {
    let granted = access.annotations().get(GRANTED_AT).and_then(|text| text.parse::<Timestamp>().ok());
    let seconds = granted.map_or(0, |granted| now.as_second() - granted.as_second());
    Duration::from_secs(seconds.try_into().unwrap_or(0))
}

pub(crate) fn is_owned_by(access: &AccessRequest, request: &ClusterRequest) -> bool {
    access.owner_references().iter().any(|owner| Some(&owner.uid) == request.metadata.uid.as_ref())
}

pub fn refers_to(access: &AccessRequest, request: &ClusterRequest) -> bool {
    access.spec.request_ref.as_ref().is_some_and(|target| {
        target.name == request.name_any() && (target.namespace.is_none() || target.namespace == request.namespace())
    })
}

/// Returns whether a Purpose limits permissions. Even a ceiling that allows all resources rarely lists URLs.
async fn has_ceiling(scope: &Scope, grant: &ClusterRequestGrant) -> bool {
    // A shared Cluster always has one.
    if !grant.spec.resolved.dedicated {
        return true;
    }
    let api = Api::<Purpose>::all(scope.platform.client.clone());
    let purposes = futures::future::join_all(grant.spec.resolved.purposes.iter().map(|name| api.get(name))).await;
    purposes.iter().flatten().any(|purpose| purpose.spec.permission_ceiling.is_some())
}

fn go_duration(duration: Duration) -> String {
    match duration.as_secs() {
        secs if secs.is_multiple_of(3600) => format!("{}h", secs / 3600),
        secs if secs.is_multiple_of(60) => format!("{}m", secs / 60),
        secs => format!("{secs}s"),
    }
}

/// Parses the lifetime of an access.
pub fn parse_ttl(text: &str) -> Result<Ttl, String> {
    if text == "never" {
        return Ok(Ttl::Never);
    }
    let ttl = duration::parse(text)?;
    let allowed = Duration::from_secs(1)..=Duration::from_secs(3650 * 24 * 3600);
    allowed.contains(&ttl).then_some(Ttl::After(ttl)).ok_or_else(|| "must be between 1s and 3650d, or never".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_ttl_counts_from_the_change() {
        let access = |ttl: &str| -> AccessRequest {
            let annotations = json!({GRANTED_AT: "2027-01-01T00:00:00Z", REQUESTED_TTL: "1h/4h"});
            serde_json::from_value(json!({"metadata": {"annotations": annotations}, "spec": {"ttl": ttl}})).unwrap()
        };
        assert_eq!((requested_ttl(&access("4h")), requested_ttl(&access("5h"))), (Some("1h"), Some("5h")));
        let elapsed_at = |time: &str| elapsed(&access("4h"), time.parse().unwrap()).as_secs();
        assert_eq!((elapsed_at("2027-01-01T03:00:00Z"), elapsed_at("2026-12-31T23:59:00Z")), (3 * 3600, 0));
    }
}

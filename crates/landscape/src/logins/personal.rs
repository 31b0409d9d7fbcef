//! Exchanges a token of the platform API for a personal token of one cluster.

use allotment_api::names::{ACCESS_NAMESPACE, GROUP};
use allotment_api::requests::{self, AccessRequest, SubjectKind};
use allotment_api::tenancy::login::{AccessName, ClusterToken, PersonalAccess, Token};
use allotment_api::tenancy::names::login_of_user;
use allotment_apiserver::auth::{GROUP_AUTHENTICATED, Person, TokenSpec, UserInfo, mint_personal_token};
use allotment_apiserver::service::RouteRequest;
use allotment_apiserver::status::ApiError;
use allotment_controllers::cluster_id;
use allotment_core::access::people::{Visitor, has_ended_for, namespaces_of};
use allotment_core::access::personal_grant;
use allotment_core::write::ObjectKey;
use allotment_machinery::names::dns1123_subdomain;
use allotment_syncer::Directory as _;
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt as _};

use super::{ADMITTED_BY, Logins, failed, starting, unauthorized};
use crate::admission::lookup::{Permission, is_allowed};

/// Maximum length of the list of one user's access.
const MAX_LISTED: usize = 1000;
/// A cluster gives permissions to users with these names, so its tokens must not have them.
const RESERVED_PREFIXES: [&str; 2] = ["system:", "kubeadm:"];
const STILL_BOUND: &str = "the cluster may still have role bindings from before your access ended, which the platform \
                           is removing; retry, or ask an administrator to run `allot doctor`";

impl Logins {
    /// Asks the platform API who the caller is.
    pub(super) async fn authenticate(&self, request: &RouteRequest<'_>) -> Result<UserInfo, ApiError> {
        let token = request.bearer_token.ok_or_else(|| unauthorized("the request has no token; run `allot login`"))?;
        let user = review_token(self.client()?, token).await?;
        // The token of an invited user belongs to a ServiceAccount, whose own groups must not count.
        if let Some((team, account)) = login_of_user(&user.name) {
            let name = self.invited_user(team, account).await?;
            return Ok(UserInfo { name, groups: vec![GROUP_AUTHENTICATED.to_owned()], ..UserInfo::default() });
        }
        Ok(user)
    }

    pub(super) fn list_access(&self, user: &UserInfo) -> Result<Vec<PersonalAccess>, ApiError> {
        self.with_index(|index| {
            let mut listed = Vec::new();
            for (access, subject) in index.personal_access() {
                if !subject.includes(&user.name, &user.groups) || has_ended_for(access, &user.name) {
                    continue;
                }
                // A group's access stays granted while one of its people is blocked.
                if namespaces_of(access).any(|namespace| index.find_block(namespace, &user.name).is_some()) {
                    continue;
                }
                let Ok(grant) = personal_grant(index, access, subject, self.env.now()) else { continue };
                listed.extend(describe(access, grant.prefix));
                if listed.len() == MAX_LISTED {
                    break;
                }
            }
            listed
        })
    }

    /// Issues a personal token for the cluster of an AccessRequest that names the user.
    pub(super) async fn exchange(
        &self,
        request: &RouteRequest<'_>,
        user: &UserInfo,
        AccessName { namespace, name }: &AccessName,
    ) -> Result<ClusterToken, ApiError> {
        let denied = |cause: &str| {
            let message = format!("AccessRequest {namespace}/{name} gives user {:?} no access: {cause}", user.name);
            ApiError::new(403, "Forbidden", message)
        };
        // The message must not reveal whether another user's request exists.
        let not_named = || denied("it was deleted, or names another user; see your clusters with `allot get clusters`");
        if RESERVED_PREFIXES.iter().any(|prefix| user.name.starts_with(prefix)) {
            return Err(denied("a cluster reserves such names; use an AccessRequest without spec.subject"));
        }
        // A cluster keeps the names of a group's people in lines.
        if user.name.contains(char::is_control) {
            return Err(denied("the name contains a control character; ask the administrator of your issuer"));
        }
        // In a URL path, an invalid name could resolve to another object.
        if [namespace, name].iter().any(|text| !dns1123_subdomain(text).is_empty()) {
            return Err(not_named());
        }
        let key = ObjectKey::new(namespace, name);
        request.audit("allotment.dev/access-request", key.to_string());
        let visitor = Visitor { name: &user.name, groups: &user.groups, wants_token: true };
        let access = self.record_in(&key, visitor).await?.ok_or_else(not_named)?;
        let subject = access.spec.subject.clone().filter(|it| it.includes(&user.name, &user.groups));
        let subject = subject.ok_or_else(not_named)?;
        if let Some(requester) = &access.spec.requested_by {
            request.audit(ADMITTED_BY, &requester.username);
        }
        // A group's access stays granted while one of its people is blocked.
        for namespace in namespaces_of(&access) {
            self.check_block(namespace, &user.name)?;
        }
        if has_ended_for(&access, &user.name) {
            return Err(denied(
                "it ended when you were blocked; ask the team to share the cluster with your user name",
            ));
        }

        let now = self.env.now();
        let (grant, id) = self.with_index(|index| {
            let grant = personal_grant(index, &access, &subject, now).map_err(|cause| denied(&cause))?;
            if index.awaits_unbinding(&grant.cluster.key, &user.name) {
                return Err(ApiError::unavailable(STILL_BOUND));
            }
            let id = index.cluster(&grant.cluster.key).map(cluster_id);
            Ok::<_, ApiError>((grant, id))
        })??;
        // Users who have requested their own access keep it only while they could request it again.
        let create = Permission { verb: "create", group: GROUP, resource: "accessrequests", namespace, name: "" };
        if grant.is_own && !is_allowed(self.client()?, user, create).await? {
            return Err(denied("you can no longer request access in that namespace; ask the team's owner"));
        }
        let tenant = id.and_then(|id| self.directory.tenant(&grant.cluster.key, &id)).ok_or_else(starting)?;
        // A token must not outlast `spec.ttl`.
        let remaining = grant.not_after.map_or(i64::MAX, |end| end.as_second() - now.as_second());
        let lifetime_secs = self.token_lifetime_secs.min(remaining).max(1);
        let spec = TokenSpec { namespace: ACCESS_NAMESPACE, name: &grant.account, audiences: &[], lifetime_secs };
        let person = Person::new(user.name.clone(), grant.groups, subject.kind == SubjectKind::Group);
        let minted = mint_personal_token(request.server, &tenant, &spec, person).await?;
        let token = Token { token: minted.token.to_string(), expires_at: minted.expires };
        Ok(ClusterToken { path: format!("/clusters/{}", tenant.as_str()), token })
    }
}

/// Asks the platform API whose token this is.
pub(crate) async fn review_token(platform: &Client, token: &str) -> Result<UserInfo, ApiError> {
    let spec = TokenReviewSpec { token: token.to_owned(), audiences: None };
    let reviews = Api::all(platform.clone());
    let review = reviews.create(&PostParams::default(), &TokenReview { spec, ..TokenReview::default() }).await;
    let status = review.map_err(failed)?.status.unwrap_or_default();
    let user = if status.authenticated == Some(true) { status.user } else { None };
    let Some(user) = user else {
        let cause = status.error.unwrap_or_else(|| "invalid bearer token".to_owned());
        return Err(unauthorized(format!("the platform rejects your token: {cause}; run `allot login` again")));
    };
    Ok(UserInfo {
        name: user.username.unwrap_or_default(),
        uid: user.uid.unwrap_or_default(),
        groups: user.groups.unwrap_or_default(),
        extra: user.extra.unwrap_or_default(),
    })
}

fn describe(access: &AccessRequest, prefix: String) -> Option<PersonalAccess> {
    let namespace = access.namespace()?;
    let target = access.spec.request_ref.as_ref()?;
    let mut permissions = access.spec.permissions.clone();
    // The rules of a role that is bound by name are unknown. An entry without rules makes clients show `custom`.
    for role in access.spec.role_refs.clone() {
        permissions.push(requests::Permission { namespace: role.namespace, rules: Vec::new() });
    }
    Some(PersonalAccess {
        cluster: AccessName {
            namespace: target.namespace.clone().unwrap_or(namespace.clone()),
            name: target.name.clone(),
        },
        access: AccessName { namespace, name: access.name_any() },
        shared_by: access.spec.requested_by.as_ref()?.username.clone(),
        prefix,
        permissions,
    })
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::AccessRequest;
    use serde_json::json;

    use super::*;

    #[test]
    fn role_that_is_bound_by_name_is_listed_without_rules() {
        let spec = json!({"requestRef": {"name": "dev"}, "requestedBy": {"username": "jane"},
            "roleRefs": [{"kind": "Role", "name": "writer", "namespace": "app"}]});
        let object = json!({"metadata": {"name": "guest", "namespace": "shop"}, "spec": spec});
        let access: AccessRequest = serde_json::from_value(object).unwrap();
        let described = describe(&access, String::new()).unwrap();
        assert_eq!(described.permissions, [requests::Permission { namespace: Some("app".into()), rules: Vec::new() }]);
    }
}

//! A member of each team, who gets personal access and is removed again.

use allotment_api::names::{ACCESS_NAMESPACE, API_VERSION, SYSTEM_NAMESPACE};
use allotment_core::access::OBJECT_PREFIX;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_pki::login::block_name;
use allotment_workloads::Kind;
use http::Method;

use super::script::{NAMES, Name, Removal};
use super::steps::{Actors, PROJECTS_PATH, key, path};

pub(super) const MEMBER: &str = "oidc:jane";

impl Actors<'_> {
    /// Adds the member to a cluster's team, and shares the cluster with them.
    pub(super) async fn admit(&self, name: Name) {
        for namespace in [key(name).namespace.as_str(), SYSTEM_NAMESPACE] {
            self.admin().send(Method::DELETE, &block_path(namespace), json!({})).await;
        }
        self.set_members(name, json!([{"kind": "User", "name": MEMBER, "role": "viewer"}])).await;
        let rule = json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]});
        let access = json!({
            "apiVersion": API_VERSION, "kind": "AccessRequest", "metadata": {"name": (format!("member{}", self.serial))},
            "spec": {
                "requestRef": {"name": (name.cluster)}, "subject": {"kind": "User", "name": MEMBER},
                "permissions": [{"rules": [rule]}],
            },
        });
        self.admin().send(Method::POST, &path(name, "accessrequests"), access).await;
    }

    /// Makes the writes of `allot team remove` or `allot block`.
    pub(super) async fn remove(&mut self, name: Name, removal: Removal) {
        let token = self.get_member_token(name).await;
        self.kept_tokens.extend(token);

        let namespace = match removal {
            Removal::FromTeam => key(name).namespace,
            Removal::FromPlatform => SYSTEM_NAMESPACE.to_owned(),
        };
        self.set_members(name, json!([])).await;
        let block = json!({
            "apiVersion": API_VERSION, "kind": "UserBlock", "metadata": {"name": (block_name(MEMBER))},
            "spec": {"user": MEMBER},
        });
        self.admin().send(Method::POST, &blocks_path(&namespace), block).await;
    }

    /// Describes an account that the member has although they are blocked. A restore can have undone the block.
    pub(super) async fn find_blocked_account(&self, name: Name) -> Option<String> {
        for namespace in [key(name).namespace.as_str(), SYSTEM_NAMESPACE] {
            if self.admin().send(Method::GET, &block_path(namespace), json!({})).await.is_some() {
                return self.find_account(name).await.map(|account| format!("keeps {account} of a blocked user"));
            }
        }
        None
    }

    /// Returns the name of a ServiceAccount in the cluster that belongs to the member.
    pub(super) async fn find_account(&self, name: Name) -> Option<String> {
        let mut own = Vec::new();
        // A copy must not get the accounts of its source either.
        for other in NAMES {
            let all = self.admin().send(Method::GET, &path(other, "accessrequests"), json!({})).await?;
            let named = all.list("items").iter().filter(|access| access.text("spec.subject.name") == MEMBER);
            own.extend(named.map(|access| format!("{OBJECT_PREFIX}{}", access.text("metadata.uid"))));
        }
        let accounts =
            self.send(name, Method::GET, &Kind::ServiceAccount.path(ACCESS_NAMESPACE, ""), json!({})).await?;
        own.into_iter().find(|own| accounts.list("items").iter().any(|it| it.text("metadata.name") == own))
    }

    async fn set_members(&self, name: Name, members: Value) {
        let patch = json!({"spec": {"members": members}});
        self.admin().send(Method::PATCH, &format!("{PROJECTS_PATH}/{}", name.team), patch).await;
    }
}

fn blocks_path(namespace: &str) -> String {
    format!("/apis/{API_VERSION}/namespaces/{namespace}/userblocks")
}

fn block_path(namespace: &str) -> String {
    format!("{}/{}", blocks_path(namespace), block_name(MEMBER))
}

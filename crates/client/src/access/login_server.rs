//! Lists and uses personal access for a user who has a login, or whose token a shared console forwards.

use allotment_api::requests::Permission;
use allotment_api::tenancy::login::{ACCESS_PATH, AccessName, ClusterToken, Endpoint, PersonalAccess};
use allotment_pki::{Kubeconfig, KubeconfigUser};
use jiff::Timestamp;
use serde_json::json;
use zeroize::Zeroizing;

use crate::access::own_access::highest_per_cluster;
use crate::access::sign_in::login_info;
use crate::connection::PlatformClient;
use crate::login::{Login, call};

/// The server that issues personal tokens, with the user's token of the platform API.
pub struct LoginServer {
    /// The address in kubeconfigs.
    published: Endpoint,
    /// The address that this process calls. A shared console can have a shorter way than its users.
    called: Endpoint,
    token: Zeroizing<String>,
}

/// The personal access for which to build a kubeconfig.
pub struct PersonalTarget<'a> {
    /// The name of the kubeconfig's context.
    pub context: String,
    /// The ClusterRequest.
    pub cluster: &'a AccessName,
    pub access: &'a AccessName,
    pub permissions: &'a [Permission],
}

/// How a kubeconfig authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credential {
    /// It runs `allot credential`, which needs `allot login` on that machine.
    Login,
    /// It contains a token, which lasts at most an hour.
    Token,
}

/// A kubeconfig that works on any machine of its user.
pub struct PersonalKubeconfig {
    pub yaml: Zeroizing<String>,
    /// When its token expires, if it contains one.
    pub expires_at: Option<Timestamp>,
}

impl LoginServer {
    /// Returns `None` for a user without a login. A forwarded token goes only to a trusted URL.
    pub async fn of(platform: &PlatformClient, trusted_urls: &[&str]) -> anyhow::Result<Option<Self>> {
        if let Some(mut login) = Login::of(platform) {
            let token = login.platform_token().await?.token.into();
            return Ok(Some(LoginServer { published: login.server().clone(), called: login.server().clone(), token }));
        }
        let Some(token) = platform.forwarded_token() else { return Ok(None) };
        // A platform without logins has no personal access.
        let Ok(info) = login_info(platform).await else { return Ok(None) };
        let mut called = info.server.clone();
        if info.platform.is_none() {
            called.url.clone_from(&platform.server);
        }
        if !trusted_urls.iter().any(|url| url.trim_end_matches('/') == called.url) {
            return Ok(None);
        }
        Ok(Some(LoginServer { published: info.server, called, token: token.into() }))
    }

    /// Returns the address at which users sign in.
    pub fn endpoint(&self) -> &Endpoint {
        &self.published
    }

    /// Returns the user's access to each cluster. Of several for one cluster, it is that with the highest role.
    pub async fn list(&self) -> anyhow::Result<Vec<PersonalAccess>> {
        let all = call(&self.called, ACCESS_PATH, Some(&self.token), None).await?;
        Ok(highest_per_cluster(all))
    }

    /// Builds a kubeconfig. Fails if the access gives the user nothing.
    pub async fn kubeconfig(
        &self,
        target: PersonalTarget<'_>,
        credential: Credential,
    ) -> anyhow::Result<PersonalKubeconfig> {
        // Only the exchange reveals the cluster's path.
        let exchanged = self.exchange(target.access).await?;
        let expires_at = (credential == Credential::Token).then_some(exchanged.token.expires_at);
        let user = match credential {
            Credential::Login => self.plugin(target.cluster),
            Credential::Token => KubeconfigUser::Token(exchanged.token.token.into()),
        };
        let kubeconfig = Kubeconfig {
            name: target.context,
            server: format!("{}{}", self.published.url, exchanged.path),
            ca_pem: self.published.ca.clone(),
            tls_server_name: None,
            namespace: target.permissions.iter().find_map(|permission| permission.namespace.clone()),
            user,
        };
        Ok(PersonalKubeconfig { yaml: kubeconfig.to_yaml(), expires_at })
    }

    /// Returns the address at which this process reaches a cluster, and a personal token. It caches nothing.
    pub(crate) async fn connect(&self, access: &AccessName) -> anyhow::Result<(Endpoint, String)> {
        let exchanged = self.exchange(access).await?;
        let url = format!("{}{}", self.called.url, exchanged.path);
        Ok((Endpoint { url, ca: self.called.ca.clone() }, exchanged.token.token))
    }

    async fn exchange(&self, access: &AccessName) -> anyhow::Result<ClusterToken> {
        call(&self.called, ACCESS_PATH, Some(&self.token), Some(json!(access))).await
    }

    /// Names no file, because the kubeconfig can be used on another machine.
    fn plugin(&self, cluster: &AccessName) -> KubeconfigUser {
        let url = &self.published.url;
        let args = ["credential", &cluster.name, "-n", &cluster.namespace, "--platform", url];
        KubeconfigUser::Exec {
            command: "allot".to_owned(),
            args: args.map(str::to_owned).into(),
            interactive: false,
            install_hint: Some(format!("this kubeconfig needs allot in PATH, and `allot login {url}`")),
        }
    }
}

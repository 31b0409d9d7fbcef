//! The parts of a login that need the platform API: finding the login server, signing in, and asking who the user is.

use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::tenancy::login::{ACCESS_PATH, INFO_CONFIG_MAP, INFO_KEY, INFO_PATH, LoginInfo};
use allotment_api::tenancy::{Project, names};
use allotment_system::terminal::note;
use anyhow::Context as _;
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, UserInfo};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::PostParams;

use crate::calls::errors;
use crate::connection::PlatformClient;
use crate::login::{Login, SIGN_IN_REPORT_TIMEOUT, SignIn};
use crate::teams::team_list;

/// An API server needs a moment to see the roles of a new login.
const ATTEMPTS: usize = 40;
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Signs in, and returns the login and its namespace, which defaults to that of the user's team.
pub async fn run(sign_in: SignIn, namespace: Option<String>) -> anyhow::Result<(Login, String)> {
    let (mut login, platform) = sign_in.store().await?;
    let client = PlatformClient::connect(&login.target()).await?;
    let signed_in = async {
        let user = wait_for_user(&client).await?;
        let token = login.platform_token().await?;
        login.report_sign_in(&token).await.map(|()| user)
    };
    let user = match signed_in.await {
        Err(error) if !login.is_invited() => {
            let cause = login.diagnose().await.unwrap_or(error);
            // The cause matters more than a failure to revoke.
            let _ = login.revoke().await;
            login.forget()?;
            return Err(cause);
        }
        user => user?.username.unwrap_or_default(),
    };
    let own = team_list::list_own::<Project>(&client).await.unwrap_or_default();
    let inviting = own.iter().find(|team| names::team_of_invited(&user) == Some(&team.name));
    let team = inviting.or(own.first()).map(|team| team.namespace.clone());
    if let (Some(chosen), Some(team)) = (&namespace, &team)
        && chosen.starts_with(names::PROJECT_NAMESPACE_PREFIX)
        && own.iter().all(|it| it.namespace != *chosen)
    {
        note(&format!("warning: namespace {chosen} belongs to none of your teams; for yours, pass `-n {team}`"));
    }
    let namespace = namespace.or(team).unwrap_or_else(|| "default".to_owned());
    login.select(&platform, user, &namespace)?;
    Ok((login, namespace))
}

/// Returns what the platform's users need to sign in.
pub async fn login_info(platform: &PlatformClient) -> anyhow::Result<LoginInfo> {
    if let Ok(info) = platform.client.request(http::Request::get(INFO_PATH).body(Vec::new())?).await {
        return Ok(info);
    }
    let published = Api::<ConfigMap>::namespaced(platform.client.clone(), SYSTEM_NAMESPACE).get(INFO_CONFIG_MAP).await;
    let info = published.ok().and_then(|it| serde_json::from_str(it.data?.get(INFO_KEY)?).ok());
    info.context("this platform has published no logins; check that its controllers run")
}

/// Returns a client for the platform's own listener, with the user's credentials. An embedded API server has none.
pub(crate) async fn separate_listener(platform: &PlatformClient) -> anyhow::Result<Option<kube::Client>> {
    let info = login_info(platform).await?;
    info.platform.is_some().then(|| platform.for_server(&info.server)).transpose()
}

/// Shows the user's token to a platform on an external API server, which learns their groups in no other way.
///
/// # Errors
/// Fails if the platform's listener cannot be reached, or if the user has a client certificate instead of a token.
pub async fn report_groups(platform: &PlatformClient) -> anyhow::Result<()> {
    // The console reports the sign-ins of its users itself.
    if platform.forwarded_token().is_some() {
        return Ok(());
    }
    let Some(listener) = separate_listener(platform).await? else { return Ok(()) };
    let report = listener.request_text(http::Request::get(ACCESS_PATH).body(Vec::new())?);
    tokio::time::timeout(SIGN_IN_REPORT_TIMEOUT, report).await.context("the platform does not answer")??;
    Ok(())
}

/// Asks the platform API who the user is.
pub async fn whoami(platform: &PlatformClient) -> anyhow::Result<UserInfo> {
    let review = Api::all(platform.client.clone()).create(&PostParams::default(), &SelfSubjectReview::default()).await;
    let review = review.map_err(|error| errors::about("cannot determine your user name", &error))?;
    Ok(review.status.and_then(|status| status.user_info).unwrap_or_default())
}

async fn wait_for_user(platform: &PlatformClient) -> anyhow::Result<UserInfo> {
    for _ in 1..ATTEMPTS {
        match whoami(platform).await {
            Err(_) if Login::of(platform).is_some_and(|login| login.is_invited()) => {
                tokio::time::sleep(RETRY_INTERVAL).await
            }
            result => return result,
        }
    }
    whoami(platform).await
}

//! Logins of people and CI jobs at real issuers. Both modes read the same AuthenticationConfiguration.

use allotment_api::requests::ClusterRequest;
use allotment_api::tenancy::Project;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::ListParams;
use kube::{Api, Client};
use serde_json::{Value, json};

use super::{Fixture, arguments_of, name_in, read, wait_for_rejection};
use crate::create_cluster::check_command;
use crate::harness::{
    TestEnv, client, client_from, code, embedded_only, eventually, is_external, kube_apiserver_in_soak,
};
use crate::login::Issuer;

fn entry(issuer: &Issuer, prefix: &str) -> Value {
    let ca = std::fs::read_to_string(&issuer.certificate).expect("a certificate");
    json!({"issuer": {"url": issuer.url, "audiences": ["allot"], "certificateAuthority": ca},
        "claimMappings": {"username": {"claim": "sub", "prefix": prefix}, "groups": {"claim": "groups", "prefix": prefix}}})
}

/// Starts a platform that trusts these issuers. People sign in at the first.
pub(super) async fn start_trusting(mut env: TestEnv, people: &Issuer, others: &[Value]) -> Fixture {
    let issuers = [&[entry(people, "oidc:")], others].concat();
    let config = json!({"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration",
        "jwt": issuers});
    let path = env.path().join("authentication.json");
    std::fs::write(&path, config.to_string()).expect("a file");
    let mut flags = vec![format!("--authentication-config={}", path.display())];
    if is_external() {
        let ca = format!("--oidc-ca-file={}", people.certificate.display());
        let own = vec![format!("--oidc-issuer-url={}", people.url), "--oidc-client-id=allot".to_owned(), ca];
        env.kubernetes_flags = std::mem::replace(&mut flags, own);
    }
    Fixture::start(env, &flags.iter().map(String::as_str).collect::<Vec<_>>()).await
}

#[tokio::test]
#[ignore = "needs Node.js"]
async fn people_and_jobs_log_in_at_their_issuers() {
    kube_apiserver_in_soak!();
    let (env, elsewhere) = (TestEnv::new(), TestEnv::new());
    let (people, jobs) = (Issuer::start(&env), Issuer::start(&elsewhere));
    let mut of_jobs = entry(&jobs, "ci:");
    of_jobs["claimValidationRules"] =
        json!([{"expression": "claims.sub.startsWith('shop')", "message": "foreign job"}]);
    let fixture = start_trusting(env, &people, &[of_jobs]).await;
    let printed = fixture.operate("team add shop --group oidc:team-a", "Members sign in with this command");
    fixture.operate("team add shop --user ci:shop-main", "Added");
    let login = arguments_of(&printed);

    let job = fixture.person("job");
    std::fs::write(job.home.join("own"), jobs.token("shop-main")).expect("a file");
    std::fs::write(job.home.join("foreign"), jobs.token("blog-main")).expect("a file");
    // kube-apiserver fetches the keys ten seconds after its start.
    job.sees(&format!("{login} --token-file own"), "as ci:shop-main. Commands use the namespace garden-shop").await;
    assert_eq!(name_in(&job.cluster("test").await).await, "ci:shop-main");
    let foreign = format!("{login} --token-file {}", job.home.join("foreign").display());
    fixture.person("stranger").cannot(&foreign, "foreign job");
    std::fs::write(job.home.join("header"), format!("Bearer {}", jobs.token("shop-main"))).expect("a file");
    job.cannot(&format!("{login} --token-file header"), "must yield only a JSON Web Token");
    // The job's later commands use its first login.
    job.cannot(&foreign, "You are still logged in as ci:shop-main");

    let jane = fixture.person("jane");
    let mut command = jane.command();
    command.env("BROWSER", people.browser("renewable"));
    check_command(&mut command, login, 0, "as oidc:renewable. Commands use the namespace garden-shop");
    let own = jane.cluster("dev").await;
    job.can("share cluster test --group oidc:team-a", "Shared");
    assert_eq!(name_in(&client_from(&jane.can("get kubeconfig test", "")).await).await, "oidc:renewable");

    check_block_spares_the_rest_of_the_group(&fixture, &people).await;
    jane.can("get clusters dev", "dev");

    // The issuer ends a login whose refresh token is used twice.
    let kubeconfig = jane.kubeconfig();
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let first = jane.renew_concurrently(&kubeconfig);
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let second = jane.renew_concurrently(&kubeconfig);
    assert_ne!(first, second);
    drop(people);
    assert_eq!(jane.renew_concurrently(&kubeconfig), second, "an outage ends no valid token");
    assert_eq!(read(&jane.cluster("during-outage").await).await, 200);

    fixture.operate("team remove shop --group oidc:team-a", "Removed");
    wait_for_rejection(&own).await;
}

/// Both people have only a kubeconfig with their ID token, so the platform has never seen them.
async fn check_block_spares_the_rest_of_the_group(fixture: &Fixture, issuer: &Issuer) {
    let with_token = async |user: &str| {
        let mut kubeconfig = kube::config::Kubeconfig::read_from(fixture.env.kubeconfig()).expect("a kubeconfig");
        kubeconfig.auth_infos[0].auth_info = serde_json::from_value(json!({"token": issuer.token(user)})).ok();
        let path = fixture.env.path().join(format!("{user}.kubeconfig"));
        std::fs::write(&path, serde_json::to_string(&kubeconfig).expect("JSON")).expect("a file");
        (client(&path).await, format!("whoami --kubeconfig {}", path.display()))
    };
    let (of_omar, omar_signs_in) = with_token("omar").await;
    let (of_ada, ada_signs_in) = with_token("ada").await;
    assert_eq!(read_team(&of_omar).await, [200; 4]);

    fixture.operate("block oidc:omar --allow-unknown", "Blocked");
    assert_eq!(read_team(&of_omar).await, [403; 4]);

    let _ = fixture.person("omar").command().args(omar_signs_in.split(' ')).output();
    fixture.person("ada").can(&ada_signs_in, "Teams:       shop");
    eventually(async || Some(read_team(&of_ada).await).filter(|codes| *codes == [200; 4]).ok_or("a refusal")).await;
    assert_eq!(read_team(&of_omar).await, [403; 4], "a sign-in must not bring the role back");
}

/// Returns the status codes of reads that need each kind of the team's bindings.
async fn read_team(client: &Client) -> [u16; 4] {
    let all = ListParams::default();
    [
        code(Api::<Secret>::namespaced(client.clone(), "garden-shop").list(&all).await),
        code(Api::<ConfigMap>::namespaced(client.clone(), "garden-shop").list(&all).await),
        code(Api::<ClusterRequest>::namespaced(client.clone(), "garden-shop").list(&all).await),
        code(Api::<Project>::all(client.clone()).get("shop").await),
    ]
}

/// Starts a platform that trusts an issuer, and returns the arguments of its login command.
async fn trusting(env: TestEnv, issuer: &Issuer, more: &[&str]) -> (Fixture, String) {
    let url = format!("--oidc-issuer-url={}", issuer.url);
    let ca = format!("--oidc-ca-file={}", issuer.certificate.display());
    let flags = [&url, &ca, "--oidc-client-id=allot", "--oidc-username-claim=email", "--oidc-username-prefix=oidc:"];
    let fixture = Fixture::start(env, &[&flags, more].concat()).await;
    let printed = fixture.operate("team add shop --user oidc:renewable@example.com", "Members sign in");
    (fixture, arguments_of(&printed).to_owned())
}

#[tokio::test]
#[ignore = "needs Node.js"]
async fn people_log_in_at_issuers_like_google_entra_id_and_dex() {
    embedded_only!("the login at the issuer does not depend on the mode");
    for (profile, secret) in [("google", None), ("google", Some("desktop-secret")), ("entra", None), ("dex", None)] {
        let env = TestEnv::new();
        let mut issuer = Issuer::start_like(&env, profile);
        let path = env.path().join("secret");
        std::fs::write(&path, format!("{}\n", secret.unwrap_or_default())).expect("a file");
        let flag = secret.map(|_| format!("--oidc-public-client-secret-file={}", path.display()));
        let (fixture, login) = trusting(env, &issuer, flag.as_deref().as_slice()).await;
        let jane = fixture.person("jane");
        let mut command = jane.command();
        command.env("BROWSER", issuer.browser("renewable"));
        if profile == "google" && secret.is_none() {
            check_command(&mut command, &login, 1, "--oidc-public-client-secret-file");
            continue;
        }
        let line = format!("{login} -n garden-blog");
        check_command(&mut command, &line, 0, "garden-blog belongs to none of your teams");

        let path = jane.kubeconfig().with_file_name("login.json");
        let expire = || {
            let mut state: Value = serde_json::from_slice(&std::fs::read(&path).expect("a login")).expect("JSON");
            state["token"] = Value::Null;
            std::fs::write(&path, state.to_string()).expect("a file");
        };
        expire();
        jane.can("whoami", "oidc:renewable@example.com");
        issuer.disable("renewable");
        expire();
        jane.cannot("whoami", "your login has expired");

        if profile == "entra" {
            let mut command = jane.command();
            command.env("BROWSER", issuer.browser("other-renewable"));
            check_command(&mut command, &login, 0, "Logged in");
            check_command(&mut jane.command(), "logout", 3, "cannot revoke refresh tokens");
            jane.can("logout", "not logged in");
        }
    }
}

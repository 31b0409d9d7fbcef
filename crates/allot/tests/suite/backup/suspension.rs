//! The access of a restored platform, before and after an administrator has confirmed it.

use allotment_controllers::instance::read_instance;
use jiff::{SignedDuration, Timestamp};
use kube::Client;

use super::check;
use crate::harness::{TestEnv, client, client_from, client_with_token, is_external, kube_apiserver_in_soak, until};
use crate::service_accounts::{create_token_secret, read_token, request_token};
use crate::teams::{Fixture, read_once_served};

const ADVICE: &str = "ask them to run `allot confirm-access`";
const STRIKES: &str = "--strike AccessRequest/garden-shop/dev.alice --strike member/shop/invited:shop:omar";

async fn assert_suspended(credentials: &[&Client]) {
    for (index, credential) in credentials.iter().copied().enumerate() {
        assert_eq!(read_once_served(credential).await, 403, "credential {index}");

        let error = credential.apiserver_version().await.expect_err("every request is refused");
        assert!(error.to_string().contains(ADVICE), "credential {index}: {error}");
    }
}

/// Waits until a new object counts as newer than the restore, because its creation time has whole seconds.
async fn leave_the_second_of_the_restore(env: &TestEnv) {
    let instance = read_instance(&client(&env.kubeconfig()).await).await.expect("the instance");
    let end = instance.restored_at.expect("the time of the restore") + SignedDuration::from_secs(1);
    until("a second has passed", async || Timestamp::now() > end).await;
}

#[tokio::test]
async fn restored_access_is_suspended_until_it_is_confirmed_or_struck() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    let kubeconfig = jane.can("create cluster dev --static --write-kubeconfig -", "");
    let share = |name: &str| jane.can(&format!("share cluster dev --with {name} --static --write-kubeconfig -"), "");
    let alice = client_from(&share("alice")).await;
    let bob = client_from(&share("bob")).await;
    let omar = fixture.member("omar", "--team shop").connect("dev --static").await;
    let own = client_from(&kubeconfig).await;
    create_token_secret(&own).await;
    let bound = client_with_token(&kubeconfig, &request_token(&own).await).await;
    let stored = client_with_token(&kubeconfig, &read_token(&own, "").await).await;
    let credentials = [&alice, &omar, &bob, &own, &bound, &stored];

    fixture.operate("backup saved --data-dir data", "Wrote");
    // An external API server is not in the backup, so it would remember the revocation.
    if !is_external() {
        jane.can("share cluster dev --with alice --revoke", "Revoked");
    }

    let fixture = fixture.restore("saved").await;
    assert_suspended(&credentials).await;
    fixture.person("jane").sees("create cluster other", ADVICE).await;
    check(&fixture.env, "doctor", 1, "allot confirm-access");
    check(&fixture.env, "status", 1, "allot confirm-access");
    fixture.person("jane").cannot("status", ADVICE);
    fixture.person("jane").cannot("doctor", ADVICE);
    fixture.operate_until("explain accessrequest dev.bob -n garden-shop", 0, ADVICE).await;
    fixture.operate("explain cluster dev -n garden-shop", ADVICE);

    check(&fixture.env, "share cluster dev -n garden-shop --with bob --static", 1, "comes from a backup");

    // The administrator can look into a cluster meanwhile.
    leave_the_second_of_the_restore(&fixture.env).await;
    let line = "share cluster dev -n garden-shop --with auditor --static --write-kubeconfig -";
    let auditor = client_from(&fixture.operate(line, "")).await;
    assert_eq!(read_once_served(&auditor).await, 200);

    // Neither a dry run, a mistyped entry, a member's attempt nor a crash confirms anything.
    let listed = fixture.operate(&format!("confirm-access --dry-run {STRIKES}"), "Nothing was changed");
    assert!(listed.contains("garden-shop/dev.bob") && !listed.contains("dev.alice"), "{listed}");
    check(&fixture.env, "confirm-access --strike AccessRequest/garden-shop/dev.alise", 64, "has no entry");
    fixture.person("jane").cannot("confirm-access", "confirm");
    let fixture = fixture.crash().await;
    assert_suspended(&credentials).await;

    // The struck member could read the tokens of the team, which the administrator must hear of first.
    check(&fixture.env, &format!("confirm-access {STRIKES}"), 3, "Nothing was confirmed");
    assert_suspended(&[&bob]).await;

    let listed = fixture.operate("confirm-access", "Confirmed");
    assert!(listed.contains("garden-shop/dev.bob") && !listed.contains("omar"), "{listed}");
    fixture.operate("status", "Ready");
    let mut codes = Vec::new();
    for credential in credentials {
        codes.push(read_once_served(credential).await);
    }
    assert_eq!(codes, [401, 401, 200, 200, 200, 200]);
    assert_eq!(read_once_served(&fixture.person("jane").cluster("other").await).await, 200);
    fixture.operate("confirm-access", "has no suspended access");
    check(&fixture.env, "confirm-access --strike AccessRequest/garden-shop/dev.bob", 1, "Nothing was struck");
}

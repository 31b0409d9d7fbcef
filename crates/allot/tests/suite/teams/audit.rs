//! The audit log says who got in, and who let them.

use serde_json::{Value, json};

use super::{Fixture, arguments_of};
use crate::harness::{TestEnv, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn sign_ins_refusals_exchanges_and_role_changes_are_logged_by_name() {
    let mut env = TestEnv::new();
    let [log, external_log, policy] = ["audit.log", "external.log", "policy.json"].map(|name| env.path().join(name));
    // An external API server writes the events of Projects to its own log.
    let rule = json!({"level": "Metadata", "resources": [{"group": "core.gardener.cloud", "resources": ["projects"]}]});
    let rules = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]});
    std::fs::write(&policy, rules.to_string()).expect("a file");
    env.kubernetes_flags = vec![
        format!("--audit-log-path={}", external_log.display()),
        format!("--audit-policy-file={}", policy.display()),
    ];
    let fixture = Fixture::start(env, &[&format!("--audit-log-path={}", log.display())]).await;
    let boss = fixture.member("boss", "--team shop --role owner");
    let invitation = boss.can("invite jane --team shop", "Invited");
    let jane = fixture.person("jane");
    jane.can(arguments_of(&invitation), "Logged in");
    fixture.person("thief").cannot(arguments_of(&invitation), "");
    jane.can("create cluster dev", "Created");
    boss.can("team add shop --user jane --role viewer", "Changed");
    boss.can("team remove shop --user jane", "Removed");

    let (boss, jane) = ("invited:shop:boss", "invited:shop:jane");
    let change = "/access-change";
    let expected = [
        (boss, "/projects/shop", 200, change, "added User invited:shop:jane as admin; invited User invited:shop:jane"),
        (jane, "/login/accept", 200, "allotment.dev/admitted-by", boss),
        ("", "/login/accept", 401, "", ""),
        (jane, "/login/access", 200, "allotment.dev/access-request", "garden-shop/dev."),
        (boss, "/projects/shop", 200, change, "changed User invited:shop:jane from admin to viewer"),
        (boss, "/projects/shop", 200, change, "removed User invited:shop:jane as viewer"),
    ];
    let text = eventually(async || {
        let text = [&log, &external_log].map(|path| std::fs::read_to_string(path).unwrap_or_default()).concat();
        let events: Vec<Value> = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        for row @ (user, path, code, annotation, value) in expected {
            let matches = |event: &Value| {
                let person = event.get("impersonatedUser").unwrap_or(&event["user"]);
                let has = |field: &Value, part: &str| field.as_str().unwrap_or_default().contains(part);
                let mut annotations = event["annotations"].as_object().into_iter().flatten();
                has(&person["username"], user)
                    && has(&event["requestURI"], path)
                    && event["responseStatus"]["code"] == code
                    && (annotation.is_empty()
                        || annotations.any(|(key, text)| key.ends_with(annotation) && has(text, value)))
            };
            if !events.iter().any(matches) {
                return Err(format!("no event has {row:?}"));
            }
        }
        Ok(text)
    })
    .await;
    let code = invitation.trim().rsplit(' ').next().expect("a code");
    assert!(!text.contains(code) && !text.contains("eyJ"), "the log has a secret");
}

//! Compares the meaning of an AuthenticationConfiguration with that in kube-apiserver, on seeded files and tokens.

use std::process::Command;

use allotment_apiserver::auth::OidcAuthenticator;
use allotment_testkit::issuer::Issuer;
use allotment_testkit::kubernetes::{Kubernetes, Options};
use allotment_testkit::ports;
use allotment_testutil::rng::Rng;
use k8s_openapi::api::authentication::v1::TokenReview;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::harness::{Server, TestEnv, allot, client, create, embedded_only, eventually};

const SEED: u64 = 1;
const ISSUERS: usize = 16;
const TOKENS: usize = 25;
const PLAIN_CLAIMS: &str = r#"{"sub": "jane", "email": "jane@example.com", "email_verified": true, "org": "example",
    "groups": ["web"], "teams": "a,b", "oid": "1"}"#;

/// The parts of valid entries. `@` stands for the prefix of the issuer.
const USERNAMES: &[&str] = &[
    "{claim: sub, prefix: '@'}",
    "{claim: email, prefix: '@'}",
    r#"{expression: "'@' + claims.sub"}"#,
    r#"{expression: "claims.?email_verified.orValue(false) == true ? '@' + claims.email : '@guest'"}"#,
];
const GROUPS: &[&str] = &[
    "null",
    "{claim: groups, prefix: '@'}",
    r#"{expression: "dyn(claims.groups).filter(it, it.startsWith('k8s-')).map(it, '@' + it)"}"#,
    r#"{expression: "has(claims.teams) ? claims.teams.split(',').map(it, '@' + it) : []"}"#,
    r#"{expression: "'@' + claims.org"}"#,
];
const UIDS: &[&str] = &["null", "null", "{claim: oid}", "{expression: claims.oid}"];
const CLAIM_RULES: &[&str] = &[
    "{claim: org, requiredValue: example}",
    "{expression: claims.exp - claims.iat <= 90000, message: too long}",
    r#"{expression: "claims.?email_verified.orValue(true) == true", claim: ''}"#,
    r#"{expression: "claims.sub != 'root'"}"#,
];
const USER_RULES: &[&str] = &[
    r#"{expression: "user.groups.all(it, !it.endsWith('admins'))"}"#,
    r#"{expression: "!user.username.endsWith('root')"}"#,
    r#"{expression: "!('example.com/banned' in user.extra)"}"#,
    r#"{expression: "user.uid != '0'"}"#,
];
/// The other values of each claim. `null` stands for a missing claim.
const OTHER_CLAIMS: &str = r#"{"sub": ["root", null], "email": [null, 5], "email_verified": [false, "true", null],
    "org": ["other", null, ["example"]], "groups": [[], "web", ["k8s-web", "admins"], [1], null],
    "teams": ["admins", null], "oid": ["0", 1, null], "aud": ["other", ["other", "allot"]], "exp": [1]}"#;

/// A valid entry, and the changes to it that kube-apiserver refuses, each with the field that the message names.
const VALID: &str =
    "issuer: {url: 'https://127.0.0.1:1', audiences: [allot]}, claimMappings: {username: {claim: sub, prefix: ''}}";
const MISTAKES: &[(&str, &str, &str)] = &[
    ("claim: sub, prefix: ''", "expression: claims.email", "username.expression"),
    ("claim: sub, prefix: ''", "claim: sub", "username.prefix"),
    ("claim: sub", "expression: claims.sub", "username.prefix"),
    ("username:", "groups: groups, username:", "claimMappings.groups"),
    ("username:", "uid: {claim: a, expression: claims.a}, username:", "uid.claim"),
    ("[allot]", "[allot, allot], audienceMatchPolicy: MatchAny", "audiences[1]"),
    ("[allot]", "[allot, 5], audienceMatchPolicy: MatchAny", "audiences[1]"),
    ("[allot]", "[allot], audienceMatchPolicy: MatchAll", "audienceMatchPolicy"),
    ("[allot]", "[allot], discoveryURL: 'https://127.0.0.1:1/'", "discoveryURL"),
    ("issuer:", "claimValidationRules: [], claimValidationRules: [], issuer:", "claimValidationRules"),
    ("issuer:", "claimValidationRules: [{claim: a}, {claim: a}], issuer:", "claimValidationRules[1].claim"),
    ("issuer:", "claimValidationRules: [{claim: a, message: b}], issuer:", "claimValidationRules[0].message"),
    ("issuer:", "claimValidationRules: [{expression: claims.a}], issuer:", "claimValidationRules[0].expression"),
    ("issuer:", "userValidationRules: [{expression: user.name == 'a'}], issuer:", "userValidationRules[0].expression"),
    ("issuer:", "userValidationRules: [{expression: 'true'}, {expression: 'true'}], issuer:", "Rules[1].expression"),
];

fn file(entries: &[String]) -> String {
    let entries: Vec<String> = entries.iter().map(|entry| format!("- {{{entry}}}\n")).collect();
    format!("apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt:\n{}", entries.concat())
}

fn random_entry(rng: &mut Rng, issuer: &Issuer, prefix: &str) -> String {
    let some =
        |rng: &mut Rng, all: &[&str]| all.iter().copied().filter(|_| rng.percent(35)).collect::<Vec<_>>().join(", ");
    let mappings = format!("username: {}, groups: {}, uid: {}", rng.pick(USERNAMES), rng.pick(GROUPS), rng.pick(UIDS));
    format!(
        "issuer: {}, claimMappings: {{{}}}, claimValidationRules: [{}], userValidationRules: [{}]",
        json!({"url": issuer.url(), "audiences": ["allot"], "certificateAuthority": issuer.ca_pem()}),
        mappings.replace('@', prefix),
        some(rng, CLAIM_RULES),
        some(rng, USER_RULES)
    )
}

fn random_claims(rng: &mut Rng) -> Value {
    let mut claims: serde_json::Map<String, Value> = serde_json::from_str(PLAIN_CLAIMS).expect("JSON");
    let others: serde_json::Map<String, Value> = serde_json::from_str(OTHER_CLAIMS).expect("JSON");
    for (name, values) in others {
        if rng.percent(if matches!(name.as_str(), "aud" | "exp") { 5 } else { 25 }) {
            claims.insert(name, rng.pick(values.as_array().expect("a list")).clone());
        }
    }
    claims.retain(|_, value| !value.is_null());
    claims.into()
}

/// Returns the user of a token, or null.
async fn review(server: &Client, token: &str) -> Value {
    let review =
        create(&Api::<TokenReview>::all(server.clone()), json!({"metadata": {}, "spec": {"token": token}})).await;
    let status = json!(review.status);
    if status["authenticated"] == true { status["user"].clone() } else { Value::Null }
}

async fn start_kubernetes(env: &TestEnv, flags: Vec<String>) -> (Kubernetes, Options) {
    let programs = std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set").into();
    let dir = env.path().join("peer");
    let options = Options { programs, dir, controllers: false, quotas: false, durable: false, flags };
    (Kubernetes::start(&options).await.expect("Kubernetes starts"), options)
}

/// Returns whether kube-apiserver accepts a file. It reads its audit policy next, so a missing one ends it at once.
fn is_accepted_upstream(kubernetes: &Kubernetes, options: &Options, text: &str) -> bool {
    std::fs::write(kubernetes.dir().join("candidate.yaml"), text).expect("a file");
    let [port] = ports::unused().expect("a port");
    let flags = format!(
        "--authentication-config=candidate.yaml --audit-policy-file=missing.yaml --etcd-servers={} --secure-port={port} \
         --bind-address=127.0.0.1 --tls-cert-file=server.crt --tls-private-key-file=server.key \
         --service-account-key-file=service-accounts.pub --service-account-signing-key-file=service-accounts.key \
         --service-account-issuer=https://issuer.invalid --endpoint-reconciler-type=none",
        kubernetes.etcd_url()
    );
    let mut command = Command::new(options.programs.join("kube-apiserver"));
    let output = command.current_dir(kubernetes.dir()).args(flags.split(' ')).output().expect("kube-apiserver runs");
    let log = String::from_utf8_lossy(&output.stderr);
    let is_accepted = log.contains("missing.yaml");
    assert!(is_accepted || log.contains("authentication configuration"), "{log}");
    is_accepted
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver"]
async fn files_and_tokens_mean_the_same_as_to_kube_apiserver() {
    embedded_only!("an external API server authenticates its own users");
    let env = TestEnv::new();
    let mut rng = Rng::new(SEED, 0);
    let mut issuers = Vec::new();
    let mut entries = Vec::new();
    for number in 0..ISSUERS {
        let issuer = Issuer::start("allot").await.expect("an issuer");
        entries.push(random_entry(&mut rng, &issuer, &format!("issuer{number}:")));
        issuers.push(issuer);
    }
    let path = env.path().join("authentication.yaml");
    std::fs::write(&path, file(&entries)).expect("a file");
    let flag = format!("--authentication-config={}", path.display());
    let _server = Server::start_with(&env, &[&flag]).await;
    let (kubernetes, options) = start_kubernetes(&env, vec![flag]).await;

    assert!(is_accepted_upstream(&kubernetes, &options, &file(&[VALID.to_owned()])));
    for (old, new, field) in MISTAKES {
        let text = file(&[VALID.replacen(old, new, 1)]);
        assert!(!is_accepted_upstream(&kubernetes, &options, &text), "{text}");
        let refusal = OidcAuthenticator::from_configuration(&text).expect_err("a refusal");
        assert!(refusal.contains(&format!("{field}: ")), "{text}: {refusal}");
    }

    let ours = client(&env.kubeconfig()).await;
    let theirs = client(&kubernetes.kubeconfig()).await;
    let mut accepted = 0;
    for (issuer, entry) in issuers.iter().zip(&entries) {
        // kube-apiserver fetches the keys after its start.
        let plain = issuer.token_with(serde_json::from_str(PLAIN_CLAIMS).expect("JSON")).expect("a token");
        eventually(async || review(&theirs, &plain).await.as_object().map(drop).ok_or(entry)).await;
        for _ in 0..TOKENS {
            let claims = random_claims(&mut rng);
            let token = issuer.token_with(claims.clone()).expect("a token");
            let expected = review(&theirs, &token).await;
            assert_eq!(review(&ours, &token).await, expected, "{claims} under {entry}");
            accepted += usize::from(!expected.is_null());
        }
    }
    let total = ISSUERS * TOKENS;
    assert!((total / 5..total * 4 / 5).contains(&accepted), "{accepted} of {total} tokens are valid");
}

#[tokio::test(flavor = "multi_thread")]
async fn lax_file_stops_the_start_before_the_store_is_opened() {
    embedded_only!("an external API server authenticates its own users");
    let env = TestEnv::new();
    let issuer = Issuer::start("allot").await.expect("an issuer");
    let trusted = json!({"url": issuer.url(), "audiences": ["allot"], "certificateAuthority": issuer.ca_pem()});
    let entry = format!("issuer: {trusted}, claimMappings: {{username: {{expression: claims.email}}}}");
    let path = env.path().join("authentication.yaml");
    std::fs::write(&path, file(&[entry])).expect("a file");
    let flag = format!("--authentication-config={}", path.display());
    let line = format!("up --listen 127.0.0.1:0 --data-dir {} {flag}", env.data().display());
    check_command(&mut allot(&env), &line, 64, "nothing checks that the address is verified");
    // So a refused upgrade leaves the data to the earlier release.
    assert!(!env.data().join("store").exists());
}

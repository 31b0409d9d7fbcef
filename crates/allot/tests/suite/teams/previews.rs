//! Runs the scripts of the workflow in docs/tasks/preview-each-pull-request.md, as a GitHub runner would.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use allotment_machinery::yaml;
use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;
use serde_json::{Value, json};

use super::issuers::start_trusting;
use super::{Fixture, arguments_of};
use crate::create_cluster::check_command;
use crate::harness::{TestEnv, client, client_from, create_namespace, isolated, kube_apiserver_in_soak};
use crate::login::Issuer;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// Replaces `jq -er .FIELD`, which the tests do not require.
const JQ: &str = r#"sed -n "s/.*\"${2#.}\": *\"\([^\"]*\)\".*/\1/p""#;

/// A repository with the guide's workflow and pull request 12.
struct Repository<'a> {
    fixture: &'a Fixture,
    /// The value of each expression in the workflow's `env` blocks.
    expressions: Vec<(&'static str, String)>,
}

impl<'a> Repository<'a> {
    /// `login` has the arguments of the team's login command.
    fn new(fixture: &'a Fixture, login: &str, token: &str) -> Self {
        let dir = fixture.env.path();
        let download = dir.join("download");
        write_program(&download, r#"exec "$ALLOT" "$@""#);
        let checksum = check_command(Command::new("sha256sum").current_dir(dir), "download", 0, "");
        fs::write(dir.join("token&audience=allot"), json!({"value": token}).to_string()).expect("a file");
        let after = |word: &str| login.split(' ').skip_while(|it| *it != word).nth(1).expect("a value").to_owned();
        let expressions = vec![
            ("github.event.number", "12".to_owned()),
            ("github.token", "unused".to_owned()),
            ("vars.ALLOT_DOWNLOAD", format!("file://{}", download.display())),
            ("vars.ALLOT_SHA256", checksum.split(' ').next().expect("a checksum").to_owned()),
            ("vars.ALLOT_SERVER", after("login")),
            ("vars.ALLOT_CA_HASH", after("--ca-hash")),
        ];
        Repository { fixture, expressions }
    }

    /// Runs the job for an event on a new runner, and returns its summary.
    fn run_job(&self, action: &str, commit: &str, helm: &str) -> String {
        let runner = self.prepare_runner(commit, helm);
        let read = |name: &str| fs::read_to_string(runner.join(name)).unwrap_or_default();
        let job = read_job();
        for step in job["steps"].as_array().expect("a list") {
            let Some(script) = step["run"].as_str() else { continue };
            assert!(!script.contains("${{"), "an expression could inject code into {script}");
            if !is_selected(step, action) {
                continue;
            }
            let mut command = isolated(&self.fixture.env, "bash");
            command.current_dir(&runner).env("HOME", &runner).env("RUNNER_TEMP", &runner);
            let inherited = std::env::var("PATH").expect("a path");
            command.env("PATH", format!("{}{}/tools:{inherited}", read("path").replace('\n', ":"), runner.display()));
            command.env("GITHUB_PATH", "path").env("GITHUB_ENV", "env").env("GITHUB_STEP_SUMMARY", "summary");
            command.env("GITHUB_REPOSITORY", "Example/shop").env("GITHUB_ACTOR", "jane").env("GITHUB_SHA", commit);
            command.env("ACTIONS_ID_TOKEN_REQUEST_URL", format!("file://{}/token", self.fixture.env.path().display()));
            command.envs(read("env").lines().filter_map(|line| line.split_once('=')));
            for (name, value) in [&job["env"], &step["env"]].into_iter().filter_map(Value::as_object).flatten() {
                command.env(name, self.expand(value.as_str().expect("text")));
            }
            let output = command.args(["-eo", "pipefail", "-c", script]).output().expect("bash runs");
            assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        }
        read("summary")
    }

    /// Creates a directory with the checkout and the programs of a runner.
    fn prepare_runner(&self, commit: &str, helm: &str) -> PathBuf {
        let runner = self.fixture.env.path().join(commit);
        let tools = runner.join("tools");
        fs::create_dir_all(&tools).expect("a directory");
        write_program(&tools.join("docker"), "true");
        write_program(&tools.join("jq"), JQ);
        symlink(std::env::var_os(helm).expect("xtask sets the path of helm"), tools.join("helm")).expect("a link");
        symlink(Path::new(ROOT).join("examples/chart"), runner.join("chart")).expect("a link");
        runner
    }

    fn expand(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (expression, value) in &self.expressions {
            text = text.replace(&["${{ ", *expression, " }}"].concat(), value);
        }
        assert!(!text.contains("${{"), "the test has no value for {text}");
        text
    }
}

fn read_job() -> Value {
    let guide = fs::read_to_string(Path::new(ROOT).join("docs/tasks/preview-each-pull-request.md")).expect("a page");
    let (_, rest) = guide.split_once("```yaml\n").expect("a YAML block");
    let (workflow, _) = rest.split_once("```").expect("the end of the block");
    let mut workflow: Value = serde_json::from_slice(&yaml::parse(workflow).expect("YAML").to_vec()).expect("JSON");
    workflow["jobs"]["preview"].take()
}

fn is_selected(step: &Value, action: &str) -> bool {
    match step["if"].as_str() {
        None => true,
        Some("github.event.action == 'closed'") => action == "closed",
        Some("github.event.action != 'closed'") => action != "closed",
        Some(condition) => panic!("the test cannot evaluate {condition}"),
    }
}

fn write_program(path: &Path, script: &str) {
    fs::write(path, format!("#!/bin/sh\n{script}\n")).expect("a file");
    fs::set_permissions(path, Permissions::from_mode(0o700)).expect("a mode");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node.js and Helm"]
async fn workflow_of_the_guide_creates_updates_and_deletes_a_preview() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let issuer = Issuer::start(&env);
    let fixture = start_trusting(env, &issuer, &[]).await;
    let _node = fixture.add_host("lab").await;
    create_namespace(&client(&fixture.env.path().join("lab")).await, "ingress").await;
    let ingress = "--domain apps.example.test --ingress-class public --ingress-namespace ingress";
    fixture.operate(&format!("create host lab {ingress} --yes"), "");
    fixture.operate("create cluster base --pods -n garden-shop", "Created");
    fixture.operate("create snapshot golden --cluster base -n garden-shop --for-creators", "");
    let printed = fixture.operate("team add shop --user oidc:shop-main --role creator", "Added");
    let repository = Repository::new(&fixture, arguments_of(&printed), &issuer.token("shop-main"));
    let describe = || -> Value {
        serde_json::from_str(&fixture.operate("explain cluster pr-12 -n garden-shop -o json", "")).expect("JSON")
    };

    let summary = repository.run_job("opened", "first", "HELM_3");
    let name = fixture.operate("host-name pr-12 -n garden-shop", "");
    assert_eq!(summary.trim(), format!("Preview: http://{}", name.trim()));
    let created = describe();
    assert_eq!(created["wakesOnVisit"], true);

    // A push must not end a sleep that a person has requested.
    fixture.operate("sleep cluster pr-12 -n garden-shop", "sleeps");
    assert_eq!(repository.run_job("synchronize", "second", "HELM_4"), summary);
    fixture.operate("explain cluster pr-12 -n garden-shop", "SleepRequested");
    assert_eq!(describe()["cluster"], created["cluster"]);
    let preview = client_from(&fixture.person("second").can("get kubeconfig pr-12 --static", "")).await;
    let web = json!(Api::<Deployment>::default_namespaced(preview).get("web").await.expect("a Deployment"));
    assert_eq!(web["spec"]["template"]["spec"]["containers"][0]["image"], "ghcr.io/example/shop:second");

    // A push deploys into a preview that an admin has undeleted.
    fixture.operate("delete cluster pr-12 -n garden-shop --yes", "gives it back");
    fixture.operate("undelete cluster pr-12 -n garden-shop", "Undeleted");
    assert_eq!(repository.run_job("synchronize", "third", "HELM_4"), summary);
    assert_eq!(describe()["cluster"], created["cluster"]);

    repository.run_job("closed", "last", "HELM_4");
    fixture.operate_until("get clusters pr-12 -n garden-shop", 1, "does not exist").await;
}

//! `allot access --merge` changes kubectl's kubeconfig only after confirmation.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Output;

use k8s_openapi::api::core::v1::Namespace;
use kube::api::ListParams;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client};

use crate::access::setup_access;
use crate::commands::{check, output_text};
use crate::harness::{Server, TestEnv, allot, client, code, embedded_only};

/// Runs `allot access --merge`, with `KUBECONFIG` set to `list` if given.
fn merge(env: &TestEnv, list: Option<&str>, flags: &[&str]) -> Output {
    let mut command = allot(env);
    if let Some(list) = list {
        command.env("KUBECONFIG", list);
    }
    command.args(["access", "a", "-n", "n", "--merge", "--kubeconfig"]).arg(env.kubeconfig()).args(flags);
    command.output().expect("the command runs")
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("the file exists").permissions().mode() & 0o777
}

/// Builds a client for a context in a kubeconfig file.
async fn client_for_context(path: &Path, context: &str) -> Client {
    let options = KubeConfigOptions { context: Some(context.to_owned()), ..KubeConfigOptions::default() };
    let kubeconfig = Kubeconfig::read_from(path).expect("a kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &options).await.expect("a valid kubeconfig");
    Client::try_from(config).expect("a client")
}

#[tokio::test]
async fn merges_context_and_preserves_other_entries() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "n").await;

    // Nothing is written without confirmation.
    let default_config = env.path().join(".kube/config");
    check(&merge(&env, None, &[]), 1, &["needs a terminal to ask for confirmation", "--yes"]);
    assert!(!default_config.exists(), "the file was created without confirmation");
    let output = merge(&env, None, &["--yes"]);
    check(&output, 0, &["use it with: kubectl --context n/a"]);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "n/a\n");
    assert_eq!((mode(&default_config), mode(default_config.parent().expect("a directory"))), (0o600, 0o700));
    let target = Api::<Namespace>::all(client_for_context(&default_config, "n/a").await);
    assert_eq!(code(target.list(&ListParams::default()).await), 200);
    let first = fs::read_to_string(&default_config).expect("text");
    assert!(first.contains("current-context: n/a"), "{first}");
    check(&merge(&env, None, &["--yes"]), 0, &["is already up to date"]);
    assert_eq!(fs::read_to_string(&default_config).expect("text"), first);

    // Other entries and the symlink are preserved, and the mode becomes 0600.
    let real = env.path().join("real");
    let others = "apiVersion: v1\nkind: Config\ncurrent-context: work\nclusters:\n- name: work\n  cluster:\n    \
        server: https://work.example.com\n    unknown: kept\ncontexts:\n- name: work\n  context: {cluster: work, user: me}\n\
        users:\n- name: me\n  user: {token: secret}\n";
    fs::write(&real, others).expect("a file");
    fs::set_permissions(&real, fs::Permissions::from_mode(0o644)).expect("a mode");
    let link = env.path().join("link");
    symlink(&real, &link).expect("a link");
    let list = format!("{}:{}", env.path().join("absent").display(), link.display());
    check(&merge(&env, Some(&list), &["--yes", "--static"]), 0, &["add to", "link"]);
    assert!(link.is_symlink() && !env.path().join("absent").exists());
    assert_eq!(mode(&real), 0o600);
    let text = fs::read_to_string(&real).expect("text");
    for kept in ["current-context: work", "unknown: kept", "token: secret", "server: https://work.example.com"] {
        assert!(text.contains(kept), "{kept:?} was removed: {text}");
    }
    let target = Api::<Namespace>::all(client_for_context(&link, "n/a").await);
    assert_eq!(code(target.list(&ListParams::default()).await), 200);
    // Switching from a static token to the plugin updates the entry in place.
    check(&merge(&env, Some(&list), &["--yes"]), 0, &["update in"]);
    let text = fs::read_to_string(&real).expect("text");
    assert!(text.contains("credential") && text.contains("token: secret"), "{text}");

    // An unrelated entry with the same name is not replaced.
    let unrelated = "contexts: [{name: n/a, context: {cluster: x, user: y}}]\n";
    fs::write(&real, unrelated).expect("a file");
    let rejected = merge(&env, Some(&list), &["--yes"]);
    check(&rejected, 1, &["already has a context named \"n/a\" from another source", "nothing was written"]);
    assert_eq!(fs::read_to_string(&real).expect("text"), unrelated);
    // A locked file and the platform's own kubeconfig are both rejected.
    fs::write(&real, "").expect("a file");
    fs::write(env.path().join("real.lock"), "").expect("a file");
    check(&merge(&env, Some(&list), &["--yes"]), 1, &["is locked by another command", "real.lock"]);
    let platform = env.kubeconfig();
    let before = fs::read_to_string(&platform).expect("text");
    check(&merge(&env, platform.to_str(), &["--yes"]), 1, &["`allot up` overwrites"]);
    assert_eq!(fs::read_to_string(&platform).expect("text"), before);
    let flags = merge(&env, None, &["--yes", "--timeout", "1ms", "--context", "none"]);
    check(&flags, 1, &["it has no context \"none\""]);
    assert!(!output_text(&flags).contains("secret"));
}

#[tokio::test]
#[ignore = "needs python3"]
async fn prompts_for_confirmation_on_a_terminal() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "n").await;
    let default_config = env.path().join(".kube/config");
    let merge_with_input = |input: &str| {
        let mut command = std::process::Command::new("python3");
        let arguments = ["access", "a", "-n", "n", "--merge", "--kubeconfig"];
        command.args(["-c", TERMINAL, input, env!("CARGO_BIN_EXE_allot")]).args(arguments).arg(env.kubeconfig());
        command.env("HOME", env.path()).env_remove("KUBECONFIG").output().expect("python3 runs")
    };
    check(
        &merge_with_input("n"),
        1,
        &["create ", ".kube/config with context \"n/a\"", "Continue? [y/N]", "was not changed"],
    );
    assert!(!default_config.exists());
    check(&merge_with_input("y"), 0, &["use it with"]);
    assert!(default_config.exists());
    fs::write(&default_config, "users: [{name: n/a, user: {token: secret}}]\n").expect("a file");
    check(&merge_with_input("no"), 1, &["this replaces a user named \"n/a\" from another source"]);
    assert!(fs::read_to_string(&default_config).expect("text").contains("secret"));
    check(&merge_with_input("yes"), 0, &["this replaces a user"]);
    assert!(!fs::read_to_string(&default_config).expect("text").contains("secret"));
}

/// A Python script that runs a command on a pseudo-terminal and answers its prompt.
pub(crate) const TERMINAL: &str = r#"
import os, pty, sys
answer, *command = sys.argv[1:]
pid, terminal = pty.fork()
if pid == 0:
    os.execv(command[0], command)
said, typed = b"", False
while True:
    try:
        read = os.read(terminal, 4096)
    except OSError:
        break
    if not read:
        break
    said += read
    if b"[y/N]" in said and not typed:
        typed = True
        os.write(terminal, answer.encode() + b"\n")
sys.stdout.buffer.write(said)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;

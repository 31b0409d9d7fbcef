//! What a personal token costs: the time of the credential plugin, and the throughput relative to a ServiceAccount's token.
//! Also the time in which a removal ends a token.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use kube::config::Kubeconfig;
use tempfile::tempdir;

use super::load::{CONFIG_MAPS_PATH, concurrently, create_config_map, fetch};
use super::platform::start_platform;
use super::rounds::in_turns;
use super::server::client;
use crate::figure::{Figure, millis, p50};
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const ROUNDS: usize = 7;
const COUNT: usize = 10_000;
const PLUGIN_RUNS: usize = 200;
const REMOVALS: usize = 9;
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, _) = start_platform(binary, dir.path()).await?;
    let allot = |line: &str| {
        let mut command = Command::new(binary);
        command.env("HOME", dir.path()).env_remove("KUBECONFIG").env_remove("XDG_DATA_HOME");
        let output = command.args(line.split_whitespace()).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    let operator = format!("--kubeconfig {}", server.kubeconfig.display());
    allot(&format!("create team shop {operator}"))?;
    allot(allot(&format!("invite member --team shop {operator}"))?.trim_start_matches("allot"))?;

    let kubeconfig = Kubeconfig::from_yaml(&allot("create cluster plugin --write-kubeconfig=-")?)?;
    let plugin = kubeconfig.auth_infos.into_iter().find_map(|user| user.auth_info?.exec?.args);
    let plugin = plugin.context("the kubeconfig has no plugin")?.join(" ");
    let time = |_| {
        let started = Instant::now();
        allot(&plugin).map(|_| started.elapsed())
    };
    let times = (0..scaled(PLUGIN_RUNS)).map(time).collect::<Result<Vec<_>>>()?;
    Row::new(format!("The credential plugin with a cached token, p50 of {}", times.len()), p50(&times))
        .under(millis(10))
        .report()?;

    let sides = in_turns(&["", "--static"], ROUNDS, async |flag| {
        let kubeconfig = allot(&format!("create cluster test --write-kubeconfig=- {flag}"))?;
        let mut kubeconfig = Kubeconfig::from_yaml(&kubeconfig)?;
        // Both sides send a fixed token, so that the client costs the same.
        for user in kubeconfig.auth_infos.iter_mut().filter_map(|user| user.auth_info.as_mut()) {
            if let Some(arguments) = user.exec.take().and_then(|exec| exec.args) {
                let credential: serde_json::Value = serde_json::from_str(&allot(&arguments.join(" "))?)?;
                user.token = credential["status"]["token"].as_str().map(Into::into);
            }
        }
        let figures = measure(kubeconfig).await?;
        allot(&format!("delete cluster test -n garden-shop --now --yes {operator}")).map(|_| figures)
    })
    .await?;
    for (index, name) in ["Creates", "GETs"].into_iter().enumerate() {
        Row::new(format!("{name} with a personal token"), sides[0][index])
            .versus("a token from a Secret", sides[1][index], Ratio::AtLeast(0.95))
            .report()?;
    }

    allot("create cluster last --write-kubeconfig=-")?;
    let mut times = Vec::new();
    for number in 0..scaled(REMOVALS) {
        let invitation = allot(&format!("invite leaver{number} --team shop {operator}"))?;
        allot("logout --yes")?;
        allot(invitation.trim_start_matches("allot"))?;
        let kubeconfig = Kubeconfig::from_yaml(&allot("connect cluster last --static --write-kubeconfig=-")?)?;
        let cluster = client(kubeconfig).await?;
        fetch(&cluster, CONFIG_MAPS_PATH).await?;
        let started = Instant::now();
        allot(&format!("team remove shop --user leaver{number} {operator}"))?;
        while fetch(&cluster, CONFIG_MAPS_PATH).await.is_ok() {
            ensure!(started.elapsed() < REMOVAL_TIMEOUT, "the token of a removed member still works");
        }
        times.push(started.elapsed());
    }
    Row::new(format!("From the start of `team remove` until a token is refused, p50 of {}", times.len()), p50(&times))
        .under(millis(1000))
        .report()?;
    Ok(())
}

async fn measure(kubeconfig: Kubeconfig) -> Result<Vec<Figure>> {
    let client = client(kubeconfig).await?;
    let path = format!("{CONFIG_MAPS_PATH}/kube-root-ca.crt");
    let creates = concurrently(0..scaled(COUNT), async |number| create_config_map(&client, number).await).await?;
    Ok(vec![creates, concurrently(0..scaled(COUNT), async |_| fetch(&client, &path).await).await?])
}

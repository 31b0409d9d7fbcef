//! Ordinary use of a platform, from which a profile-guided build learns which code is hot.
//!
//! An administrator and a team deploy the example manifests, while the team also requests clusters for short jobs. Keep
//! these requests different from those of the benchmarks, or the benchmarks would overstate what users gain.

mod connection;
mod objects;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::{try_join, try_join_all};
use serde_json::json;

use self::connection::Protocol;
use self::objects::Application;
use crate::caller::Caller;
use crate::platform::{Server, isolated};
use crate::users::{User, grant, request_cluster};

/// A namespace can have 20 requests for each default Purpose.
const JOBS_PER_ROUND: usize = 16;
/// The dedicated clusters of this Purpose are deleted at once. Those of `mcp` would pile up to the namespace's limit.
const JOB_PURPOSE: &str = "jobs";
const ROUND_TIMEOUT: Duration = Duration::from_secs(300);
const COMMANDS: [&str; 5] = ["create cluster dev", "get clusters", "explain cluster dev", "top", "delete cluster dev"];

/// Starts `allot up` in `dir`, uses it, and stops it. Two rounds send every kind of request.
///
/// # Errors
/// Fails if a request or a command fails, because the profile would then describe the handling of errors.
pub async fn run(allot: &Path, dir: &Path, rounds: usize) -> Result<()> {
    let kubeconfig = dir.join("kubeconfig");
    let mut up = isolated(allot, dir);
    up.args(["up", "--listen", "127.0.0.1:0", "--data-dir"]).arg(dir.join("data"));
    up.arg("--kubeconfig").arg(&kubeconfig);
    let mut server = Server::start(&mut up, &dir.join("pid"), &dir.join("log")).await;

    let admin = Caller::from_kubeconfig(&std::fs::read_to_string(&kubeconfig)?)?;
    send_requests(admin, rounds).await?;
    for line in COMMANDS {
        execute(isolated(allot, dir).env("KUBECONFIG", &kubeconfig).args(line.split(' ')))?;
    }

    // A process writes its profile when it exits, so a killed server would leave none.
    execute(Command::new("sh").args(["-c", &format!("kill -TERM {}", server.child().id())]))?;
    let status = server.wait_for_exit().await;
    ensure!(status.success(), "allot up exited with {status}: {}", server.log());
    Ok(())
}

async fn send_requests(admin: Caller, rounds: usize) -> Result<()> {
    let purpose = json!({
        "apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose", "metadata": {"name": JOB_PURPOSE},
        "spec": {"dedicated": true, "idleGrace": "0s"},
    });
    admin.expect("POST", "/apis/cluster.openmcp.cloud/v1alpha1/purposes", Some(&purpose)).await?;
    let team = User::create(&admin, "shop", 1).await?;
    let applications = [
        Application::new(admin)?.with_custom_resource().await?,
        Application::new(team.dedicated[0].clone())?.with_custom_resource().await?,
        Application::new(team.shared.clone())?,
    ];
    for round in 0..rounds {
        let protocol = if round.is_multiple_of(2) { Protocol::Http2 } else { Protocol::Http1 };
        let deployments = applications.iter().map(|application| application.deploy_and_delete(protocol));
        let jobs = (0..JOBS_PER_ROUND).map(|index| run_job(&team, round * JOBS_PER_ROUND + index));
        let work = try_join(try_join_all(deployments), try_join_all(jobs));
        let result = tokio::time::timeout(ROUND_TIMEOUT, work).await;
        result.with_context(|| format!("round {round} timed out"))??;
    }
    Ok(())
}

/// Requests a cluster and access to it, uses the access once, and deletes both.
async fn run_job(team: &User, number: usize) -> Result<()> {
    let name = format!("job{number}");
    let spec = if number.is_multiple_of(4) {
        json!({"purposes": [JOB_PURPOSE]})
    } else {
        json!({"purposes": ["workload"], "prefix": format!("{name}-")})
    };
    request_cluster(&team.platform, &name, spec).await?;

    let namespace = format!("{name}-test");
    let rules = json!([{"apiGroups": [""], "resources": ["pods", "services"], "verbs": ["get", "list", "create"]}]);
    let access = grant(&team.platform, &name, json!({"namespace": namespace, "rules": rules})).await?;
    let job = access.caller.in_namespace(&namespace);
    job.wait_for(&job.core("services"), |status, _| status == 200).await?;

    let request = format!("{}/{name}", team.cluster_requests());
    team.platform.expect("DELETE", &access.path, None).await?;
    team.platform.expect("DELETE", &request, None).await?;
    team.platform.wait_for(&request, |status, _| status == 404).await?;
    Ok(())
}

fn execute(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

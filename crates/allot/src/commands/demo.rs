//! `allot demo`: starts a platform in a temporary directory, requests a cluster and uses it.

mod garden;
mod pods;
mod release;

use std::path::Path;
use std::time::Duration;

use allotment_api::names::access_secret;
use allotment_api::reasons::{ConditionType, Verdict};
use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterRequestSpec};
use allotment_client::access::credentials;
use allotment_client::calls::wait::{self, WaitStatus};
use allotment_client::connection;
use allotment_framework::{FailureSignal, watch_object};
use allotment_server::embedded::{Options, PlatformServer};
use allotment_server::fatal::run_supervised;
use allotment_system::duration;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::files::private_temp_dir;
use allotment_system::shell::quote_path;
use allotment_system::signal::stop_signal;
use anyhow::{Context as _, anyhow};
use futures::TryStreamExt;
use futures::future::ready;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::{ListParams, ObjectMeta, PostParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::time::Instant;

use super::local;
use crate::cli::{self, Demo};
use crate::output::{data, note};

const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const DATA_DIR: &str = "data";
const NAMESPACE: &str = "team-a";

/// Runs the demo, and removes its processes and its directory even if the demo fails.
pub(crate) async fn run(arguments: Demo) -> Outcome {
    if arguments.pods {
        pods::check_machine()?;
    }
    let dir = private_temp_dir("allot-demo-").context("cannot create a temporary directory")?;
    let stop = stop_signal()?;
    let failure_signal = FailureSignal::default();
    let result =
        run_supervised(&failure_signal, run_until_stopped(dir.path(), &arguments, &failure_signal, stop)).await;
    if let Err(failure) = local::stop_processes(&dir.path().join(DATA_DIR)).await {
        // Only the directory records what still runs.
        let data = quote_path(&dir.keep().join(DATA_DIR));
        return Err(anyhow!("cannot clean up: {:#}\nhint: run `allot down --data-dir {data}`", failure.error).into());
    }
    allotment_processes::control_planes::remove_directory(&dir.keep())?;
    if result.is_ok() {
        let commands = match arguments.pods {
            true => "allot create host local\n  allot create cluster dev --pods",
            false if arguments.garden => {
                "allot demo --garden --keep\n  allot console   # in another terminal, with the KUBECONFIG that the demo prints"
            }
            false => "allot create cluster dev\n  allot tree",
        };
        note(&format!("\nCleaned up. To try it yourself:\n\n  {commands}"));
    }
    result
}

async fn run_until_stopped(
    dir: &Path,
    arguments: &Demo,
    failure_signal: &FailureSignal,
    stop: impl Future<Output = ()>,
) -> Outcome {
    let mut stop = std::pin::pin!(stop);
    let steps = Steps { last: Instant::now() };
    let platform = PlatformServer::start(options(dir, arguments), failure_signal.clone()).await?;
    let result = tokio::select! {
        biased;
        result = run_steps(&platform, dir, arguments, steps) => result,
        () = &mut stop => Err(Failure::new(Code::Interrupted, "interrupted before the demo finished")),
    };
    if arguments.keep && result.is_ok() {
        note(&format!(
            "\nThe platform runs until you press Ctrl-C. To use it from another terminal:\n\n  export KUBECONFIG={}\n  allot console",
            platform.kubeconfig().display()
        ));
        tokio::select! {
            biased;
            _ = failure_signal.triggered() => {}
            () = stop => {}
        }
    }
    platform.stop().await;
    result
}

/// A progress log that prints each completed step with its duration.
struct Steps {
    last: Instant,
}

impl Steps {
    /// Prints a further line about the last step.
    fn detail(&self, text: &str) {
        note(&format!("{:13}{text}", ""));
    }

    fn done(&mut self, text: &str) {
        let took = duration::human(self.last.elapsed());
        note(&format!("{took:>9}  {text}"));
        self.last = Instant::now();
    }
}

fn options(dir: &Path, arguments: &Demo) -> Options {
    let mut options = Options {
        simulate_rollouts: arguments.garden,
        leaf_lifetime: Duration::from_secs(24 * 3600),
        environment: "demo".to_owned(),
        ..Options::on_loopback(dir.join(DATA_DIR), cli::check_substitute_flags)
    };
    options.control_planes.local_nodes = arguments.pods;
    options.control_planes.channels.clone_from(&arguments.channels);
    options
}

async fn run_steps(platform: &PlatformServer, dir: &Path, arguments: &Demo, mut steps: Steps) -> Outcome {
    let start = steps.last;
    steps.done(&format!("platform ready at {}", platform.url()));
    run_scenario(platform, dir, arguments, &mut steps).await?;
    note(&format!("{:>9}  total", duration::human(start.elapsed())));
    if !arguments.keep {
        // Delete the requests through the API to demonstrate cleanup too.
        delete_requests(platform, &mut steps).await?;
    }
    Ok(())
}

async fn run_scenario(platform: &PlatformServer, dir: &Path, arguments: &Demo, steps: &mut Steps) -> Outcome {
    let client = connection::from_text(&std::fs::read_to_string(platform.kubeconfig())?)?;
    create_namespace(&client).await?;
    if arguments.pods {
        return Box::pin(pods::run(platform.kubeconfig(), steps)).await;
    }
    if arguments.garden {
        return garden::run(&client, &release::prepare(dir)?, steps).await;
    }
    request_cluster(&client, steps, serde_json::from_value(json!({"purposes": ["mcp"]}))?).await?;
    use_cluster(&client, steps).await
}

async fn request_cluster(client: &Client, steps: &mut Steps, spec: ClusterRequestSpec) -> Outcome {
    let requests = Api::namespaced(client.clone(), NAMESPACE);
    let purposes = spec.purposes.join(", ");
    requests.create(&PostParams::default(), &ClusterRequest::new("build", spec)).await?;
    steps.done(&format!("requested a cluster: ClusterRequest team-a/build, purpose {purposes}"));
    let granted = wait_until(requests, "build", |request| {
        request.status.as_ref().is_some_and(|status| ConditionType::Ready.is_true(&status.conditions))
    })
    .await?;
    let cluster = granted.status.and_then(|status| status.cluster_ref).map(|cluster| cluster.name).unwrap_or_default();
    steps.done(&format!("granted and ready: dedicated cluster {cluster}"));
    Ok(())
}

/// Requests limited access, and shows what it allows and forbids.
async fn use_cluster(client: &Client, steps: &mut Steps) -> Outcome {
    let access = Api::<AccessRequest>::namespaced(client.clone(), NAMESPACE);
    let request: AccessRequest = serde_json::from_value(json!({
        "apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": "build"},
        "spec": {"requestRef": {"name": "build"}, "permissions": [
            {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "list"]}]}]},
    }))?;
    access.create(&PostParams::default(), &request).await?;
    steps.done("requested access: AccessRequest team-a/build, only to get and list namespaces");
    let granted = wait_until(access, "build", |request| {
        request.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Granted))
    })
    .await?;
    let secret = granted.status.and_then(|status| status.access).map(|access| access.secret_ref.name);
    let secret = secret.ok_or_else(|| anyhow!("AccessRequest team-a/build is Granted but refers to no Secret"))?;
    let secret = Api::<Secret>::namespaced(client.clone(), NAMESPACE).get(&secret).await?;
    steps.done("granted: a Secret holds a kubeconfig with exactly those permissions");

    let text = credentials::text(&secret, access_secret::KUBECONFIG)?;
    let cluster_client = connection::from_text(&text)?;
    let namespaces = Api::<Namespace>::all(cluster_client.clone()).list(&ListParams::default()).await?;
    steps.done("listed the namespaces of the new cluster with that kubeconfig:");
    for namespace in &namespaces.items {
        data(&format!("namespace/{}", namespace.metadata.name.clone().unwrap_or_default()))?;
    }
    match Api::<Secret>::all(cluster_client).list(&ListParams::default()).await {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            steps.done("listing Secrets is forbidden, because it was not requested");
            Ok(())
        }
        Err(error) => Err(error.into()),
        Ok(_) => {
            Err(anyhow!("the kubeconfig can list Secrets without having requested it; please report this bug").into())
        }
    }
}

async fn delete_requests(platform: &PlatformServer, steps: &mut Steps) -> Outcome {
    let client = connection::from_text(&std::fs::read_to_string(platform.kubeconfig())?)?;
    let params = kube::api::DeleteParams::default();
    let access = Api::<AccessRequest>::namespaced(client.clone(), NAMESPACE);
    access.delete("build", &params).await?;
    wait_for_deletion(access, "build").await?;
    steps.done("deleted the AccessRequest: its token is revoked and its Secret is deleted");
    let requests = Api::<ClusterRequest>::namespaced(client, NAMESPACE);
    requests.delete("build", &params).await?;
    wait_for_deletion(requests, "build").await?;
    steps.done("deleted the ClusterRequest: the cluster is deleted after its idle grace period");
    Ok(())
}

async fn wait_until<K>(api: Api<K>, name: &str, is_done: impl Fn(&K) -> bool) -> Result<K, Failure>
where
    K: kube::Resource<DynamicType = ()> + Clone + std::fmt::Debug + serde::de::DeserializeOwned + Send + 'static,
{
    let pending = || WaitStatus::Pending(format!("            waiting for the {}", K::kind(&())));
    wait::until(api, name, STEP_TIMEOUT, |object| if is_done(object) { WaitStatus::Done } else { pending() }).await
}

/// Waits until the object is deleted.
async fn wait_for_deletion<K>(api: Api<K>, name: &str) -> Outcome
where
    K: kube::Resource<DynamicType = ()> + Clone + std::fmt::Debug + serde::de::DeserializeOwned + Send + 'static,
{
    let deleted = watch_object(api, name).try_any(|object| ready(object.is_none()));
    tokio::time::timeout(STEP_TIMEOUT, deleted)
        .await
        .map_err(|_| anyhow!("{} {name} still exists after {}", K::kind(&()), duration::human(STEP_TIMEOUT)))??;
    Ok(())
}

async fn create_namespace(client: &Client) -> Outcome {
    let namespace = Namespace {
        metadata: ObjectMeta { name: Some(NAMESPACE.to_owned()), ..ObjectMeta::default() },
        ..Namespace::default()
    };
    Api::<Namespace>::all(client.clone()).create(&PostParams::default(), &namespace).await?;
    Ok(())
}

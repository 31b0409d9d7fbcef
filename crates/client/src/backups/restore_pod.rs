//! Runs `allot restore` in a Pod that has the volumes, keys and flags of the platform's replicas.

use std::fs::File;

use allotment_core::controlplanes::kubernetes::ContainerPhase;
use allotment_framework::is_not_found;
use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Container, ContainerStateTerminated, Pod, PodSpec};
use kube::Api;
use kube::api::{AttachParams, DeleteParams, LogParams, ObjectMeta, PostParams};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep};

use super::chart::POLL_INTERVAL;
use crate::calls::errors;

const NAME: &str = "allot-restore";
const CONTAINER: &str = "allot";
const BUFFER_BYTES: usize = 256 << 10;
/// The flags of a replica that select its store.
const STORE_FLAGS: [&str; 6] = [
    "--etcd-servers=",
    "--etcd-prefix=",
    "--etcd-cafile=",
    "--etcd-certfile=",
    "--etcd-keyfile=",
    "--encryption-key-file=",
];

pub(super) struct RestorePod {
    pub(super) pods: Api<Pod>,
    pub(super) deadline: Instant,
}

impl RestorePod {
    /// Streams `file` into the Pod, and returns the Pod's output.
    pub(super) async fn run(&self, deployment: &Deployment, file: File, flags: &[&str]) -> Result<String> {
        let pod =
            render(deployment, flags).context("the Deployment has no container `allot`; install it with the chart")?;
        self.delete().await?;
        let created = self.pods.create(&PostParams::default(), &pod).await;
        created.map_err(|error| errors::about(&format!("cannot create Pod {NAME}"), &error))?;

        let result = self.restore(file).await;
        // The Pod holds the volume, which the replicas need.
        self.delete().await?;
        result
    }

    async fn restore(&self, file: File) -> Result<String> {
        if self.wait_until_started().await? {
            tokio::select! {
                biased;
                ended = self.wait_until_ended() => drop(ended?),
                sent = self.send(file) => sent?,
            }
        }

        let ended = self.wait_until_ended().await?;
        let output = self.pods.logs(NAME, &LogParams::default()).await?;
        ensure!(ended.exit_code == 0, "the restore failed with code {}:\n{}", ended.exit_code, output.trim_end());
        Ok(output)
    }

    async fn send(&self, file: File) -> Result<()> {
        let params = AttachParams::default().container(CONTAINER).stdin(true).stdout(false);
        let attached = self.pods.attach(NAME, &params.max_stdin_buf_size(BUFFER_BYTES)).await;
        let mut process = attached.map_err(|error| errors::about(&format!("cannot attach to Pod {NAME}"), &error))?;
        let mut stdin = process.stdin().context("the Pod has no standard input")?;

        let mut file = tokio::io::BufReader::with_capacity(BUFFER_BYTES, tokio::fs::File::from_std(file));
        tokio::io::copy_buf(&mut file, &mut stdin).await.context("cannot send the backup to the Pod")?;
        stdin.shutdown().await?;
        // Dropping the connection earlier could lose the end of the file.
        self.wait_until_ended().await.map(drop)
    }

    /// Returns whether the container is running, and `false` if it has ended already.
    async fn wait_until_started(&self) -> Result<bool> {
        loop {
            let pod = self.pods.get(NAME).await?;
            match ContainerPhase::of(&pod, CONTAINER) {
                _ if end_of(&pod).is_some() => return Ok(false),
                ContainerPhase::Running => return Ok(true),
                ContainerPhase::Waiting(cause) => self.pause(&cause).await?,
                ContainerPhase::Failed(cause) => bail!("Pod {NAME} cannot start: {cause}"),
            }
        }
    }

    async fn wait_until_ended(&self) -> Result<ContainerStateTerminated> {
        loop {
            if let Some(ended) = end_of(&self.pods.get(NAME).await?) {
                return Ok(ended);
            }
            self.pause("it is still running").await?;
        }
    }

    async fn delete(&self) -> Result<()> {
        match self.pods.delete(NAME, &DeleteParams::default().grace_period(1)).await {
            Err(error) if is_not_found(&error) => return Ok(()),
            deleted => deleted.map_err(|error| errors::about(&format!("cannot delete Pod {NAME}"), &error))?,
        };
        while self.pods.get_opt(NAME).await?.is_some() {
            self.pause("it is still terminating").await?;
        }
        Ok(())
    }

    async fn pause(&self, state: &str) -> Result<()> {
        ensure!(Instant::now() < self.deadline, "timed out waiting for Pod {NAME}: {state}");
        sleep(POLL_INTERVAL).await;
        Ok(())
    }
}

fn end_of(pod: &Pod) -> Option<ContainerStateTerminated> {
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    statuses.iter().find(|status| status.name == CONTAINER)?.state.as_ref()?.terminated.clone()
}

fn render(deployment: &Deployment, flags: &[&str]) -> Option<Pod> {
    let template = deployment.spec.clone()?.template;
    let spec = template.spec?;
    let replica = spec.containers.iter().find(|container| container.name == CONTAINER)?.clone();

    let mut args = Vec::from(["restore", "-", "--in-chart"].map(str::to_owned));
    args.extend(flags.iter().map(|flag| (*flag).to_owned()));
    let own = replica.args.as_deref()?;
    let is_on_etcd = own.iter().any(|flag| flag.starts_with("--etcd-servers="));
    for flag in own {
        let is_data_dir = !is_on_etcd && flag.starts_with("--data-dir=");
        if is_data_dir || STORE_FLAGS.iter().any(|prefix| flag.starts_with(prefix)) {
            args.push(flag.clone());
        }
    }

    let container = Container {
        args: Some(args),
        stdin: Some(true),
        stdin_once: Some(true),
        ports: None,
        lifecycle: None,
        startup_probe: None,
        readiness_probe: None,
        liveness_probe: None,
        ..replica
    };

    // Without this label, neither the Services nor the Deployment select the Pod.
    let mut labels = template.metadata.and_then(|metadata| metadata.labels).unwrap_or_default();
    labels.remove("app");
    Some(Pod {
        metadata: ObjectMeta { name: Some(NAME.to_owned()), labels: Some(labels), ..ObjectMeta::default() },
        spec: Some(PodSpec { containers: vec![container], restart_policy: Some("Never".to_owned()), ..spec }),
        status: None,
    })
}

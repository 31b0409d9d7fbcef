//! The steps from an empty bootstrap server to a landscape on its platform Cluster.

use std::path::PathBuf;
use std::time::Duration;

use allotment_api::reasons::{ClusterConditionReason, ConditionType, Verdict};
use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest};
use allotment_client::calls::errors;
use allotment_client::clusters::request_status;
use allotment_client::connection::{self, Target};
use allotment_core::conditions;
use allotment_landscape::copies::{Key, kind_of};
use allotment_processes::control_planes::handover;
use allotment_server::bootstrap::{Record, State};
use allotment_server::embedded::bootstrap::BootstrapServer;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::shell::quote_path;
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use kube::api::{DynamicObject, ListParams};
use kube::{Api, Client, ResourceExt};
use tokio::time::{Instant, sleep};

use crate::copies::{compare, uids_of};
use crate::destination::{Destination, Holder};
use crate::faults::Faults;
use crate::manifests::{Landscape, is_applied_first};
use crate::plan::{Hosting, Obstacle, Placement, Plan, needs_admission};
use crate::report::{Controllers, Report};
use crate::transfer::Transfer;
use allotment_system::terminal::note;

/// Time for a condition that normally holds within seconds, such as a new token or a finished deletion.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a denial may only mean that a provider has not published its profiles yet.
const DENIAL_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for checks that read several objects.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of objects that an error lists.
const MAX_LISTED: usize = 10;

/// The options of a bootstrap, other than its manifests.
#[derive(Debug)]
pub struct Settings {
    /// The image of the controllers. Without one, they run as a process.
    pub image: Option<String>,
    /// The directory with the programs of local control planes.
    pub assets: Option<PathBuf>,
    /// The time that each ClusterRequest has to become ready.
    pub timeout: Duration,
    /// The faults that a test injects.
    pub faults: Faults,
}

/// Sets up the landscape, or continues an earlier run.
pub async fn run(server: &BootstrapServer, landscape: &Landscape, settings: &Settings) -> Result<Report, Failure> {
    let source = settings.faults.layer(server.client().clone());
    Steps { server, source, landscape, settings }.run().await
}

/// The inputs of all steps.
struct Steps<'a> {
    server: &'a BootstrapServer,
    /// The client of the bootstrap server that works while it is frozen.
    source: Client,
    landscape: &'a Landscape,
    settings: &'a Settings,
}

impl Steps<'_> {
    /// Runs the steps that remain after the state of the stored [`Record`].
    async fn run(&self) -> Result<Report, Failure> {
        let stored = Record::read(&self.source).await?;
        let first_state = stored.as_ref().map_or(State::Preparing, |record| record.state);
        let mut record = match stored {
            Some(record) if first_state != State::Preparing => record,
            _ => self.prepare().await?,
        };
        if record.state == State::Frozen {
            if let Err(error) = self.copy().await {
                self.roll_back(&record).await;
                return Err(error.into());
            }
            // A failure of this write is not rolled back, because it may have been stored.
            record.state = State::Moved;
            record.write(&self.source).await?;
        }
        note(&format!("Moved: the landscape belongs to {}", record.destination()));
        self.finish(record, first_state).await
    }

    /// Gets the platform Cluster, installs the platform there and freezes the bootstrap server.
    async fn prepare(&self) -> Result<Record, Failure> {
        let dir = self.server.dir();
        // Fail before the slow steps if an earlier run left an obstacle. Deletions get time to finish below.
        let mut earlier = Transfer::read(&self.source).await?.plan;
        earlier.obstacles.retain(|obstacle| !matches!(obstacle, Obstacle::Terminating(_)));
        self.check_movable(&earlier)?;
        note(&format!("Preparing: applying the files to the bootstrap server in {}", dir.root().display()));
        Record { state: State::Preparing, cluster: String::new(), server: String::new() }.write(&self.source).await?;
        let target = Target { kubeconfig: Some(self.server.kubeconfig().to_owned()), context: None };
        let admin = connection::PlatformClient::connect(&target).await?;
        let writer = self.settings.faults.layer(admin.client.clone());
        let (objects, other_requests) = self.landscape.stages();
        // The scheduler must not see a request before the Purposes and providers that follow it in the files.
        self.landscape.apply(&writer, &objects).await?;
        let controllers = self.server.start_controllers().await;

        note(&format!("Preparing: waiting for {}", self.landscape.request));
        let cluster = self.wait_for_cluster(&admin).await?;
        self.landscape.apply(&writer, &other_requests).await?;
        for Key { namespace, name, .. } in other_requests.into_iter().map(Key::of) {
            // A pending request moves as it is, but the creation of a cluster should not be interrupted.
            request_status::wait(&admin, &namespace, &name, self.settings.timeout, is_pending).await?;
        }
        let transfer = self.wait_for_deletions().await?;
        self.check_movable(&transfer.plan)?;
        let name = format!("{}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any());
        let access = retry(async || Ok(controllers.admin_access(&cluster).await?)).await;
        let access = access.with_context(|| format!("cannot get admin access to Cluster {name}"))?;
        let record = Record { state: State::Frozen, cluster: name, server: access.endpoint.server.clone() };

        note(&format!("Preparing: installing the platform on {}", record.destination()));
        let destination = Destination::create(&access, dir, &self.settings.faults).await?;
        destination.reserve().await?;
        destination.install().await?;
        self.ensure_controllers(&destination, &transfer.plan).await?;
        // The originals may have changed since an attempt that could not be rolled back.
        transfer.delete_copies(&destination.client).await?;
        self.server.freeze().await;
        record.write(&self.source).await?;
        Ok(record)
    }

    /// Waits until the request for the platform Cluster is ready, and returns that Cluster.
    async fn wait_for_cluster(&self, admin: &connection::PlatformClient) -> Result<Cluster, Failure> {
        let Key { namespace, name, .. } = &self.landscape.request;
        let started = Instant::now();
        loop {
            let request = tokio::select! {
                biased;
                request = request_status::wait(admin, namespace, name, self.settings.timeout, |_| false) => request?,
                refusal = wait_for_refusal(admin, namespace, name) => {
                    return Err(Failure::new(Code::Denied, format!("{refusal}\n{}", self.hint())));
                }
            };
            match request_status::check_not_denied(&request) {
                Ok(()) => {
                    let cluster = request_status::cluster(admin, &request).await;
                    return Ok(cluster.with_context(|| format!("{} has no Cluster", self.landscape.request))?);
                }
                Err(_) if started.elapsed() < DENIAL_TIMEOUT => sleep(POLL_INTERVAL).await,
                Err(Failure { code, error }) => {
                    self.warn_about_providers().await;
                    return Err(Failure::new(code, format!("{error}\n{}", self.hint())));
                }
            }
        }
    }

    /// Prints the providers' problems, such as a missing Secret. They explain a denial, and the server is about to stop.
    async fn warn_about_providers(&self) {
        let api = Api::<ClusterProvider>::all(self.source.clone());
        let Ok(providers) = api.list(&ListParams::default()).await else { return };
        for provider in providers {
            let conditions = provider.status.iter().flat_map(|status| &status.conditions);
            for condition in conditions.filter(|condition| condition.status == "False") {
                note(&format!("warning: ClusterProvider {}: {}", provider.name_any(), condition.message));
            }
        }
    }

    /// Reads the bootstrap server once no object is terminating, or after a timeout.
    async fn wait_for_deletions(&self) -> Result<Transfer> {
        let started = Instant::now();
        loop {
            let transfer = Transfer::read(&self.source).await?;
            let is_waiting =
                transfer.plan.obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::Terminating(_)));
            if !is_waiting || started.elapsed() >= SETTLE_TIMEOUT {
                return Ok(transfer);
            }
            sleep(SLOW_POLL_INTERVAL).await;
        }
    }

    fn check_movable(&self, plan: &Plan) -> Result<()> {
        ensure!(plan.obstacles.is_empty(), "NotMovable:{}\n{}", listed(&plan.obstacles), self.hint());
        Ok(())
    }

    fn hint(&self) -> String {
        format!(
            "hint: to reach the bootstrap server, run `allot up --data-dir {}`",
            quote_path(self.server.dir().root())
        )
    }

    /// Copies the objects of the frozen server and verifies the copies.
    async fn copy(&self) -> Result<()> {
        let transfer = Transfer::read(&self.source).await?;
        self.check_movable(&transfer.plan)?;
        note(&format!("Frozen: copying {} objects", transfer.plan.objects.len()));
        let destination = Destination::open(self.server.dir(), &self.settings.faults).await?;
        destination.hold_lease().await?;
        if transfer.plan.local_control_planes().next().is_some() {
            destination.delete_deployment().await?;
        }
        transfer.copy(&destination.client).await?;
        // Read again, because a write that was admitted before the freeze can be stored after it.
        let transfer = Transfer::read(&self.source).await?;
        self.check_movable(&transfer.plan)?;
        let copies = transfer.list_copies(&destination.client).await?;
        let differences = compare(&transfer.plan.objects, &copies);
        ensure!(differences.is_empty(), "the copies do not match the bootstrap server:{}", listed(&differences));
        let holder = destination.holder().await?;
        ensure!(holder == Holder::Bootstrap, "lost the controllers' Lease during the move");
        Ok(())
    }

    /// Deletes the copies and unfreezes the bootstrap server. The Lease stays held, so copies that remain are inert.
    async fn roll_back(&self, record: &Record) {
        let cleanup = async {
            let destination = Destination::open(self.server.dir(), &self.settings.faults).await?;
            if destination.holder().await? == Holder::Other {
                return Ok(Holder::Other);
            }
            destination.hold_lease().await?;
            let transfer = Transfer::read(&self.source).await?;
            transfer.delete_copies(&destination.client).await?;
            anyhow::Ok(Holder::Bootstrap)
        };
        match cleanup.await {
            Ok(Holder::Other) => {
                note(
                    "warning: the bootstrap server stays frozen, because controllers have taken the Lease on the \
                     platform Cluster. If a move to it has finished, this data directory is an outdated copy. \
                     Otherwise stop them, delete the Lease and run the command again",
                );
                return;
            }
            Ok(Holder::Bootstrap | Holder::Unclaimed) => {}
            Err(error) => note(&format!("warning: copies remain until the next run: {}", errors::describe(&error))),
        }
        let unfrozen = Record { state: State::Preparing, ..record.clone() };
        match unfrozen.write(&self.source).await {
            Ok(()) => note("Preparing: rolled back, and the bootstrap server is in charge again"),
            Err(error) => note(&format!("warning: the bootstrap server stays frozen: {}", errors::describe(&error))),
        }
    }

    /// Hands the landscape to the controllers, and applies the files and this version.
    ///
    /// `first_state` is the state in which this run found the bootstrap server.
    async fn finish(&self, record: Record, first_state: State) -> Result<Report, Failure> {
        let dir = self.server.dir();
        dir.set_moved(&record.destination())?;
        let transfer = Transfer::read(&self.source).await?;
        Destination::open(dir, &self.settings.faults).await?.renew_admin(dir).await?;
        // The rest uses the new token, because upgraded controllers end a lasting one.
        let destination = Destination::open(dir, &self.settings.faults).await?;
        let has_admission = destination.installer().has_admission().await?;
        self.hand_over_control_planes(&destination, &transfer).await?;
        if destination.holder().await? == Holder::Bootstrap {
            record.write(&destination.client).await?;
            destination.hand_over().await?;
        }
        // An earlier run has installed the platform, possibly with an older version.
        if first_state == State::Moved {
            note("Moved: applying the CRDs and the files");
            destination.install().await?;
        }

        // If this run has applied the files to the bootstrap server, the copies already have their content.
        let are_copies_current = first_state == State::Preparing;
        let mut applicable = Vec::new();
        let mut postponed = Vec::new();
        for object in &self.landscape.objects {
            if are_copies_current && is_applied_first(object) && transfer.plan.moves(object) {
                continue;
            }
            let (group, _) = kind_of(object);
            if has_admission || !needs_admission(group) {
                applicable.push(object);
            } else {
                postponed.push(object);
            }
        }
        self.landscape.apply(&destination.client, &applicable).await?;
        // This comes last, because a new image interrupts admission.
        let controllers = self.ensure_controllers(&destination, &transfer.plan).await?;
        postponed.retain(|object| !transfer.plan.has_applied(object));
        let pending = postponed.into_iter().map(|object| Key::of(object).to_string()).collect();
        Ok(Report { record, kubeconfig: dir.moved_kubeconfig(), controllers, pending })
    }

    /// Moves the directories of the process runtime into the controllers' data directory.
    async fn hand_over_control_planes(&self, destination: &Destination, transfer: &Transfer) -> Outcome {
        let from = self.server.dir().root();
        let to = self.server.dir().moved_controllers();
        // An interrupted run may have moved some directories already.
        let mut remaining = Vec::new();
        for control_plane in transfer.plan.local_control_planes() {
            if handover::has_directory((from, uid_of(control_plane)))? {
                remaining.push(control_plane);
            }
        }
        if remaining.is_empty() {
            return Ok(());
        }
        DataDir::inspect(&to)?.create()?;
        let copies = transfer.list_copies(&destination.client).await?;
        let uids = uids_of(&copies);
        for control_plane in remaining {
            let Some(copy_uid) = uids.copy_of(control_plane) else {
                let key = Key::of(control_plane);
                return Err(anyhow!("the copy of {key} was deleted; its data is in {}", from.display()).into());
            };
            handover::hand_over((from, uid_of(control_plane)), (&to, copy_uid))?;
        }
        note(&format!("Moved: the control planes keep running until `allot down --data-dir {}`", quote_path(&to)));
        Ok(())
    }

    /// Deploys the controllers, or returns the command that runs them as a process.
    async fn ensure_controllers(&self, destination: &Destination, plan: &Plan) -> Result<Controllers> {
        let dir = self.server.dir();
        let has_local_control_planes = plan.local_control_planes().next().is_some();
        let hosting = Hosting { image: self.settings.image.as_deref(), has_local_control_planes, ..Hosting::default() };
        let kubeconfig = dir.root().join("controllers.kubeconfig");
        let Placement::Process { reason } = destination.ensure_controllers(hosting, dir, &kubeconfig).await? else {
            return Ok(Controllers::deployment());
        };
        let mut command = vec!["allot".to_owned(), "controllers".to_owned()];
        command.extend(["--kubeconfig".to_owned(), kubeconfig.display().to_string()]);
        command.extend(["--data-dir".to_owned(), dir.moved_controllers().display().to_string()]);
        if let Some(assets) = &self.settings.assets {
            command.extend(["--assets".to_owned(), assets.display().to_string()]);
        }
        if has_local_control_planes {
            command.extend(["--controlplane-runtime", "process"].map(str::to_owned));
        }
        Ok(Controllers::Process { reason, command })
    }
}

fn is_pending(request: &ClusterRequest) -> bool {
    request.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Pending))
}

fn uid_of(object: &DynamicObject) -> &str {
    object.metadata.uid.as_deref().unwrap_or_default()
}

/// Waits until the request's Cluster reports that its cluster belongs to another one. Returns the message.
async fn wait_for_refusal(admin: &connection::PlatformClient, namespace: &str, name: &str) -> String {
    let requests = Api::<ClusterRequest>::namespaced(admin.client.clone(), namespace);
    loop {
        sleep(SLOW_POLL_INTERVAL).await;
        let Ok(request) = requests.get(name).await else { continue };
        let Some(cluster) = request_status::cluster(admin, &request).await else { continue };
        if let Some(status) = &cluster.status
            && let Some(health) = conditions::find(&status.conditions, ConditionType::ClusterHealthy)
            && health.reason == ClusterConditionReason::Taken.as_str()
        {
            return format!("cannot use Cluster {}: {}: {}", cluster.name_any(), health.reason, health.message);
        }
    }
}

/// Repeats an operation until it succeeds. Returns its last error after [`SETTLE_TIMEOUT`].
pub(crate) async fn retry<T>(operation: impl AsyncFn() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match operation().await {
            Ok(value) => return Ok(value),
            Err(_) if started.elapsed() < SETTLE_TIMEOUT => sleep(POLL_INTERVAL).await,
            Err(error) => bail!("{} (tried for {} s)", errors::describe(&error), SETTLE_TIMEOUT.as_secs()),
        }
    }
}

/// Formats problems as indented lines.
fn listed(problems: &[impl std::fmt::Display]) -> String {
    let mut lines: Vec<String> = problems.iter().take(MAX_LISTED).map(|problem| format!("\n  {problem}")).collect();
    if problems.len() > MAX_LISTED {
        lines.push(format!("\n  and {} more", problems.len() - MAX_LISTED));
    }
    lines.concat()
}

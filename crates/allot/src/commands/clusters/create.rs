//! `allot create cluster`: requests a cluster and access, and writes a kubeconfig. Every step is idempotent, so running
//! the command again resumes it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_api::names::access_secret;
use allotment_api::reasons::{ConditionType, RequestReadyReason};
use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterRequestSpec, Extensions as _, RequestExtensions};
use allotment_client::connection::{self, Target};
use allotment_client::errors;
use allotment_client::kubeconfig_file::{self, is_stdout};
use allotment_client::merge;
use allotment_client::request_spec::DEFAULT_PURPOSE;
use allotment_client::role_access::{Granted, RoleAccess};
use allotment_client::roles::Role;
use allotment_client::scope::{Scope, post_params};
use allotment_client::{access, local_nodes, request_status, requests, snapshots, typos};
use allotment_core::{conditions, lifetime};
use allotment_pki::KubeconfigUser;
use allotment_system::duration;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::shell::quote_path;
use allotment_views::lifetime::describe;
use anyhow::{anyhow, bail};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, ObjectMeta, Preconditions};
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::simulation;
use crate::cli::{ClusterFlags, CreateCluster};
use crate::commands::release::Installation;
use crate::commands::{local, request_spec};
use crate::output::{self, note};

/// The label on the requests that this command creates.
const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "allot");
/// The time that the scheduler has to revise a denial, as it does when a provider has only just started.
const DENIAL_GRACE: Duration = Duration::from_secs(1);
const DENIAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Creates the cluster, or refreshes the kubeconfig of an existing one.
pub(crate) async fn run(target: &Target, arguments: CreateCluster) -> Outcome {
    let started = Instant::now();
    if let Some(path) = &arguments.write_kubeconfig {
        if is_stdout(path) && arguments.output.is_some() {
            return Err(Failure::new(Code::Usage, "--output and `--write-kubeconfig -` both use stdout; omit one"));
        }
        kubeconfig_file::check(path)?;
    }
    let name = arguments.object.name.as_str();
    let flags = &arguments.flags;
    let (scope, installation) = prepare(target, arguments.object.namespace.as_deref(), flags).await?;
    let is_submitted = submit(&scope, name, flags, arguments.lifetime, &[]).await?;
    let request = wait_until_ready(&scope, name).await?;
    let is_new = is_submitted || is_unfinished(&scope, &request).await?;
    let (access, stored) = tokio::join!(ensure_access(&scope, &request, flags), requests::get(&scope, name));
    let (granted, notes) = access?;
    let path = write_kubeconfig(&scope, &arguments, &granted)?;

    let details = granted.describe();
    note(&match is_new {
        true => format!("Created cluster {name} in {} ({details}).", duration::human(started.elapsed())),
        false => format!("Cluster {name} already exists and is ready ({details})."),
    });
    if !is_new && granted.replaced().is_some() {
        note(
            "warning: your earlier access had ended. In a logical cluster, so have the tokens and webhooks that it \
             created. Create them again, and pass `--ttl never` to keep them.",
        );
    }
    if granted.is_lowered() {
        note(
            "warning: in a logical cluster, the tokens and webhooks that you created with the earlier role have ended.",
        );
    }
    notes.iter().for_each(|line| note(line));
    if granted.namespace().is_some() && granted.role() != "custom" {
        note(&format!(
            "Your role applies only in {}. To add a namespace, run `allot create cluster {} --add-namespace NAME`.",
            granted.namespaces().join(", "),
            scope.arguments(name)
        ));
    }
    let stored = stored?;
    if let Some(deadline) = stored.as_ref().and_then(|request| describe(request, Timestamp::now())) {
        let extend = format!("allot extend cluster {}", scope.arguments(name));
        note(&format!("It expires {deadline}. To keep it longer, run `{extend}`."));
    }
    if !is_submitted && arguments.lifetime.is_some() && arguments.lifetime != stored.as_ref().and_then(lifetime::of) {
        note("warning: --lifetime applies only to a new cluster, so it has no effect.");
    }
    let release = install(&scope, installation, &request, &granted).await?;
    suggest_next(path.as_deref(), &scope.context_name(name), &granted);
    if arguments.output.is_none() {
        return Ok(());
    }
    let mut result = json!({
        "name": name, "namespace": scope.namespace, "role": granted.role(), "prefix": granted.grant.spec.prefix,
        "server": access::text(&granted.secret, access_secret::HOST)?, "context": scope.context_name(name),
        "kubeconfig": path.as_deref().map(Path::to_string_lossy),
    });
    if let Some(release) = release {
        result["release"] = release;
    }
    if let Some(deadline) = stored.as_ref().and_then(lifetime::deadline) {
        result["expiresAt"] = json!(deadline);
    }
    output::object(&result, arguments.output, name, || format!("{}/{name}: {details}", scope.namespace))
}

/// Checks the flags, loads the payload and connects to the platform, which it starts if necessary.
pub(super) async fn prepare(
    target: &Target,
    namespace: Option<&str>,
    flags: &ClusterFlags,
) -> Result<(Scope, Option<Installation>), Failure> {
    let started = Instant::now();
    if flags.install.payload.is_some() && !matches!(flags.role, None | Some(Role::ClusterAdmin)) {
        return Err(Failure::new(
            Code::Usage,
            "--payload is applied with your access, so it needs --role cluster-admin",
        ));
    }
    let installation = Installation::prepare(&flags.install).await?;
    let platform = local::connect_or_start(target, flags.nodes.is_some()).await?;
    let remaining = flags.timeout.saturating_sub(started.elapsed());
    let scope = Scope::new(platform, namespace, remaining);
    Ok((scope, installation))
}

/// Submits the request that the flags describe. Returns whether it is new.
pub(super) async fn submit(
    scope: &Scope,
    name: &str,
    flags: &ClusterFlags,
    lifetime: Option<Duration>,
    annotations: &[(&str, &str)],
) -> Result<bool, Failure> {
    let spec = request_spec::spec(&flags.spec_args);
    typos::check(scope, name, spec.clone()).await?;
    super::kind::ensure_provider(scope, &spec).await?;
    simulation::ensure_profile(scope, &spec).await?;
    let mut extensions = RequestExtensions::default();
    extensions.nodes = flags.nodes;
    extensions.snapshot_ref.clone_from(&flags.from);
    extensions.lifetime = lifetime.map(lifetime::format);
    Ok(ensure_request(scope, name, spec, &extensions, annotations).await?)
}

/// Waits for a granted request's nodes and for access. Also returns the notes about the cluster.
pub(super) async fn ensure_access(
    scope: &Scope,
    request: &ClusterRequest,
    flags: &ClusterFlags,
) -> Result<(Granted, Vec<String>), Failure> {
    if flags.nodes.is_some() {
        local_nodes::wait(scope, request).await?;
    }
    let name = request.name_any();
    let desired =
        RoleAccess { name: &name, request, role: flags.role, default_role: Role::ClusterAdmin, ttl: flags.ttl };
    let (granted, mut notes) =
        tokio::join!(desired.ensure_in(scope, &flags.add_namespaces), request_status::notes(&scope.platform, request));
    let granted = granted?;
    if granted.namespace().is_none() && !flags.add_namespaces.is_empty() {
        let cause = "the cluster is dedicated. Use `kubectl create namespace`.";
        notes.push(format!("warning: --add-namespace has no effect, because {cause}"));
    }
    Ok((granted, notes))
}

/// Applies the payload, if there is one, and returns its report.
pub(super) async fn install(
    scope: &Scope,
    installation: Option<Installation>,
    request: &ClusterRequest,
    granted: &Granted,
) -> Result<Option<serde_json::Value>, Failure> {
    let Some(mut installation) = installation else { return Ok(None) };
    let client = connect(scope, granted)?;
    if installation.waits_for_workloads() && simulation::lacks_rollouts(scope, request, &client).await {
        installation.skip_waiting();
    }
    let report = installation.apply(&client, scope.remaining()).await?;
    Ok(Some(json!(report)))
}

/// Creates the ClusterRequest, or checks that the existing one matches the flags and scales it. Returns whether it is new.
pub(crate) async fn ensure_request(
    scope: &Scope,
    name: &str,
    flags: ClusterRequestSpec,
    extensions: &RequestExtensions,
    annotations: &[(&str, &str)],
) -> anyhow::Result<bool> {
    let has_flags = flags != ClusterRequestSpec::default();
    let mut desired = ClusterRequest::new(name, flags);
    if desired.spec.purposes.is_empty() {
        desired.spec.purposes.push(DEFAULT_PURPOSE.to_owned());
    }
    desired.labels_mut().insert(MANAGED_BY.0.to_owned(), MANAGED_BY.1.to_owned());
    for &(key, value) in annotations {
        desired.annotations_mut().insert(key.to_owned(), value.to_owned());
    }
    let nodes = extensions.nodes;
    let nodes_of = |request: &ClusterRequest| RequestExtensions::of(request).nodes;
    match requests::get(scope, name).await? {
        None => ensure_namespace(scope).await,
        Some(existing)
            if existing.metadata.deletion_timestamp.is_some() || lifetime::has_expired(&existing.metadata) =>
        {
            scope.wait_for_deletion(&existing).await?
        }
        Some(existing)
            if (existing.spec != desired.spec || RequestExtensions::of(&existing) != *extensions)
                && is_failed_attempt(&existing) =>
        {
            // The precondition protects a request that was granted in the meantime.
            let unchanged = Preconditions { uid: existing.uid(), resource_version: existing.resource_version() };
            let deleted =
                scope.api::<ClusterRequest>().delete(name, &DeleteParams::default().preconditions(unchanged)).await;
            deleted.map_err(|error| scope.error::<ClusterRequest>(name, &error))?;
            scope.wait_for_deletion(&existing).await?;
        }
        Some(existing)
            if (existing.spec != desired.spec && has_flags)
                || (nodes.is_some() && nodes_of(&existing).is_none())
                || extensions
                    .snapshot_ref
                    .as_ref()
                    .is_some_and(|wanted| !snapshots::is_named_by(&existing, wanted)) =>
        {
            bail!(request_status::conflict(&scope.namespace, name))
        }
        Some(existing) => {
            if let Some(nodes) = nodes.filter(|_| nodes != nodes_of(&existing)) {
                requests::scale(scope, &existing, nodes).await?;
            }
            let is_ready = existing.status.is_some_and(|status| ConditionType::Ready.is_true(&status.conditions));
            if is_ready && extensions.snapshot_ref.is_some() {
                note(&format!(
                    "warning: an existing cluster is not copied again, even if its snapshot was replaced; for a new \
                     copy, first run `allot delete cluster {}`",
                    scope.arguments(name)
                ));
            }
            return Ok(false);
        }
    }
    requests::create(scope, &desired, extensions).await?;
    Ok(true)
}

/// Returns whether an earlier run of this command was denied. Such a request has no cluster, so it can be replaced.
fn is_failed_attempt(request: &ClusterRequest) -> bool {
    request_status::denial(request).is_some() && is_managed(request)
}

fn is_managed(request: &ClusterRequest) -> bool {
    request.labels().get(MANAGED_BY.0).is_some_and(|by| by == MANAGED_BY.1)
}

/// Returns whether an earlier run of this command was denied or interrupted before it requested access.
async fn is_unfinished(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<bool> {
    Ok(is_managed(request) && scope.get::<AccessRequest>(&request.name_any()).await?.is_none())
}

/// Creates a missing namespace if the user may. Otherwise, creating the request reports the problem.
async fn ensure_namespace(scope: &Scope) {
    let api = Api::<Namespace>::all(scope.platform.client.clone());
    if scope.namespace == "default" || !matches!(api.get_opt(&scope.namespace).await, Ok(None)) {
        return;
    }
    let metadata = ObjectMeta { name: Some(scope.namespace.clone()), ..ObjectMeta::default() };
    if api.create(&post_params(), &Namespace { metadata, ..Namespace::default() }).await.is_ok() {
        note(&format!("Created namespace {} on the platform.", scope.namespace));
    }
}

pub(crate) async fn wait_until_ready(scope: &Scope, name: &str) -> Result<ClusterRequest, Failure> {
    let cancel = format!("`allot delete cluster {}` to cancel", scope.arguments(name));
    wait_with_hint(scope, name, &format!("run this command again to keep waiting, or {cancel}")).await
}

/// Waits until the request is ready. The error for a timeout ends with `hint`.
pub(super) async fn wait_with_hint(scope: &Scope, name: &str, hint: &str) -> Result<ClusterRequest, Failure> {
    let delete = format!("`allot delete cluster {}`", scope.arguments(name));
    let wait = async || {
        let waited = request_status::wait(&scope.platform, &scope.namespace, name, scope.remaining(), is_lost).await;
        waited.map_err(|failure| anyhow!("{}\nhint: {hint}", errors::describe(&failure.error)))
    };
    let mut request = wait().await?;
    let decided = Instant::now();
    while request_status::denial(&request).is_some()
        && decided.elapsed() < DENIAL_GRACE
        && scope.remaining() > DENIAL_GRACE
    {
        tokio::time::sleep(DENIAL_POLL_INTERVAL).await;
        request = wait().await?;
    }
    if is_lost(&request) {
        return Err(anyhow!("the Cluster behind {name} was deleted; run {delete}, then create it again").into());
    }
    request_status::check_with_advice(&scope.platform, &request).await?;
    Ok(request)
}

fn is_lost(request: &ClusterRequest) -> bool {
    let ready = request.status.as_ref().and_then(|status| conditions::find(&status.conditions, ConditionType::Ready));
    let reason = ready.and_then(|ready| RequestReadyReason::from_text(&ready.reason));
    matches!(reason, Some(RequestReadyReason::ClusterLost | RequestReadyReason::ClusterDeleting))
}

/// Connects to the new cluster with the user's access, to apply a release.
fn connect(scope: &Scope, granted: &Granted) -> anyhow::Result<kube::Client> {
    if granted.namespace().is_some() {
        bail!("cannot apply --payload, because the cluster is shared; request a dedicated one");
    }
    let user = KubeconfigUser::Token(access::text(&granted.secret, access_secret::TOKEN)?.into());
    connection::from_text(&granted.kubeconfig(scope, user)?.to_yaml())
}

pub(super) fn render_kubeconfig(
    scope: &Scope,
    name: &str,
    flags: &ClusterFlags,
    granted: &Granted,
) -> anyhow::Result<Zeroizing<String>> {
    let user = match flags.static_token {
        true => KubeconfigUser::Token(access::text(&granted.secret, access_secret::TOKEN)?.into()),
        false => access::plugin(&scope.platform, &scope.namespace, name)?,
    };
    Ok(granted.kubeconfig(scope, user)?.to_yaml())
}

/// Writes or merges the kubeconfig. Returns the file, unless it was only merged.
fn write_kubeconfig(scope: &Scope, arguments: &CreateCluster, granted: &Granted) -> Result<Option<PathBuf>, Failure> {
    let name = arguments.object.name.as_str();
    let text = render_kubeconfig(scope, name, &arguments.flags, granted)?;
    let path = match &arguments.write_kubeconfig {
        Some(path) if is_stdout(path) => Some(path.clone()),
        Some(path) => Some(std::path::absolute(path)?),
        None if arguments.merge => None,
        None => Some(kubeconfig_file::default_path(scope, name)?),
    };
    if let Some(path) = &path {
        kubeconfig_file::write(path, &text)?;
    }
    if arguments.merge {
        let platform = &kubeconfig_file::platform_id(&scope.platform);
        merge::apply(&merge::Entry { name: &scope.context_name(name), platform, kubeconfig: &text }, true)?;
    }
    Ok(path)
}

fn suggest_next(path: Option<&Path>, context: &str, granted: &Granted) {
    let select = match path {
        Some(path) if is_stdout(path) => return,
        Some(path) => format!("export KUBECONFIG={}", quote_path(path)),
        None => format!("kubectl config use-context {context}"),
    };
    let resource = if granted.namespace().is_some() { "configmaps" } else { "namespaces" };
    note(&format!("\n  {select}\n  kubectl get {resource}"));
}

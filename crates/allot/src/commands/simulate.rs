//! `allot simulate`: runs the scheduler from `allotment_core` on a snapshot of the platform. It writes nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_admission::lifetimes::LifetimeChange;
use allotment_admission::{Caller, Config, Denial, Operation, Request, review};
use allotment_api::names;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{
    Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ClusterRequestSpec, ClusterSnapshot, Purpose,
    TraitEquivalence,
};
use allotment_client::calls::listing::{self, ListError, ListItem, ListScope, NotServed, without_managed_fields};
use allotment_client::catalog::locations;
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::manifests::{Input, Manifest, decode_error, display_name};
use allotment_core::lifetimes::EXEMPT_NAMESPACES;
use allotment_core::requests::{Object, Snapshot, WhatIf, WhatIfOutcome};
use allotment_core::write::ObjectKey;
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_system::progress::Progress;
use anyhow::{Context as _, anyhow, bail, ensure};
use k8s_openapi::api::core::v1::Namespace;
use kube::core::PartialObjectMeta;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::placement::simulate::{self, Changes, KINDS};
use super::request_spec;
use crate::cli::Simulate;
use crate::output;

/// The name prefix of simulated requests.
const NAME_PREFIX: &str = "simulated";
/// Maximum rows per table in text output. JSON output is not truncated.
const MAX_ROWS: usize = 20;
/// The number of scheduling decisions between progress updates.
const DECISIONS_PER_UPDATE: usize = 100;

/// Runs the simulation and prints its report.
pub(crate) async fn run(target: &Target, arguments: Simulate) -> Outcome {
    let wanted = [[request_spec::KIND].as_slice(), &KINDS].concat();
    let objects = Input::read(arguments.file.as_slice(), arguments.read.recursive, &wanted)?.strict()?;
    if let Some(changes) = Changes::read(&arguments, &objects)? {
        return simulate::run(target, &arguments, changes).await;
    }
    let source = arguments.file.as_deref().map(|path| request_spec::only_request(path, &objects)).transpose()?;
    let manifest = match source {
        Some(source) => Some(source.validated()?),
        None if arguments.spec_args.purposes.is_empty() => None,
        None => Some(request_spec::manifest(None, arguments.read, &arguments.spec_args)?),
    };
    let purposes = purposes(&arguments)?;
    let platform = PlatformClient::connect(target).await?;
    let from_file = manifest.as_ref().and_then(|manifest| manifest["metadata"]["namespace"].as_str());
    let namespace = arguments.namespace.as_deref().or(from_file).unwrap_or(&platform.namespace).to_owned();

    let deadline = i64::try_from(arguments.provisioning_deadline.as_secs()).unwrap_or(i64::MAX);
    let progress = Progress::start();
    let empty = Snapshot::with_provisioning_deadline(deadline).with_shoot_names(allotment_controllers::shoot_name_of);
    let read = read(&platform, empty, &progress).await?;
    let CurrentState { snapshot, terminating } = read;
    if manifest.is_some() {
        check_namespace(&snapshot, &terminating, &namespace)?;
    }
    let spec = match &manifest {
        Some(manifest) => Some(validated_spec(&snapshot, manifest, source, &namespace)?),
        None => None,
    };
    let mut simulation = WhatIf::new(snapshot, system_env().now());
    let waiting: Vec<ObjectKey> = simulation.snapshot().waiting().cloned().collect();
    apply_changes(&mut simulation, &arguments, purposes)?;
    if let Some(spec) = &spec {
        check_lifetime(simulation.snapshot(), spec, &namespace)?;
    }
    let count = usize::try_from(arguments.count).unwrap_or(usize::MAX);
    let keys =
        spec.as_ref().map_or_else(Vec::new, |spec| simulation.add_requests(&namespace, NAME_PREFIX, spec, count));
    let on_progress = |decided: usize, queued: usize| {
        if decided.is_multiple_of(DECISIONS_PER_UPDATE) {
            progress.hint(format!("scheduled {decided} requests, {queued} queued"));
        }
    };
    simulation.run_with_progress(on_progress).context("the simulation did not converge; please report this bug")?;
    progress.end();

    let report = Report::new(&simulation, &keys, &waiting);
    output::report(arguments.output, &report.as_value(&namespace, spec.as_ref()), || {
        report.as_text(&namespace, spec.as_ref())
    })
}

fn purposes(arguments: &Simulate) -> anyhow::Result<Vec<Purpose>> {
    let mut purposes = Vec::new();
    for path in &arguments.purpose_file {
        let sources = Input::read(&[path], arguments.read.recursive, &[(names::GROUP, "Purpose")])?.strict();
        let sources = sources.context("cannot read the Purposes")?;
        ensure!(!sources.is_empty(), "{} contains no Purpose", display_name(path));
        for source in &sources {
            let document = source.validated()?;
            let name = source.text(&["metadata", "name"]);
            ensure!(!name.is_empty(), source.error(&["metadata.name: Required value".to_owned()]));
            run_admission("Purpose", name, "", &document, None).map_err(|errors| source.error(&errors))?;
            let purpose = serde_json::from_value(document);
            purposes.push(purpose.map_err(|error| source.error(&[decode_error(&error)]))?);
        }
    }
    Ok(purposes)
}

/// Checks that the namespace accepts new objects. The errors quote the API server's wording.
fn check_namespace(snapshot: &Snapshot, terminating: &BTreeSet<String>, namespace: &str) -> anyhow::Result<()> {
    if !snapshot.has_namespace(namespace) {
        bail!(
            "a ClusterRequest in namespace {namespace} would be rejected: namespaces {namespace:?} not found; \
             create it first, or select another namespace with -n"
        );
    }
    if terminating.contains(namespace) {
        bail!(
            "a ClusterRequest in namespace {namespace} would be rejected: unable to create new content in namespace \
             {namespace} because it is being terminated; select another namespace with -n"
        );
    }
    Ok(())
}

/// Returns the manifest's spec if admission accepts it.
fn validated_spec(
    snapshot: &Snapshot,
    manifest: &Value,
    source: Option<&Manifest>,
    namespace: &str,
) -> anyhow::Result<ClusterRequestSpec> {
    let rejected = |errors: Vec<String>| match source {
        Some(source) => source.error(&errors),
        None => anyhow!("the ClusterRequest would be rejected: {}", errors.join("; ")),
    };
    run_admission("ClusterRequest", NAME_PREFIX, namespace, manifest, Some(snapshot)).map_err(rejected)?;
    serde_json::from_value(manifest["spec"].clone()).map_err(|error| rejected(vec![decode_error(&error)]))
}

/// Checks an explicit lifetime against the Purposes of the simulation. An omitted one gets a valid default.
fn check_lifetime(snapshot: &Snapshot, spec: &ClusterRequestSpec, namespace: &str) -> anyhow::Result<()> {
    if spec.lifetime.is_none() {
        return Ok(());
    }
    let names = spec.purposes.iter().filter(|_| !EXEMPT_NAMESPACES.contains(&namespace));
    let purposes = names.filter_map(|name| Some((name.clone(), snapshot.purpose(name)?.clone()))).collect();
    let change = LifetimeChange::new(ClusterRequest::new(NAME_PREFIX, spec.clone()), None, purposes);
    change.validate(system_env().now()).map_err(|error| anyhow!("the ClusterRequest would be rejected: {error}"))
}

/// Runs admission in this process. Prints its warnings and returns its errors.
fn run_admission(
    kind: &str,
    name: &str,
    namespace: &str,
    object: &Value,
    snapshot: Option<&Snapshot>,
) -> Result<(), Vec<String>> {
    let request = Request {
        operation: Operation::Create,
        group: names::GROUP,
        kind,
        resource: "",
        subresource: "",
        namespace,
        name,
        object,
        old_object: &Value::Null,
        caller: &Caller::default(),
        dry_run: false,
        now: system_env().now(),
    };
    match review(&Config::default(), snapshot, &request) {
        Ok(reviewed) => {
            reviewed.warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
            Ok(())
        }
        Err(Denial::Invalid(errors)) => Err(errors.iter().map(ToString::to_string).collect()),
        Err(Denial::Forbidden(message)) => Err(vec![message]),
    }
}

/// Lists all inputs of the scheduler.
///
/// Lists requests, then Grants, then Clusters, so that a request granted in between does not appear to have lost its
/// Grant or Cluster.
async fn read(platform: &PlatformClient, snapshot: Snapshot, progress: &Progress) -> anyhow::Result<CurrentState> {
    let mut terminating = BTreeSet::new();
    let mut reader = Reader { platform, snapshot, progress };
    let namespace = |namespace: PartialObjectMeta<Namespace>| {
        let name = namespace.name_any();
        let labels = namespace.labels().clone();
        if namespace.metadata.deletion_timestamp.is_some() {
            terminating.insert(name.clone());
        }
        Object::Namespace { name, labels }
    };
    reader.load::<Namespace, _>(namespace).await?;
    reader
        .load::<ClusterProvider, _>(|provider: ClusterProvider| {
            Object::Provider(Arc::new(without_managed_fields(provider)))
        })
        .await?;
    reader.load::<Purpose, _>(|purpose: Purpose| Object::Purpose(Arc::new(without_managed_fields(purpose)))).await?;
    reader
        .load::<TraitEquivalence, _>(|equivalence: TraitEquivalence| {
            Object::Equivalence(Arc::new(without_managed_fields(equivalence)))
        })
        .await?;
    reader
        .load::<ClusterRequest, _>(|request: ClusterRequest| Object::Request(Arc::new(without_managed_fields(request))))
        .await?;
    reader
        .load::<ClusterRequestGrant, _>(|grant: ClusterRequestGrant| {
            Object::Grant(Arc::new(without_managed_fields(grant)))
        })
        .await?;
    reader.load::<Cluster, _>(|cluster: Cluster| Object::Cluster(Arc::new(without_managed_fields(cluster)))).await?;
    reader.load_cluster_snapshots().await?;
    match locations::load(platform, &mut reader.snapshot).await {
        Err(ListError::Forbidden(cause)) => {
            output::note(&format!("warning: the result may not reflect SeedBindings: {cause}"));
        }
        loaded => loaded?,
    }
    Ok(CurrentState { snapshot: reader.snapshot, terminating })
}

/// The current state of the platform.
struct CurrentState {
    snapshot: Snapshot,
    /// The terminating namespaces.
    terminating: BTreeSet<String>,
}

/// A loader that adds one kind at a time to a snapshot.
struct Reader<'a> {
    platform: &'a PlatformClient,
    snapshot: Snapshot,
    progress: &'a Progress,
}

impl Reader<'_> {
    async fn load<K, T>(&mut self, object: impl FnMut(T) -> Object) -> anyhow::Result<()>
    where
        K: Resource<DynamicType = ()>,
        K::Scope: ListScope<K>,
        T: ListItem<K>,
    {
        let on_progress = |count: usize| self.progress.hint(format!("reading {}: {count}", K::plural(&())));
        let objects = listing::list_with::<K, T, Object>(self.platform, None, object, on_progress)
            .await
            .map_err(with_permission_hint)?;
        objects.into_iter().for_each(|object| self.snapshot.apply(object));
        Ok(())
    }

    /// Warns if the user cannot list them, because only the result for a copy depends on them.
    async fn load_cluster_snapshots(&mut self) -> anyhow::Result<()> {
        match listing::all::<ClusterSnapshot>(self.platform, None).await {
            Ok(listed) => {
                for snapshot in listed {
                    self.snapshot.set_cluster_snapshot(ObjectKey::of(&snapshot.metadata), Some(Arc::new(snapshot)));
                }
            }
            Err(ListError::Forbidden(message)) => output::note(&format!("warning: copies appear as denied: {message}")),
            Err(ListError::Failed(error)) if error.is::<NotServed>() => {}
            Err(ListError::Failed(error)) => return Err(error),
        }
        Ok(())
    }
}

fn with_permission_hint(error: ListError) -> anyhow::Error {
    match error {
        ListError::Forbidden(message) => {
            anyhow!("{message}; run `allot help simulate` to see the required permissions")
        }
        ListError::Failed(error) => error,
    }
}

fn apply_changes(simulation: &mut WhatIf, arguments: &Simulate, purposes: Vec<Purpose>) -> anyhow::Result<()> {
    for purpose in purposes {
        simulation.put(Object::Purpose(Arc::new(purpose)));
    }
    for cluster in &arguments.drain {
        let exists = ObjectKey::parse(cluster).is_some_and(|key| simulation.drain(&key));
        if !exists {
            bail!("--drain: Cluster {cluster} not found; run `allot tree` to list the Clusters");
        }
    }
    for provider in &arguments.without_provider {
        if !simulation.stop_provider(provider) {
            bail!("--without-provider: ClusterProvider {provider} not found; run `allot top providers` to list them");
        }
    }
    Ok(())
}

/// The outcomes of a set of requests.
#[derive(Debug, Default)]
struct Tally {
    count: usize,
    granted: usize,
    rejected: BTreeMap<Rejection, usize>,
    /// The number of granted requests per Cluster.
    by_cluster: BTreeMap<String, usize>,
}

/// The key that groups pending and denied requests. It includes the Purposes and the full message, because the fix
/// depends on both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rejection {
    verdict: &'static str,
    reason: String,
    purposes: Vec<String>,
    message: String,
}

impl Tally {
    fn new(simulation: &WhatIf, keys: &[ObjectKey]) -> Self {
        let mut tally = Tally { count: keys.len(), ..Tally::default() };
        for key in keys {
            let (verdict, reason, message) = match simulation.outcome(key) {
                WhatIfOutcome::Granted { cluster } => {
                    tally.granted += 1;
                    *tally.by_cluster.entry(cluster.to_string()).or_default() += 1;
                    continue;
                }
                WhatIfOutcome::Refused { verdict, reason, message } => (verdict.as_str(), reason, message),
                WhatIfOutcome::Undecided => {
                    (Verdict::Pending.as_str(), "Scheduling".to_owned(), "not decided".to_owned())
                }
            };
            let purposes = simulation.snapshot().request(key).map(|request| request.spec.purposes.clone());
            let rejected = Rejection { verdict, reason, purposes: purposes.unwrap_or_default(), message };
            *tally.rejected.entry(rejected).or_default() += 1;
        }
        tally
    }

    fn count_with(&self, verdict: Verdict) -> usize {
        self.rejected.iter().filter(|(rejected, _)| rejected.verdict == verdict.as_str()).map(|(_, count)| count).sum()
    }

    /// Returns the groups sorted by verdict, then by descending size.
    fn reasons(&self) -> Vec<(&Rejection, usize)> {
        let mut reasons: Vec<(&Rejection, usize)> =
            self.rejected.iter().map(|(rejected, count)| (rejected, *count)).collect();
        reasons.sort_by_key(|(rejected, count)| (rejected.verdict, Reverse(*count)));
        reasons
    }

    fn as_value(&self) -> Value {
        let reason = |(rejected, count): (&Rejection, usize)| {
            let Rejection { verdict, reason, purposes, message } = rejected;
            json!({"status": verdict, "reason": reason, "purposes": purposes, "count": count, "message": message})
        };
        let reasons: Vec<Value> = self.reasons().into_iter().map(reason).collect();
        json!({"count": self.count, "granted": self.granted, "denied": self.count_with(Verdict::Denied),
            "pending": self.count_with(Verdict::Pending), "reasons": reasons})
    }

    /// Formats one line per group. Includes the Purposes if they differ between groups.
    fn as_lines(&self) -> Vec<String> {
        let reasons = self.reasons();
        let mixed = reasons.iter().any(|(rejected, _)| rejected.purposes != reasons[0].0.purposes);
        let line = |(rejected, count): &(&Rejection, usize)| {
            let Rejection { verdict, reason, purposes, message } = rejected;
            let suffix = if mixed { format!(" for {}", purposes.join(", ")) } else { String::new() };
            format!("  {:<9} {count}{suffix}: {reason}: {message}", verdict.to_lowercase())
        };
        let mut lines: Vec<String> = reasons.iter().take(MAX_ROWS).map(line).collect();
        if reasons.len() > MAX_ROWS {
            let others = &reasons[MAX_ROWS..];
            let requests: usize = others.iter().map(|(_, count)| count).sum();
            let reasons = output::counted(others.len(), "reason");
            let requests = output::counted(requests, "request");
            lines.push(format!("  and {reasons} for another {requests}; use -o json to see all"));
        }
        lines
    }
}

/// Totals for the new Clusters with the same profile and purposes.
#[derive(Debug, Default, Clone, Copy)]
struct NewClusters {
    clusters: usize,
    requests: usize,
    spares: usize,
}

/// The result of a simulation.
#[derive(Debug, Default)]
struct Report {
    simulated: Tally,
    waiting: Tally,
    /// The new Clusters, by profile and purposes.
    created: BTreeMap<(String, String), NewClusters>,
    /// The number of requests added to each existing Cluster.
    existing: BTreeMap<String, usize>,
}

impl Report {
    fn new(simulation: &WhatIf, keys: &[ObjectKey], waiting: &[ObjectKey]) -> Self {
        let simulated = Tally::new(simulation, keys);
        let waiting = Tally::new(simulation, waiting);
        let mut existing: BTreeMap<String, usize> = BTreeMap::new();
        for (cluster, count) in simulated.by_cluster.iter().chain(&waiting.by_cluster) {
            *existing.entry(cluster.clone()).or_default() += count;
        }
        let mut created: BTreeMap<(String, String), NewClusters> = BTreeMap::new();
        for key in simulation.created_clusters() {
            let Some(cluster) = simulation.snapshot().cluster(key) else { continue };
            let provider = &cluster.spec.cluster_provider_ref;
            let kind = (format!("{}/{}", provider.name, provider.profile), cluster.spec.purposes.join(", "));
            let entry = created.entry(kind).or_default();
            entry.clusters += 1;
            entry.requests += existing.remove(&key.to_string()).unwrap_or(0);
            entry.spares += usize::from(cluster.annotations().contains_key(names::SPARE));
        }
        Report { simulated, waiting, created, existing }
    }

    fn as_value(&self, namespace: &str, spec: Option<&ClusterRequestSpec>) -> Value {
        let created: Vec<Value> = self
            .created
            .iter()
            .map(|((profile, purposes), created)| {
                let purposes: Vec<&str> = purposes.split(", ").collect();
                json!({"profile": profile, "purposes": purposes, "clusters": created.clusters,
                    "requests": created.requests, "spares": created.spares})
            })
            .collect();
        let existing: Vec<Value> =
            self.existing.iter().map(|(cluster, count)| json!({"cluster": cluster, "requests": count})).collect();
        json!({"namespace": namespace, "shape": spec, "requests": self.simulated.as_value(), "newClusters": created,
            "existingClusters": existing, "waitingBefore": self.waiting.as_value()})
    }

    fn as_text(&self, namespace: &str, spec: Option<&ClusterRequestSpec>) -> String {
        let mut lines = Vec::new();
        if let Some(spec) = spec {
            let purposes = spec.purposes.join(", ");
            lines.push(format!(
                "{} simulated in namespace {namespace} for {purposes}",
                output::counted(self.simulated.count, "request")
            ));
            lines.extend(self.outcome(&self.simulated));
        }
        if spec.is_none() && self.waiting.count == 0 {
            lines.push("no pending requests".to_owned());
        }
        if self.waiting.count > 0 {
            lines.push(format!("{} currently pending or denied", output::counted(self.waiting.count, "request")));
            lines.extend(self.outcome(&self.waiting));
        }
        let (clusters, spares) = self
            .created
            .values()
            .fold((0, 0), |(clusters, spares), created| (clusters + created.clusters, spares + created.spares));
        match (clusters, spares) {
            (0, _) => lines.push("no new Clusters".to_owned()),
            (_, 0) => lines.push(output::counted(clusters, "new Cluster")),
            _ => lines.push(format!("{}, {spares} of them spare", output::counted(clusters, "new Cluster"))),
        }
        if !self.created.is_empty() {
            let rows: Vec<Vec<String>> = self
                .created
                .iter()
                .map(|((profile, purposes), created)| {
                    let numbers = [created.clusters, created.spares, created.requests].map(|number| number.to_string());
                    [vec![profile.clone(), purposes.clone()], numbers.to_vec()].concat()
                })
                .collect();
            lines.push(String::new());
            lines.push(output::table(&["NEW FROM PROFILE", "PURPOSES", "CLUSTERS", "SPARES", "REQUESTS"], &rows));
        }
        if !self.existing.is_empty() {
            let mut sorted: Vec<(&String, &usize)> = self.existing.iter().collect();
            sorted.sort_by_key(|(cluster, count)| (Reverse(**count), *cluster));
            let rows: Vec<Vec<String>> = sorted
                .iter()
                .take(MAX_ROWS)
                .map(|(cluster, count)| vec![(*cluster).clone(), count.to_string()])
                .collect();
            lines.push(String::new());
            lines.push(output::table(&["EXISTING CLUSTER", "REQUESTS"], &rows));
            if sorted.len() > MAX_ROWS {
                lines.push(format!("and {} more Clusters; use -o json to see all", sorted.len() - MAX_ROWS));
            }
        }
        lines.join("\n")
    }

    fn outcome(&self, tally: &Tally) -> Vec<String> {
        let existing: usize = tally
            .by_cluster
            .iter()
            .filter(|(cluster, _)| self.existing.contains_key(*cluster))
            .map(|(_, count)| count)
            .sum();
        let mut lines = vec![format!(
            "  granted   {}: {existing} on existing Clusters, {} on new ones",
            tally.granted,
            tally.granted - existing
        )];
        lines.extend(tally.as_lines());
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_missing_and_terminating_namespaces() {
        let mut snapshot = Snapshot::new();
        for name in ["team", "old"] {
            snapshot.apply(Object::Namespace { name: name.to_owned(), labels: BTreeMap::new() });
        }
        let terminating = BTreeSet::from(["old".to_owned()]);
        let check = |namespace: &str, expect: Option<&str>| {
            let result = check_namespace(&snapshot, &terminating, namespace).map_err(|error| error.to_string());
            match (result, expect) {
                (Ok(()), None) => {}
                (Err(text), Some(part)) if text.contains(part) => {}
                (result, _) => panic!("{namespace}: {result:?}"),
            }
        };
        check("team", None);
        check("typo", Some("namespaces \"typo\" not found; create it first"));
        check("old", Some("unable to create new content in namespace old because it is being terminated"));
    }

    fn rejected(verdict: &'static str, reason: &str, purposes: &[&str], message: &str) -> Rejection {
        let purposes = purposes.iter().map(|name| (*name).to_owned()).collect();
        Rejection { verdict, reason: reason.to_owned(), purposes, message: message.to_owned() }
    }

    #[test]
    fn groups_requests_by_purposes_and_message() {
        let full = |count: usize, name: &str| {
            format!(
                "no Cluster takes the request, and {count} with purpose {name:?} are as many as its maxClusters allows"
            )
        };
        let mut tally = Tally { count: 8, ..Tally::default() };
        for (purposes, message, count) in
            [(&["own"][..], full(2, "own"), 1), (&["few"], full(20, "few"), 3), (&["few", "own"], full(20, "few"), 1)]
        {
            tally.rejected.insert(rejected("Pending", "MaxClustersReached", purposes, &message), count);
        }
        // These share a reason and a Purpose, but need different fixes.
        for name in ["x/y", "z/z"] {
            let message = format!("no ready provider offers trait {name:?}");
            tally.rejected.insert(rejected("Denied", "NoProfileWithTrait", &["own"], &message), 1);
        }
        let expect = [
            "  denied    1 for own: NoProfileWithTrait: no ready provider offers trait \"x/y\"".to_owned(),
            "  denied    1 for own: NoProfileWithTrait: no ready provider offers trait \"z/z\"".to_owned(),
            format!("  pending   3 for few: MaxClustersReached: {}", full(20, "few")),
            format!("  pending   1 for few, own: MaxClustersReached: {}", full(20, "few")),
            format!("  pending   1 for own: MaxClustersReached: {}", full(2, "own")),
        ];
        assert_eq!(tally.as_lines(), expect);
        let value = tally.as_value();
        assert_eq!((&value["denied"], &value["pending"]), (&json!(2), &json!(5)));
        assert_eq!(value["reasons"][2]["purposes"], json!(["few"]));
        for number in 0..MAX_ROWS {
            tally.rejected.insert(rejected("Pending", "Scheduling", &["own"], &number.to_string()), 2);
        }
        let lines = tally.as_lines();
        assert_eq!(lines.len(), MAX_ROWS + 1);
        assert_eq!(lines[MAX_ROWS], "  and 5 reasons for another 8 requests; use -o json to see all");
    }
}

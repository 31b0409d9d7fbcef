//! Reads the inputs of a simulation, and admits its objects as the API server would.

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_admission::lifetimes::LifetimeChange;
use allotment_admission::{Caller, Config, Denial, Operation, Request, review};
use allotment_api::names;
use allotment_api::requests::{
    Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ClusterRequestSpec, ClusterSnapshot, Purpose,
    TraitEquivalence,
};
use allotment_core::lifetimes::EXEMPT_NAMESPACES;
use allotment_core::requests::{Object, RequestIndex};
use allotment_core::write::ObjectKey;
use allotment_system::progress::Progress;
use allotment_system::terminal::note;
use anyhow::{anyhow, bail};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::core::PartialObjectMeta;
use kube::{Resource, ResourceExt};
use serde_json::Value;

use crate::calls::listing::{self, ListError, ListItem, ListScope, NotServed, without_managed_fields};
use crate::catalog::locations;
use crate::connection::PlatformClient;
use crate::manifests::{Manifest, decode_error};

/// The name prefix of simulated requests.
pub const NAME_PREFIX: &str = "simulated";

/// Checks that the namespace accepts new objects. The errors quote the API server's wording.
pub fn check_namespace(index: &RequestIndex, terminating: &BTreeSet<String>, namespace: &str) -> anyhow::Result<()> {
    if !index.has_namespace(namespace) {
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
pub fn validated_spec(
    index: &RequestIndex,
    manifest: &Value,
    source: Option<&Manifest>,
    namespace: &str,
) -> anyhow::Result<ClusterRequestSpec> {
    let rejected = |errors: Vec<String>| match source {
        Some(source) => source.error(&errors),
        None => anyhow!("the ClusterRequest would be rejected: {}", errors.join("; ")),
    };
    run_admission("ClusterRequest", NAME_PREFIX, namespace, manifest, Some(index)).map_err(rejected)?;
    serde_json::from_value(manifest["spec"].clone()).map_err(|error| rejected(vec![decode_error(&error)]))
}

/// Checks an explicit lifetime against the Purposes of the simulation. An omitted one gets a valid default.
pub fn check_lifetime(index: &RequestIndex, spec: &ClusterRequestSpec, namespace: &str) -> anyhow::Result<()> {
    if spec.lifetime.is_none() {
        return Ok(());
    }
    let names = spec.purposes.iter().filter(|_| !EXEMPT_NAMESPACES.contains(&namespace));
    let purposes = names.filter_map(|name| Some((name.clone(), index.purpose(name)?.clone()))).collect();
    let change = LifetimeChange::new(ClusterRequest::new(NAME_PREFIX, spec.clone()), None, purposes);
    change.validate(Timestamp::now()).map_err(|error| anyhow!("the ClusterRequest would be rejected: {error}"))
}

/// Runs admission in this process. Prints its warnings and returns its errors.
pub fn run_admission(
    kind: &str,
    name: &str,
    namespace: &str,
    object: &Value,
    index: Option<&RequestIndex>,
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
        now: Timestamp::now(),
    };
    match review(&Config::default(), index, &request) {
        Ok(reviewed) => {
            reviewed.warnings.iter().for_each(|warning| note(&format!("warning: {warning}")));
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
pub async fn read(platform: &PlatformClient, index: RequestIndex, progress: &Progress) -> anyhow::Result<CurrentState> {
    let mut terminating = BTreeSet::new();
    let mut reader = Reader { platform, index, progress };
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
    match locations::load(platform, &mut reader.index).await {
        Err(ListError::Forbidden(cause)) => {
            note(&format!("warning: the result may not reflect SeedBindings: {cause}"));
        }
        loaded => loaded?,
    }
    Ok(CurrentState { index: reader.index, terminating })
}

/// The current state of the platform.
#[derive(Debug)]
pub struct CurrentState {
    /// The inputs of the scheduler.
    pub index: RequestIndex,
    /// The terminating namespaces.
    pub terminating: BTreeSet<String>,
}

/// A loader that adds one kind at a time to an index.
struct Reader<'a> {
    platform: &'a PlatformClient,
    index: RequestIndex,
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
        objects.into_iter().for_each(|object| self.index.apply(object));
        Ok(())
    }

    /// Warns if the user cannot list them, because only the result for a copy depends on them.
    async fn load_cluster_snapshots(&mut self) -> anyhow::Result<()> {
        match listing::all::<ClusterSnapshot>(self.platform, None).await {
            Ok(listed) => {
                for index in listed {
                    self.index.set_cluster_snapshot(ObjectKey::of(&index.metadata), Some(Arc::new(index)));
                }
            }
            Err(ListError::Forbidden(message)) => note(&format!("warning: copies appear as denied: {message}")),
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn rejects_missing_and_terminating_namespaces() {
        let mut index = RequestIndex::new();
        for name in ["team", "old"] {
            index.apply(Object::Namespace { name: name.to_owned(), labels: BTreeMap::new() });
        }
        let terminating = BTreeSet::from(["old".to_owned()]);
        let check = |namespace: &str, expect: Option<&str>| {
            let result = check_namespace(&index, &terminating, namespace).map_err(|error| error.to_string());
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
}

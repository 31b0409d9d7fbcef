//! The rules for a Seed's machines, and for the worker pools of Shoots and their templates.

use allotment_api::catalog::{Shoot, ShootSpec, Worker};
use allotment_api::controlplanes::RuntimeKind;
use allotment_api::gardener::GardenerConfig;
use allotment_api::nodes::{ClusterApiSource, SourceKind};
use allotment_api::placement::{MACHINES_LABEL, Seed, SeedMachines};
use allotment_core::agent::machine_settings::settings_of;
use allotment_core::agent::workers::{
    NODES_CANNOT_MOVE, machines_for, pool_spec, reports_pools, selected_source, selects_local_nodes, workers,
};
use allotment_core::nodes::machine_fields::{INVALID_SIZE, Setting, has_placeholder, size_in_gib, unapplied_settings};
use allotment_core::nodes::validation::{immutable_part, validate_template};
use allotment_core::placement::{Policy, selects};
use allotment_core::providers::gardener::machines::template_spec;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;

use super::{Halt, Lookup, LookupResults, deny_if_any};
use crate::change::decode;
use crate::{Denial, Write, warnings};

/// Returns the field through which a write gets or changes local nodes. Its author needs their verb.
pub fn local_nodes_field(write: &Write<'_>) -> Option<&'static str> {
    let new = write.object.get("spec")?;
    let old = write.old.field("spec");
    let changes = |fields: &[&str]| fields.iter().any(|field| new.get(field) != old.get(field));
    let selects_local =
        |spec: &Value| spec.entry("seedSelector.matchLabels", MACHINES_LABEL) == Some(SourceKind::Local.as_str());
    match write.kind {
        "Seed" => {
            let is_local = new.has("machines.source.local");
            (is_local && changes(&["machines", "clusterRef", "secretRef"])).then_some("spec.machines.source.local")
        }
        _ if new == old => None,
        "Shoot" => (selects_local(new) || selects_local(old)).then_some("spec.seedSelector"),
        _ => selects_local(new.field("shootTemplate.spec")).then_some("spec.shootTemplate.spec.seedSelector"),
    }
}

/// Validates a Seed's `spec.machines`, and returns warnings.
pub fn validate_seed(write: &Write<'_>, results: &LookupResults) -> Result<Vec<String>, Halt> {
    let Ok(new) = decode::<Seed>(write.object) else { return Ok(Vec::new()) };
    let old = decode::<Seed>(write.old).ok();
    let path = Path::new("spec").child("machines");
    let fixed = |seed: &Seed| {
        seed.spec.machines().map(|it| (immutable_part(&it.source), it.network.and_then(|it| it.pod_cidr)))
    };
    if old.as_ref().and_then(fixed).is_some_and(|old| Some(old) != fixed(&new))
        && results.answer(Lookup::HostsShoots(write.name.to_owned()))?
    {
        let detail = "podCIDR and the source, except for its machine and bootstrap templates, machineFields and \
                      images, are immutable while the Seed hosts Shoots; create another Seed";
        return Err(Denial::Invalid(vec![FieldError::forbidden(&path, detail)]).into());
    }
    if old.as_ref().is_some_and(|old| old.spec == new.spec) {
        return Ok(Vec::new());
    }
    let Some(machines) = new.spec.machines() else { return Ok(Vec::new()) };
    deny_if_any(validate_template(&path, &machines.template()))?;
    let runtime = new.spec.settings.as_ref().and_then(|settings| settings.control_plane_runtime);
    let has_address = machines.network.as_ref().is_some_and(|network| network.address.is_some());
    let fault = match (machines.source.kind(), runtime) {
        _ if new.is_externally_managed() => {
            Some("the Seed is externally managed; set spec.clusterRef or spec.secretRef")
        }
        (Some(SourceKind::Local), Some(RuntimeKind::Process)) => {
            machines.network.is_some().then_some("each Shoot with local nodes gets its own network; remove network")
        }
        (Some(SourceKind::Local), _) => Some("set spec.settings.controlPlaneRuntime to process for local nodes"),
        (_, Some(RuntimeKind::Process)) => {
            (!has_address).then_some("set network.address to the address at which nodes reach the process runtime")
        }
        (_, Some(RuntimeKind::Kubernetes)) => None,
        _ => Some("set spec.settings.controlPlaneRuntime to process or kubernetes, which nodes can join"),
    };
    deny_if_any(Vec::from_iter(fault.map(|detail| FieldError::forbidden(&path, detail))))?;
    let Some(source) = machines.source.cluster_api else { return Ok(Vec::new()) };
    let old_source = old.and_then(|old| old.spec.machines()?.source.cluster_api);
    Ok(Vec::from_iter(source_warning(&source, old_source.as_ref()).map(str::to_owned)))
}

/// Returns what the administrator must know about a Seed's new or changed Cluster API source.
fn source_warning(source: &ClusterApiSource, old: Option<&ClusterApiSource>) -> Option<&'static str> {
    if source.template_namespace.is_none() {
        return Some(
            "spec.machines.source.clusterAPI: set templateNamespace, or else create the templates and a Cluster API \
             Cluster in each Shoot's namespace on the Seed",
        );
    }
    let old = old?;
    // The first matching image wins, so only an entry at the end changes no working pool.
    let changes_values = source.machine_fields != old.machine_fields || !source.images.starts_with(&old.images);
    changes_values.then_some(
        "spec.machines.source.clusterAPI: each worker pool that gets other values from machineFields or images now \
         replaces its machines",
    )
}

/// Validates a Shoot's worker pools against the Seeds that can host it, and returns warnings.
///
/// The `policy` can be stale, so the seed agent checks the pools and a migration again.
pub fn validate_shoot(write: &Write<'_>, policy: &Policy) -> Result<Vec<String>, Denial> {
    let is_relevant = |shoot: &Value| {
        [&["spec", "provider", "workers"][..], &["spec", "seedSelector"]].iter().any(|path| shoot.at(path).is_some())
    };
    if write.object.get("spec") == write.old.get("spec") || !(is_relevant(write.object) || is_relevant(write.old)) {
        return Ok(Vec::new());
    }
    let Ok(Shoot { spec, .. }) = decode(write.object) else { return Ok(Vec::new()) };
    let old = decode::<Shoot>(write.old).ok();
    if let Some(old) = &old {
        check_existing_nodes(&spec, old, policy)?;
    }
    let old = old.map(|old| old.spec).unwrap_or_default();
    let seeds: Vec<_> = managed_candidates(&spec, write.namespace, policy).collect();
    let offers = || seeds.iter().map(|(name, seed)| machines_for(&spec, name, seed.spec.machines().as_ref()).cloned());
    let machines = offers().find_map(Result::ok);
    let mut warnings = Vec::new();
    if !workers(&spec).is_empty()
        && let Some(cause) = offers().find_map(Result::err)
    {
        warnings.push(if machines.is_some() {
            format!("spec.provider.workers: not all Seeds run them; select {MACHINES_LABEL} in spec.seedSelector")
        } else {
            format!("spec.provider.workers: the Shoot gets no nodes, because {cause}")
        });
    }
    if selects_local_nodes(&spec) && !selects_local_nodes(&old) {
        warnings
            .push("spec.seedSelector: the Shoot's administrators become root on the machine of its local nodes".into());
    }
    let changed = workers(&spec).iter().enumerate().filter(|(_, worker)| !workers(&old).contains(worker));
    for (index, worker) in changed {
        let Some(machines) = &machines else { break };
        pool_spec(index, worker, machines).map_err(|error| Denial::Invalid(vec![error]))?;
        check_volume_size(index, worker, &old, machines)?;
        let fields = unused_fields(worker, Some(machines)).join(", ");
        if !fields.is_empty() {
            warnings
                .push(format!("spec.provider.workers[{index}]: these settings have no effect on the nodes: {fields}"));
        }
    }
    Ok(warnings::bounded(warnings, 0, ""))
}

/// Keeps the source that a ProviderConfig selects, because its profile's traits also describe the existing Clusters.
pub fn validate_config(write: &Write<'_>) -> Result<Vec<String>, Denial> {
    let Ok(new) = decode::<GardenerConfig>(write.object) else { return Ok(Vec::new()) };
    let spec = template_spec(&new.spec.shoot_template);
    let path = Path::new("spec").child("shootTemplate").child("spec").child("seedSelector").child("matchLabels");
    let old = decode::<GardenerConfig>(write.old).ok().map(|old| template_spec(&old.spec.shoot_template));
    if old.as_ref().is_some_and(|old| selected_source(old) != selected_source(&spec)) {
        let detail = format!("{MACHINES_LABEL} is immutable; create a ProviderConfig with another name");
        return Err(Denial::Invalid(vec![FieldError::forbidden(&path, detail)]));
    }
    let is_own = new.spec.garden_kubeconfig_ref.is_none();
    let lacks_source = old.is_none() && is_own && !workers(&spec).is_empty() && selected_source(&spec).is_none();
    Ok(Vec::from_iter(lacks_source.then(|| format!("{path} lacks {MACHINES_LABEL}, so the profile promises no nodes"))))
}

/// Denies a new volume size that the Seed cannot convert. A stored one must not block other changes of its pool.
fn check_volume_size(index: usize, worker: &Worker, old: &ShootSpec, machines: &SeedMachines) -> Result<(), Denial> {
    let Some(size) = settings_of(worker).volume_size else { return Ok(()) };
    let is_used =
        machines.source.cluster_api.as_ref().is_some_and(|source| has_placeholder(source, Setting::VolumeSize));
    let is_stored = workers(old).iter().any(|old| old.name == worker.name && old.volume == worker.volume);
    if !is_used || is_stored || size_in_gib(&size).is_some() {
        return Ok(());
    }
    let path = Path::new("spec").child("provider").child("workers").index(index).child("volume").child("size");
    Err(Denial::Invalid(vec![FieldError::invalid(&path, &size, INVALID_SIZE)]))
}

/// Denies a change that would strand a Shoot's nodes, or hide that they are local.
fn check_existing_nodes(new: &ShootSpec, old: &Shoot, policy: &Policy) -> Result<(), Denial> {
    let may_have_nodes = reports_pools(old) || (old.spec.seed_name.is_some() && !workers(&old.spec).is_empty());
    if may_have_nodes && selects_local_nodes(&old.spec) && !selects_local_nodes(new) {
        return Err(Denial::Forbidden(format!(
            "spec.seedSelector: keep `{MACHINES_LABEL}: local` until spec.provider.workers is empty and status.workers \
             is NotManaged"
        )));
    }
    let site = |name: &Option<String>| {
        let seed = policy.seed(name.as_ref()?)?;
        Some((seed.status.as_ref()?.cluster_identity.clone(), seed.spec.machines()))
    };
    let current = old.status.as_ref().and_then(|status| site(&status.seed_name));
    if reports_pools(old)
        && new.seed_name != old.spec.seed_name
        && site(&new.seed_name).is_some_and(|to| Some(to) != current)
    {
        return Err(Denial::Forbidden(format!("spec.seedName: DataNotMovable: {NODES_CANNOT_MOVE}")));
    }
    Ok(())
}

/// Returns the managed Seed that a Shoot names, or else those that its selector and its project's bindings allow.
pub(super) fn managed_candidates<'a>(
    spec: &'a ShootSpec,
    namespace: &'a str,
    policy: &'a Policy,
) -> impl Iterator<Item = (&'a str, &'a Seed)> {
    let sources = policy.sources(namespace);
    let is_candidate = move |(name, seed): &(&str, &Seed)| match spec.seed_name.as_deref() {
        Some(named) if !named.is_empty() => named == *name,
        _ => {
            spec.seed_selector.as_ref().is_none_or(|selector| selects(selector, seed))
                && sources.excluding(seed).next().is_none()
                && sources.foreign_holder(name).is_none()
        }
    };
    let managed = policy.seeds().map(|(name, seed)| (name, &**seed)).filter(|(_, seed)| !seed.is_externally_managed());
    managed.filter(is_candidate)
}

/// Lists the settings of a worker pool that have no effect on a Seed with these `machines`.
pub(super) fn unused_fields(worker: &Worker, machines: Option<&SeedMachines>) -> Vec<String> {
    let source = machines.and_then(|machines| machines.source.cluster_api.as_ref());
    let source = source.filter(|source| !source.machine_fields.is_empty());
    let machine = source.map(|source| unused_machine_fields(worker, source)).unwrap_or_default();
    let typed = [
        ("machine", source.is_none()),
        ("maximum", worker.maximum > worker.minimum),
        ("volume", worker.volume.is_some() && source.is_none()),
        ("dataVolumes", !worker.data_volumes.is_empty()),
        ("zones", !worker.zones.is_empty()),
        ("cri", worker.cri.is_some()),
    ];
    let typed = typed.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name.to_owned());
    let kubelet = worker.kubernetes.iter().flat_map(|it| it.other.keys()).map(|name| format!("kubernetes.{name}"));
    let untyped = worker.other.keys().filter(|name| !matches!(name.as_str(), "labels" | "taints"));
    machine.into_iter().chain(typed).chain(kubelet).chain(untyped.cloned()).collect()
}

/// Lists the parts of a worker pool's `machine` and `volume` that reach no field of its machine template.
fn unused_machine_fields(worker: &Worker, source: &ClusterApiSource) -> Vec<String> {
    let unapplied = unapplied_settings(source, &settings_of(worker));
    let mut fields: Vec<String> = unapplied.iter().map(|gap| gap.setting.worker_field().to_owned()).collect();
    fields.extend(worker.machine.other.keys().map(|name| format!("machine.{name}")));
    if let Some(image) = &worker.machine.image {
        fields.extend(image.other.keys().map(|name| format!("machine.image.{name}")));
    }
    if let Some(volume) = &worker.volume {
        fields.extend(volume.other.keys().map(|name| format!("volume.{name}")));
    }
    fields
}

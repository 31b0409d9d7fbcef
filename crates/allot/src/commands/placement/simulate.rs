//! `allot simulate` for SeedBindings and ProjectGroups: shows the effect of a change without applying it.

use std::collections::BTreeMap;
use std::fmt::Debug;

use allotment_admission::Denial;
use allotment_admission::tenancy::check_new_binding;
use allotment_api::catalog::GROUP;
use allotment_api::tenancy::{ProjectGroup, SeedBinding};
use allotment_client::calls::errors;
use allotment_client::catalog::placement::state::{Scope, VisibleState};
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::manifests::{GroupKind, Manifest, decode_error};
use allotment_core::placement::Policy;
use allotment_core::placement::views::{Impact, ShootImpact};
use allotment_core::write::ObjectKey;
use allotment_machinery::names::dns1123_label;
use allotment_system::exit::Outcome;
use allotment_views::placement::names;
use anyhow::{Context as _, Result, bail, ensure};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cli::Simulate;
use crate::commands::request_spec;
use crate::output;

/// The kinds whose changes can be simulated.
pub(crate) const KINDS: [GroupKind; 2] = [(GROUP, "ProjectGroup"), (GROUP, "SeedBinding")];

/// The objects to apply and to delete.
pub(crate) struct Changes {
    groups: Vec<ProjectGroup>,
    bindings: Vec<SeedBinding>,
    deleted_groups: Vec<String>,
    deleted_bindings: Vec<ObjectKey>,
}

#[derive(Serialize)]
struct Simulation {
    #[serde(flatten)]
    impact: Impact,
    /// The objections of admission to the changes.
    rejections: Vec<String>,
}

impl Changes {
    /// Collects the changes. Returns `None` if the simulation is about ClusterRequests.
    pub(crate) fn read(arguments: &Simulate, manifests: &[Manifest]) -> Result<Option<Self>> {
        let changes = Changes {
            groups: decode(manifests)?,
            bindings: decode(manifests)?,
            deleted_groups: arguments.without_group.clone(),
            deleted_bindings: arguments.without_binding.iter().filter_map(|key| ObjectKey::parse(key)).collect(),
        };
        let deletes = !changes.deleted_groups.is_empty() || !changes.deleted_bindings.is_empty();
        let applies = !changes.groups.is_empty() || !changes.bindings.is_empty();
        let has_request = manifests.iter().any(|manifest| manifest.kind() == request_spec::KIND.1);
        if !deletes && (!applies || has_request) {
            if applies {
                output::note("warning: skipped the SeedBindings and ProjectGroups; simulate them in a separate run");
            }
            return Ok(None);
        }
        let options = [&arguments.spec_args.purposes, &arguments.drain, &arguments.without_provider];
        let has_options = options.iter().any(|values| !values.is_empty()) || !arguments.purpose_file.is_empty();
        ensure!(!has_request && !has_options, "simulate ClusterRequests and SeedBindings in separate runs");
        Ok(Some(changes))
    }

    fn scope(&self) -> Scope {
        let deleted = self.deleted_bindings.iter().map(|key| key.namespace.clone());
        Scope {
            namespaces: self.bindings.iter().filter_map(ResourceExt::namespace).chain(deleted).collect(),
            groups: self.groups.iter().map(ResourceExt::name_any).chain(self.deleted_groups.clone()).collect(),
            projects: self.groups.iter().flat_map(|group| group.spec.projects.clone()).collect(),
        }
    }

    /// Returns the changed policy, and the objections to new bindings. A dry run cannot find those if the namespace does
    /// not exist yet, or if two of the bindings conflict.
    fn apply_to(&self, mut policy: Policy) -> Result<(Policy, BTreeMap<ObjectKey, String>)> {
        for key in &self.deleted_bindings {
            ensure!(policy.set_binding(key, None), "SeedBinding {key} does not exist, is a copy or cannot be read");
        }
        for name in &self.deleted_groups {
            let namespace =
                policy.group_namespace(name).with_context(|| format!("ProjectGroup {name} does not exist"))?;
            for key in policy.bindings_in(namespace).map(|binding| binding.key.clone()).collect::<Vec<_>>() {
                policy.set_binding(&key, None);
            }
            policy.set_group(name, None);
        }
        self.groups.iter().for_each(|group| policy.assume_group(&group.name_any(), group));
        let mut objections = BTreeMap::new();
        for binding in self.bindings.iter().filter(|binding| !binding.is_copy()) {
            let key = ObjectKey::of(&binding.metadata);
            let owner = policy.project_of(&key.namespace).or(policy.group_in(&key.namespace));
            ensure!(owner.is_some(), "SeedBinding {key} must be in the namespace of a Project or ProjectGroup");
            if policy.name_owner(&key.name).is_none_or(|stored| stored.key != key)
                && let Some(denial) = check_new_binding(&policy, binding)
            {
                let cause = match denial {
                    Denial::Invalid(errors) => errors.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
                    Denial::Forbidden(message) => message,
                };
                objections.insert(key.clone(), format!("SeedBinding {key} is invalid: {cause}"));
            }
            policy.assume_binding(&key, binding);
        }
        Ok((policy, objections))
    }
}

pub(crate) async fn run(target: &Target, arguments: &Simulate, mut changes: Changes) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    for binding in &mut changes.bindings {
        let namespace = arguments.namespace.clone().or(binding.namespace());
        binding.metadata.namespace = namespace.or_else(|| Some(platform.namespace.clone()));
    }
    let mut state = VisibleState::read(&platform, changes.scope()).await?;
    state.read_shoots().await?;
    if !state.is_complete {
        state.unseen.push("other projects, so the effect on them is not shown".to_owned());
    }
    let (policy, mut objections) = changes.apply_to(state.snapshot.policy.clone())?;
    let impact = Impact::new(&state.snapshot, &policy);
    let mut rejections = Vec::new();
    for group in &changes.groups {
        rejections.extend(dry_run(&Api::all(platform.client.clone()), group).await?);
    }
    for binding in &changes.bindings {
        let api = Api::namespaced(platform.client.clone(), &binding.namespace().unwrap_or_default());
        rejections.extend(dry_run(&api, binding).await?.or(objections.remove(&ObjectKey::of(&binding.metadata))));
    }
    let delete = DeleteParams::default().dry_run();
    for ObjectKey { namespace, name } in &changes.deleted_bindings {
        let api = Api::<SeedBinding>::namespaced(platform.client.clone(), namespace);
        rejections.extend(objection(name, api.delete(name, &delete).await)?);
    }
    for name in &changes.deleted_groups {
        rejections
            .extend(objection(name, Api::<ProjectGroup>::all(platform.client.clone()).delete(name, &delete).await)?);
    }
    let report = state.report(Simulation { impact, rejections });
    output::report(arguments.output, &report, || text(&report.view))
}

fn decode<K: Resource<DynamicType = ()> + DeserializeOwned>(manifests: &[Manifest]) -> Result<Vec<K>> {
    let kind = K::kind(&());
    let mut objects = Vec::new();
    for manifest in manifests.iter().filter(|manifest| manifest.kind() == kind) {
        let decoded = serde_json::from_value(manifest.validated()?);
        let mut object: K = decoded.map_err(|error| manifest.error(&[decode_error(&error)]))?;
        let name = object.name_any();
        ensure!(
            dns1123_label(&name).is_empty(),
            manifest.error(&[format!("metadata.name: Invalid value: {name:?}: must be a DNS label")])
        );
        let metadata = object.meta_mut();
        (metadata.managed_fields, metadata.resource_version, metadata.uid) = (None, None, None);
        objects.push(object);
    }
    Ok(objects)
}

/// Returns the API server's objection to applying an object now.
async fn dry_run<K>(api: &Api<K>, object: &K) -> Result<Option<String>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Serialize,
{
    let name = object.name_any();
    let create = PostParams { dry_run: true, field_manager: None };
    let applied = api.patch(&name, &PatchParams::apply("allot").force().dry_run(), &Patch::Apply(object)).await;
    // A user may be allowed to create an object but not to patch it.
    if applied.is_err() && api.create(&create, object).await.is_ok() {
        return Ok(None);
    }
    objection(&name, applied)
}

fn objection<T>(name: &str, response: kube::Result<T>) -> Result<Option<String>> {
    match response {
        Ok(_) => Ok(None),
        // The namespace belongs to a group that the same change creates. `Changes::apply_to` checks such a binding.
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        Err(kube::Error::Api(status)) if status.code < 500 => Ok(Some(status.message)),
        Err(error) => bail!("cannot check {name}: {}", errors::explain(&error)),
    }
}

fn text(Simulation { impact, rejections }: &Simulation) -> String {
    let mut head = vec![format!(
        "Nothing was applied. The change affects {}, causes {} and resolves {}.",
        output::counted(impact.projects.len(), "project"),
        output::counted(impact.out_of_policy.len(), "policy violation"),
        impact.resolved.len()
    )];
    head.extend(rejections.iter().map(|message| format!("Applying it now would be rejected: {message}")));
    let mut alike = BTreeMap::<_, Vec<String>>::new();
    for project in &impact.projects {
        alike.entry((project.remaining, &project.loses, &project.gains)).or_default().push(project.name.clone());
    }
    let projects = alike.iter().map(|((remaining, loses, gains), projects)| {
        vec![names(projects), names(loses), names(gains), remaining.to_string()]
    });
    let tables = [
        (["PROJECTS", "LOSE", "GAIN", "SEEDS LEFT"], projects.collect::<Vec<_>>()),
        (["OUT OF POLICY", "SEED", "CONDITION", "DETAIL"], shoot_rows(&impact.out_of_policy)),
        (["RESOLVED", "SEED", "CONDITION", "UNTIL NOW"], shoot_rows(&impact.resolved)),
    ];
    let tables = tables.iter().filter(|(_, rows)| !rows.is_empty()).map(|(heading, rows)| output::table(heading, rows));
    std::iter::once(output::lines(&head)).chain(tables).collect::<Vec<_>>().join("\n\n")
}

fn shoot_rows(shoots: &[ShootImpact]) -> Vec<Vec<String>> {
    let row = |ShootImpact { namespace, name, seed, condition, cause, .. }: &ShootImpact| {
        vec![format!("{namespace}/{name}"), seed.clone(), condition.to_string(), format!("the Seed {cause}")]
    };
    shoots.iter().map(row).collect()
}

//! The placement section of `allot explain shoot`.

use allotment_api::catalog::{GROUP, Shoot};
use allotment_api::placement::Toleration;
use allotment_api::reasons::PlacementReason;
use allotment_api::tenancy::{Project, ProjectSpec};
use allotment_core::catalog::{IndexedCloudProfile, ProfileKey};
use allotment_core::placement::views::{Explanation, Outcome, SeedVerdict};
use allotment_core::placement::{Refusal, ShootEntry, is_whitelisted};
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec};
use kube::Api;
use kube::api::{ObjectMeta, PostParams};

use super::bindings;
use super::state::{Report, Scope, VisibleState};
use crate::client::{self, Platform};
use crate::commands::listing::{ListError, NotServed};
use crate::commands::reader::Reader;
use crate::output;
use crate::platform::system_env;

pub(crate) type PlacementReport = Report<Explanation>;

impl PlacementReport {
    /// Evaluates a Shoot whose profile is based on `root`. Returns `None` if the Seeds cannot be listed.
    pub(crate) async fn load(
        reader: &impl Reader,
        namespace: &str,
        mut shoot: Shoot,
        root: Option<&IndexedCloudProfile>,
        is_stored: bool,
    ) -> anyhow::Result<Option<Self>> {
        let mut state = match VisibleState::read(reader, Scope::of(namespace)).await {
            Ok(state) => state,
            Err(ListError::Forbidden(cause)) => {
                reader.note(&format!("not shown: {cause}"));
                return Ok(None);
            }
            Err(ListError::Failed(error)) if error.is::<NotServed>() => return Ok(None),
            Err(ListError::Failed(error)) => return Err(error),
        };
        let whitelist = state.read_config().await?;
        shoot.metadata.namespace = Some(namespace.to_owned());
        let unlisted =
            if is_stored { Vec::new() } else { add_default_tolerations(&mut state, namespace, &mut shoot).await? };
        let mut shoot = ShootEntry::from(shoot);
        if let Some(IndexedCloudProfile { parent, .. }) = root {
            let selector = parent.spec().seed_selector.as_deref().cloned().unwrap_or_default();
            state.snapshot.set_profile(parent.name(), Some(selector));
            shoot.profile = Some(ProfileKey::Cloud(parent.name().to_owned()));
        }
        let mut explanation = Explanation::new(&state.snapshot, shoot, is_stored, system_env().now());
        let mut unlisted = unlisted.iter();
        if let Some(Toleration { key, .. }) =
            unlisted.find(|entry| !is_whitelisted(whitelist.as_deref().unwrap_or_default(), entry))
        {
            if whitelist.is_some() {
                let message = format!("no whitelist allows the toleration {key}; remove it, or ask an operator");
                explanation.outcome =
                    Outcome::Rejected(Refusal { reason: PlacementReason::TaintNotTolerated, message });
            } else {
                state.unseen.push(format!("the global whitelist, which would have to allow the toleration {key}"));
            }
        }
        Ok(Some(state.report(explanation)))
    }

    /// Sends a dry run of a new Shoot, and makes a denial the outcome. If that is not possible, the outcome stays.
    pub(crate) async fn check_admission(&mut self, platform: &Platform, namespace: &str, shoot: &Shoot) {
        if let Outcome::Rejected(refusal) = &self.view.outcome {
            // On a platform without Seeds, admission only warns about a Shoot outside all projects.
            if self.view.seeds.is_empty() && dry_run(platform, namespace, shoot).await.is_ok_and(|admitted| admitted) {
                self.view.outcome = Outcome::Unschedulable(refusal.clone());
            }
            return;
        }
        let cause = match dry_run(platform, namespace, shoot).await {
            Ok(true) => return,
            Ok(false) => format!("you cannot create Shoots in namespace {namespace}"),
            Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 422) => {
                let refusal = Refusal { reason: PlacementReason::AdmissionDenied, message: status.message };
                self.view.outcome = Outcome::Rejected(refusal);
                return;
            }
            // The name is compared with the stored Shoots after admission.
            Err(kube::Error::Api(status)) if status.code == 409 => return,
            Err(error) => client::explain(&error),
        };
        output::note(&format!("note: admission was not checked: {cause}"));
    }

    /// Describes the outcome.
    pub(crate) fn outcome(&self) -> String {
        let depends_on_bindings = match &self.view.outcome {
            Outcome::Schedulable { .. } | Outcome::Unschedulable(_) => true,
            Outcome::Rejected(refusal) => refusal.reason == PlacementReason::SeedReserved,
            Outcome::Bound { .. } | Outcome::Delegated { .. } => false,
        };
        if self.lacks_bindings && depends_on_bindings {
            return "unknown: cannot read the SeedBindings".to_owned();
        }
        match &self.view.outcome {
            Outcome::Bound { seed } => format!("bound to Seed {seed}"),
            Outcome::Schedulable { seed } => format!("would be bound to Seed {seed}"),
            Outcome::Unschedulable(refusal) => format!("pending: {refusal}"),
            Outcome::Rejected(refusal) => format!("would be rejected: {refusal}"),
            Outcome::Delegated { scheduler } => format!("left to the scheduler {scheduler}"),
        }
    }

    /// Returns whether a failed filter is certain. An unreadable binding may reserve the Seed for this very project.
    pub(crate) fn is_known(&self, reason: PlacementReason) -> bool {
        !self.lacks_bindings || reason != PlacementReason::SeedReserved
    }

    /// Returns the lines for the head of the text output.
    pub(crate) fn summary(&self) -> Vec<String> {
        let mut lines = vec![format!("  placement  {}", self.outcome())];
        if !self.view.sources.is_empty() {
            lines.push(format!("  bindings   {}", bindings(&self.view.sources)));
        }
        lines
    }

    /// Returns a table with a row for each feasible Seed and each failed filter, unless there are no Seeds.
    pub(crate) fn table(&self) -> Option<String> {
        let mut rows = Vec::new();
        for SeedVerdict { seed, failures } in &self.view.seeds {
            let failures: Vec<_> = failures.iter().filter(|failure| self.is_known(failure.reason)).collect();
            let row = |verdict: &str, detail| {
                vec![seed.name.clone(), seed.region.clone(), seed.load(), verdict.to_owned(), detail]
            };
            if matches!(&self.view.outcome, Outcome::Bound { seed: host } if *host == seed.name) {
                rows.push(row("bound", String::new()));
            } else if failures.is_empty() && self.lacks_bindings {
                rows.push(row("unknown", "depends on SeedBindings that you cannot read".to_owned()));
            } else if failures.is_empty() {
                rows.push(row("feasible", String::new()));
            }
            for failure in failures {
                rows.push(row(failure.reason.as_str(), format!("{}; {}", failure.cause, failure.remedy)));
            }
        }
        (!rows.is_empty()).then(|| output::table(&["SEED", "REGION", "SHOOTS", "VERDICT", "DETAIL"], &rows))
    }
}

/// Creates the Shoot in a dry run. Returns false if the user lacks the permission, which says nothing about the Shoot.
async fn dry_run(platform: &Platform, namespace: &str, shoot: &Shoot) -> kube::Result<bool> {
    let resource_attributes = Some(ResourceAttributes {
        verb: Some("create".to_owned()),
        group: Some(GROUP.to_owned()),
        resource: Some("shoots".to_owned()),
        namespace: Some(namespace.to_owned()),
        ..ResourceAttributes::default()
    });
    let spec = SelfSubjectAccessReviewSpec { resource_attributes, non_resource_attributes: None };
    let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
    let review =
        Api::<SelfSubjectAccessReview>::all(platform.client.clone()).create(&PostParams::default(), &review).await;
    if !review.is_ok_and(|review| review.status.is_some_and(|status| status.allowed)) {
        return Ok(false);
    }
    // An exported file has metadata that only the server may set.
    let ObjectMeta { name, generate_name, labels, annotations, .. } = shoot.metadata.clone();
    let name = name.filter(|name| !name.is_empty());
    let generate_name = generate_name.or_else(|| name.is_none().then(|| "shoot-".to_owned()));
    let metadata = ObjectMeta { name, generate_name, labels, annotations, ..ObjectMeta::default() };
    let (shoots, params) = (
        Api::<Shoot>::namespaced(platform.client.clone(), namespace),
        PostParams { dry_run: true, field_manager: None },
    );
    shoots.create(&params, &Shoot { metadata, spec: shoot.spec.clone(), status: None }).await.map(|_| true)
}

/// Adds the tolerations that admission would add, and returns those that the project's whitelist lacks.
async fn add_default_tolerations(
    state: &mut VisibleState<'_, impl Reader>,
    namespace: &str,
    shoot: &mut Shoot,
) -> anyhow::Result<Vec<Toleration>> {
    let project = match state.snapshot.policy.project_of(namespace) {
        Some(name) => state.get_or(Project::new(name, ProjectSpec::default())).await?,
        None => None,
    };
    if project.as_ref().is_some_and(|project| project.metadata.uid.is_none()) {
        state.unseen.push("the Project's default tolerations".to_owned());
        return Ok(Vec::new());
    }
    let (mut project, own) =
        (project.and_then(|project| project.spec.tolerations).unwrap_or_default(), &mut shoot.spec.tolerations);
    let unlisted = own.iter().filter(|toleration| !is_whitelisted(&project.whitelist, toleration)).cloned().collect();
    project.defaults.retain(|default| own.iter().all(|toleration| toleration.key != default.key));
    own.append(&mut project.defaults);
    Ok(unlisted)
}

//! The PersistentVolumeClaims of one ordinal. The retention policy sets their owner, so the garbage collector deletes
//! them.

use std::collections::BTreeSet;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

use crate::{Action, Event, Kind, Object, Observed, Write, heap_size, ownership};

const KIND: Kind = Kind::PersistentVolumeClaim;
const REFERENCES: &str = "metadata.ownerReferences";

#[derive(Clone, Copy)]
pub(super) struct Claims<'a> {
    pub(super) observed: &'a Observed<'a>,
    pub(super) ordinal: i64,
    pub(super) pod: Option<&'a Object>,
    /// Whether a scale-down removes this ordinal.
    pub(super) is_surplus: bool,
}

/// A reason to postpone a Pod, which would otherwise lose its claim.
pub(super) enum Obstacle<'a> {
    /// A claim still belongs to the Pod that a scale-down removed.
    AwaitsCollection,
    Terminating(&'a str),
}

impl<'a> Claims<'a> {
    pub(super) fn obstacle(self) -> Option<Obstacle<'a>> {
        self.stored().find_map(|claim| {
            if claim.is_terminating() {
                return Some(Obstacle::Terminating(claim.name()));
            }
            let is_stale = claim.list(REFERENCES).iter().any(|reference| self.names_pod(reference));
            (is_stale && self.deletes("whenScaled")).then_some(Obstacle::AwaitsCollection)
        })
    }

    /// Returns whether the ordinal has a claim, and so has been a member before.
    pub(super) fn exist(self) -> bool {
        self.stored().next().is_some()
    }

    pub(super) fn create_missing(self) -> impl Iterator<Item = Write> + 'a {
        let set = self.observed.object;
        self.templates().filter(move |(name, _)| self.observed.get(KIND, name).is_none()).map_while(
            move |(name, template)| {
                let message =
                    format!("Create Claim {name} Pod {} in StatefulSet {} success", self.pod_name(), set.name());
                let mut claim = json!({"metadata": {"name": name}});
                for path in ["metadata.labels", "metadata.annotations", "metadata.finalizers", "spec"] {
                    claim.set(path, template.field(path).clone());
                }
                for (key, value) in set.map("spec.selector.matchLabels").into_iter().flat_map(Map::iter) {
                    claim.set_entry("metadata.labels", key, value.clone());
                }
                claim.set(REFERENCES, self.owner().map_or(Value::Null, |owner| json!([owner])));
                let fits = self.observed.related.reserve(heap_size(&claim));
                fits.then(|| {
                    Write::new(KIND, Action::Create(claim)).with_event(Event::normal("SuccessfulCreate", message))
                })
            },
        )
    }

    /// Applies the retention policy, except to claims that belong to an earlier set or Pod, or to another controller.
    pub(super) fn update_owners(self) -> impl Iterator<Item = Write> + 'a {
        let set = self.observed.object;
        self.stored().filter_map(move |claim| {
            let names_set = |it: &Value| it.text("kind") == Kind::StatefulSet.name() && it.text("name") == set.name();
            let (own, others): (Vec<&Value>, Vec<&Value>) =
                claim.list(REFERENCES).iter().partition(|reference| names_set(reference) || self.names_pod(reference));
            let is_live = |uid: &str| uid == set.uid() || self.pod.is_some_and(|pod| pod.uid() == uid);
            let owner = self.owner().filter(|_| !others.iter().any(|other| other.flag("controller")));
            let is_current = match (&own[..], &owner) {
                ([only], Some(owner)) => only.text("uid") == owner.text("uid") && only.flag("controller"),
                (own, owner) => own.is_empty() && owner.is_none(),
            };
            if is_current || !own.iter().all(|reference| is_live(reference.text("uid"))) {
                return None;
            }
            // Several templates can name the same claim.
            let mut value = self.observed.related.reserve(heap_size(claim)).then(|| claim.to_value())?;
            value.set(REFERENCES, others.into_iter().cloned().chain(owner).collect::<Vec<_>>());
            Some(Write::new(KIND, Action::Update(value)))
        })
    }

    /// Adds a volume for each claim. It replaces a volume of the template with the same name.
    pub(super) fn add_volumes(self, pod: &mut Value) {
        let volume = |(claim, template): (String, &Value)| json!({"name": (template.text("metadata.name")), "persistentVolumeClaim": {"claimName": claim}});
        let mut volumes: Vec<Value> = self.templates().map(volume).collect();
        let names: BTreeSet<String> = volumes.iter().map(|it| it.text("name").to_owned()).collect();
        volumes.extend(pod.list("spec.volumes").iter().filter(|it| !names.contains(it.text("name"))).cloned());
        pod.set("spec.volumes", volumes);
    }

    /// Returns the reference to the object whose deletion deletes the claims.
    fn owner(self) -> Option<Value> {
        if self.is_surplus && self.deletes("whenScaled") {
            return self.pod.map(|pod| ownership::reference(Kind::Pod, pod));
        }
        self.deletes("whenDeleted").then(|| ownership::reference(Kind::StatefulSet, self.observed.object))
    }

    fn deletes(self, when: &str) -> bool {
        self.observed.object.field("spec.persistentVolumeClaimRetentionPolicy").text(when) == "Delete"
    }

    /// Returns each claim's name and template.
    fn templates(self) -> impl Iterator<Item = (String, &'a Value)> {
        let templates = self.observed.object.list("spec.volumeClaimTemplates");
        let pod = self.pod_name();
        templates.iter().map(move |template| (format!("{}-{pod}", template.text("metadata.name")), template))
    }

    fn stored(self) -> impl Iterator<Item = &'a Object> {
        self.templates().filter_map(move |(name, _)| self.observed.get(KIND, &name))
    }

    fn names_pod(self, reference: &Value) -> bool {
        reference.text("kind") == Kind::Pod.name() && reference.text("name") == self.pod_name()
    }

    fn pod_name(self) -> String {
        format!("{}-{}", self.observed.object.name(), self.ordinal)
    }
}

//! Protects PersistentVolumeClaims that Pods use, and creates the claims of ephemeral volumes.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use crate::ownership::{self, is_controlled_by};
use crate::timestamps::add_seconds;
use crate::well_known::CLAIM_FINALIZER;
use crate::{Action, Controller, Event, Kind, Object, Observed, Plan, Related, Write, finalizers, pods};

/// The interval at which a Pod checks whether a foreign claim still has the name of its ephemeral volume.
const CONFLICT_INTERVAL_SECS: i64 = 15;

pub(crate) const CLAIM_PROTECTION: Controller = Controller {
    name: "pvc-protection-controller",
    kind: Kind::PersistentVolumeClaim,
    related: &[Related::Released(Kind::Pod, claim_names)],
    decide: decide_protection,
};

pub(crate) const EPHEMERAL_VOLUMES: Controller = Controller {
    name: "ephemeral-volume-controller",
    kind: Kind::Pod,
    related: &[Related::Released(Kind::PersistentVolumeClaim, owning_pod)],
    decide: decide_ephemeral,
};

fn claim_names(pod: &Object) -> Vec<String> {
    let persistent = |volume: &Value| volume.field("persistentVolumeClaim.claimName").as_str().map(str::to_owned);
    pod.list("spec.volumes").iter().filter_map(|it| persistent(it).or_else(|| ephemeral_claim_name(pod, it))).collect()
}

fn owning_pod(claim: &Object) -> Vec<String> {
    Vec::from_iter(claim.controller().filter(|owner| owner.kind == Kind::Pod.name()).map(|owner| owner.name.to_owned()))
}

fn decide_protection(observed: &Observed<'_>) -> Plan {
    let claim = observed.object;
    let uses = |pod: &&Object| pod.has("spec.nodeName") && names_claim(pod, claim);
    let is_used = || observed.select(Kind::Pod, |_| true).iter().any(uses);
    let edit = match (claim.is_terminating(), claim.has_finalizer(CLAIM_FINALIZER)) {
        (false, false) => finalizers::add,
        (true, true) if !is_used() => finalizers::remove,
        _ => return Plan::default(),
    };
    let mut claim = claim.to_value();
    edit(&mut claim, CLAIM_FINALIZER);
    Plan { writes: vec![Write::new(Kind::PersistentVolumeClaim, Action::Update(claim))], ..Plan::default() }
}

/// Returns whether one of a Pod's volumes is this claim of its namespace.
pub fn names_claim(pod: &Object, claim: &Object) -> bool {
    // A Pod in foreground deletion waits for its ephemeral claims, so they must not wait for it once it has stopped.
    let is_claim = |volume: &Value| match ephemeral_claim_name(pod, volume) {
        Some(name) => name == claim.name() && !pods::is_removed(pod) && is_controlled_by(claim, pod),
        None => volume.text("persistentVolumeClaim.claimName") == claim.name(),
    };
    pod.list("spec.volumes").iter().any(is_claim)
}

/// Returns the name of the claim that the controller creates for a volume, if the volume is ephemeral.
pub fn ephemeral_claim_name(pod: &Object, volume: &Value) -> Option<String> {
    volume.has("ephemeral").then(|| format!("{}-{}", pod.name(), volume.text("name")))
}

fn decide_ephemeral(observed: &Observed<'_>) -> Plan {
    let pod = observed.object;
    let mut plan = Plan::default();
    for volume in pod.list("spec.volumes").iter().filter(|_| !pod.is_terminating()) {
        let Some(name) = ephemeral_claim_name(pod, volume) else { continue };
        let warning =
            |cause| Event::warning("FailedBinding", format!("ephemeral volume {}: {cause}", volume.text("name")));
        match (observed.get(Kind::PersistentVolumeClaim, &name), observed.failure) {
            (Some(claim), _) if is_controlled_by(claim, pod) => {}
            (Some(_), _) => {
                let namespace = pod.namespace();
                let pod = pod.name();
                plan.events.push(warning(format!(
                    "PVC {namespace}/{name} was not created for pod {namespace}/{pod} (pod is not owner)"
                )));
                plan.requeue_at = Some(add_seconds(observed.now, CONFLICT_INTERVAL_SECS));
            }
            (None, Some(failure)) => {
                plan.events.push(warning(format!("create PVC {name}: {}", failure.message)));
                break;
            }
            (None, None) => {
                let mut claim = ownership::dependent(Kind::Pod, pod, volume.field("ephemeral.volumeClaimTemplate"));
                claim.set("metadata.name", name);
                plan.writes.push(Write::new(Kind::PersistentVolumeClaim, Action::Create(claim)));
            }
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::Fake;

    const CLAIM: Kind = Kind::PersistentVolumeClaim;
    const PERSISTENT: &str = "'volumes':[{'name':'v','persistentVolumeClaim':{'claimName':'p-v'}}]";
    const EPHEMERAL: &str =
        "'volumes':[{'name':'v','ephemeral':{'volumeClaimTemplate':{'spec':{'volumeMode':'Block'}}}}]";

    /// Creates a Pod and its claim, patches the Pod and deletes the claim.
    #[track_caller]
    fn check(volumes: &str, patch: &str, is_protected: bool) {
        let mut fake = Fake::new(&[EPHEMERAL_VOLUMES, CLAIM_PROTECTION]);
        fake.patch(Kind::Pod, "p", &format!("{{'spec':{{'nodeName':'n',{volumes}}}}}"));
        if volumes == PERSISTENT {
            fake.patch(CLAIM, "p-v", "{}");
        }
        fake.converge();
        let claim = fake.get(CLAIM, "p-v");
        fake.patch(Kind::Pod, "p", patch);
        fake.delete(CLAIM, "p-v");
        fake.converge();
        assert_eq!(fake.all(CLAIM).iter().any(|it| it.uid() == claim.uid()), is_protected);
        fake.patch(Kind::Pod, "p", "{'metadata':{'finalizers':null}}");
        if !fake.all(Kind::Pod).is_empty() {
            fake.delete(Kind::Pod, "p");
        }
        fake.converge();
        assert!(fake.all(CLAIM).iter().all(|it| it.uid() != claim.uid()));
    }

    #[test]
    fn protects_claims_of_scheduled_pods() {
        let stopped = "{'metadata':{'deletionTimestamp':'2026-01-01T00:00:00Z','deletionGracePeriodSeconds':0,\
                       'finalizers':['foregroundDeletion']}}";
        check(PERSISTENT, "{}", true);
        check(PERSISTENT, stopped, true);
        check(PERSISTENT, "{'spec':{'nodeName':null}}", false);
        check(EPHEMERAL, "{}", true);
        check(EPHEMERAL, stopped, false);
        check(EPHEMERAL, "{'metadata':{'uid':'recreated'}}", false);
    }

    #[test]
    fn creates_an_ephemeral_claim_once_its_name_is_free() {
        let mut fake = Fake::new(&[EPHEMERAL_VOLUMES]);
        fake.patch(CLAIM, "p-v", "{}");
        fake.patch(Kind::Pod, "p", &format!("{{'spec':{{{EPHEMERAL}}}}}"));
        assert_eq!(fake.converge(), [""; 0]);
        let event =
            "FailedBinding: ephemeral volume v: PVC default/p-v was not created for pod default/p (pod is not owner)";
        assert_eq!(fake.events, [event]);
        fake.delete(CLAIM, "p-v");
        assert_eq!(fake.converge(), ["create PersistentVolumeClaim"]);
        let claim = fake.get(CLAIM, "p-v");
        assert!(is_controlled_by(&claim, &fake.get(Kind::Pod, "p")));
        assert_eq!(claim.text("spec.volumeMode"), "Block");
    }
}

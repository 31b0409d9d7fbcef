//! The volumes of a cluster whose objects come from a backup.

use allotment_volumes::{FILL, Fill};

use super::*;
use crate::names::{DELETE_AFTER, SOURCE_UID};
use crate::translate::objects::source_claim;

const CLAIM: Kind = Kind::PersistentVolumeClaim;

fn source() -> Source {
    Source::new(CLAIM, "default", "data")
}

impl Fixture {
    /// Returns a fixture that was restored after its claim was bound, with that claim and its copy.
    async fn restored() -> (Self, Object, Object) {
        let fixture = Fixture::new(1 << 30).await;
        fixture.bind_claim().await;
        fixture.traffic.lock().unwrap().restored_at = Some(fixture.syncer.leader.env.now());
        let (claim, copy) = fixture.settled_claim().await;
        (fixture, claim.unwrap(), copy.unwrap())
    }

    async fn settled_claim(&self) -> (Option<Object>, Option<Object>) {
        sleep(Duration::from_secs(5)).await;
        let copy = self.api("host").get(CLAIM, &namespace("v-busy"), &source().copy_name()).await.unwrap();
        (self.api("v-busy").get(CLAIM, "default", "data").await.unwrap(), copy)
    }

    /// Replaces the stored claim as a restore does, without a deletion that its finalizer could see.
    async fn restore_claim(&self, claim: Option<Value>) {
        let (store, tenant) = (&self.syncer.leader.replica.sources.0, Tenant::logical("v-busy"));
        let resource = Resource::new(CLAIM.plural(), "");
        let key = Key { tenant, resource, namespace: "default".into(), name: "data".into() };
        let revision = store.get(&key).await.unwrap().map(|entry| entry.revision);
        let write = match claim.map(|claim| Encoded::of(claim.as_object().unwrap()).unwrap()) {
            Some(body) => Write::Put { key, expect: revision.map_or(Expect::Absent, Expect::Revision), body },
            None => Write::Delete { key, expect: revision.unwrap(), last: None },
        };
        store.commit(write).await.unwrap();
    }

    async fn kept_copy(&self) -> Object {
        let (claim, copy) = self.settled_claim().await;
        assert_eq!(claim, None);
        copy.filter(|copy| copy.annotation(DELETE_AFTER).unwrap().starts_with("2026-07-08")).unwrap()
    }

    async fn bound_claim(&self, original_copy: &Object) -> Object {
        let (Some(claim), Some(copy)) = self.settled_claim().await else { panic!("the claim or its copy is missing") };
        assert_eq!((claim.text("status.phase"), claim.text("spec.volumeName")), ("Bound", "volume"));
        assert_eq!((copy.uid(), copy.annotation(SOURCE_UID)), (original_copy.uid(), Some(claim.uid())));
        assert_eq!(copy.annotation(DELETE_AFTER), None);
        claim
    }
}

fn with(object: &Object, path: &str, value: impl Into<Value>) -> Value {
    let mut changed = object.to_value();
    changed.set(path, value.into());
    changed
}

#[tokio::test(start_paused = true)]
async fn bound_volume_outlives_a_missing_or_lost_claim_but_not_a_deleted_one() {
    let (fixture, first, copy) = Fixture::restored().await;
    fixture.restore_claim(None).await;
    assert_ne!(fixture.bound_claim(&copy).await.uid(), first.uid());

    fixture.restore_claim(Some(with(&first, "spec.volumeName", "another"))).await;
    assert_eq!(fixture.settled_claim().await.0.unwrap().text("status.phase"), "Lost");
    fixture.restore_claim(Some(with(&first, "status.phase", "Lost"))).await;
    assert_eq!(fixture.bound_claim(&copy).await.uid(), first.uid());

    fixture.api("v-busy").delete(CLAIM, &first, None).await.unwrap();
    assert_eq!(fixture.settled_claim().await, (None, None));
}

#[tokio::test(start_paused = true)]
async fn claim_from_before_a_move_away_and_back_names_only_the_new_volume() {
    let (fixture, claim, copy) = Fixture::restored().await;
    let (tenant, kind) = (fixture.api("v-busy"), Kind::PersistentVolume);
    let volume = tenant.get(kind, "", "volume").await.unwrap().unwrap();
    let earlier = json!({"metadata": {"name": "earlier"}, "spec": (volume.field("spec").clone())});
    tenant.create(kind, earlier).await.unwrap();

    fixture.restore_claim(Some(with(&claim, "spec.volumeName", "earlier"))).await;
    assert_eq!(fixture.bound_claim(&copy).await.uid(), claim.uid());
    let volumes = tenant.list(kind, "").await.unwrap();
    assert_eq!(volumes.iter().map(Object::name).collect::<Vec<_>>(), ["volume"]);
}

#[tokio::test(start_paused = true)]
async fn volume_of_a_restored_deletion_stays_for_a_newer_backup_until_its_deadline() {
    let (fixture, claim, copy) = Fixture::restored().await;
    let terminating = with(&claim, "metadata.deletionTimestamp", claim.text("metadata.creationTimestamp"));
    fixture.restore_claim(Some(terminating.clone())).await;
    fixture.kept_copy().await;
    fixture.restore_claim(Some(claim.to_value())).await;
    fixture.bound_claim(&copy).await;

    fixture.restore_claim(Some(terminating)).await;
    let mut kept = fixture.kept_copy().await.to_value();
    let soon = fixture.syncer.leader.env.now() + Duration::from_secs(8);
    kept.set_entry("metadata.annotations", DELETE_AFTER, time::format(soon));
    fixture.api("host").update(CLAIM, "", kept).await.unwrap();
    assert!(fixture.settled_claim().await.1.is_some());
    assert_eq!(fixture.settled_claim().await, (None, None));
}

#[tokio::test(start_paused = true)]
async fn new_claim_gets_the_volume_of_a_garbage_collected_one_once() {
    let (fixture, claim, copy) = Fixture::restored().await;
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "scaled-down", "uid": "gone"});
    let orphan = |claim: &Object| with(claim, "metadata.ownerReferences", json!([(owner.clone())]));
    fixture.restore_claim(Some(orphan(&claim))).await;
    fixture.kept_copy().await;

    fixture.api("v-busy").create(CLAIM, source_claim(&source(), &copy)).await.unwrap();
    let claim = fixture.bound_claim(&copy).await;
    fixture.api("v-busy").update(CLAIM, "", orphan(&claim)).await.unwrap();
    assert_eq!(fixture.settled_claim().await, (None, None));
}

#[tokio::test(start_paused = true)]
async fn volume_outlives_a_deletion_and_a_deadline_before_the_takeover() {
    let (fixture, claim, _) = Fixture::restored().await;
    let now = fixture.syncer.leader.env.now();
    let in_drill = time::format(now - Duration::from_secs(2));
    fixture.traffic.lock().unwrap().taken_over_at = Some(now);
    fixture.restore_claim(Some(with(&claim, "metadata.deletionTimestamp", in_drill.as_str()))).await;
    let mut kept = fixture.kept_copy().await.to_value();
    kept.set_entry("metadata.annotations", DELETE_AFTER, in_drill);
    fixture.api("host").update(CLAIM, "", kept).await.unwrap();
    assert!(fixture.settled_claim().await.1.is_some());
}

#[tokio::test(start_paused = true)]
async fn claim_that_an_earlier_release_has_bound_is_never_filled() {
    let fixture = Fixture::new(1 << 30).await;
    fixture.bind_claim().await;
    let copy = fixture.settled_claim().await.1.unwrap();
    let mut unfilled = copy.to_value();
    Fill::Filling { transfer: "copy".to_owned() }.record_on(&mut unfilled);
    fixture.api("host").update(CLAIM, "", unfilled).await.unwrap();

    fixture.bound_claim(&copy).await;
    assert_eq!(fixture.settled_claim().await.1.unwrap().annotation(FILL), None);
    let events = fixture.api("v-busy").list(Kind::Event, "default").await.unwrap();
    assert!(events.iter().any(|event| event.text("reason") == "IncompleteVolume"));
}

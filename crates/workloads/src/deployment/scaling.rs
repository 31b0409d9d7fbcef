//! Decides the sizes of a Deployment's ReplicaSets.

use std::cmp::Reverse;

use allotment_fields::Fields as _;

use super::{ANNOTATIONS, DESIRED_REPLICAS, Limits, MAX_REPLICAS, Rollout, Set};
use crate::{Kind, Observed, is_finished, ownership};

impl Rollout<'_> {
    /// Returns whether `spec.replicas` has changed since the ReplicaSets were last sized.
    pub(super) fn was_scaled(&self) -> bool {
        let active = self.active();
        let is_stale = |index: &usize| {
            self.sets[*index].number(DESIRED_REPLICAS).is_some_and(|desired| desired != self.limits.desired)
        };
        (self.limits.is_rolling || active.len() == 1) && active.iter().any(is_stale)
    }

    /// Applies `spec.replicas` without advancing the rollout.
    pub(super) fn scale(&mut self) {
        let active = self.active();
        let desired = self.limits.desired;
        let is_saturated = self.new.map(|new| &self.sets[new]).is_some_and(|new| {
            new.replicas() == desired && self.settled(new) == desired && new.number(DESIRED_REPLICAS) == Some(desired)
        });
        match active[..] {
            [] => self.new.or(self.sets.len().checked_sub(1)).into_iter().for_each(|it| self.resize(it, desired)),
            [only] if self.was_scaled() => self.resize_and_annotate(only, desired),
            [only] => self.resize(only, desired),
            _ if is_saturated => self.old().into_iter().for_each(|old| self.resize(old, 0)),
            _ if self.limits.is_rolling => self.scale_proportionally(active),
            _ => {}
        }
    }

    /// Spreads a change over the ReplicaSets of an unfinished rollout. The largest one gets the remainder.
    fn scale_proportionally(&mut self, mut active: Vec<usize>) {
        let total = if self.limits.desired > 0 { self.limits.max_total } else { 0 };
        let change = total - self.sum("spec.replicas");
        // Among sets of one size, the newer grows first and the older shrinks first.
        if change > 0 {
            active.reverse();
        }
        active.sort_by_key(|index| Reverse(self.sets[*index].replicas()));
        let mut left = change;
        let mut sizes = Vec::new();
        for index in &active {
            let set = &self.sets[*index];
            let before = set.number(MAX_REPLICAS).filter(|max| (1..=i32::MAX.into()).contains(max));
            let share = match before.or(self.deployment.int("status.replicas")).unwrap_or_default() {
                _ if total == 0 => -set.replicas(),
                0 => 0,
                before => set.replicas().saturating_mul(total).saturating_add(before / 2) / before - set.replicas(),
            };
            let share = match (left, change) {
                (0, _) => 0,
                (_, 1..) => share.min(left),
                _ => share.max(left),
            };
            left -= share;
            sizes.push(set.replicas() + share);
        }
        for (index, size) in active.into_iter().zip(sizes) {
            self.resize_and_annotate(index, (size + std::mem::take(&mut left)).max(0));
        }
    }

    /// Scales the old ReplicaSets to zero, and returns whether all their Pods have stopped.
    pub(super) fn stop_old_sets(&mut self) -> bool {
        let old = self.old();
        old.iter().for_each(|old| self.resize(*old, 0));
        old.iter().map(|old| &self.sets[*old]).all(|set| set.is_empty() && set.count("status.terminatingReplicas") == 0)
    }

    /// Returns whether an old ReplicaSet has terminating Pods but no count of them, as before Kubernetes 1.33.
    pub(super) fn has_unreported_pods(&self, observed: &Observed<'_>) -> bool {
        let old = self.old().into_iter().filter_map(|old| self.sets[old].stored);
        old.filter(|set| !set.has("status.terminatingReplicas"))
            .flat_map(|set| observed.select(Kind::Pod, |pod| ownership::is_controlled_by(pod, set)))
            .any(|pod| pod.is_terminating() && !is_finished(pod))
    }

    /// Takes one step: it resizes the new ReplicaSet if there is room, and otherwise shrinks the old ones.
    pub(super) fn advance(&mut self, new: usize) {
        let Limits { is_rolling, desired, max_total, .. } = self.limits;
        let current = self.sets[new].replicas();
        let room = (max_total - self.sum("spec.replicas")).max(0);
        let size = if is_rolling { desired.min(current + room) } else { desired };
        if size != current {
            self.resize(new, size);
        } else if self.sets[new].stored.is_some() {
            self.shrink_old_sets(new);
        }
    }

    /// Removes unavailable replicas first, so that a broken revision cannot block its successor.
    fn shrink_old_sets(&mut self, new: usize) {
        let starting = self.sets[new].replicas() - self.settled(&self.sets[new]);
        let mut removable = self.sum("spec.replicas") - self.limits.min_available - starting;
        if removable <= 0 {
            return;
        }
        // A set that was just shrunk may still report the Pods that it is about to delete.
        let available: i64 = self.sets.iter().map(|set| self.settled(set).min(set.replicas())).sum();
        for old in self.old() {
            let set = &self.sets[old];
            let count = removable.min(set.replicas() - self.settled(set)).max(0);
            removable -= count;
            self.resize(old, set.replicas() - count);
        }
        let mut surplus = (available - self.limits.min_available).max(0);
        for old in self.old() {
            let replicas = self.sets[old].replicas();
            let count = surplus.min(replicas);
            surplus -= count;
            self.resize(old, replicas - count);
        }
    }

    /// Counts the Pods of a ReplicaSet for which the rollout no longer waits.
    ///
    /// During a sleep, it is enough that a Pod exists. The rollout still takes its usual steps, so the old Pods stay if
    /// admission rejects the new ones, or needs the old ones as its webhook.
    fn settled(&self, set: &Set<'_>) -> i64 {
        set.count(if self.awaits_visit { "status.replicas" } else { "status.availableReplicas" })
    }

    fn active(&self) -> Vec<usize> {
        (0..self.sets.len()).filter(|index| self.sets[*index].replicas() > 0).collect()
    }

    fn resize(&mut self, index: usize, size: i64) {
        if self.sets[index].replicas() != size {
            self.resize_and_annotate(index, size);
        }
    }

    /// Sets a size, and records the limits from which it was derived.
    pub(super) fn resize_and_annotate(&mut self, index: usize, size: i64) {
        let set = &mut self.sets[index].value;
        set.set("spec.replicas", size);
        set.set_entry(ANNOTATIONS, DESIRED_REPLICAS, self.limits.desired.to_string());
        set.set_entry(ANNOTATIONS, MAX_REPLICAS, self.limits.max_total.to_string());
    }
}

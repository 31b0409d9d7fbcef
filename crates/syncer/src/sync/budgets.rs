//! Copies disruption budgets to the host, and ends their protection of a Pod that has delayed a drain for too long.

use allotment_api::reasons::HostCondition;
use allotment_framework::Next;
use allotment_workloads::{Kind, Object, is_finished};

use super::{Result, Scope, Work};
use crate::names::Source;
use crate::translate::pod::drains::{self, DRAIN_START, OVERDUE};
use crate::views::Pod;

const BUDGET: Kind = Kind::PodDisruptionBudget;

impl Scope<'_> {
    pub(super) async fn sync_budget(&self, source: &Source) -> Result<Next> {
        if !self.settings.offers(HostCondition::DisruptionBudgets) {
            return Ok(Next::Change);
        }
        let budget = self.read(source).await?;
        let copy = self.host.cached(BUDGET, &source.copy_name());
        let desired = budget.as_ref().and_then(|budget| drains::budget(self.cluster, budget));
        let Some((budget, desired)) = budget.zip(desired) else {
            if let Some(copy) = copy {
                self.host.delete(BUDGET, &copy).await?;
            }
            return Ok(Next::Change);
        };
        let attempt = async {
            self.prepare().await?;
            Ok(self.host.ensure(BUDGET, desired.clone()).await?)
        };
        if let Err(error) = self.with_backoff(source, &desired, attempt).await {
            let message = self.rejection(error, &source.namespace, std::slice::from_ref(source))?;
            self.state.memory().waiting.insert(source.clone());
            return Ok(self.report_rejection(source, &budget, &message).await);
        }
        if copy.is_none() {
            self.enqueue(&Work::Drains);
        }
        Ok(Next::Change)
    }

    pub(super) fn is_on_draining_node(&self, copy: &Object) -> bool {
        self.syncer.cache.get(Kind::Node, "", Pod(copy).node_name()).is_some_and(|node| drains::is_draining(&node))
    }

    /// Marks the Pods on nodes that are being drained. This uses only the host's objects and no share of the memory, so
    /// nothing that a tenant stores can stop it.
    pub(super) async fn sync_drains(&self) -> Result<Next> {
        let has_budgets = self.syncer.cache.bytes(Some(BUDGET), &self.cluster.namespace) > 0;
        let pods = self.syncer.cache.texts(Kind::Pod, &self.cluster.namespace, usize::MAX);
        if !has_budgets && !pods.iter().any(|pod| pod.contains(DRAIN_START)) {
            return Ok(Next::Change);
        }
        let active = |pod: &Object| (!pod.is_terminating() && !is_finished(pod)).then(|| pod.name().to_owned());
        let mut deadlines = Vec::new();
        let mut failure = None;
        for name in self.map_copies(Kind::Pod, active).await {
            let pod = self.host.cached(Kind::Pod, &name);
            // The mark outlasts the budgets, so that creating them again gains no time.
            let Some(pod) = pod.filter(|pod| has_budgets || pod.annotation(DRAIN_START).is_some()) else { continue };
            let (marked, deadline) =
                drains::marked(&pod, self.is_on_draining_node(&pod), self.settings.max_drain_delay, self.now());
            deadlines.extend(deadline);
            if marked == *pod {
                continue;
            }
            match self.host.api.update(Kind::Pod, "", marked).await {
                Ok(marked) if marked.label(OVERDUE).is_some() && has_budgets => self.report_overdue(&marked).await,
                Ok(_) => {}
                Err(error) => failure = Some(error),
            }
        }
        let next =
            deadlines.into_iter().min().map_or(Next::Change, |end| Next::After(self.syncer.leader.env.until(end)));
        failure.map_or(Ok(next), |error| Err(error.into()))
    }

    async fn report_overdue(&self, copy: &Object) {
        let Some(source) = Source::of_copy(copy) else { return };
        let Ok(Some(pod)) = self.read(&source).await else { return };
        let message = format!(
            "disruption budgets no longer protect this Pod, because the host has been draining node {} since {}; \
             delete the Pod to move it",
            Pod(copy).node_name(),
            copy.annotation(DRAIN_START).unwrap_or_default()
        );
        self.warn(Kind::Pod, &pod, "DrainDelayExceeded", &message).await;
    }
}

//! Lets an idle cluster listen for visits and sleep, unless something that it runs would be missed (docs/adr/visits.md).

use jiff::Timestamp;

use super::{Decision, ROUTE_DELAY, after};
use crate::facts::{Need, Question, Search};
use crate::obstacle::Obstacle;
use crate::state::{Activity, Power, Sleep};

impl Decision<'_> {
    /// Points the routes at the listener for a second idle time. A Job does not matter yet, because no Pod stops.
    pub(super) fn listen(
        &mut self,
        power: &Power,
        since: Timestamp,
        until: Timestamp,
        seen: Activity,
    ) -> Result<Power, Need> {
        let is_check = true;
        if let Some(obstacle) = self.find_lasting_obstacle(power, Some(since), is_check)? {
            return self.keep_awake(power, obstacle);
        }

        self.recheck_at(until);
        Ok(Power::Listening { since, seen, kept_by: None })
    }

    /// Begins or continues the sleep of an idle cluster.
    pub(super) fn doze(&mut self, power: &Power, sleep: Sleep) -> Result<Power, Need> {
        let ends_check = matches!(power, Power::Listening { .. });
        if let Some(obstacle) = self.find_lasting_obstacle(power, sleep.listening_since, ends_check)? {
            return self.keep_awake(power, obstacle);
        }
        if let Some(work) = self.facts.find(Search::UnfinishedWork)? {
            return self.wait_for_work(power, work);
        }

        // A fault of the host is only reported, or it would start the Pods of all its sleeping clusters at once.
        let mut unheard = None;
        if let Some(since) = sleep.listening_since {
            unheard = match self.facts.find(Search::ListenerObstacle)? {
                Some(cause) => Some(Obstacle::Unheard(cause)),
                None => self.find_unheard_route(since)?,
            };
        }
        self.stop(power, sleep, unheard)
    }

    /// Delays the sleep only while a Job runs. Starting an idle time again would let a CronJob keep the cluster awake.
    fn wait_for_work(&mut self, power: &Power, work: String) -> Result<Power, Need> {
        let obstacle = Obstacle::UnfinishedWork(work);
        let Power::Listening { since, seen, .. } = *power else { return self.keep_awake(power, obstacle) };

        self.recheck_after(self.intent.sleep.report_interval());
        Ok(Power::Listening { since, seen, kept_by: Some(self.report(obstacle)) })
    }

    fn keep_awake(&mut self, power: &Power, obstacle: Obstacle) -> Result<Power, Need> {
        self.recheck_after(self.intent.sleep.report_interval());
        self.wake(power, Some(obstacle))
    }

    /// Finds what keeps the cluster awake until someone changes it. `is_check` says whether the Pods run while it listens.
    fn find_lasting_obstacle(
        &mut self,
        power: &Power,
        listening_since: Option<Timestamp>,
        is_check: bool,
    ) -> Result<Option<Obstacle>, Need> {
        if let Some(loss) = self.facts.find(Search::Loss)? {
            return Ok(Some(Obstacle::Loss(loss)));
        }

        let is_default = self.intent.sleep.is_default;
        let traffic = match listening_since {
            Some(since) => self.find_missed_visits(power, since, is_check)?,
            None if is_default => self.find_unseen_traffic()?,
            None => None,
        };
        if traffic.is_some() || !is_default {
            return Ok(traffic);
        }
        Ok(self.facts.find(Search::ActiveCronJob)?.map(Obstacle::ActiveCronJob))
    }

    /// Says why the listener would miss a visit.
    fn find_missed_visits(
        &mut self,
        power: &Power,
        since: Timestamp,
        is_check: bool,
    ) -> Result<Option<Obstacle>, Need> {
        if let Some(cause) = self.facts.find(Search::RouteObstacle)? {
            return Ok(Some(Obstacle::Unheard(cause)));
        }
        if power.sleep().is_some() {
            return Ok(None);
        }
        if let Some(obstacle) = self.find_unheard_route(since)? {
            return Ok(Some(obstacle));
        }

        if is_check {
            if let Some(outage) = self.facts.find(Search::Outage)? {
                return Ok(Some(Obstacle::Fault(outage)));
            }
            if self.facts.synced_since()?.is_none() {
                return Ok(Some(Obstacle::NotSynced));
            }
        }
        Ok(self.facts.find(Search::ListenerObstacle)?.map(Obstacle::Unheard))
    }

    /// Says why the listener cannot answer the requests to the cluster's routes.
    pub(super) fn find_listener_obstacle(&self) -> Result<Option<Obstacle>, Need> {
        let cause = self.facts.find_first(&[Search::RouteObstacle, Search::ListenerObstacle])?;
        Ok(cause.map(Obstacle::Unheard))
    }

    /// Names a route that still leads to the Pods, although the host has had the time to change it.
    fn find_unheard_route(&mut self, listening_since: Timestamp) -> Result<Option<Obstacle>, Need> {
        let Some(synced_since) = self.facts.synced_since()? else { return Ok(None) };

        let applied_at = after(listening_since.max(synced_since), ROUTE_DELAY);
        if applied_at > self.now {
            self.recheck_at(applied_at);
            return Ok(None);
        }
        Ok(self.facts.find(Search::RouteToPods)?.map(Obstacle::RouteToPods))
    }

    fn find_unseen_traffic(&self) -> Result<Option<Obstacle>, Need> {
        if self.facts.ask(Question::HasUrls)? {
            return Ok(Some(Obstacle::HasRoutes));
        }
        Ok(self.facts.find(Search::PublishedService)?.map(Obstacle::PublishedService))
    }
}

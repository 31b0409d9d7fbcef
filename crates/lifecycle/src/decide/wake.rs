//! Takes a cluster from a sleep or a hold back to running Pods, and then returns its routes to them.

use std::time::Duration;

use super::{Decision, READINESS_TIMEOUT};
use crate::facts::{HostHealth, Need, Question, Search};
use crate::obstacle::Obstacle;
use crate::state::{Power, Wake};
use crate::visits::{DEPENDENCY_TIMEOUT, WakeStep, decide_wake_step};

/// The age of a wake after which it no longer waits for the host's EndpointSlices, or for the copies of its routes.
const HOST_TIMEOUT: Duration = Duration::from_secs(60);
/// The age of a wake after which it no longer waits for a port. Nothing may ever listen where the platform can check.
const PORT_TIMEOUT: Duration = Duration::from_mins(2);
/// The interval at which a wake tries a closed port. Each attempt opens a stream through the host's API server.
const PORT_INTERVAL: Duration = Duration::from_millis(500);
/// The interval at which a wake checks its timeouts. The syncer reports each change of a Pod.
const WAKE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a wake reads the host's EndpointSlices, which follow the Pods within a moment.
const ENDPOINTS_INTERVAL: Duration = Duration::from_millis(100);

impl Decision<'_> {
    /// Returns the next power of a cluster that must be awake. `kept_by` says why it does not sleep.
    pub(super) fn wake(&mut self, power: &Power, kept_by: Option<Obstacle>) -> Result<Power, Need> {
        // Visitors wait at the listener until the Pods can serve them.
        let listening_since = if self.intent.sleep.on_visit { power.listening_since() } else { None };

        let unfinished = match power {
            Power::Stopping { .. } | Power::Asleep { .. } => Some(Wake::new(self.now, listening_since)),
            Power::Waking(wake) => self.continue_wake(Wake::new(wake.since, listening_since))?,
            Power::Awake { .. } | Power::Listening { .. } => None,
        };
        Ok(match unfinished {
            Some(wake) => Power::Waking(wake),
            None => Power::Awake { kept_by: self.report_any(kept_by) },
        })
    }

    /// Returns the wake with its present obstacle, or `None` if it is complete.
    fn continue_wake(&mut self, wake: Wake) -> Result<Option<Wake>, Need> {
        if wake.listening_since.is_some()
            && let Some(waiting) = self.wait_for_backends(wake.clone())?
        {
            return Ok(Some(waiting));
        }

        let awaits_readiness = self.elapsed(wake.since) < READINESS_TIMEOUT;
        if !self.facts.ask(Question::HasStartingPods { awaits_readiness })? {
            return Ok(None);
        }

        let fault = self.facts.find_first(&[Search::Outage, Search::PodWithoutRoom])?;
        let obstacle = self.report_any(fault.map(Obstacle::Fault));
        Ok(Some(Wake { obstacle, ..Wake::new(wake.since, None) }))
    }

    /// Returns the wake with its present obstacle, or `None` if the routes can return to the Pods.
    fn wait_for_backends(&mut self, mut wake: Wake) -> Result<Option<Wake>, Need> {
        let since_wake = self.elapsed(wake.since);

        // No Pod starts before the claims of a copy are filled, so that time must not count against the application.
        if self.facts.ask(Question::IsFilling)? {
            if since_wake >= DEPENDENCY_TIMEOUT {
                wake.since = self.now;
            }
            return Ok(Some(wake));
        }
        if !self.knows_routes(since_wake)? {
            return self.keep_waiting(wake);
        }

        let backends = self.facts.backends.clone().ok_or(Need::Backends { since_wake })?;
        match decide_wake_step(&backends, since_wake) {
            WakeStep::Wait => self.keep_waiting(wake),
            WakeStep::ReturnRoutes if since_wake < HOST_TIMEOUT && self.facts.ask(Question::LacksEndpoints)? => {
                self.recheck_after(ENDPOINTS_INTERVAL);
                Ok(Some(wake))
            }
            WakeStep::ReturnRoutes if since_wake < PORT_TIMEOUT && self.facts.ask(Question::HasClosedPort)? => {
                self.recheck_after(PORT_INTERVAL);
                Ok(Some(wake))
            }
            WakeStep::ReturnRoutes => Ok(None),
            WakeStep::Report(failure) => {
                let fault = self.facts.find(Search::Outage)?.or(backends.cause);
                wake.failure = Some(failure);
                wake.obstacle = self.report_any(fault.map(Obstacle::Fault));
                Ok(Some(wake))
            }
        }
    }

    /// After a restart or a move, the syncer has yet to list the routes, or to copy them.
    fn knows_routes(&self, since_wake: Duration) -> Result<bool, Need> {
        if self.facts.health_of(&self.intent.host)? != HostHealth::Ready {
            return Ok(false);
        }
        Ok(since_wake >= HOST_TIMEOUT || self.facts.ask(Question::HasCopiedRoutes)?)
    }

    fn keep_waiting(&mut self, wake: Wake) -> Result<Option<Wake>, Need> {
        self.recheck_after(WAKE_INTERVAL);

        let outage = self.facts.find(Search::Outage)?;
        Ok(Some(Wake { obstacle: self.report_any(outage.map(Obstacle::Fault)), ..wake }))
    }
}

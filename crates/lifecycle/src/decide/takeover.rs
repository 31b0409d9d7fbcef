//! Keeps a cluster from its host's syncer while another instance of the platform may run its Pods.
//!
//! A backup does not know the moves that came after it. So after a restore or a takeover, a cluster starts only once no
//! other host runs its Pods.

use super::{Decision, POLL_INTERVAL, RECHECK_INTERVAL};
use crate::facts::{Custody, Need, OtherHosts};
use crate::obstacle::Obstacle;
use crate::plan::{Effect, Handover};

impl Decision<'_> {
    pub(super) fn decide_handover(&mut self) -> Result<(), Need> {
        match self.facts.custody.ok_or(Need::Custody)? {
            Custody::Synced => self.plan.handover = Handover::Now,
            Custody::Taken => {
                self.plan.handover = Handover::Withdraw;
                self.plan.effects.push(Effect::MarkPodsUnknown);
            }
            Custody::AwaitingHandover => match self.facts.takeover.clone().ok_or(Need::Takeover)? {
                Some(takeover) if self.record.checked_takeover.as_ref() != Some(&takeover) => {
                    self.check_takeover(takeover)?;
                }
                Some(_) | None => self.plan.handover = Handover::Now,
            },
        }
        Ok(())
    }

    fn check_takeover(&mut self, takeover: String) -> Result<(), Need> {
        match self.facts.other_hosts.clone().ok_or(Need::OtherHosts)? {
            OtherHosts::Clear => self.plan.next.checked_takeover = Some(takeover),
            OtherHosts::Checking => self.recheck_after(POLL_INTERVAL),
            OtherHosts::OwnHostDown => self.recheck_after(RECHECK_INTERVAL),
            OtherHosts::Unavailable(host) => {
                self.recheck_after(RECHECK_INTERVAL);
                self.block(Obstacle::OtherHostDown(host));
            }
            // The original platform has finished this move. A host spares a cluster that is on its way there, so the
            // transfer and the takeover would wait for each other.
            OtherHosts::Running(host) if self.is_destination(&host) => self.abandon_transfer()?,
            OtherHosts::Running(host) => {
                self.recheck_after(POLL_INTERVAL);
                self.block(Obstacle::OtherHostRunning(host));
            }
            OtherHosts::Taken(host) => {
                self.recheck_after(POLL_INTERVAL);
                self.block(Obstacle::OtherHostTaken(host));
            }
        }
        Ok(())
    }

    fn is_destination(&self, host: &str) -> bool {
        self.record.state.open_transfer().is_some_and(|transfer| transfer.to == host)
    }

    fn block(&mut self, obstacle: Obstacle) {
        self.plan.obstacle = Some(obstacle.clone());
        self.plan.handover = Handover::Blocked(obstacle);
    }
}

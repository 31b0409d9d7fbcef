//! The reasons why a cluster does not reach what its users have asked for.

use std::fmt;

const OPT_IN: &str = "to sleep anyway, set spec.sleep.afterIdle";

/// Its text names the cause and the fix, and is for the cluster's conditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A stop of the Pods would erase the data that the text describes.
    Loss(String),
    /// The cluster's host or its Pods have the fault that the text describes.
    Fault(String),
    /// The listener would miss a visit, for the cause in the text.
    Unheard(String),
    /// The host has not pointed this route at the listener.
    RouteToPods(String),
    /// The host's syncer does not have the cluster yet, or is about to stop, so a visit could get an error.
    NotSynced,
    /// A default sleep skips a cluster with routes.
    HasRoutes,
    /// A default sleep skips a cluster with this Service.
    PublishedService(String),
    /// A default sleep skips a cluster with this CronJob.
    ActiveCronJob(String),
    /// An idle sleep waits for this Job or Pod.
    UnfinishedWork(String),
    /// A requested sleep would make this Job or Pod fail.
    WorkInSleep(String),
    /// A move would make this Job or Pod fail.
    WorkInMove(String),
    /// The Pods of a hold have not stopped within this many minutes.
    StopTimeout(i64),
    /// A check or a task of a move has failed, for the cause in the text.
    Move(String),
    /// A tenant's move cannot start at once, for the cause in the text, and would hide the drain's own obstacle.
    DrainFirst(String),
    /// The cluster's old host is down, so nothing can stop its Pods there.
    OldHostDown(String),
    /// After a takeover, the cluster's Pods may run on this host, which is down.
    OtherHostDown(String),
    /// After a takeover, this host still runs the cluster's Pods.
    OtherHostRunning(String),
    /// After a takeover, another instance of the platform holds this host.
    OtherHostTaken(String),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Loss(text) | Obstacle::Fault(text) | Obstacle::Unheard(text) | Obstacle::Move(text) => {
                formatter.write_str(text)
            }
            Obstacle::RouteToPods(route) => {
                write!(formatter, "the host has not pointed {route} at the platform; see its Events")
            }
            Obstacle::NotSynced => formatter.write_str("the platform is connecting to its host, or is stopping"),
            Obstacle::HasRoutes => write!(formatter, "it has published routes; {OPT_IN}"),
            Obstacle::PublishedService(service) => write!(formatter, "{service} is published; {OPT_IN}"),
            Obstacle::ActiveCronJob(cron_job) => write!(formatter, "{cron_job} is active; {OPT_IN}"),
            Obstacle::UnfinishedWork(work) => write!(formatter, "{work} has not finished"),
            Obstacle::WorkInSleep(work) => {
                write!(formatter, "{work} has not finished; to let it fail, pass --interrupt-jobs")
            }
            Obstacle::WorkInMove(work) => {
                write!(formatter, "{work} has not finished, and would fail; wait for it, or pass --interrupt-jobs")
            }
            Obstacle::StopTimeout(minutes) => write!(
                formatter,
                "the cluster's Pods have not stopped within {minutes} minutes; `kubectl get pods -A` shows which are \
                 Stopping"
            ),
            Obstacle::DrainFirst(cause) => {
                write!(formatter, "its host is being drained, and the move cannot start now ({cause})")
            }
            Obstacle::OldHostDown(host) => {
                write!(formatter, "host {host} is unavailable, so its Pods may still run; repair it, or pass --lost")
            }
            Obstacle::OtherHostDown(host) => write!(
                formatter,
                "the cluster's Pods may run on host {host}, which is unavailable; an administrator can repair the host, \
                 or run `allot host drain {host} --lost`"
            ),
            Obstacle::OtherHostRunning(host) => write!(
                formatter,
                "the cluster's Pods may run on host {host}, which has not stopped them yet; if that lasts, an \
                 administrator can check the nodes of that host"
            ),
            Obstacle::OtherHostTaken(host) => write!(
                formatter,
                "the cluster's Pods may run on host {host}, which another instance of the platform holds; to replace \
                 that instance, an administrator can run `allot take-over`"
            ),
        }
    }
}

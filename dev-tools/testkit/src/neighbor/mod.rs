//! The hostile-neighbor scenario, which a test and a benchmark share.
//!
//! One user without special permissions takes as much as it can of whatever tenants share. Meanwhile a neighbor and the
//! administrator use the platform. Each [`Load`] stays in effect until they have finished their requests, so a request
//! that waits for the load to end fails.

mod background;
mod loads;
mod manifests;
mod probe;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use allotment_testutil::rng::Rng;
use anyhow::{Context as _, Result};
use futures::future::{Either, select, try_join_all};

pub use self::loads::Load;
use crate::caller::Caller;
use crate::users::User;

/// The arguments of `prlimit` for the server: 1 GiB of memory, and few enough files that one client can exhaust them.
pub const SERVER_LIMITS: [&str; 2] = ["--data=1073741824", "--nofile=512"];

/// A platform with a hostile user and a neighbor, who share a cluster and have dedicated ones.
#[derive(Debug)]
pub struct Scenario {
    admin: Caller,
    hostile: User,
    neighbor: User,
}

/// The length of a run.
#[derive(Clone, Copy, Debug)]
pub enum Size {
    /// Few rounds of the neighbor, and fewer of the objects that are slow to create.
    Short,
    Long,
}

impl Size {
    fn pick(self, short: usize, long: usize) -> usize {
        match self {
            Size::Short => short,
            Size::Long => long,
        }
    }
}

/// The observations of one [`Scenario::run`].
#[derive(Debug, Default)]
pub struct Report {
    /// The latency of each of the neighbor's requests.
    pub latencies: Vec<Duration>,
    /// The times from deleting an AccessRequest of the hostile user until its token was rejected.
    pub revocations: Vec<Duration>,
    /// For each load, the number of responses by status, until it was in full effect.
    pub statuses: BTreeMap<Load, BTreeMap<u16, usize>>,
}

impl Scenario {
    /// Creates both users and their clusters on a new platform.
    ///
    /// # Errors
    /// Fails if the platform does not grant them.
    pub async fn set_up(admin_kubeconfig: &Path) -> Result<Scenario> {
        let text = std::fs::read_to_string(admin_kubeconfig).context("cannot read the administrator's kubeconfig")?;
        let admin = Caller::from_kubeconfig(&text)?;
        let hostile = User::create(&admin, "hostile", loads::CLUSTERS).await?;
        let neighbor = User::create(&admin, "neighbor", 1).await?;
        Ok(Scenario { admin, hostile, neighbor })
    }

    /// Applies `loads` at once, with sizes from `seed`. The neighbor sends requests while they build up, and more
    /// under their full effect. The administrator then revokes access of the hostile user.
    ///
    /// # Errors
    /// Fails if a request of the neighbor or the administrator fails.
    pub async fn run(&self, loads: &[Load], seed: u64, size: Size) -> Result<Report> {
        let mut report = Report::default();
        let revocable = self.hostile.grant_more_access(&self.admin).await?;
        let start = loads.iter().map(|load| load.start(&self.hostile, size, Rng::new(seed, *load as u64)));
        let mut starting = Box::pin(try_join_all(start));
        let running = loop {
            let round = Box::pin(probe::round(&self.admin, &self.neighbor, &mut report.latencies));
            match select(starting, round).await {
                Either::Left((running, round)) => break round.await.and(running)?,
                Either::Right((result, rest)) => starting = result.map(|()| rest)?,
            }
        };
        for _ in 0..size.pick(2, 30) {
            probe::round(&self.admin, &self.neighbor, &mut report.latencies).await?;
        }
        for access in &revocable {
            report.revocations.push(probe::revoke(&self.admin, access).await?);
        }
        probe::request_cluster(&self.neighbor).await?;
        report.statuses = loads.iter().copied().zip(running.into_iter().map(|load| load.statuses)).collect();
        if let [load] = loads {
            load.clean_up(&self.hostile).await?;
        }
        Ok(report)
    }

    /// Waits until the server serves the clusters of both users, as after a restart.
    ///
    /// # Errors
    /// Fails if a cluster stays unavailable.
    pub async fn wait_until_served(&self) -> Result<()> {
        for user in [&self.neighbor, &self.hostile] {
            for cluster in user.dedicated.iter().chain([&user.shared]) {
                cluster.wait_for(&cluster.core("serviceaccounts"), |status, _| status == 200).await?;
            }
        }
        Ok(())
    }

    /// Deletes the hostile user's requests and groups as the administrator, and waits until they are gone.
    ///
    /// # Errors
    /// Fails if something remains.
    pub async fn remove_hostile_user(&self) -> Result<()> {
        let groups = "/apis/core.gardener.cloud/v1beta1/projectgroups".to_owned();
        for path in [self.hostile.access_requests(), self.hostile.cluster_requests(), groups] {
            self.admin.expect("DELETE", &path, None).await?;
            self.admin.wait_for(&path, |_, list| list["items"].as_array().is_some_and(Vec::is_empty)).await?;
        }
        Ok(())
    }
}

//! The ledger: the amounts that each account holds, and the rule that admits more.
//!
//! Taking and releasing a small amount needs no lock, so concurrent requests can exceed a limit by one small amount for
//! each thread.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use allotment_store::Tenant;
use tokio::time::Instant;

use super::limits::UNLIMITED;
use super::rate::{Flow, Rate};
use super::{Party, ShareLimits};
use crate::status::ApiError;

/// An owner grows only while it holds at most this many times what remains free.
pub(super) const OWNER_WEIGHT: u64 = 2;
/// Amounts of at least this size are admitted one at a time.
const LARGE_AMOUNT: u64 = 1 << 20;
/// The first and the longest delay between two attempts of a holder that waits. Waiters poll, so that a release costs
/// nothing.
pub(super) const MIN_RETRY_DELAY: Duration = Duration::from_millis(2);
pub(super) const MAX_RETRY_DELAY: Duration = Duration::from_millis(250);
/// The number of accounts below which unused ones are not removed.
const MIN_ACCOUNTS: usize = 256;

/// Something that the ledger counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    /// Connections with a request in flight. The listener can close all others when it needs their slots.
    Connections,
    Watches,
    /// The bytes of the headers and bodies of requests in flight.
    Requests,
    /// The estimated bytes of the parsed objects of requests in flight.
    Parsing,
    /// The bytes of responses that have not been sent yet.
    Responses,
    /// The bytes of the host objects and the queued work that the syncer keeps. No identity holds them.
    Syncer,
}

/// How far a request may go beyond a limit. A holder whose watches are at the limit can still read and delete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Priority {
    /// Not at all.
    Watch = 0,
    /// By an eighth.
    #[default]
    Ordinary = 1,
    /// By a quarter.
    Deletion = 2,
}

/// The kind of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Owner,
    Cluster,
    Tenant,
    Identity,
}

type Amounts = [AtomicU64; Resource::ALL.len()];
type Flows = Mutex<[Flow; Rate::ALL.len()]>;

/// The identity of an account. An owner's has no cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AccountKey {
    pub(super) level: Level,
    pub(super) cluster: Option<Tenant>,
    pub(super) name: String,
}

#[derive(Debug)]
pub(super) struct Account {
    pub(super) key: AccountKey,
    held: Amounts,
    pub(super) flows: Flows,
}

/// The accounts of one server.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(super) limits: OnceLock<ShareLimits>,
    /// The connections that holders may use together, once a listener is known.
    pub(super) connections: OnceLock<u64>,
    pub(super) used: Amounts,
    pub(super) rejections: Amounts,
    pub(super) flows: Flows,
    /// The number of times that a rate delayed or rejected something.
    pub(super) throttled: [AtomicU64; Rate::ALL.len()],
    accounts: Mutex<Accounts>,
    large_amounts: Mutex<()>,
}

#[derive(Debug, Default)]
struct Accounts {
    by_key: BTreeMap<AccountKey, Weak<Account>>,
    /// The number of accounts after the last removal of unused ones.
    live: usize,
}

/// The accounts to which an identity's requests are charged.
#[derive(Debug)]
pub(crate) struct Holder {
    ledger: Arc<Ledger>,
    identity: Arc<Account>,
    tenant: Option<Arc<Account>>,
    cluster: Arc<Account>,
    owner: Option<Arc<Account>>,
}

/// An amount that is charged to a holder until the permit is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    holder: Arc<Holder>,
    resource: Resource,
    amount: u64,
}

/// An account that has reached its limit.
struct Exceeded<'a> {
    account: &'a Account,
    limit: u64,
}

impl Resource {
    pub(super) const ALL: [Resource; 6] = [
        Resource::Connections,
        Resource::Watches,
        Resource::Requests,
        Resource::Parsing,
        Resource::Responses,
        Resource::Syncer,
    ];

    /// Returns the name in metrics and reports.
    pub(super) fn name(self) -> &'static str {
        ["connections", "watches", "request_bytes", "parsing_bytes", "response_bytes", "syncer_bytes"][self as usize]
    }

    fn is_memory(self) -> bool {
        !matches!(self, Resource::Connections | Resource::Watches)
    }

    /// Returns the unit and the remedy for an error message.
    fn wording(self) -> (&'static str, &'static str) {
        match self {
            Resource::Connections => ("busy connections", "close some watches, or use HTTP/2"),
            Resource::Watches => ("watches", "close some watches"),
            Resource::Requests => ("bytes of requests in flight", "send fewer requests at once"),
            Resource::Parsing => ("bytes of parsed objects", "send fewer large objects at once"),
            Resource::Responses => ("bytes of unsent responses", "read the open responses, or list in smaller pages"),
            Resource::Syncer => ("bytes of copies on hosts", "delete Pods or Services, or make them smaller"),
        }
    }
}

impl Priority {
    pub(super) fn extend(self, limit: u64) -> u64 {
        limit + limit / 8 * self as u64
    }
}

impl Account {
    pub(super) fn held(&self, resource: Resource) -> u64 {
        self.held[resource as usize].load(Relaxed)
    }

    /// Returns the amount per second that a cluster or an owner can use.
    pub(super) fn limit(&self, rate: Rate) -> u64 {
        rate.per_cluster() * if self.key.level == Level::Owner { OWNER_WEIGHT } else { 1 }
    }
}

impl Ledger {
    pub(super) fn limits(&self) -> ShareLimits {
        self.limits.get().copied().unwrap_or_default()
    }

    pub(super) fn total(&self, resource: Resource) -> u64 {
        match resource {
            Resource::Connections => self.connections.get().copied().unwrap_or(UNLIMITED),
            _ => self.limits().total(resource),
        }
    }

    /// Returns the most that one account can hold.
    pub(super) fn share(&self, resource: Resource, level: Level) -> u64 {
        let total = self.total(resource);
        let watches = if resource == Resource::Watches { self.limits().user_watches.min(UNLIMITED) } else { UNLIMITED };
        let share = match level {
            Level::Identity => (total / 4).min(watches),
            Level::Tenant => (total * 3 / 8).min(watches * 3 / 2),
            Level::Cluster => (total / 2).min(4 * watches),
            Level::Owner => total * OWNER_WEIGHT / (OWNER_WEIGHT + 1),
        };
        share.max(1)
    }

    /// Returns the holder for `user` in `cluster`.
    pub(super) fn holder(self: &Arc<Self>, cluster: &Tenant, user: &str, party: Party) -> Arc<Holder> {
        let mut accounts = self.accounts.lock().ignore_poison();
        if accounts.by_key.len() > MIN_ACCOUNTS.max(2 * accounts.live) {
            accounts.by_key.retain(|_, account| account.strong_count() > 0);
            accounts.live = accounts.by_key.len();
        }
        let mut open = |level, name| {
            let key = AccountKey { level, cluster: (level != Level::Owner).then(|| cluster.clone()), name };
            accounts.by_key.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
                let account = Arc::new(Account { key: key.clone(), held: Amounts::default(), flows: Flows::default() });
                accounts.by_key.insert(key, Arc::downgrade(&account));
                account
            })
        };
        Arc::new(Holder {
            ledger: Arc::clone(self),
            identity: open(Level::Identity, user.to_owned()),
            tenant: party.tenant.map(|name| open(Level::Tenant, name)),
            cluster: open(Level::Cluster, String::new()),
            owner: party.owner.map(|name| open(Level::Owner, name)),
        })
    }

    pub(super) fn accounts(&self) -> Vec<Arc<Account>> {
        self.accounts.lock().ignore_poison().by_key.values().filter_map(Weak::upgrade).collect()
    }
}

impl Holder {
    /// Returns the name under which the holder's requests are queued. A tenant's identities have the same one.
    pub(crate) fn queue_name(&self) -> &str {
        &self.tenant.as_ref().unwrap_or(&self.identity).key.name
    }

    pub(super) fn user(&self) -> &str {
        &self.identity.key.name
    }

    /// Returns the holder's accounts, except that of a cluster which it shares with other tenants.
    pub(super) fn own_accounts(&self) -> impl Iterator<Item = &Arc<Account>> {
        [&self.identity, self.tenant.as_ref().unwrap_or(&self.cluster)].into_iter().chain(&self.owner)
    }

    pub(super) fn is(&self, cluster: &Tenant, user: &str) -> bool {
        self.identity.key.name == user && self.identity.key.cluster.as_ref() == Some(cluster)
    }

    /// Returns the largest amount that an idle server grants at once.
    pub(crate) fn max_amount(&self, resource: Resource) -> u64 {
        self.ledger.share(resource, Level::Owner)
    }

    /// Returns the part of the identity's share that it does not use.
    pub(super) fn unused(&self, resource: Resource) -> u64 {
        let held = self.tenant.as_ref().unwrap_or(&self.identity).held(resource);
        let free = self.ledger.total(resource).saturating_sub(self.ledger.used[resource as usize].load(Relaxed));
        self.ledger.share(resource, Level::Identity).min(free).saturating_sub(held)
    }

    /// Returns whether the holder is below all of its limits.
    pub(super) fn has_room(&self, resource: Resource, priority: Priority) -> bool {
        self.check(resource, 0, priority).is_ok()
    }

    /// Takes `amount`.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(crate) fn take(
        self: &Arc<Self>,
        resource: Resource,
        amount: u64,
        priority: Priority,
    ) -> Result<Permit, ApiError> {
        self.try_take(resource, amount, priority).map_err(|exceeded| self.reject(resource, &exceeded))
    }

    /// Like [`Holder::take`], but `amount` itself must fit the identity's share, and all reserves stay free.
    pub(super) fn take_within_share(self: &Arc<Self>, resource: Resource, amount: u64) -> Result<Permit, ApiError> {
        let account = &*self.identity;
        let limit = self.ledger.share(resource, Level::Identity);
        if account.held(resource) + amount > limit {
            return Err(self.reject(resource, &Exceeded { account, limit }));
        }
        self.take(resource, amount, Priority::Watch)
    }

    /// Waits until the holder has room for a response, and takes `cost` bytes for parsed objects, if any.
    ///
    /// # Errors
    /// 429 with the limit, after `timeout`.
    pub(crate) async fn wait_for_parsing(
        self: &Arc<Self>,
        cost: u64,
        priority: Priority,
        timeout: Duration,
    ) -> Result<Option<Permit>, ApiError> {
        let mut deadline = None;
        let mut delay = MIN_RETRY_DELAY;
        let take = || (cost > 0).then(|| self.try_take(Resource::Parsing, cost, priority)).transpose();
        loop {
            let room = self.check(Resource::Responses, 0, priority).map_err(|full| (Resource::Responses, full));
            match room.and_then(|()| take().map_err(|full| (Resource::Parsing, full))) {
                Ok(permit) => return Ok(permit),
                Err((resource, full))
                    if *deadline.get_or_insert_with(|| Instant::now() + timeout) <= Instant::now() =>
                {
                    return Err(self.reject(resource, &full));
                }
                // Boxed, so that the futures of all requests stay small.
                Err(_) => Box::pin(tokio::time::sleep(delay)).await,
            }
            delay = MAX_RETRY_DELAY.min(delay * 2);
        }
    }

    /// Takes more memory for the parsed objects of a running request. Only the owner's limit applies, because the
    /// request itself may have filled the other shares.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(super) fn take_more(self: &Arc<Self>, amount: u64, priority: Priority) -> Result<Permit, ApiError> {
        let resource = Resource::Parsing;
        let _serial = self.ledger.large_amounts.lock().ignore_poison();
        let fits = self.check_owner(resource, amount, self.free(resource, priority));
        fits.map_err(|exceeded| self.reject(resource, &exceeded))?;
        Ok(self.charge(resource, amount))
    }

    /// Charges memory that is already allocated, whatever the limits.
    pub(crate) fn charge(self: &Arc<Self>, resource: Resource, amount: u64) -> Permit {
        self.counters(resource).for_each(|counter| _ = counter.fetch_add(amount, Relaxed));
        Permit { holder: Arc::clone(self), resource, amount }
    }

    fn try_take(self: &Arc<Self>, resource: Resource, amount: u64, priority: Priority) -> Result<Permit, Exceeded<'_>> {
        let is_exact = amount >= LARGE_AMOUNT || resource == Resource::Watches;
        let _serial = is_exact.then(|| self.ledger.large_amounts.lock().ignore_poison());
        self.check(resource, amount, priority)?;
        Ok(self.charge(resource, amount))
    }

    /// Applies the limits. Only the owner's limit includes `amount`, so that an object which is larger than a share can
    /// be processed alone.
    fn check(&self, resource: Resource, amount: u64, priority: Priority) -> Result<(), Exceeded<'_>> {
        let share = |level| priority.extend(self.ledger.share(resource, level));
        let free = self.free(resource, priority);
        below(&self.identity, resource, share(Level::Identity))?;
        match &self.tenant {
            // One large object can exceed a cluster's share, and must not block the other tenants.
            Some(tenant) if resource.is_memory() => below(tenant, resource, share(Level::Tenant).min(free))?,
            Some(tenant) => {
                below(&self.cluster, resource, share(Level::Cluster))?;
                let free_in_cluster = share(Level::Cluster).saturating_sub(self.cluster.held(resource));
                below(tenant, resource, share(Level::Tenant).min(free_in_cluster).min(free))?;
            }
            None => below(&self.cluster, resource, share(Level::Cluster).min(free))?,
        }
        self.check_owner(resource, amount, free)
    }

    fn free(&self, resource: Resource, priority: Priority) -> u64 {
        let used = self.ledger.used[resource as usize].load(Relaxed);
        priority.extend(self.ledger.total(resource)).saturating_sub(used)
    }

    fn check_owner(&self, resource: Resource, amount: u64, free: u64) -> Result<(), Exceeded<'_>> {
        let account = self.owner.as_ref().or(self.tenant.as_ref()).unwrap_or(&self.cluster);
        let held = account.held(resource);
        let limit = owner_limit(held, free);
        if held + amount <= limit { Ok(()) } else { Err(Exceeded { account, limit }) }
    }

    fn reject(&self, resource: Resource, exceeded: &Exceeded<'_>) -> ApiError {
        self.ledger.rejections[resource as usize].fetch_add(1, Relaxed);
        let Exceeded { account, limit } = *exceeded;
        let subject = match account.key.level {
            Level::Identity => format!("user {}", account.key.name),
            Level::Cluster => "this cluster".to_owned(),
            Level::Tenant | Level::Owner => account.key.name.clone(),
        };
        let held = account.held(resource);
        let (unit, remedy) = resource.wording();
        ApiError::too_many_requests(&format!(
            "exceeded share: {subject} holds {held} of its limit of {limit} {unit}; {remedy}, and retry"
        ))
    }

    /// Returns the time until the cluster and its owner have regained all that they have used of a rate.
    pub(super) fn debt(&self, rate: Rate) -> Duration {
        let debt = |account: &Arc<Account>| account.flows.lock().ignore_poison()[rate as usize].bucket.debt();
        self.owner.iter().map(debt).fold(debt(&self.cluster), Duration::max)
    }

    /// Charges `amount` of a rate, whatever the limits.
    pub(super) fn consume(&self, rate: Rate, amount: f64) {
        for account in self.owner.iter().chain([&self.cluster]) {
            account.flows.lock().ignore_poison()[rate as usize].add(amount, account.limit(rate));
        }
        self.ledger.flows.lock().ignore_poison()[rate as usize].add(amount, UNLIMITED);
    }

    fn counters(&self, resource: Resource) -> impl Iterator<Item = &AtomicU64> {
        let identity = (resource != Resource::Syncer).then_some(&self.identity);
        let accounts = identity.into_iter().chain([&self.cluster]).chain(&self.tenant).chain(&self.owner);
        accounts.map(|account| &account.held).chain([&self.ledger.used]).map(move |all| &all[resource as usize])
    }
}

fn below(account: &Account, resource: Resource, limit: u64) -> Result<(), Exceeded<'_>> {
    if account.held(resource) < limit { Ok(()) } else { Err(Exceeded { account, limit }) }
}

/// Returns the amount up to which an owner that holds `held` may grow while `free` remains.
pub(super) fn owner_limit(held: u64, free: u64) -> u64 {
    (held + free) * OWNER_WEIGHT / (OWNER_WEIGHT + 1)
}

impl Permit {
    pub(super) fn amount(&self) -> u64 {
        self.amount
    }

    pub(super) fn holder(&self) -> &Arc<Holder> {
        &self.holder
    }

    /// Adds a permit of the same holder and resource.
    pub(super) fn merge(&mut self, mut other: Permit) {
        self.amount += std::mem::take(&mut other.amount);
    }

    /// Releases everything above `amount`.
    pub(crate) fn shrink_to(&mut self, amount: u64) {
        let released = self.amount.saturating_sub(amount);
        if released > 0 {
            self.amount -= released;
            self.holder.counters(self.resource).for_each(|counter| _ = counter.fetch_sub(released, Relaxed));
        }
    }

    /// Grows the permit to at least `amount`.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(crate) fn grow_to(&mut self, amount: u64, priority: Priority) -> Result<(), ApiError> {
        if amount > self.amount {
            let more = self.holder.take(self.resource, amount - self.amount, priority)?;
            self.merge(more);
        }
        Ok(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a ledger with 8,192 watches and 256Mi for parsing.
    fn ledger() -> Arc<Ledger> {
        let limits = ShareLimits { memory: Some(1 << 30), ..ShareLimits::default() };
        Arc::new(Ledger { limits: limits.into(), ..Ledger::default() })
    }

    /// Returns the holder `OWNER/CLUSTER/TENANT/USER`. The tenant may be empty.
    fn holder(ledger: &Arc<Ledger>, path: &str) -> Arc<Holder> {
        let names: Vec<&str> = path.split('/').collect();
        let name = |index: usize| Some(names[index].to_owned()).filter(|name| !name.is_empty());
        ledger.holder(&Tenant::logical(names[1]), names[3], Party { owner: name(0), tenant: name(2), prefix: None })
    }

    /// Takes all watches that 50 holders can get. `#` in the path is the holder's number.
    fn fill(ledger: &Arc<Ledger>, path: &str) -> Vec<Permit> {
        let holders = (0..50).map(|number| holder(ledger, &path.replace('#', &number.to_string())));
        let all =
            |holder: Arc<Holder>| std::iter::from_fn(move || holder.take(Resource::Watches, 1, Priority::Watch).ok());
        holders.flat_map(all).collect()
    }

    #[test]
    fn each_level_limits_its_members_and_leaves_room_for_a_neighbor() {
        for (hostile, limit, neighbor) in [
            ("a/c//u", 1024, "a/c//other"),
            ("a/c/t/u#", 1536, "a/c/other/u"),
            ("a/c//u#", 4096, "a/other//u"),
            ("a/c#//u", 5461, "other/other//u"),
        ] {
            let ledger = ledger();
            let held = fill(&ledger, hostile);
            assert_eq!(held.len(), limit, "{hostile}");
            assert!(fill(&ledger, neighbor).len() >= 1000, "{hostile}");
            drop(held);
            assert!(ledger.accounts().is_empty() && ledger.used.iter().all(|used| used.load(Relaxed) == 0));
        }
    }

    #[test]
    fn several_tenants_do_not_fill_a_shared_cluster() {
        let ledger = ledger();
        let _held: Vec<_> = (0..6).map(|number| fill(&ledger, &format!("a/c/t{number}/u{number}"))).collect();
        assert_eq!(fill(&ledger, "b/c/other/u").len(), 64);
    }

    #[tokio::test(start_paused = true)]
    async fn large_amount_runs_alone_and_blocks_no_neighbor() {
        let (ledger, timeout) = (ledger(), Duration::from_secs(1));
        let (hostile, neighbor) = (holder(&ledger, "a/c/t/u"), holder(&ledger, "b/c/other/v"));
        let wait = |amount| hostile.wait_for_parsing(amount, Priority::Ordinary, timeout);
        let first = wait(hostile.max_amount(Resource::Parsing)).await.expect("the server is idle");
        let error = wait(1).await.expect_err("the share is in use");
        assert!(error.code == 429 && error.message.contains("limit of 75497472 bytes"), "{}", error.message);
        neighbor.take(Resource::Parsing, 50 << 20, Priority::Ordinary).expect("a third is free");
        let (second, ()) = tokio::join!(wait(1), async { drop(first) });
        second.expect("the share was released");
    }

    #[test]
    fn deletions_have_a_reserve() {
        let holder = holder(&ledger(), "a/c//u");
        let take = |priority| holder.take(Resource::Requests, 1 << 20, priority).ok();
        let held = [Priority::Watch, Priority::Ordinary, Priority::Deletion]
            .map(|priority| std::iter::from_fn(|| take(priority)).collect::<Vec<_>>());
        assert_eq!(held.each_ref().map(Vec::len), [16, 2, 2]);
    }
}

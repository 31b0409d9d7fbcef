//! The table of sessions, and each user's share of the console.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use tokio_util::sync::CancellationToken;

use crate::cache::CacheShares;
use crate::cpu::CpuShare;
use crate::guard::random_token;
use crate::share::{Pool, Share};

/// Maximum number of open views and running actions. Only a visible tab holds a view open.
pub(super) const MAX_REQUESTS: usize = 1024;
const MAX_REQUESTS_PER_USER: usize = 16;
/// Maximum number of watches, including those that only wait for a permission.
const MAX_WATCHES: usize = 16 * 1024;
/// Enough for every kind in 32 namespaces.
const MAX_WATCHES_PER_USER: usize = 512;
/// A session without watches holds little more than its tokens.
const MAX_SESSIONS: usize = 5000;
/// Each browser profile needs one session.
const MAX_SESSIONS_PER_USER: usize = 5;

/// The shares of one user, which all of the user's sessions draw from.
pub(super) struct Account {
    pub(super) requests: Arc<Share>,
    pub(super) cache: CacheShares,
    pub(super) cpu: Rc<CpuShare>,
}

/// The sessions, each with a state of type `T`.
pub(super) struct Sessions<T> {
    /// The key is a hash of the ID, so the time of a lookup reveals nothing about any ID.
    entries: RefCell<HashMap<Vec<u8>, Entry<T>>>,
    accounts: RefCell<HashMap<String, Weak<Account>>>,
    /// A counter that orders the uses of sessions.
    uses: Cell<u64>,
    requests: Arc<Pool>,
    watches: Arc<Pool>,
    bytes: Arc<Pool>,
}

struct Entry<T> {
    state: T,
    account: Rc<Account>,
    ended: CancellationToken,
    last_use: u64,
}

impl<T: Clone> Sessions<T> {
    pub(super) fn new(cache_max_bytes: usize) -> Self {
        Sessions {
            entries: RefCell::default(),
            accounts: RefCell::default(),
            uses: Cell::new(0),
            requests: Pool::new(MAX_REQUESTS, MAX_REQUESTS_PER_USER),
            watches: Pool::new(MAX_WATCHES, MAX_WATCHES_PER_USER),
            bytes: Pool::new(cache_max_bytes, cache_max_bytes),
        }
    }

    /// Returns the user's account. It lasts while a session or request holds it, so a new login gains no capacity.
    pub(super) fn account(&self, user: &str) -> Rc<Account> {
        let mut accounts = self.accounts.borrow_mut();
        if let Some(account) = accounts.get(user).and_then(Weak::upgrade) {
            return account;
        }
        let cache = CacheShares { watches: self.watches.new_share(), bytes: self.bytes.new_share() };
        let account = Rc::new(Account { requests: self.requests.new_share(), cache, cpu: Rc::new(CpuShare::shared()) });
        accounts.retain(|_, account| account.strong_count() > 0);
        accounts.insert(user.to_owned(), Rc::downgrade(&account));
        account
    }

    /// Adds a session, which lasts until `ended` is cancelled, and returns its ID.
    ///
    /// At a limit, this ends the least recently used session: the user's own, if the user has one.
    pub(super) fn insert(&self, state: T, account: Rc<Account>, ended: CancellationToken) -> anyhow::Result<String> {
        let (id, mut entries) = (random_token()?, self.entries.borrow_mut());
        entries.retain(|_, entry| !entry.ended.is_cancelled());
        let is_own = |entry: &&Entry<T>| Rc::ptr_eq(&entry.account, &account);
        if (entries.len() >= MAX_SESSIONS || entries.values().filter(is_own).count() >= MAX_SESSIONS_PER_USER)
            && let Some(oldest) = entries.values().min_by_key(|entry| (!is_own(entry), entry.last_use))
        {
            oldest.ended.cancel();
        }
        entries.insert(hash(&id), Entry { state, account, ended, last_use: self.next_use() });
        Ok(id)
    }

    /// Returns a session that has not ended.
    pub(super) fn get(&self, id: &str) -> Option<(T, Rc<Account>)> {
        let mut entries = self.entries.borrow_mut();
        let entry = entries.get_mut(&hash(id)).filter(|entry| !entry.ended.is_cancelled())?;
        entry.last_use = self.next_use();
        Some((entry.state.clone(), entry.account.clone()))
    }

    pub(super) fn end(&self, id: &str) {
        if let Some(entry) = self.entries.borrow_mut().remove(&hash(id)) {
            entry.ended.cancel();
        }
    }

    pub(super) fn end_all(&self) {
        self.entries.take().into_values().for_each(|entry| entry.ended.cancel());
    }

    fn next_use(&self) -> u64 {
        self.uses.replace(self.uses.get() + 1)
    }
}

fn hash(id: &str) -> Vec<u8> {
    digest(&SHA256, id.as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sign_in(sessions: &Sessions<()>, user: &str) -> String {
        sessions.insert((), sessions.account(user), CancellationToken::new()).unwrap()
    }

    #[test]
    fn repeated_logins_end_only_the_unused_sessions_of_that_user() {
        let sessions = Sessions::new(0);
        let [other, used, unused] = ["b", "a", "a"].map(|user| sign_in(&sessions, user));
        for _ in 0..3 * MAX_SESSIONS_PER_USER {
            assert!(sessions.get(&used).is_some());
            sign_in(&sessions, "a");
        }
        assert!(sessions.get(&other).is_some() && sessions.get(&unused).is_none());
        assert!(sessions.entries.borrow().len() <= MAX_SESSIONS_PER_USER + 2);
    }

    #[test]
    fn open_requests_still_count_after_a_new_login() {
        let sessions = Sessions::new(0);
        let id = sign_in(&sessions, "a");
        let ((), account) = sessions.get(&id).unwrap();
        let _requests = account.requests.charge(MAX_REQUESTS_PER_USER).unwrap();
        sessions.end(&id);
        assert!(sessions.get(&id).is_none());
        assert!(sessions.account("a").requests.charge(1).is_none());
        assert!(sessions.account("b").requests.charge(1).is_some());
    }
}

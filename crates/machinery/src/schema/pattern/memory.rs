//! Limits the memory of compiled patterns.
//!
//! A pattern that is first used within [`PatternAccount::scope`] stays compiled only if the account has room for it.
//! Otherwise it lasts until the scope ends, and the next scope compiles it again. Results are the same in both cases.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use super::TooExpensive;
use super::program::Program;

/// Maximum size of the patterns that last for one scope. It is twice the budget of a CRD.
const MAX_TEMPORARY_BYTES: usize = 16 << 20;

thread_local! {
    static SCOPE: RefCell<Option<Scope>> = const { RefCell::new(None) };
}

/// The memory that several accounts share.
#[derive(Debug)]
pub struct PatternPool {
    used: AtomicUsize,
    max_bytes: usize,
    max_bytes_per_account: usize,
}

/// One user's share of a [`PatternPool`].
#[derive(Debug)]
pub struct PatternAccount {
    pool: Arc<PatternPool>,
    used: AtomicUsize,
}

/// A compiled pattern, and the account that pays for it until it is dropped.
#[derive(Debug)]
pub(super) struct Compiled {
    pub(super) program: Program,
    charge: Option<(Arc<PatternAccount>, usize)>,
}

struct Scope {
    account: Arc<PatternAccount>,
    temporary: BTreeMap<Box<str>, Arc<Compiled>>,
    temporary_bytes: usize,
}

impl PatternPool {
    /// Creates a pool with limits in bytes.
    pub fn new(max_bytes: usize, max_bytes_per_account: usize) -> Arc<Self> {
        Arc::new(PatternPool { used: AtomicUsize::new(0), max_bytes, max_bytes_per_account })
    }

    /// Creates an empty account.
    pub fn account(self: &Arc<Self>) -> Arc<PatternAccount> {
        Arc::new(PatternAccount { pool: Arc::clone(self), used: AtomicUsize::new(0) })
    }

    /// Returns the bytes that all accounts use.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

impl PatternAccount {
    /// Runs `work`, and charges this account for the patterns that it compiles on the current thread.
    pub fn scope<T>(self: &Arc<Self>, work: impl FnOnce() -> T) -> T {
        struct Restore(Option<Scope>);
        impl Drop for Restore {
            fn drop(&mut self) {
                SCOPE.set(self.0.take());
            }
        }
        let scope = Scope { account: Arc::clone(self), temporary: BTreeMap::new(), temporary_bytes: 0 };
        let _restore = Restore(SCOPE.replace(Some(scope)));
        work()
    }

    /// Reserves `bytes`, unless the account would then hold more than remains free. Later accounts thus find room.
    fn reserve(&self, bytes: usize) -> bool {
        let own = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let total = self.pool.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let fits = own <= self.pool.max_bytes_per_account.min(self.pool.max_bytes.saturating_sub(total));
        if !fits {
            self.release(bytes);
        }
        fits
    }

    fn release(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
        self.pool.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Compiled {
    fn drop(&mut self) {
        if let Some((account, bytes)) = &self.charge {
            account.release(*bytes);
        }
    }
}

/// Returns the compiled form of `source`, and stores it in `slot` if there is room. `compile` also returns the size.
pub(super) fn get_or_compile(
    source: &str,
    slot: &OnceLock<Arc<Compiled>>,
    compile: impl FnOnce() -> Result<(Program, usize), TooExpensive>,
) -> Result<Arc<Compiled>, TooExpensive> {
    if let Some(compiled) = SCOPE.with_borrow(|scope| scope.as_ref()?.temporary.get(source).cloned()) {
        return Ok(compiled);
    }
    let (program, bytes) = compile()?;
    let keep = |program, charge| {
        // If another thread has filled the slot, dropping this value releases its charge.
        let compiled = Arc::new(Compiled { program, charge });
        Arc::clone(slot.get_or_init(|| compiled))
    };
    Ok(SCOPE.with_borrow_mut(|scope| match scope {
        None => keep(program, None),
        Some(scope) if scope.account.reserve(bytes) => keep(program, Some((Arc::clone(&scope.account), bytes))),
        Some(scope) => {
            let bytes = bytes + source.len();
            scope.temporary_bytes += bytes;
            if scope.temporary_bytes > MAX_TEMPORARY_BYTES {
                (scope.temporary, scope.temporary_bytes) = (BTreeMap::new(), bytes);
            }
            let compiled = Arc::new(Compiled { program, charge: None });
            scope.temporary.insert(source.into(), Arc::clone(&compiled));
            compiled
        }
    }))
}

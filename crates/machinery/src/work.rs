//! Limits the total work of schema validation, patterns and expressions on the current thread.
//!
//! Each of them has its own budget, which decides whether an input is valid. The limit here belongs to the caller, which
//! uses it to find out whether an operation is cheap. A step takes a few nanoseconds. Outside [`limited`], there is no
//! limit.

use std::cell::Cell;

thread_local! {
    static STEPS: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Runs `work` with a limit of `steps`. Returns its result and the steps that are left.
///
/// If none are left, `work` was interrupted, and its result reports an exhausted budget.
pub fn limited<T>(steps: usize, work: impl FnOnce() -> T) -> (T, usize) {
    struct Restore(Option<usize>);
    impl Drop for Restore {
        fn drop(&mut self) {
            STEPS.set(self.0);
        }
    }
    let _restore = Restore(STEPS.replace(Some(steps)));
    let result = work();
    (result, remaining())
}

/// Counts `steps` against the limit. Returns false if the work must stop.
#[inline]
#[must_use]
pub fn charge(steps: usize) -> bool {
    let left = STEPS.get().map(|left| left.saturating_sub(steps));
    STEPS.set(left);
    left != Some(0)
}

/// Returns the steps that are left. A result that was computed with none left must not be cached.
#[inline]
pub fn remaining() -> usize {
    STEPS.get().unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_ends_with_its_scope() {
        assert_eq!(limited(10, || charge(4)), (true, 6));
        assert_eq!(limited(10, || [charge(10), charge(0)]), ([false, false], 0));
        assert!(std::panic::catch_unwind(|| limited(0, || panic!("injected"))).is_err());
        assert!(charge(usize::MAX) && charge(1));
    }
}

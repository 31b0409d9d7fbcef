//! The budget that limits the work of compilation and evaluation.

use allotment_machinery::schema::TooExpensive;
use allotment_machinery::work;

use crate::error::EvalError;

/// Steps in one unit of Kubernetes' cost model. A step is about the work of processing one byte.
pub(crate) const UNIT: usize = 10;

/// Cost limit of one evaluation of one expression, as in Kubernetes.
const MAX_CALL_COST: usize = 1_000_000;

/// Cost limit of all expressions for one request, as in Kubernetes.
const MAX_REQUEST_COST: usize = 10_000_000;

/// The work that a request may still spend on expressions. Every allocation is charged, so it also limits memory.
#[derive(Clone, Debug)]
pub struct Budget {
    steps: usize,
}

impl Default for Budget {
    /// Returns the budget of one request.
    fn default() -> Self {
        Budget { steps: MAX_REQUEST_COST * UNIT }
    }
}

impl Budget {
    /// Returns whether nothing is left.
    pub fn is_exhausted(&self) -> bool {
        self.steps == 0
    }

    pub(crate) fn charge(&mut self, steps: usize) -> Result<(), EvalError> {
        self.steps = if work::charge(steps) { self.steps.saturating_sub(steps) } else { 0 };
        if self.steps == 0 { Err(EvalError::CostLimit) } else { Ok(()) }
    }

    /// Runs a search, which subtracts its own steps. The first `prepaid` of them are charged even if it needs fewer.
    pub(crate) fn search<T>(
        &mut self,
        prepaid: usize,
        search: impl FnOnce(&mut usize) -> Result<T, TooExpensive>,
    ) -> Result<T, EvalError> {
        let mut left = self.steps;
        self.charge(prepaid)?;
        let result = search(&mut left);
        self.steps = if result.is_ok() { self.steps.min(left) } else { 0 };
        result.map_err(|_| EvalError::CostLimit)
    }

    /// Charges for creating `count` list items or map entries.
    pub(crate) fn charge_items(&mut self, count: usize) -> Result<(), EvalError> {
        self.charge(count.saturating_mul(UNIT))
    }

    /// Charges for comparing or scanning `bytes` bytes, which is much faster than processing them one by one.
    pub(crate) fn charge_scan(&mut self, bytes: usize) -> Result<(), EvalError> {
        self.charge(1 + bytes / 16)
    }

    /// Runs `work` with the limit of a single evaluation, and charges what it uses.
    pub(crate) fn limit_call<T>(&mut self, work: impl FnOnce(&mut Budget) -> T) -> T {
        let granted = self.steps.min(MAX_CALL_COST * UNIT);
        let mut call = Budget { steps: granted };
        let result = work(&mut call);
        self.steps -= granted - call.steps;
        result
    }
}

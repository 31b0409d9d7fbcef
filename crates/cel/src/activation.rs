//! Evaluates several programs against the same variables.

use allotment_machinery::json;

use crate::budget::Budget;
use crate::error::EvalError;
use crate::evaluate::evaluate;
use crate::library::{AccessCheck, Authorization, Authorizer};
use crate::program::Program;
use crate::value::{Outcome, Value};

/// The values of an [`Environment`](crate::Environment)'s variables. Bind them in the order of their declaration.
#[derive(Debug, Default)]
pub struct Activation<'a> {
    values: Vec<Outcome<'a>>,
    /// The definition of each computed variable that has not been evaluated yet.
    pending: Vec<Option<(&'a str, &'a Program)>>,
}

impl<'a> Activation<'a> {
    /// Binds the next variable to a JSON value, without a schema.
    pub fn bind(&mut self, value: &'a json::Value) {
        self.push(Value::from_json(value, None, &mut Budget::default()));
    }

    /// Binds the two variables of [`Environment::with_authorizer`](crate::Environment::with_authorizer). `request`
    /// describes `authorizer.requestResource`.
    pub fn bind_authorizer(&mut self, authorizer: Authorizer<'a>, request: AccessCheck) {
        self.push(Ok(Authorization::value(authorizer, AccessCheck::default())));
        self.push(Ok(Authorization::value(authorizer, request)));
    }

    /// Binds a variable of [`Environment::define`](crate::Environment::define). It is evaluated at most once, when a
    /// program first refers to it. Its failure affects only the evaluations that read it.
    pub fn bind_computed(&mut self, name: &'a str, definition: &'a Program) {
        self.values.push(Ok(Value::Null));
        self.pending.push(Some((name, definition)));
    }

    /// Evaluates a program.
    ///
    /// # Errors
    /// The evaluation fails or exceeds the budget, or its result has no JSON form.
    pub fn evaluate(&mut self, program: &Program, budget: &mut Budget) -> Result<json::Value, EvalError> {
        self.compute_variables(program, budget)?;
        budget.limit_call(|budget| evaluate(&program.root, &self.values, budget)?.to_json(budget))
    }

    fn push(&mut self, value: Outcome<'a>) {
        self.values.push(value);
        self.pending.push(None);
    }

    /// Evaluates the pending variables that `program` refers to, directly or through other variables.
    fn compute_variables(&mut self, program: &Program, budget: &mut Budget) -> Result<(), EvalError> {
        let mut needed = program.uses.to_vec();
        needed.truncate(self.pending.len());
        budget.charge_scan(needed.len())?;
        // A definition refers only to earlier variables.
        for index in (0..needed.len()).rev() {
            if let Some((_, definition)) = self.pending[index].filter(|_| needed[index]) {
                budget.charge_scan(definition.uses.len())?;
                needed.iter_mut().zip(&definition.uses).for_each(|(needed, used)| *needed |= used);
            }
        }
        for index in (0..needed.len()).filter(|index| needed[*index]) {
            let Some((name, definition)) = self.pending[index].take() else { continue };
            let value = budget.limit_call(|budget| evaluate(&definition.root, &self.values, budget));
            self.values[index] = value
                .map_err(|error| EvalError::failed(format!("composited variable {name:?} fails to evaluate: {error}")));
        }
        Ok(())
    }
}

//! The interface for compiling and evaluating single expressions.

use allotment_machinery::json;
use allotment_machinery::schema::Schema;

use crate::budget::Budget;
use crate::check::{self, Type};
use crate::declaration::Declaration;
use crate::error::{CompileError, EvalError};
use crate::evaluate::evaluate;
use crate::node::Node;
use crate::value::Value;

/// The variables that expressions may use, in addition to the Kubernetes libraries.
///
/// ```
/// use allotment_cel::{Budget, Environment};
/// use allotment_machinery::json;
///
/// let environment = Environment::default().with_dynamic("object");
/// let mut budget = Budget::default();
/// let program = environment.compile("object.spec.replicas <= 5", &mut budget)?;
/// let object = json!({"spec": {"replicas": 3}});
/// assert_eq!(environment.evaluate(&program, &[&object], &mut budget)?, json::Value::Bool(true));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Environment<'s> {
    pub(crate) variables: Vec<Variable<'s>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Variable<'s> {
    pub(crate) name: &'s str,
    pub(crate) declared: Type<'s>,
    pub(crate) declaration: Option<Declaration<'s>>,
}

impl<'s> Environment<'s> {
    /// Declares a variable of type `dyn`, which accepts any JSON value.
    #[must_use]
    pub fn with_dynamic(mut self, name: &'s str) -> Self {
        self.variables.push(Variable { name, declared: Type::Dyn, declaration: None });
        self
    }

    /// Declares a variable whose type is a structural schema. A schema without a type results in `dyn`.
    #[must_use]
    pub fn with_schema(mut self, name: &'s str, schema: &'s Schema) -> Self {
        let declaration = Declaration::new(schema);
        let declared = Type::of(declaration).unwrap_or(Type::Dyn);
        self.variables.push(Variable { name, declared, declaration: Some(declaration) });
        self
    }

    /// Parses and type-checks an expression.
    ///
    /// # Errors
    /// The expression is malformed, mistyped or too large, or the budget is exhausted.
    pub fn compile(&self, source: &str, budget: &mut Budget) -> Result<Program, CompileError> {
        check::compile(source, &self.variables, budget)
    }

    /// Evaluates a program that this environment compiled. `values` has one value for each variable, in the order of
    /// declaration.
    ///
    /// # Errors
    /// The evaluation fails or exceeds the budget, or its result has no JSON form.
    pub fn evaluate(
        &self,
        program: &Program,
        values: &[&json::Value],
        budget: &mut Budget,
    ) -> Result<json::Value, EvalError> {
        let bound = values.iter().zip(&self.variables);
        let globals: Vec<_> =
            bound.map(|(value, variable)| Value::from_json(value, variable.declaration, budget)).collect();
        budget.limit_call(|budget| evaluate(&program.root, &globals, budget)?.to_json(budget))
    }
}

/// A compiled expression. It is immutable, so threads can share it.
#[derive(Debug)]
pub struct Program {
    pub(crate) root: Node,
    pub(crate) result: ResultType,
    /// Whether the expression refers to each of the environment's variables.
    pub(crate) uses: Box<[bool]>,
}

impl Program {
    /// Returns the static type of the result.
    pub fn result_type(&self) -> ResultType {
        self.result
    }
}

/// The static type of a program's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResultType {
    /// `bool`
    Bool,
    /// `string`
    String,
    /// `dyn`: the type is known only after evaluation.
    Dynamic,
    /// Any other type.
    Other,
}

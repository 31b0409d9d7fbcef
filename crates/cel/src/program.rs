//! The interface for compiling and evaluating single expressions.

use std::borrow::Cow;

use allotment_machinery::json;
use allotment_machinery::schema::Schema;

use crate::budget::Budget;
use crate::check::{self, Options, Type};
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
    options: Options<'s>,
}

#[derive(Clone, Debug)]
pub(crate) struct Variable<'s> {
    pub(crate) name: Cow<'s, str>,
    pub(crate) declared: Type<'s>,
    pub(crate) declaration: Option<Declaration<'s>>,
}

impl<'s> Environment<'s> {
    /// Declares a variable of type `dyn`, which accepts any JSON value.
    #[must_use]
    pub fn with_dynamic(mut self, name: &'s str) -> Self {
        self.variables.push(Variable { name: name.into(), declared: Type::Dyn, declaration: None });
        self
    }

    /// Declares a variable whose type is a structural schema. A schema without a type results in `dyn`.
    #[must_use]
    pub fn with_schema(mut self, name: &'s str, schema: &'s Schema) -> Self {
        let declaration = Declaration::new(schema);
        let declared = Type::of(declaration).unwrap_or(Type::Dyn);
        self.variables.push(Variable { name: name.into(), declared, declaration: Some(declaration) });
        self
    }

    /// Changes the schema of the variable `name` for the following expressions.
    pub fn set_schema(&mut self, name: &str, schema: &'s Schema) {
        if let Some(variable) = self.variables.iter_mut().find(|variable| variable.name == name) {
            variable.declaration = Some(Declaration::new(schema));
            variable.declared = variable.declaration.and_then(Type::of).unwrap_or(Type::Dyn);
        }
    }

    /// Declares `authorizer` and `authorizer.requestResource`, which only an [`Activation`](crate::Activation) can bind.
    #[must_use]
    pub fn with_authorizer(mut self) -> Self {
        for (name, declared) in [("authorizer", Type::AUTHORIZER), ("authorizer.requestResource", Type::RESOURCE_CHECK)]
        {
            self.variables.push(Variable { name: name.into(), declared, declaration: None });
        }
        self
    }

    /// Allows the constructors of mutations, such as `Object.spec{…}` and `JSONPatch{…}`. They result in JSON objects.
    #[must_use]
    pub fn with_constructors(self) -> Self {
        Environment { options: Options { has_constructors: true, ..self.options }, ..self }
    }

    /// Turns on or off the checks for new expressions, which reject `'%d'.format(['a'])`, for example, and give
    /// `Object{…}` and `JSONPatch{…}` their own types. They are off by default, for stored expressions.
    pub fn set_strict(&mut self, is_strict: bool) {
        self.options.is_strict = is_strict;
    }

    /// Returns the names of the variables that a program of this environment refers to.
    pub fn variables_of(&self, program: &Program) -> impl Iterator<Item = &str> {
        self.variables.iter().zip(&program.uses).filter(|(_, is_used)| **is_used).map(|(variable, _)| &*variable.name)
    }

    /// Compiles an expression and declares its result as the variable `name`, which may contain one dot. If the
    /// expression is invalid, the variable is declared as `dyn`.
    ///
    /// # Errors
    /// See [`Environment::compile`].
    pub fn define(&mut self, name: String, source: &str, budget: &mut Budget) -> Result<Program, CompileError> {
        let compiled = check::compile(source, &self.variables, self.options, budget);
        let declared = compiled.as_ref().map_or(Type::Dyn, |(_, of)| of.widened());
        self.variables.push(Variable { name: name.into(), declared, declaration: None });
        compiled.map(|(program, _)| program)
    }

    /// Parses and type-checks an expression.
    ///
    /// # Errors
    /// The expression is malformed, mistyped or too large, or the budget is exhausted.
    pub fn compile(&self, source: &str, budget: &mut Budget) -> Result<Program, CompileError> {
        check::compile(source, &self.variables, self.options, budget).map(|(program, _)| program)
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
    pub(crate) type_name: Box<str>,
    /// The estimated cost of one evaluation, or zero if it was not estimated.
    pub(crate) cost: u64,
    /// Whether the expression refers to each of the environment's variables.
    pub(crate) uses: Box<[bool]>,
}

impl Program {
    /// Returns the static type of the result.
    pub fn result_type(&self) -> ResultType {
        self.result
    }

    /// Returns the static type of the result as CEL spells it, such as `list(int)`.
    pub fn type_name(&self) -> &str {
        &self.type_name
    }
}

/// The static type of a program's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

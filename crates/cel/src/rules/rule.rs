//! One entry of `x-kubernetes-validations`, and its compiled form.

use allotment_machinery::field::BadValue;
use allotment_machinery::json::Value;

use super::field_path;
use crate::budget::Budget;
use crate::check::{self, Options, Type};
use crate::declaration::Declaration;
use crate::program::{Program, ResultType, Variable};

#[derive(Debug)]
pub(super) struct Rule {
    pub(super) rule: Box<str>,
    pub(super) message: Box<str>,
    pub(super) message_expression: Box<str>,
    pub(super) reason: Option<Box<str>>,
    pub(super) field_path: Box<str>,
    pub(super) optional_old_self: Option<bool>,
}

#[derive(Debug)]
pub(super) struct Compiled {
    pub(super) rule: Program,
    /// The compiled `messageExpression`, or the reason that it is invalid.
    pub(super) message: Option<Result<Program, String>>,
    /// The field to report, relative to the rule's node.
    pub(super) field_path: Option<String>,
}

impl Compiled {
    /// Returns whether the rule uses `oldSelf`.
    pub(super) fn is_transition(&self) -> bool {
        self.rule.uses[1]
    }
}

impl Rule {
    pub(super) fn read(entry: &Value) -> Self {
        let text = |name| entry.get(name).and_then(Value::as_str).map(Box::from);
        Rule {
            rule: text("rule").unwrap_or_default(),
            message: text("message").unwrap_or_default(),
            message_expression: text("messageExpression").unwrap_or_default(),
            reason: text("reason"),
            field_path: text("fieldPath").unwrap_or_default(),
            optional_old_self: entry.get("optionalOldSelf").and_then(Value::as_bool),
        }
    }

    pub(super) fn has_optional_old_self(&self) -> bool {
        self.optional_old_self == Some(true)
    }

    /// Returns the text that identifies the rule in errors.
    pub(super) fn label(&self) -> &str {
        if self.message.is_empty() { self.rule.trim() } else { self.message.trim() }
    }

    /// Declares `self` and `oldSelf`. Returns `None` if the schema node has no type.
    fn variables<'s>(&self, declaration: Declaration<'s>) -> Option<[Variable<'s>; 2]> {
        let own = Variable { name: "self".into(), declared: Type::of(declaration)?, declaration: Some(declaration) };
        let old = if self.has_optional_old_self() {
            Variable { name: "oldSelf".into(), declared: own.declared.clone().optional(), declaration: None }
        } else {
            Variable { name: "oldSelf".into(), ..own.clone() }
        };
        Some([own, old])
    }

    /// Returns the texts of `rule` and `messageExpression`.
    pub(super) fn expressions(&self) -> [Box<str>; 2] {
        [self.rule.clone(), self.message_expression.clone()]
    }

    /// Compiles the expressions. `is_strict` applies the checks for new rules, and estimates the cost.
    pub(super) fn compile(
        &self,
        declaration: Declaration<'_>,
        is_strict: bool,
        budget: &mut Budget,
    ) -> Result<Compiled, String> {
        let variables = self.variables(declaration).ok_or("rules require a schema with a type")?;
        let options = Options { is_strict, root: Some(declaration), ..Options::default() };
        let mut compile = |source| check::compile(source, &variables, options, budget).map(|(program, _)| program);
        let rule = compile(&self.rule).map_err(|error| format!("compilation failed: {error}"))?;
        if rule.result != ResultType::Bool {
            return Err("cel expression must evaluate to a bool".to_owned());
        }
        let message = (!self.message_expression.is_empty()).then(|| match compile(&self.message_expression) {
            Ok(program) if program.result == ResultType::String => Ok(program),
            Ok(_) => Err("messageExpression must evaluate to a string".to_owned()),
            Err(error) => Err(format!("messageExpression compilation failed: {error}")),
        });
        let field_path = field_path::resolve(&self.field_path, declaration.schema).filter(|path| !path.is_empty());
        Ok(Compiled { rule, message, field_path })
    }

    /// Formats the rule as kube-apiserver does in errors, with the field names of its Go type.
    pub(super) fn as_bad_value(&self) -> BadValue {
        let quoted = |text: &str| {
            Value::from(text).to_string().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026")
        };
        BadValue::raw(format!(
            r#"{{"Rule":{},"Message":{},"MessageExpression":{},"Reason":{},"FieldPath":{},"OptionalOldSelf":{}}}"#,
            quoted(&self.rule),
            quoted(&self.message),
            quoted(&self.message_expression),
            self.reason.as_deref().map_or(Value::Null, Value::from),
            quoted(&self.field_path),
            self.optional_old_self.map_or(Value::Null, Value::Bool),
        ))
    }
}

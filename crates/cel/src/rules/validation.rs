//! Evaluates a schema's rules on a custom resource.

use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;

use allotment_machinery::field::{BadValue, FieldError, FieldErrorKind, MAX_ERRORS, Path};
use allotment_machinery::json;
use allotment_machinery::schema::{Schema, Shape};

use super::correlation::{Data, OldItems, Pair};
use super::rule::{Compiled, Rule};
use super::tree::RuleNode;
use crate::budget::{Budget, UNIT};
use crate::declaration::Declaration;
use crate::error::EvalError;
use crate::evaluate::evaluate;
use crate::value::{Map, Outcome, Value};

/// Maximum length of the result of a `messageExpression`, as in Kubernetes.
const MAX_MESSAGE_BYTES: usize = 5 * 1024;

/// The validation rules of one version of a CRD. Each rule is compiled when it is first needed.
#[derive(Debug)]
pub struct Rules {
    schema: Arc<Schema>,
    root: RuleNode,
}

impl Rules {
    /// Collects the rules in `source`, the `openAPIV3Schema` that `schema` was parsed from. Returns `None` if there are
    /// none. A rule that [`check_rules`](crate::check_rules) would reject fails every object that it applies to.
    pub fn new(source: &json::Value, schema: Arc<Schema>) -> Option<Self> {
        RuleNode::read(source).map(|root| Rules { schema, root })
    }

    /// Evaluates the rules on a pruned and defaulted object. `old` is the stored object, if this is an update.
    ///
    /// `errors` holds the errors of the other validations, and receives those of the rules. Returns warnings for the
    /// violations that are tolerated because the update does not change the value.
    pub fn validate(&self, object: &json::Map, old: Option<&json::Map>, errors: &mut Vec<FieldError>) -> Vec<String> {
        if errors.iter().any(prevents_evaluation) {
            let detail = "some validation rules were not checked because the object was invalid; correct the existing \
                          errors to complete validation";
            errors.push(FieldError::invalid(&Path::root(), &json::Value::Null, detail));
            return Vec::new();
        }
        let root = Path::root();
        let mut validator = Validator { budget: &mut Budget::default(), errors, warnings: Vec::new(), ratchets: true };
        let declaration = Declaration::resource(&self.schema);
        let location = Location::Base(&root);
        let place = Place { declaration, location, new: Data::Object(object), old: old.map(Data::Object) };
        let _ = validator.node(&self.root, &place, None);
        validator.warnings
    }
}

/// Returns whether an error breaks the assumptions of rules about types, required fields or sizes.
fn prevents_evaluation(error: &FieldError) -> bool {
    use FieldErrorKind::{NotSupported, Required, TooLong, TooMany, TypeInvalid};
    matches!(error.kind, NotSupported(_) | Required | TooLong | TooMany(_) | TypeInvalid(_))
}

/// Evaluates the rules on a schema's default, both as an unchanged value and as a new one.
pub(super) fn validate_default(
    node: &RuleNode,
    declaration: Declaration<'_>,
    path: &Path,
    budget: &mut Budget,
) -> Vec<FieldError> {
    let mut errors = Vec::new();
    let Some(new) = declaration.schema.default.as_deref().and_then(Data::of) else { return errors };
    for old in [Some(new), None] {
        if errors.is_empty() {
            let mut validator = Validator { budget, errors: &mut errors, warnings: Vec::new(), ratchets: false };
            let _ = validator.node(node, &Place { declaration, location: Location::Base(path), new, old }, None);
        }
    }
    errors
}

/// A field path that is formatted only for an error.
#[derive(Clone, Copy)]
enum Location<'a> {
    Base(&'a Path),
    Field(&'a Location<'a>, &'a str),
    Key(&'a Location<'a>, &'a str),
    Index(&'a Location<'a>, usize),
}

impl Location<'_> {
    fn path(&self) -> Path {
        match self {
            Location::Base(path) => (*path).clone(),
            Location::Field(parent, name) => parent.path().child(name),
            Location::Key(parent, key) => parent.path().key(key),
            Location::Index(parent, index) => parent.path().index(*index),
        }
    }
}

/// A value to validate.
struct Place<'a> {
    declaration: Declaration<'a>,
    location: Location<'a>,
    new: Data<'a>,
    old: Option<Data<'a>>,
}

impl<'a> Place<'a> {
    fn bind(&self, data: Data<'a>, budget: &mut Budget) -> Outcome<'a> {
        match data {
            Data::Object(map) => Ok(Value::Map(Map::Json(map, Some(self.declaration)))),
            Data::Other(value) => Value::from_json(value, Some(self.declaration), budget),
        }
    }

    /// Creates an error about the evaluation, which shows the node's type as the value.
    fn error(&self, detail: impl Into<String>) -> FieldError {
        FieldError::invalid(&self.location.path(), self.declaration.schema.shape.type_name(), detail)
    }

    fn violation(&self, rule: &Rule, path: &Path, detail: String) -> FieldError {
        let value = match self.new {
            Data::Other(value) if self.declaration.schema.shape != Shape::Array => Some(BadValue::from(value)),
            _ => None,
        };
        match (rule.reason.as_deref(), value) {
            (Some("FieldValueForbidden"), _) => FieldError::forbidden(path, detail),
            (Some("FieldValueRequired"), _) => FieldError::required(path, detail),
            (Some("FieldValueDuplicate"), value) => FieldError::duplicate(path, value.unwrap_or(BadValue::raw(""))),
            (_, Some(value)) => FieldError::invalid(path, value, detail),
            (_, None) => FieldError::invalid_omitted(path, detail),
        }
    }
}

struct Validator<'v> {
    budget: &'v mut Budget,
    errors: &'v mut Vec<FieldError>,
    warnings: Vec<String>,
    ratchets: bool,
}

impl Validator<'_> {
    /// Validates a value and its descendants. `ancestor` is the nearest enclosing value that has an old version. It
    /// decides ratcheting for a value that has none.
    fn node(&mut self, node: &RuleNode, place: &Place<'_>, ancestor: Option<&Pair<'_>>) -> ControlFlow<()> {
        let own = place.old.map(|old| Pair::new(place.declaration.schema, place.new, old));
        // A request can differ from the stored object in these fields without changing them.
        let is_type_meta = matches!(place.location, Location::Field(Location::Base(_), "apiVersion" | "kind"));
        let pair = own.as_ref().or(ancestor).filter(|_| self.ratchets && !is_type_meta);
        if !node.rules.is_empty() {
            self.rules(node, place, pair)?;
        }
        let mut descend = |node, declaration, location, new, old: Option<_>| match (declaration, Data::of(new)) {
            (Some(declaration), Some(new)) => {
                self.node(node, &Place { declaration, location, new, old: old.and_then(Data::of) }, pair)
            }
            _ => Continue(()),
        };
        if let Data::Object(fields) = place.new {
            for (name, value) in fields.iter() {
                let (child, location) = match (node.property(name), &node.element) {
                    (Some(child), _) => (child, Location::Field(&place.location, name)),
                    (None, Some(child)) => (&**child, Location::Key(&place.location, name)),
                    (None, None) => continue,
                };
                let declaration = place.declaration.schema.field(name).map(Declaration::new);
                descend(child, declaration, location, value, place.old.and_then(|old| old.field(name)))?;
            }
        } else if let Some(child) = &node.element {
            let old = OldItems::new(place.declaration.schema, place.old.map_or(&[], Data::items));
            for (index, item) in place.new.items().iter().enumerate() {
                let location = Location::Index(&place.location, index);
                descend(child, place.declaration.element(), location, item, old.find(item))?;
            }
        }
        Continue(())
    }

    fn rules(&mut self, node: &RuleNode, place: &Place<'_>, pair: Option<&Pair<'_>>) -> ControlFlow<()> {
        let new = place.bind(place.new, self.budget);
        let old = place.old.map(|old| place.bind(old, self.budget));
        let Some(compiled) = node.compiled(place.declaration) else {
            self.errors.push(place.error("validation failed due to running out of cost budget"));
            return Break(());
        };
        for (rule, compiled) in node.rules.iter().zip(compiled) {
            // Skipped rules also take time. The evaluation reports an exhausted budget.
            let _ = self.budget.charge(UNIT);
            let compiled = match compiled {
                Ok(compiled) => compiled,
                Err(problem) => {
                    self.report(place.error(format!("rule compile error: {problem}")))?;
                    continue;
                }
            };
            let old = match old.clone() {
                old if rule.has_optional_old_self() => old.transpose().and_then(Value::optional),
                Some(old) => old,
                None if compiled.is_transition() && !self.budget.is_exhausted() => continue,
                None => Err(EvalError::NoOverload),
            };
            let globals = [new.clone(), old];
            match self.budget.limit_call(|budget| evaluate(&compiled.rule.root, &globals, budget)) {
                Ok(Value::Bool(true)) => {}
                Ok(_) => self.violated(rule, compiled, place, &globals, pair)?,
                Err(error) => {
                    self.report(place.error(describe_failure(&error, rule.label(), self.budget)))?;
                    if error == EvalError::CostLimit {
                        return Break(());
                    }
                }
            }
        }
        Continue(())
    }

    fn violated<'a>(
        &mut self,
        rule: &Rule,
        compiled: &'a Compiled,
        place: &Place<'_>,
        globals: &[Outcome<'a>],
        pair: Option<&Pair<'_>>,
    ) -> ControlFlow<()> {
        let is_tolerated = !compiled.is_transition() && pair.is_some_and(Pair::is_unchanged);
        if is_tolerated && self.warnings.len() >= MAX_ERRORS {
            return Continue(());
        }
        let mut path = place.location.path();
        if let Some(field) = &compiled.field_path {
            path = path.child(field);
        }
        let message = compiled.message.as_ref().and_then(|message| message.as_ref().ok());
        let message = message.map(|message| self.budget.limit_call(|budget| evaluate(&message.root, globals, budget)));
        // A message that cannot be computed, even for lack of budget, does not change the verdict.
        let detail = match &message {
            Some(Ok(Value::String(text))) if is_usable_message(text.trim()) => text.trim().to_owned(),
            _ if rule.message.is_empty() => format!("failed rule: {}", rule.label()),
            _ => rule.label().to_owned(),
        };
        let error = place.violation(rule, &path, detail);
        if is_tolerated {
            self.warnings.push(error.to_string());
            return Continue(());
        }
        self.report(error)
    }

    fn report(&mut self, error: FieldError) -> ControlFlow<()> {
        self.errors.push(error);
        if self.errors.len() > MAX_ERRORS { Break(()) } else { Continue(()) }
    }
}

fn describe_failure(error: &EvalError, rule: &str, budget: &Budget) -> String {
    const STOPPED: &str = "no further validation rules will be run";
    match error {
        EvalError::CostLimit if budget.is_exhausted() => {
            format!("validation failed due to running out of cost budget, {STOPPED}")
        }
        EvalError::CostLimit => format!("'{error}': {STOPPED} due to call cost exceeds limit for rule: {rule}"),
        EvalError::NoOverload => format!(
            "'{error}': call arguments did not match a supported operator, function or macro signature for rule: {rule}"
        ),
        EvalError::Failed(_) => format!("{error} evaluating rule: {rule}"),
    }
}

fn is_usable_message(text: &str) -> bool {
    (1..=MAX_MESSAGE_BYTES).contains(&text.len()) && !text.contains('\n')
}

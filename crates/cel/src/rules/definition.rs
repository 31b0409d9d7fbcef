//! Validates the rules in a CRD's schema: their fields, their expressions, their estimated cost and the defaults.

use std::collections::BTreeSet;

use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};
use allotment_machinery::json::Value;
use allotment_machinery::schema::{ListType, Schema, Shape};

use super::field_path;
use super::rule::{Compiled, Rule};
use super::tree::RuleNode;
use super::validation::validate_default;
use crate::budget::Budget;
use crate::declaration::{Declaration, MAX_REQUEST_BYTES};

/// Limits of the estimated cost of one expression and of a whole schema, as in Kubernetes.
const MAX_EXPRESSION_COST: u64 = 10_000_000;
const MAX_SCHEMA_COST: u64 = 100_000_000;

/// Number of expressions that are named if a schema is too expensive.
const MAX_CONTRIBUTORS: usize = 4;

const REASONS: [&str; 4] = ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/// Validates the rules in `source`, the `openAPIV3Schema` at `path` that `schema` was parsed from.
///
/// Expressions are compiled only if `is_valid`, which says that the schema has no other errors. All versions of a CRD
/// should share one budget.
pub fn check_rules(
    source: &Value,
    schema: &Schema,
    is_valid: bool,
    path: &Path,
    budget: &mut Budget,
) -> Vec<FieldError> {
    Exemptions::default().check_rules(source, schema, is_valid, path, budget)
}

/// The checks that a stored CRD already fails, and that therefore do not block its updates.
#[derive(Debug, Default)]
pub struct Exemptions {
    /// The expressions of the rules that would be rejected if they were new.
    rules: BTreeSet<[Box<str>; 2]>,
    exceeds_total_cost: bool,
    /// The defaults that violate a rule.
    defaults: BTreeSet<RuledDefault>,
}

/// The JSON of a default, and the expressions of the rules beside it.
type RuledDefault = (String, Vec<[Box<str>; 2]>);

impl Exemptions {
    /// Adds the exemptions of one stored version. `source` is the `openAPIV3Schema` that `schema` was parsed from.
    pub fn add_stored(&mut self, source: &Value, schema: &Schema, budget: &mut Budget) {
        let Some(node) = RuleNode::read(source) else { return };
        let mut total = 0_u64;
        Site::root(&node, schema, &Path::root()).walk(&mut Vec::new(), &mut |site, _| {
            for rule in &site.node.rules {
                match rule.compile(site.declaration, true, budget).ok().map(|compiled| site.costs(&compiled, budget)) {
                    Some([Some(own), Some(message)]) if own.max(message) <= MAX_EXPRESSION_COST => {
                        total += own + message
                    }
                    _ => drop(self.rules.insert(rule.expressions())),
                }
            }
            if !site.default_errors(budget).is_empty() {
                self.defaults.extend(site.ruled_default());
            }
        });
        self.exceeds_total_cost |= total > MAX_SCHEMA_COST;
    }

    /// Like [`check_rules`], for an update of the stored CRD.
    pub fn check_rules(
        &self,
        source: &Value,
        schema: &Schema,
        is_valid: bool,
        path: &Path,
        budget: &mut Budget,
    ) -> Vec<FieldError> {
        let Some(node) = RuleNode::read(source) else { return Vec::new() };
        let root = Site::root(&node, schema, path);
        let mut errors = Vec::new();
        root.walk(&mut errors, &mut check_fields);
        if !is_valid || !errors.is_empty() {
            return errors;
        }
        let mut costs = Vec::new();
        root.walk(&mut errors, &mut |site, errors| check_expressions(site, self, &mut costs, budget, errors));
        if !self.exceeds_total_cost {
            check_total_cost(costs, path, &mut errors);
        }
        if errors.is_empty() {
            root.walk(&mut errors, &mut |site, errors| {
                if site.ruled_default().is_some_and(|default| !self.defaults.contains(&default)) {
                    errors.extend(site.default_errors(budget));
                }
            });
        }
        errors
    }
}

/// A schema node that has rules or leads to some.
struct Site<'a> {
    node: &'a RuleNode,
    declaration: Declaration<'a>,
    path: Path,
    /// The largest number of values that the node can have in one object, if the schema limits it.
    occurrences: Option<u64>,
    /// The outermost enclosing list whose items have no identity, and therefore no old value.
    uncorrelatable: Option<&'a Path>,
}

impl<'a> Site<'a> {
    fn root(node: &'a RuleNode, schema: &'a Schema, path: &Path) -> Self {
        let declaration = Declaration::resource(schema);
        Site { node, declaration, path: path.clone(), occurrences: Some(1), uncorrelatable: None }
    }

    fn walk(&self, errors: &mut Vec<FieldError>, visit: &mut impl FnMut(&Site<'_>, &mut Vec<FieldError>)) {
        if errors.len() > MAX_ERRORS {
            return;
        }
        visit(self, errors);
        let schema = self.declaration.schema;
        for (name, node) in &self.node.properties {
            if let Some(declaration) = schema.property(name).map(Declaration::new) {
                Site { node, declaration, path: self.path.child("properties").key(name), ..*self }.walk(errors, visit);
            }
        }
        let (Some(node), Some(declaration)) = (&self.node.element, self.declaration.element()) else { return };
        let is_list = schema.shape == Shape::Array;
        let limit = schema.rules().and_then(|rules| if is_list { rules.max_items } else { rules.max_properties });
        let has_no_keys = is_list && !matches!(schema.list_type, ListType::Map(_));
        let element = Site {
            node,
            declaration,
            path: self.path.child(if is_list { "items" } else { "additionalProperties" }),
            occurrences: self.occurrences.zip(limit).map(|(outer, inner)| outer.saturating_mul(inner)),
            uncorrelatable: self.uncorrelatable.or(has_no_keys.then_some(&self.path)),
        };
        element.walk(errors, visit);
    }

    /// Returns the estimated costs of `rule` and `messageExpression` for one object. An invalid expression has none.
    fn costs(&self, compiled: &Compiled, budget: &mut Budget) -> [Option<u64>; 2] {
        let mut visited = 0;
        let occurrences =
            self.occurrences.unwrap_or_else(|| MAX_REQUEST_BYTES / (self.declaration.min_bytes(&mut visited) + 1));
        // An exhausted budget makes the next compilation fail.
        let _ = budget.charge_items(visited);
        let message = compiled.message.as_ref().map_or(Some(0), |message| Some(message.as_ref().ok()?.cost));
        [Some(compiled.rule.cost.saturating_mul(occurrences)), message]
    }

    fn ruled_default(&self) -> Option<RuledDefault> {
        let default = self.declaration.schema.default.as_deref()?;
        Some((default.to_string(), self.node.rules.iter().map(|rule| rule.expressions()).collect()))
    }

    fn default_errors(&self, budget: &mut Budget) -> Vec<FieldError> {
        validate_default(self.node, self.declaration, &self.path.child("default"), budget)
    }

    /// Iterates over the rules and their paths.
    fn rules(&self) -> impl Iterator<Item = (&Rule, Path)> {
        let path = self.path.child("x-kubernetes-validations");
        self.node.rules.iter().enumerate().map(move |(index, rule)| (rule, path.index(index)))
    }
}

fn check_fields(site: &Site<'_>, errors: &mut Vec<FieldError>) {
    let is_blank = |text: &str| !text.is_empty() && text.trim().is_empty();
    let has_line_breaks = |text: &str| text.contains(['\n', '\r']);
    for (rule, path) in site.rules() {
        if errors.len() > MAX_ERRORS {
            return;
        }
        let invalid = |field, value: &str, detail| FieldError::invalid(&path.child(field), value, detail);
        let required = |field, detail| FieldError::required(&path.child(field), detail);
        if rule.rule.trim().is_empty() {
            errors.push(required("rule", "rule is not specified"));
        } else if is_blank(&rule.message) {
            errors.push(invalid("message", &rule.message, "must be non-empty if specified"));
        } else if has_line_breaks(rule.message.trim()) {
            errors.push(invalid("message", &rule.message, "must not contain line breaks"));
        } else if has_line_breaks(rule.rule.trim()) && rule.message.is_empty() {
            errors.push(required("message", "message must be specified if rule contains line breaks"));
        }
        if is_blank(&rule.message_expression) {
            errors.push(required("messageExpression", "messageExpression must be non-empty if specified"));
        }
        if let Some(reason) = rule.reason.as_deref().filter(|reason| !REASONS.contains(reason)) {
            errors.push(FieldError::not_supported(&path.child("reason"), reason, &REASONS));
        }
        let problems = [
            (is_blank(&rule.field_path), "must be non-empty if specified"),
            (has_line_breaks(&rule.field_path), "must not contain line breaks"),
            (field_path::resolve(&rule.field_path, site.declaration.schema).is_none(), "must be a valid path"),
        ];
        let problems = problems.into_iter().filter(|(applies, _)| *applies);
        errors.extend(problems.map(|(_, detail)| invalid("fieldPath", &rule.field_path, detail)));
    }
}

fn check_expressions(
    site: &Site<'_>,
    exemptions: &Exemptions,
    costs: &mut Vec<(u64, Path)>,
    budget: &mut Budget,
    errors: &mut Vec<FieldError>,
) {
    let mut results = Vec::new();
    for (rule, path) in site.rules() {
        if errors.len() > MAX_ERRORS || (budget.is_exhausted() && !errors.is_empty()) {
            return;
        }
        let result = rule.compile(site.declaration, !exemptions.rules.contains(&rule.expressions()), budget);
        match &result {
            Ok(compiled) => {
                check_cost(site.costs(compiled, budget), &path, costs, errors);
                errors.extend(check_old_self(site, rule, compiled, &path));
                if let Some(Err(problem)) = &compiled.message {
                    errors.push(FieldError::invalid(&path.child("messageExpression"), rule.as_bad_value(), problem));
                }
            }
            Err(problem) => errors.push(FieldError::invalid(&path.child("rule"), rule.as_bad_value(), problem)),
        }
        results.push(result);
    }
    site.node.set_compiled(results);
}

fn check_old_self(site: &Site<'_>, rule: &Rule, compiled: &Compiled, path: &Path) -> Option<FieldError> {
    if compiled.is_transition() {
        let detail = format!(
            "oldSelf cannot be used on the uncorrelatable portion of the schema within {}",
            site.uncorrelatable?
        );
        return Some(FieldError::invalid(&path.child("rule"), &*rule.rule, detail));
    }
    let detail = "may not be set if oldSelf is not used in rule";
    Some(FieldError::invalid(&path.child("optionalOldSelf"), &Value::Bool(rule.optional_old_self?), detail))
}

fn check_cost(own: [Option<u64>; 2], path: &Path, costs: &mut Vec<(u64, Path)>, errors: &mut Vec<FieldError>) {
    for (field, cost) in ["rule", "messageExpression"].into_iter().zip(own) {
        let Some(cost) = cost else { continue };
        if cost > MAX_EXPRESSION_COST {
            let detail = exceeds(&format!("estimated {field} cost"), cost, MAX_EXPRESSION_COST);
            errors.push(FieldError::forbidden(&path.child(field), detail));
        }
        // Only an expression with a hundredth of the limit is worth naming.
        costs.push((cost, if cost >= MAX_SCHEMA_COST / 100 { path.child(field) } else { Path::root() }));
    }
}

fn check_total_cost(mut costs: Vec<(u64, Path)>, path: &Path, errors: &mut Vec<FieldError>) {
    let total = costs.iter().fold(0, |total: u64, (cost, _)| total.saturating_add(*cost));
    if total <= MAX_SCHEMA_COST {
        return;
    }
    costs.sort_by_key(|(cost, _)| std::cmp::Reverse(*cost));
    for (_, path) in costs.iter().take(MAX_CONTRIBUTORS).filter(|(_, path)| !path.is_root()) {
        let detail = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema";
        errors.push(FieldError::forbidden(path, detail));
    }
    let subject = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
    errors.push(FieldError::forbidden(path, exceeds(subject, total, MAX_SCHEMA_COST)));
}

fn exceeds(subject: &str, cost: u64, limit: u64) -> String {
    let factor = match cost as f64 / limit as f64 {
        factor if factor > 100.0 => "more than 100".to_owned(),
        factor if factor < 1.5 => format!("{factor:.6}"),
        factor => format!("{factor:.1}"),
    };
    format!(
        "{subject} exceeds budget by factor of {factor}x (try simplifying the rule, or adding maxItems, maxProperties, \
         and maxLength where arrays, maps, and strings are declared)"
    )
}

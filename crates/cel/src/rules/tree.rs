//! The rules of a schema, in a tree that has only the branches that lead to rules.

use std::sync::OnceLock;

use allotment_machinery::json::Value;
use allotment_machinery::work;

use super::rule::{Compiled, Rule};
use crate::budget::Budget;
use crate::declaration::Declaration;

#[derive(Debug)]
pub(super) struct RuleNode {
    pub(super) rules: Box<[Rule]>,
    /// One result for each rule. A node is compiled when a value first reaches it.
    compiled: OnceLock<Box<[Result<Compiled, String>]>>,
    /// The fields that have rules, sorted by name.
    pub(super) properties: Box<[(Box<str>, RuleNode)]>,
    /// The rules of a list's items or a map's values.
    pub(super) element: Option<Box<RuleNode>>,
}

impl RuleNode {
    /// Collects the rules in an OpenAPI schema. Returns `None` if it has none.
    pub(super) fn read(schema: &Value) -> Option<Self> {
        let rules = schema.get("x-kubernetes-validations").and_then(Value::as_array).unwrap_or_default();
        let properties = schema.get("properties").and_then(Value::as_object).into_iter().flat_map(|map| map.iter());
        let properties: Box<[_]> =
            properties.filter_map(|(name, schema)| RuleNode::read(schema).map(|node| (name.into(), node))).collect();
        let element = schema.get("items").or_else(|| schema.get("additionalProperties")).and_then(RuleNode::read);
        (!rules.is_empty() || !properties.is_empty() || element.is_some()).then(|| RuleNode {
            rules: rules.iter().map(Rule::read).collect(),
            compiled: OnceLock::new(),
            properties,
            element: element.map(Box::new),
        })
    }

    pub(super) fn property(&self, name: &str) -> Option<&RuleNode> {
        let index = self.properties.binary_search_by(|(own, _)| (**own).cmp(name)).ok()?;
        Some(&self.properties[index].1)
    }

    /// Returns the compiled rules. Every call must pass the declaration of the schema that the node was read from.
    ///
    /// Returns `None` if the caller's [`work`] limit interrupts the compilation.
    pub(super) fn compiled(&self, declaration: Declaration<'_>) -> Option<&[Result<Compiled, String>]> {
        // Threads may compile concurrently, because waiting for another one would evade the limit.
        if self.compiled.get().is_none() {
            // The whole CRD was compiled within one such budget before it was stored.
            let mut budget = Budget::default();
            let rules = self.rules.iter().take_while(|_| work::remaining() > 0);
            let results = rules.map(|rule| rule.compile(declaration, false, &mut budget)).collect();
            if work::remaining() > 0 {
                self.set_compiled(results);
            }
        }
        self.compiled.get().map(|results| &**results)
    }

    /// Keeps the results of compiling the rules.
    pub(super) fn set_compiled(&self, results: Vec<Result<Compiled, String>>) {
        self.compiled.get_or_init(|| results.into());
    }
}

//! A static estimate of an expression's worst-case cost.
//!
//! The estimate uses Kubernetes' units and never exceeds Kubernetes' own, so it rejects no rule that Kubernetes
//! accepts. Where the two could differ, it assumes the smaller size or cost. The budget still limits every evaluation.

use crate::budget::Budget;
use crate::declaration::Declaration;
use crate::node::{Literal, Macro, MacroKind, Node, Selection};
use crate::program::Variable;

/// Returns the estimated cost of one evaluation. Walking schemas is charged to `budget`.
pub(crate) fn estimate(root: &Node, globals: &[Variable<'_>], budget: &mut Budget) -> u64 {
    Estimator { globals, locals: Vec::new(), budget }.node(root).cost
}

#[derive(Clone, Copy, Default)]
struct Estimate<'s> {
    cost: u64,
    /// The largest length of the value, or zero if it is not known.
    size: u64,
    /// Whether the value is known to be a string.
    is_string: bool,
    /// The schema node that the value comes from.
    declaration: Option<Declaration<'s>>,
}

impl Estimate<'_> {
    fn costing(cost: u64) -> Self {
        Estimate { cost, ..Estimate::default() }
    }
}

struct Estimator<'e, 's> {
    globals: &'e [Variable<'s>],
    locals: Vec<Option<Declaration<'s>>>,
    budget: &'e mut Budget,
}

impl<'s> Estimator<'_, 's> {
    fn node(&mut self, node: &Node) -> Estimate<'s> {
        let sized = |size: usize, is_string| Estimate { size: size as u64, is_string, ..Estimate::default() };
        match node {
            Node::Literal(Literal::String(text)) => sized(text.chars().count(), true),
            Node::Literal(Literal::Regex(regex)) => sized(regex.source().chars().count(), true),
            Node::Literal(_) => Estimate::default(),
            Node::Constant(_, inner) | Node::Regex(inner) => self.node(inner),
            Node::Global(index) => self.declared(1, self.globals[*index].declaration),
            Node::Local(index) => self.declared(1, self.locals[*index]),
            Node::Select(select) => {
                let operand = self.node(&select.operand);
                let parent = operand.declaration.filter(|_| select.mode == Selection::Required);
                let cost = operand.cost.saturating_add(u64::from(parent.is_some()));
                // Kubernetes knows the size of an object's fields, but not of map values that are selected by name.
                self.declared(
                    cost,
                    parent.filter(|parent| !parent.is_map()).and_then(|parent| parent.field(&select.field)),
                )
            }
            Node::Call(function, arguments) => {
                let arguments: Vec<Estimate<'s>> = arguments.iter().map(|argument| self.node(argument)).collect();
                self.call(function.name, &arguments)
            }
            Node::Logical(_, operands) | Node::OrElse { operands, .. } => Estimate::costing(self.sum(operands.iter())),
            Node::Conditional(operands) => {
                let branch = self.node(&operands[1]).cost.max(self.node(&operands[2]).cost);
                Estimate::costing(self.node(&operands[0]).cost.saturating_add(branch))
            }
            Node::List(items) => {
                let cost = self.sum(items.iter().map(|item| &item.value));
                Estimate { cost: cost.saturating_add(10), ..sized(items.len(), false) }
            }
            Node::Map(entries) => Estimate::costing(
                self.sum(entries.iter().flat_map(|(key, item)| [key, &item.value])).saturating_add(30),
            ),
            Node::Macro(call) => self.comprehension(call),
        }
    }

    fn sum<'n>(&mut self, nodes: impl Iterator<Item = &'n Node>) -> u64 {
        nodes.fold(0, |sum, node| sum.saturating_add(self.node(node).cost))
    }

    fn declared(&mut self, cost: u64, declaration: Option<Declaration<'s>>) -> Estimate<'s> {
        let Some(known) = declaration.filter(|_| !self.budget.is_exhausted()) else { return Estimate::costing(cost) };
        let mut visited = 0;
        let size = known.max_size(&mut visited);
        // An exhausted budget makes the next compilation fail.
        let size = self.budget.charge_items(visited).map_or(0, |()| size);
        let is_string = known.schema.shape == allotment_machinery::schema::Shape::String;
        Estimate { cost, size, is_string, declaration }
    }

    fn call(&mut self, name: &str, arguments: &[Estimate<'s>]) -> Estimate<'s> {
        let traversal = |size: u64| size.div_ceil(10);
        let operands = arguments.iter().fold(0, |sum: u64, argument| sum.saturating_add(argument.cost));
        let (cost, size, is_string) = match (name, arguments) {
            ("_[_]", [container, _]) => {
                return self.declared(operands.saturating_add(1), container.declaration.and_then(Declaration::element));
            }
            // Kubernetes knows no limit for the length of a converted scalar.
            ("@format_scalar", _) => (1, u64::MAX, true),
            ("_+_", [left, right]) if left.is_string || right.is_string => {
                let size = left.size.saturating_add(right.size);
                (traversal(size), size, true)
            }
            ("_==_" | "_!=_", [left, right]) => (traversal(left.size.min(right.size)), 0, false),
            ("@in", [_, list]) if !list.declaration.is_some_and(Declaration::is_map) => (list.size, 0, false),
            ("matches" | "find" | "findAll", [text, pattern, ..]) => {
                (traversal(text.size).saturating_mul(pattern.size.div_ceil(4)), 0, false)
            }
            ("contains", [text, part]) => (traversal(text.size).saturating_mul(traversal(part.size)), 0, false),
            ("startsWith" | "endsWith", [_, part]) => (traversal(part.size), 0, false),
            ("lowerAscii" | "upperAscii" | "trim" | "substring", [text, ..]) => (traversal(text.size), text.size, true),
            ("split", [text, _]) => (traversal(text.size), text.size, false),
            ("isSorted" | "sum" | "min" | "max", [list, ..]) => (list.size, 0, false),
            (
                "url" | "ip" | "isIP" | "cidr" | "isCIDR" | "quantity" | "isQuantity" | "semver" | "isSemver",
                [text, ..],
            ) => (traversal(text.size), 0, false),
            ("size" | "!_" | "-_" | "_-_" | "_*_" | "_/_" | "_%_", _) => (1, 0, false),
            _ => (0, 0, false),
        };
        Estimate { cost: operands.saturating_add(cost), size, is_string, declaration: None }
    }

    fn comprehension(&mut self, call: &Macro) -> Estimate<'s> {
        let range = self.node(&call.range);
        let is_optional = matches!(call.kind, MacroKind::OptMap | MacroKind::OptFlatMap);
        let container = range.declaration.filter(|_| !is_optional && call.kind != MacroKind::SortBy);
        let outer = self.locals.len();
        if call.two_variables {
            self.locals.extend([None, container.and_then(Declaration::element)]);
        } else {
            self.locals.push(container.filter(|range| !range.is_map()).and_then(Declaration::element));
        }
        let step = self.sum(call.filter.iter().chain([&call.body]));
        self.locals.truncate(outer);
        let (count, overhead) = match call.kind {
            MacroKind::OptMap | MacroKind::OptFlatMap | MacroKind::SortBy => (range.size.min(1), 0),
            MacroKind::All | MacroKind::Exists => (range.size, 3),
            _ => (range.size, 2),
        };
        let cost = range.cost.saturating_add(count.saturating_mul(step.saturating_add(overhead)));
        Estimate { size: if call.kind == MacroKind::TransformList { count } else { 0 }, ..Estimate::costing(cost) }
    }
}

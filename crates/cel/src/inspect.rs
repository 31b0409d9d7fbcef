//! Answers questions about a compiled expression without evaluating it.

use crate::node::{Literal, MacroKind, Node};
use crate::program::Program;

/// The texts with which the results of a node can start.
enum Starts<'a> {
    OfString(Vec<&'a str>),
    OfItems(Vec<&'a str>),
}

impl Program {
    /// Returns whether the expression selects `field` of one of the environment's variables, as `a.b`, `a.?b` and
    /// `has(a.b)` do.
    pub fn selects(&self, field: &str) -> bool {
        let mut pending = vec![&self.root];
        while let Some(node) = pending.pop() {
            if let Node::Select(select) = node
                && matches!(select.operand, Node::Global(_))
                && *select.field == *field
            {
                return true;
            }
            pending.extend(children(node));
        }
        false
    }

    /// Returns a text with which the result certainly starts, or each of its items. It is empty if none is known.
    pub fn constant_prefix(&self) -> &str {
        match starts(&self.root) {
            Some(Starts::OfString(texts) | Starts::OfItems(texts)) => {
                texts.into_iter().reduce(common_prefix).unwrap_or_default()
            }
            None => "",
        }
    }
}

fn children(node: &Node) -> Vec<&Node> {
    match node {
        Node::Literal(_) | Node::Global(_) | Node::Local(_) => Vec::new(),
        Node::Constant(_, inner) | Node::Regex(inner) => vec![inner],
        Node::Select(select) => vec![&select.operand],
        Node::Call(_, _, arguments) => arguments.iter().collect(),
        Node::Logical(_, operands) | Node::OrElse { operands, .. } => operands.iter().collect(),
        Node::Conditional(operands) => operands.iter().collect(),
        Node::List(items) => items.iter().map(|item| &item.value).collect(),
        Node::Map(entries) => entries.iter().flat_map(|(key, item)| [key, &item.value]).collect(),
        Node::Macro(call) => [&call.range, &call.body].into_iter().chain(&call.filter).collect(),
    }
}

fn starts(node: &Node) -> Option<Starts<'_>> {
    match node {
        Node::Literal(Literal::String(text)) => Some(Starts::OfString(vec![text])),
        Node::Constant(_, inner) => starts(inner),
        Node::Conditional(operands) => either(starts(&operands[1])?, starts(&operands[2])?),
        Node::Call(function, _, arguments) => match (function.name, &arguments[..]) {
            ("dyn" | "string", [argument]) => starts(argument),
            ("_+_", [left, right]) => match starts(left)? {
                text @ Starts::OfString(_) => Some(text),
                items @ Starts::OfItems(_) => either(items, starts(right)?),
            },
            _ => None,
        },
        Node::List(items) => of_items(items.iter().map(|item| &item.value)),
        Node::Macro(call) if call.kind == MacroKind::TransformList => of_items([&call.body].into_iter()),
        _ => None,
    }
}

fn of_items<'a>(items: impl Iterator<Item = &'a Node>) -> Option<Starts<'a>> {
    let mut all = Vec::new();
    for item in items {
        let Starts::OfString(texts) = starts(item)? else { return None };
        all.extend(texts);
    }
    Some(Starts::OfItems(all))
}

fn either<'a>(left: Starts<'a>, right: Starts<'a>) -> Option<Starts<'a>> {
    match (left, right) {
        (Starts::OfString(left), Starts::OfString(right)) => Some(Starts::OfString([left, right].concat())),
        (Starts::OfItems(left), Starts::OfItems(right)) => Some(Starts::OfItems([left, right].concat())),
        _ => None,
    }
}

fn common_prefix<'a>(left: &'a str, right: &'a str) -> &'a str {
    let shared = left.chars().zip(right.chars()).take_while(|(left, right)| left == right);
    &left[..shared.map(|(character, _)| character.len_utf8()).sum()]
}

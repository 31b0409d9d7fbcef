//! The checks that apply only to new expressions. Earlier releases stored expressions that fail them.

use cel::IdedExpr;
use cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue};

use super::macros::Written;
use super::{Checker, Type, Typed};
use crate::error::{CompileError, EvalError};
use crate::evaluate::evaluate;
use crate::library::{self, CONVERSIONS, Function, Regex};
use crate::node::{Item, Literal, Node};
use crate::value::Value;

impl<'s> Checker<'_, 's> {
    pub(super) fn check_new_call(
        &mut self,
        call: &CallExpr,
        function: &Function,
        arguments: &[Typed<'s>],
        offset: usize,
    ) -> Result<(), CompileError> {
        match (function.name, arguments) {
            ("jsonpatch.escapeKey", _) if !self.options.has_constructors => Err(self.undeclared(offset, "jsonpatch")),
            ("format", [_, list]) => self.check_clauses(call).map_err(|problem| self.error(list.offset, &problem)),
            (name @ ("matches" | "find" | "findAll"), [text, pattern, ..]) => {
                // cel-go takes the first argument for the pattern, even in `matches(text, pattern)`.
                if call.target.is_none() && matches!(text.node, Node::Literal(_)) {
                    self.check_pattern(name, text)?;
                }
                self.check_pattern(name, pattern)
            }
            ("_[_]" | "_[?_]", [_, key]) if is_folded(&key.node) => match evaluate(&key.node, &[], self.budget) {
                Ok(Value::Bool(_) | Value::Int(_) | Value::Uint(_) | Value::Double(_) | Value::String(_)) | Err(_) => {
                    Ok(())
                }
                Ok(other) => Err(self.error(key.offset, &format!("invalid qualifier type: {}", other.type_name()))),
            },
            (name, [argument]) if CONVERSIONS.contains(&name) && is_folded(&argument.node) => {
                let value = evaluate(&argument.node, &[], self.budget);
                match value.ok().and_then(|value| function.call(&[value], self.budget).err()) {
                    // The caller reports an exhausted budget.
                    None | Some(EvalError::CostLimit) => Ok(()),
                    Some(error) => Err(self.error(argument.offset, &format!("invalid {name} argument: {error}"))),
                }
            }
            _ => Ok(()),
        }
    }

    /// Checks a macro whose opening parenthesis is at `offset`.
    pub(super) fn check_new_macro(&self, written: &Written<'_>, offset: usize) -> Result<(), CompileError> {
        // The parser expands this spelling like `exists_one`, but Kubernetes has it only with two variables.
        if written.second.is_none() && self.source[..offset].trim_end().ends_with("existsOne") {
            return Err(self.undeclared(offset, "existsOne"));
        }
        if [written.first, written.second.flatten()].contains(&Some("__result__")) {
            return Err(self.error(offset, "iteration variable overwrites accumulator variable"));
        }
        Ok(())
    }

    /// Rejects a list such as `[int, string]`. In cel-go, the name of each type has a type of its own.
    pub(super) fn check_new_list(&self, items: &[Item], offset: usize) -> Result<(), CompileError> {
        for pair in items.windows(2) {
            if let (Node::Literal(Literal::Type(first)), Node::Literal(Literal::Type(next))) =
                (&pair[0].value, &pair[1].value)
                && first != next
            {
                return Err(self.error(offset, &format!("expected type 'type({first})' but found 'type({next})'")));
            }
        }
        Ok(())
    }

    /// Checks a regular expression that kube-apiserver compiles together with the call of `name`.
    fn check_pattern(&mut self, name: &str, pattern: &Typed<'s>) -> Result<(), CompileError> {
        let checked = match &pattern.node {
            Node::Literal(Literal::Regex(regex)) => library::check_repetitions(regex.source()),
            Node::Literal(Literal::String(source)) => {
                Regex::new(source, self.budget).and_then(|_| library::check_repetitions(source))
            }
            computed if is_folded(computed) => evaluate(computed, &[], self.budget).map(drop),
            _ => Ok(()),
        };
        match checked {
            Err(EvalError::Failed(cause)) => {
                Err(self.error(pattern.offset, &format!("invalid {name} argument: {cause}")))
            }
            _ => Ok(()),
        }
    }

    /// Checks that the items of a literal list fit the clauses of a literal template.
    fn check_clauses(&self, call: &CallExpr) -> Result<(), String> {
        let [template, list] = [call.target.as_deref(), call.args.first()].map(|tree| tree.map(|tree| &tree.expr));
        let (Some(Expr::Literal(LiteralValue::String(template))), Some(Expr::List(list))) = (template, list) else {
            return Ok(());
        };
        let mut clauses = library::template_verbs(template.inner())?.into_iter().zip(&list.elements);
        clauses.try_for_each(|(verb, value)| self.check_clause(verb, value))
    }

    fn check_clause(&self, verb: char, value: &IdedExpr) -> Result<(), String> {
        let mut pending = vec![value];
        while let Some(value) = pending.pop() {
            if let Some(of) = self.types.get(&value.id).filter(|of| !accepts(verb, of)) {
                return Err(format!("error during formatting: the %{verb} clause does not accept {of}"));
            }
            match &value.expr {
                Expr::List(list) => pending.extend(&list.elements),
                Expr::Map(map) => {
                    for entry in &map.entries {
                        if let EntryExpr::MapEntry(entry) = &entry.expr {
                            pending.extend([&entry.key, &entry.value]);
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

fn accepts(verb: char, of: &Type<'_>) -> bool {
    let verbs = match of {
        Type::Dyn | Type::Variable(_) => return true,
        Type::Optional(_) | Type::Object(_) | Type::Opaque(_) => "",
        Type::Int | Type::Uint => "sdboxX",
        Type::Double => "sfe",
        Type::String => "sfexX",
        Type::Bytes => "sxX",
        Type::Bool => "sb",
        _ => "s",
    };
    verbs.contains(verb)
}

/// Returns whether kube-apiserver replaces an expression with its value.
fn is_folded(node: &Node) -> bool {
    let mut pending = vec![node];
    while let Some(node) = pending.pop() {
        match node {
            Node::Literal(_) | Node::Constant(..) => {}
            Node::Call(function, _, arguments) if CONVERSIONS.contains(&function.name) => pending.extend(arguments),
            Node::Regex(source) => pending.push(source),
            Node::List(items) => pending.extend(items.iter().map(|item| &item.value)),
            Node::Map(entries) => pending.extend(entries.iter().flat_map(|(key, item)| [key, &item.value])),
            _ => return false,
        }
    }
    true
}

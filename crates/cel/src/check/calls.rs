//! Checks calls of functions and operators, and the literals that they receive.

use std::sync::Arc;

use cel::IdedExpr;
use cel::common::ast::{CallExpr, Expr, LiteralValue};

use super::{Checked, Checker, Type, Typed, typed};
use crate::error::{CompileError, EvalError};
use crate::library::{self, Function, Overload, Regex};
use crate::node::{Literal, Node, Selection};
use crate::value::Value;

impl<'c, 's> Checker<'c, 's> {
    pub(super) fn call(&mut self, call: &'c CallExpr) -> Checked<'s> {
        if let ("_?._", [operand, IdedExpr { expr: Expr::Literal(LiteralValue::String(field)), .. }]) =
            (call.func_name.as_str(), call.args.as_slice())
        {
            return self.select(operand, field.inner(), Selection::Optional);
        }
        if let Some(written) = super::macros::Written::from_call(call) {
            return self.check_macro(written);
        }
        let (_, target) = callee(call);
        let symbol = operator_symbol(&call.func_name);
        let is_infix = symbol.is_some() && call.args.len() > 1;
        let (before, after) = if is_infix { (call.args.first(), &call.args[1..]) } else { (target, &call.args[..]) };

        let was_in_format = self.in_format;
        self.in_format |= call.func_name == "format";
        let mut arguments = Vec::with_capacity(after.len() + 1);
        if let Some(first) = before {
            arguments.push(*self.check(first)?);
        }
        if symbol.is_none() {
            self.cursor.seek(call.func_name.trim_start_matches('.'));
        }
        let offset = self.cursor.seek(symbol.unwrap_or("("));
        for argument in after {
            arguments.push(*self.check(argument)?);
        }
        self.in_format = was_in_format;
        self.apply(call, arguments, offset)
    }

    fn apply(&mut self, call: &CallExpr, mut arguments: Vec<Typed<'s>>, offset: usize) -> Checked<'s> {
        let (name, receiver) = callee(call);
        let is_method = receiver.is_some();
        let function = library::find(name).ok_or_else(|| self.undeclared(offset, name))?;
        if matches!(name, "_&&_" | "_||_") {
            arguments.iter().try_for_each(|argument| self.expect(argument, &Type::Bool))?;
        }
        let Some((result, overload)) = self.resolve_overload(function, is_method, &arguments) else {
            return Err(self.no_overload(name, is_method, &arguments, offset));
        };
        self.check_literal_arguments(name, &mut arguments)?;
        if self.options.is_strict {
            self.check_new_call(call, function, &arguments, offset)?;
        }
        let mut nodes: Vec<Node> = arguments.into_iter().map(|argument| argument.node).collect();
        if name == "sum" {
            // The sum of an empty list is the zero of its static type.
            nodes.push(Node::Literal(match result {
                Type::Uint => Literal::Uint(0),
                Type::Double => Literal::Double(0.0),
                Type::Duration => Literal::Duration(0),
                _ => Literal::Int(0),
            }));
        }
        let nodes = nodes.into_boxed_slice();
        let node = match name {
            "_&&_" | "_||_" => nodes.try_into().map(|operands| Node::Logical(name == "_||_", operands)),
            "_?_:_" => nodes.try_into().map(Node::Conditional),
            "or" | "orValue" => nodes.try_into().map(|operands| Node::OrElse { unwrap: name == "orValue", operands }),
            // Kubernetes does not evaluate the left side, so it cannot fail.
            "@in" if matches!(&call.args[1].expr, Expr::List(list) if list.elements.is_empty()) => {
                Ok(Node::Literal(Literal::Bool(false)))
            }
            _ => Err(nodes),
        };
        typed(node.unwrap_or_else(|nodes| Node::Call(function, overload, nodes)), result, offset)
    }

    /// Returns the result type of the overloads that accept `arguments`, which is `dyn` if they disagree. Also
    /// returns the overload if there is only one.
    pub(super) fn resolve_overload(
        &mut self,
        function: &'static Function,
        is_method: bool,
        arguments: &[Typed<'s>],
    ) -> Option<(Type<'s>, Option<&'static Overload>)> {
        let mut result = None;
        for overload in &function.overloads {
            if overload.is_method != is_method || overload.parameters.len() != arguments.len() {
                continue;
            }
            let first = self.inference.allocate(overload.type_parameters);
            let parameters: Vec<Type<'s>> = overload.parameters.iter().map(|of| of.instantiate(first)).collect();
            if self.inference.unify_all(arguments.iter().map(|argument| &argument.of).zip(&parameters)) {
                let own = self.inference.resolve(&overload.result.instantiate(first));
                result = Some(match result {
                    None => (own, Some(overload)),
                    Some((previous, _)) => (if previous == own { own } else { Type::Dyn }, None),
                });
            }
        }
        result
    }

    fn no_overload(&self, name: &str, is_method: bool, arguments: &[Typed<'s>], offset: usize) -> CompileError {
        let mut types: Vec<String> = arguments.iter().take(16).map(|argument| argument.of.to_string()).collect();
        let receiver = if is_method { format!("{}.", types.remove(0)) } else { String::new() };
        let signature = format!("{receiver}({})", types.join(", "));
        self.error(offset, &format!("found no matching overload for '{name}' applied to '{signature}'"))
    }

    /// Compiles regular expressions, and rejects literals with which a call always fails.
    fn check_literal_arguments(&mut self, name: &str, arguments: &mut [Typed<'s>]) -> Result<(), CompileError> {
        match (name, arguments) {
            ("matches" | "find" | "findAll", [_, pattern, ..]) => {
                pattern.node = match std::mem::replace(&mut pattern.node, Node::Literal(Literal::Null)) {
                    Node::Literal(Literal::String(source)) => match Regex::new(&source, self.budget) {
                        Ok(regex) => Node::Literal(Literal::Regex(Arc::new(regex))),
                        Err(EvalError::CostLimit) => return Err(CompileError::too_expensive()),
                        Err(error) => {
                            return Err(self.error(pattern.offset, &format!("invalid {name} argument: {error}")));
                        }
                    },
                    computed => Node::Regex(Box::new(computed)),
                };
            }
            ("duration" | "timestamp" | "int" | "uint" | "double" | "bool", [argument]) => {
                if let (Node::Literal(literal), Some(function)) = (&argument.node, library::find(name))
                    && function.call(&[Value::from_literal(literal)], self.budget).is_err()
                {
                    return Err(self.error(argument.offset, &format!("invalid {name} argument")));
                }
            }
            ("format", [Typed { node: Node::Literal(Literal::String(template)), .. }, list]) => {
                let literal = if let Node::Constant(_, literal) = &list.node { literal } else { &list.node };
                if let Node::List(items) = literal {
                    library::check_template(template, items.len()).map_err(|error| self.error(list.offset, &error))?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the name of the called function, and the receiver if it is a method.
pub(super) fn callee(call: &CallExpr) -> (&str, Option<&IdedExpr>) {
    match namespaced_function(call) {
        Some(function) => (function.name, None),
        None => (call.func_name.trim_start_matches('.'), call.target.as_deref()),
    }
}

/// Returns the function that a call such as `sets.contains(a, b)` names.
fn namespaced_function(call: &CallExpr) -> Option<&'static Function> {
    let Expr::Ident(namespace) = &call.target.as_ref()?.expr else { return None };
    library::find(&format!("{}.{}", namespace.trim_start_matches('.'), call.func_name))
}

/// Returns the token of an operator, or `None` for the name of a function.
fn operator_symbol(name: &str) -> Option<&str> {
    match name {
        "_?_:_" => Some("?"),
        "_[_]" | "_[?_]" => Some("["),
        "@in" => Some("in"),
        _ => Some(name.trim_matches('_')).filter(|symbol| symbol.starts_with(|first| "+-*/%<>=!&|".contains(first))),
    }
}

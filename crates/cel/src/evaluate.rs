//! The interpreter. It charges the budget for every node that it visits.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::budget::{Budget, UNIT};
use crate::dialect;
use crate::error::EvalError;
use crate::library::{self, Function, Overload, Regex};
use crate::node::{Item, Macro, MacroKind, Node, Select, Selection};
use crate::value::{MapBuilder, Outcome, Value};

/// Number of computed regular expressions that an evaluation keeps compiled. Each can take a megabyte.
const MAX_CACHED_REGEXES: usize = 8;

/// Evaluates a program's root. A variable that could not be bound fails only the expressions that read it.
pub(crate) fn evaluate<'a>(root: &'a Node, globals: &[Outcome<'a>], budget: &mut Budget) -> Outcome<'a> {
    Interpreter { globals, budget, locals: Vec::new(), constants: BTreeMap::new(), regexes: Vec::new() }.run(root)
}

struct Interpreter<'e, 'a> {
    globals: &'e [Outcome<'a>],
    budget: &'e mut Budget,
    locals: Vec<Value<'a>>,
    constants: BTreeMap<usize, Value<'a>>,
    regexes: Vec<Arc<Regex>>,
}

/// The state of a comprehension.
#[derive(Default)]
struct Accumulator<'a> {
    matches: usize,
    /// The first error in `all` or `exists`. It is the result unless another element decides it.
    error: Option<EvalError>,
    items: Vec<Value<'a>>,
    sort_keys: Vec<Value<'a>>,
    entries: MapBuilder<'a>,
}

impl<'a> Interpreter<'_, 'a> {
    fn run(&mut self, node: &'a Node) -> Outcome<'a> {
        // Kubernetes charges nothing for these nodes.
        let is_free = matches!(node, Node::Literal(_) | Node::Constant(..) | Node::Logical(..) | Node::Conditional(_));
        self.budget.charge(if is_free { 1 } else { UNIT - 2 })?;
        match node {
            Node::Literal(literal) => Ok(Value::from_literal(literal)),
            Node::Constant(index, literal) => self.constant(*index, literal),
            Node::Global(index) => self.global(*index),
            Node::Local(index) => Ok(dialect::resolve(self.locals[*index].clone())),
            Node::Select(select) => self.select(select),
            Node::Call(function, overload, arguments) => self.call(function, *overload, arguments),
            Node::Regex(source) => self.regex(source),
            Node::Logical(decisive, operands) => self.logical(*decisive, operands),
            Node::Conditional(operands) => self.conditional(operands),
            Node::OrElse { unwrap, operands } => self.or_else(*unwrap, operands),
            Node::List(items) => self.list(items),
            Node::Map(entries) => self.map(entries),
            Node::Macro(call) => self.run_macro(call),
        }
    }

    fn test(&mut self, node: &'a Node) -> Result<bool, EvalError> {
        self.run(node)?.as_bool()
    }

    fn global(&mut self, index: usize) -> Outcome<'a> {
        match self.globals.get(index) {
            Some(Ok(value)) => Ok(dialect::resolve(value.clone())),
            Some(Err(error)) => self.budget.charge_items(10).and(Err(error.clone())),
            None => Err(EvalError::failed("no such attribute")),
        }
    }

    fn constant(&mut self, index: usize, literal: &'a Node) -> Outcome<'a> {
        if let Some(value) = self.constants.get(&index) {
            return Ok(value.clone());
        }
        self.run(literal).inspect(|value| drop(self.constants.insert(index, value.clone())))
    }

    fn select(&mut self, select: &'a Select) -> Outcome<'a> {
        let operand = self.run(&select.operand)?;
        select_field(&self.resolve(&select.operand, operand), select, self.budget)
    }

    /// Prepares the value of `operand` for a selection. Only the start of a chain of selections changes.
    fn resolve(&self, operand: &Node, value: Value<'a>) -> Value<'a> {
        if operand.is_selection() { value } else { dialect::resolve(value) }
    }

    fn call(&mut self, function: &Function, overload: Option<&Overload>, arguments: &'a [Node]) -> Outcome<'a> {
        let mut values = Vec::with_capacity(arguments.len());
        for argument in arguments {
            let value = self.run(argument)?;
            values.push(if function.is_index() { self.resolve(argument, value) } else { value });
        }
        dialect::call(function, overload, &values, self.budget)
    }

    fn regex(&mut self, source: &'a Node) -> Outcome<'a> {
        let Value::String(source) = self.run(source)? else { return Err(EvalError::NoOverload) };
        self.budget.charge(source.len())?;
        if let Some(regex) = self.regexes.iter().find(|regex| regex.source() == &*source) {
            return Ok(Value::Regex(Arc::clone(regex)));
        }
        let regex = Arc::new(Regex::new(&source, self.budget)?);
        library::check_repetitions(&source)?;
        self.regexes.truncate(MAX_CACHED_REGEXES - 1);
        self.regexes.insert(0, Arc::clone(&regex));
        Ok(Value::Regex(regex))
    }

    /// Evaluates `||` or `&&`. A decisive operand hides an error in the other one, whichever comes first.
    fn logical(&mut self, decisive: bool, [left, right]: &'a [Node; 2]) -> Outcome<'a> {
        let first = self.test(left);
        if first == Ok(decisive) || first == Err(EvalError::CostLimit) {
            return first.map(Value::Bool);
        }
        let second = self.test(right);
        if second == Ok(decisive) || second == Err(EvalError::CostLimit) {
            return second.map(Value::Bool);
        }
        first.and(second).map(Value::Bool)
    }

    fn conditional(&mut self, [condition, then, otherwise]: &'a [Node; 3]) -> Outcome<'a> {
        let chosen = if self.test(condition)? { then } else { otherwise };
        self.run(chosen).map(|value| self.resolve(chosen, value))
    }

    fn or_else(&mut self, unwrap: bool, [optional, alternative]: &'a [Node; 2]) -> Outcome<'a> {
        match self.run(optional)? {
            Value::Optional(None, _) => self.run(alternative),
            Value::Optional(Some(value), _) if unwrap => Ok((*value).clone()),
            present @ Value::Optional(..) => Ok(present),
            _ => Err(EvalError::NoOverload),
        }
    }

    fn item(&mut self, item: &'a Item) -> Result<Option<Value<'a>>, EvalError> {
        match self.run(&item.value)? {
            value if !item.optional => Ok(Some(value)),
            Value::Optional(value, _) => Ok(value.as_deref().cloned()),
            _ => Err(EvalError::NoOverload),
        }
    }

    fn list(&mut self, items: &'a [Item]) -> Outcome<'a> {
        self.budget.charge_items(items.len() + 1)?;
        let mut values = Vec::with_capacity(items.len());
        for item in items {
            values.extend(self.item(item)?);
        }
        Value::list(values)
    }

    fn map(&mut self, entries: &'a [(Node, Item)]) -> Outcome<'a> {
        let mut map = MapBuilder::default();
        for (key, item) in entries {
            if let (key, Some(value)) = (self.run(key)?, self.item(item)?) {
                map.insert(key, value, self.budget)?;
            }
        }
        map.build()
    }

    fn run_macro(&mut self, call: &'a Macro) -> Outcome<'a> {
        let range = self.run(&call.range)?;
        let outer = self.locals.len();
        let result = match call.kind {
            MacroKind::OptMap | MacroKind::OptFlatMap => self.map_optional(call, &range),
            _ => self.iterate(call, &range, outer),
        };
        self.locals.truncate(outer);
        result
    }

    fn map_optional(&mut self, call: &'a Macro, range: &Value<'a>) -> Outcome<'a> {
        let Value::Optional(value, _) = range else { return Err(EvalError::NoOverload) };
        let Some(value) = value else { return Ok(Value::NONE) };
        self.locals.push((**value).clone());
        let result = self.run(&call.body)?;
        let result = if call.kind == MacroKind::OptMap { Value::optional(Some(result)) } else { Ok(result) };
        // cel-go expands these macros into a conditional.
        result.map(dialect::resolve)
    }

    fn iterate(&mut self, call: &'a Macro, range: &Value<'a>, outer: usize) -> Outcome<'a> {
        let keys: Box<dyn Iterator<Item = Value<'a>>> = match range {
            Value::List(list) => Box::new((0..list.len()).map(Value::count)),
            Value::Map(map) => map.keys(),
            _ => return Err(EvalError::NoOverload),
        };
        let mut accumulator = Box::<Accumulator<'a>>::default();
        for key in keys {
            self.locals.truncate(outer);
            self.bind(call, range, key)?;
            if let Some(filter) = &call.filter
                && !self.test(filter)?
            {
                continue;
            }
            let result = self.run(&call.body);
            if accumulator.add(call.kind, &self.locals[outer], result, self.budget)? {
                return Ok(Value::Bool(call.kind == MacroKind::Exists));
            }
        }
        accumulator.finish(call.kind, self.budget)
    }

    /// Binds a comprehension's variables to the element with the index or key `key`.
    fn bind(&mut self, call: &Macro, range: &Value<'a>, key: Value<'a>) -> Result<(), EvalError> {
        self.budget.charge(UNIT)?;
        let element = match (range, &key) {
            (Value::List(list), Value::Int(index)) => Some(list.get(*index as usize, self.budget)?),
            // The lookup also pays for escaping the name of an object's field.
            (Value::Map(map), _) => match map.get(&key, self.budget) {
                result if call.two_variables => Some(result?.unwrap_or(Value::Null)),
                _ => None,
            },
            _ => None,
        };
        if call.two_variables || element.is_none() {
            self.locals.push(key);
        }
        self.locals.extend(element);
        Ok(())
    }
}

impl<'a> Accumulator<'a> {
    /// Adds the body's result for one element. Returns whether it decides `all` or `exists`.
    fn add(
        &mut self,
        kind: MacroKind,
        variable: &Value<'a>,
        result: Outcome<'a>,
        budget: &mut Budget,
    ) -> Result<bool, EvalError> {
        match kind {
            MacroKind::All | MacroKind::Exists => match result.and_then(|value| value.as_bool()) {
                Ok(value) => return Ok(value == (kind == MacroKind::Exists)),
                Err(EvalError::CostLimit) => return Err(EvalError::CostLimit),
                Err(error) => drop(self.error.get_or_insert(error)),
            },
            MacroKind::ExistsOne => self.matches += usize::from(result?.as_bool()?),
            MacroKind::TransformMap => self.insert(variable.clone(), result?, budget)?,
            MacroKind::TransformMapEntry => {
                let Value::Map(entries) = result? else { return Err(EvalError::NoOverload) };
                for key in entries.keys() {
                    let value = entries.get(&key, budget)?.unwrap_or(Value::Null);
                    self.insert(key, value, budget)?;
                }
            }
            MacroKind::SortBy => {
                self.sort_keys.push(result?);
                self.items.push(variable.clone());
            }
            MacroKind::TransformList | MacroKind::OptMap | MacroKind::OptFlatMap => self.items.push(result?),
        }
        Ok(false)
    }

    fn insert(&mut self, key: Value<'a>, value: Value<'a>, budget: &mut Budget) -> Result<(), EvalError> {
        if self.entries.insert(key.clone(), value, budget)? {
            return Ok(());
        }
        Err(EvalError::failed(format!("insert failed: key {} already exists", library::describe(&key))))
    }

    fn finish(&mut self, kind: MacroKind, budget: &mut Budget) -> Outcome<'a> {
        let Accumulator { matches, error, items, sort_keys, entries } = std::mem::take(self);
        match kind {
            MacroKind::All | MacroKind::Exists => error.map_or(Ok(Value::Bool(kind == MacroKind::All)), Err),
            MacroKind::ExistsOne => Ok(Value::Bool(matches == 1)),
            MacroKind::TransformMap | MacroKind::TransformMapEntry => entries.build(),
            MacroKind::SortBy => library::sort_by_keys(&items, &sort_keys, budget),
            MacroKind::TransformList | MacroKind::OptMap | MacroKind::OptFlatMap => Value::list(items),
        }
    }
}

/// Selects a field. Selecting from an optional value results in an optional value.
fn select_field<'a>(operand: &Value<'a>, select: &Select, budget: &mut Budget) -> Outcome<'a> {
    let (target, is_optional) = match operand {
        Value::Optional(inner, _) => (inner.as_deref(), true),
        other => (Some(other), false),
    };
    let found = match target {
        Some(Value::Map(map)) => map.get(&Value::borrowed(&select.field), budget)?,
        Some(Value::List(_)) => return Err(EvalError::failed("unsupported index type 'string' in list")),
        _ => None,
    };
    match select.mode {
        Selection::Presence => Ok(Value::Bool(found.is_some())),
        Selection::Required if !is_optional => found.ok_or_else(|| {
            let missing = || EvalError::failed(format!("no such key: {}", select.field));
            budget.charge(select.field.len()).err().unwrap_or_else(missing)
        }),
        Selection::Required | Selection::Optional => Value::optional(found),
    }
}

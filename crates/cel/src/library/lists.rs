//! Functions on lists, and on lists as sets.

use std::cmp::Ordering;

use super::operators::arithmetic;
use crate::budget::Budget;
use crate::error::EvalError;
use crate::value::{List, Outcome, Value, compare, equal};

pub(super) const SIGNATURES: &str = "
    .isSorted(list<T>) bool for comparable
    .min .max(list<T>) T for comparable
    .sort(list<T>) list<T> for comparable
    .sum(list<T>) T for int uint double duration
    .indexOf .lastIndexOf(list<A>, A) int
    .slice(list<A>, int, int) list<A>
    .reverse .distinct(list<A>) list<A>
    .flatten(list<list<A>>) list<A>
    .flatten(list<dyn>, int) list<dyn>
    .first .last(list<A>) optional<A>
    optional.unwrap .unwrapOpt(list<optional<A>>) list<A>
    lists.range(int) list<int>
    sets.contains sets.equivalent sets.intersects(list<A>, list<A>) bool
";

pub(super) fn call<'a>(name: &str, arguments: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    let (list, rest) = match (name, arguments) {
        ("lists.range", [Value::Int(count)]) => {
            budget.charge_items(usize::try_from(*count).unwrap_or(0))?;
            return Value::list((0..*count).map(Value::Int).collect());
        }
        (_, [Value::List(list), rest @ ..]) => (list, rest),
        _ => return Err(EvalError::NoOverload),
    };
    let index = |found: Option<usize>| found.map_or(Value::Int(-1), Value::count);
    match (name, rest) {
        ("first" | "last", []) if list.len() == 0 => Ok(Value::NONE),
        ("first", []) => Value::optional(Some(list.get(0, budget)?)),
        ("last", []) => Value::optional(Some(list.get(list.len() - 1, budget)?)),
        ("indexOf", [wanted]) => find(list, 0..list.len(), wanted, budget).map(index),
        ("lastIndexOf", [wanted]) => find(list, (0..list.len()).rev(), wanted, budget).map(index),
        ("slice", [Value::Int(start), Value::Int(end)]) => slice(list, *start, *end, budget),
        ("flatten", [Value::Int(..0)]) => Err(EvalError::failed("level must be non-negative")),
        ("flatten", [] | [Value::Int(_)]) => {
            let mut items = Vec::new();
            flatten(list, if let [Value::Int(depth)] = rest { *depth } else { 1 }, &mut items, budget)?;
            Value::list(items)
        }
        ("sets.contains", [Value::List(other)]) => {
            any_has_membership(other, list, false, budget).map(|any| Value::Bool(!any))
        }
        ("sets.intersects", [Value::List(other)]) => any_has_membership(list, other, true, budget).map(Value::Bool),
        ("sets.equivalent", [Value::List(other)]) => Ok(Value::Bool(
            !any_has_membership(list, other, false, budget)? && !any_has_membership(other, list, false, budget)?,
        )),
        ("sum", [zero]) => {
            // The checker passes the zero of the static type, which is `int` for a dynamic list.
            let mut items = list.to_vec(budget)?.into_iter();
            let first = items.next().unwrap_or_else(|| zero.clone());
            if !matches!(first, Value::Int(_) | Value::Uint(_) | Value::Double(_) | Value::Duration(_)) {
                return Err(EvalError::NoOverload);
            }
            items.try_fold(first, |sum, item| arithmetic("_+_", &sum, &item, budget))
        }
        (_, []) => call_with_items(name, list.to_vec(budget)?, budget),
        _ => Err(EvalError::NoOverload),
    }
}

fn call_with_items<'a>(name: &str, mut items: Vec<Value<'a>>, budget: &mut Budget) -> Outcome<'a> {
    match name {
        "isSorted" => {
            for pair in items.windows(2) {
                if compare(&pair[0], &pair[1], budget)?.is_gt() {
                    return Ok(Value::Bool(false));
                }
            }
            Ok(Value::Bool(true))
        }
        "min" | "max" => {
            let better = if name == "min" { Ordering::Less } else { Ordering::Greater };
            let first = items.first().ok_or_else(|| EvalError::failed(format!("{name} called on empty list")))?;
            let keep = |best, item| match compare(item, best, budget) {
                // Kubernetes skips an item that cannot be compared, such as NaN.
                Err(EvalError::CostLimit) => Err(EvalError::CostLimit),
                order => Ok(if order == Ok(better) { item } else { best }),
            };
            items.iter().try_fold(first, keep).cloned()
        }
        "sort" => sort_by_keys(&items, &items, budget),
        "reverse" => {
            items.reverse();
            Value::list(items)
        }
        "distinct" => {
            let mut distinct: Vec<Value<'a>> = Vec::new();
            'items: for item in items {
                for seen in &distinct {
                    if equal(seen, &item, budget)? {
                        continue 'items;
                    }
                }
                distinct.push(item);
            }
            Value::list(distinct)
        }
        "optional.unwrap" | "unwrapOpt" => {
            let present = items.iter().filter_map(|item| match item {
                Value::Optional(value, _) => value.as_deref().cloned().map(Ok),
                _ => Some(Err(EvalError::NoOverload)),
            });
            Value::list(present.collect::<Result<_, _>>()?)
        }
        _ => Err(EvalError::NoOverload),
    }
}

/// Sorts `items` by the key at the same position.
pub(crate) fn sort_by_keys<'a>(items: &[Value<'a>], keys: &[Value<'a>], budget: &mut Budget) -> Outcome<'a> {
    // The sort needs a total order, so every key must be comparable with the others and with itself.
    let rounds = keys.len().checked_ilog2().unwrap_or(0) as usize + 1;
    for key in keys {
        if key.type_name() != keys[0].type_name() {
            return Err(EvalError::failed("list elements must have the same type"));
        }
        for _ in 0..rounds {
            compare(key, key, budget)?;
        }
        budget.charge(2 * rounds)?;
    }
    let mut order: Vec<usize> = (0..items.len()).collect();
    order
        .sort_by(|left, right| compare(&keys[*left], &keys[*right], &mut Budget::default()).unwrap_or(Ordering::Equal));
    Value::list(order.into_iter().map(|index| items[index].clone()).collect())
}

fn find(
    list: &List<'_>,
    positions: impl Iterator<Item = usize>,
    wanted: &Value<'_>,
    budget: &mut Budget,
) -> Result<Option<usize>, EvalError> {
    for position in positions {
        if equal(&list.get(position, budget)?, wanted, budget)? {
            return Ok(Some(position));
        }
    }
    Ok(None)
}

/// Returns whether some item of `items` is (if `is_member`) or is not in `set`.
fn any_has_membership(
    items: &List<'_>,
    set: &List<'_>,
    is_member: bool,
    budget: &mut Budget,
) -> Result<bool, EvalError> {
    for index in 0..items.len() {
        if find(set, 0..set.len(), &items.get(index, budget)?, budget)?.is_some() == is_member {
            return Ok(true);
        }
    }
    Ok(false)
}

fn slice<'a>(list: &List<'a>, start: i64, end: i64, budget: &mut Budget) -> Outcome<'a> {
    let problem = match (usize::try_from(start), usize::try_from(end)) {
        (Ok(start), Ok(end)) if start > end => "start index must be less than or equal to end index".to_owned(),
        (Ok(_), Ok(end)) if end > list.len() => format!("list is length {}", list.len()),
        (Ok(start), Ok(end)) => {
            budget.charge((end - start) * 4)?;
            return Value::list((start..end).map(|index| list.get(index, budget)).collect::<Result<_, _>>()?);
        }
        _ => "negative indexes not supported".to_owned(),
    };
    Err(EvalError::failed(format!("cannot slice({start}, {end}), {problem}")))
}

fn flatten<'a>(list: &List<'a>, depth: i64, out: &mut Vec<Value<'a>>, budget: &mut Budget) -> Result<(), EvalError> {
    budget.charge(list.len() * 4)?;
    for index in 0..list.len() {
        match list.get(index, budget)? {
            Value::List(inner) if depth > 0 => flatten(&inner, depth - 1, out, budget)?,
            item => out.push(item),
        }
    }
    Ok(())
}

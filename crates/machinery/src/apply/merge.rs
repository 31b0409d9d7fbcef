//! Merges an applied configuration into a live object.

use std::collections::{BTreeMap, BTreeSet};

use super::element::PathElement;
use super::types::{Atom, ListAtom, MapAtom, TypeRef};
use crate::json::{Map, Value};

/// Merges `applied` into `live`, both of type `ty`. Applied values take precedence, and nothing is pruned.
pub fn merge(live: &Map, applied: &Map, ty: TypeRef<'_>) -> Map {
    match ty.resolve().map {
        Some(map) if !map.atomic => merge_maps(&map, live, applied),
        _ => applied.clone(),
    }
}

fn merge_values(live: Option<&Value>, applied: Option<&Value>, ty: TypeRef<'_>) -> Option<Value> {
    let Some(applied) = applied else { return live.cloned() };
    let Some(live) = live else { return Some(applied.clone()) };
    merge_atoms(ty.resolve().deduced(Some(applied)), live, applied)
}

/// Merges according to the applied value's atom. Null matches any atom, and the map atom takes priority.
fn merge_atoms(atom: Atom<'_>, live: &Value, applied: &Value) -> Option<Value> {
    if let Some(map) = atom.map {
        let old = live.as_object();
        let new = applied.as_object();
        let are_empty = old.is_none_or(Map::is_empty) && new.is_none_or(Map::is_empty);
        if map.atomic || are_empty {
            return Some(applied.clone());
        }
        return match (old, new) {
            (Some(old), Some(new)) => Some(merge_maps(&map, old, new).into()),
            (Some(old), None) => Some(old.clone().into()),
            (None, new) => new.map(|new| new.clone().into()),
        };
    }
    if atom.scalar.is_some() {
        return Some(applied.clone());
    }
    let list = atom.list?;
    let old = live.as_array().unwrap_or_default();
    let new = applied.as_array().unwrap_or_default();
    let are_empty = old.is_empty() && new.is_empty();
    if list.atomic || are_empty {
        return Some(applied.clone());
    }
    let merged = merge_lists(&list, old, new);
    (!merged.is_empty()).then_some(Value::Array(merged))
}

fn merge_maps(map: &MapAtom<'_>, live: &Map, applied: &Map) -> Map {
    let mut out = Vec::with_capacity(live.len().max(applied.len()));
    for (name, old, new) in live.pair_with(applied) {
        let value = match (old, new) {
            (Some(_), Some(_)) => merge_values(old, new, map.child_type(name)),
            // The type does not matter for a field that only one side has.
            _ => old.or(new).cloned(),
        };
        if let Some(value) = value {
            out.push((name.into(), value));
        }
    }
    Map::from_entries(out)
}

/// A list item and the path element that identifies it.
struct Item<'a> {
    key: PathElement,
    value: &'a Value,
}

fn with_keys<'a>(list: &ListAtom<'_>, items: &'a [Value]) -> Vec<Item<'a>> {
    items.iter().filter_map(|value| Some(Item { key: list.path_element(value).ok()?, value })).collect()
}

/// Merges associative lists. Applied items keep their order, and other items keep their position where possible.
fn merge_lists(list: &ListAtom<'_>, live: &[Value], applied: &[Value]) -> Vec<Value> {
    let live = with_keys(list, live);
    let applied = with_keys(list, applied);
    let element = list.element();
    // Live items by key. Duplicate keys map to `None`, so that no applied item is merged with them.
    let mut live_by_key: BTreeMap<&PathElement, Option<&Value>> = BTreeMap::new();
    for item in &live {
        live_by_key.entry(&item.key).and_modify(|value| *value = None).or_insert(Some(item.value));
    }
    let applied_by_key: BTreeMap<&PathElement, &Value> = applied.iter().map(|item| (&item.key, item.value)).collect();
    let null = Value::Null;
    let merged = |item: &Item<'_>| {
        let live = live_by_key.get(&item.key).map(|value| value.unwrap_or(&null));
        merge_values(live, Some(item.value), element)
    };
    // The keys that both lists have, in the applied order.
    let mut shared = applied.iter().filter(|item| live_by_key.contains_key(&item.key)).map(|item| &item.key);
    let mut next_shared = shared.next();
    let mut done: BTreeSet<&PathElement> = BTreeSet::new();
    let mut out = Vec::with_capacity(live.len().max(applied.len()));
    let mut live_index = 0;
    let mut applied_index = 0;
    while live_index < live.len() || applied_index < applied.len() {
        if let Some(old) = live.get(live_index)
            && let Some(new) = applied.get(applied_index)
        {
            if old.key == new.key {
                done.insert(&new.key);
                out.extend(merged(new));
                live_index += 1;
                applied_index += 1;
                next_shared = shared.next();
                continue;
            }
            let out_of_order = next_shared.is_some_and(|next| *next != old.key);
            if out_of_order && applied_by_key.contains_key(&old.key) {
                // This item is also applied, but at a different position. The applied order wins.
                live_index += 1;
                continue;
            }
        }
        if let Some(old) = live.get(live_index) {
            if !applied_by_key.contains_key(&old.key) {
                out.push(old.value.clone());
                live_index += 1;
                continue;
            }
            // The item has already been merged at its applied position.
            if done.contains(&old.key) {
                live_index += 1;
            }
        }
        if let Some(new) = applied.get(applied_index) {
            done.insert(&new.key);
            out.extend(merged(new));
            applied_index += 1;
            if next_shared == Some(&new.key) {
                next_shared = shared.next();
            }
        }
    }
    out
}

//! Estimates and limits the memory that a CRD's defaults add to an object.
//!
//! The default of a list item's field is copied into every item, so a small object can grow without a bound.

use allotment_machinery::json::{Map, Value};
use allotment_machinery::schema::{Additional, Schema};

use crate::shares::{MIN_ELEMENT_COST, json_cost};

/// Maximum cost of one object's defaults. Objects with more are usually too large to be stored anyway.
const MAX_COST: u64 = 64 << 20;

/// An upper bound of the cost of a schema's defaults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DefaultCost {
    /// The cost of the defaults outside lists and maps.
    once: u64,
    /// The highest cost for one value within a list or map.
    per_element: u64,
}

/// The cost that defaults may still add. Counting stops when it is used up, which also limits the work.
struct Budget(u64);

impl DefaultCost {
    pub(super) fn of(schema: &Schema) -> Self {
        let mut cost = DefaultCost::default();
        match cost.visit(schema, false, &mut Budget(MAX_COST)) {
            Some(()) => cost,
            None => DefaultCost { once: MAX_COST, per_element: MAX_COST },
        }
    }

    /// Returns the most that defaults add to an object whose own cost is `cost`.
    pub(super) fn for_object(self, cost: u64) -> u64 {
        MAX_COST.min(self.once + self.per_element.saturating_mul(cost / MIN_ELEMENT_COST).min(MAX_COST))
    }

    /// Returns whether the defaults of `schema`, from which this was computed, stay within the limit for `object`.
    pub(super) fn fits(self, schema: &Schema, object: &Map) -> bool {
        self.per_element == 0 || Budget(MAX_COST).fill_fields(schema, object).is_some()
    }

    fn visit(&mut self, schema: &Schema, is_repeated: bool, budget: &mut Budget) -> Option<()> {
        let before = budget.0;
        budget.add_default(schema)?;
        budget.fill_fields(schema, &Map::new())?;
        match is_repeated {
            true => self.per_element = self.per_element.max(before - budget.0),
            false => self.once += before - budget.0,
        }
        schema.properties.iter().try_for_each(|(_, property)| self.visit(property.get(), is_repeated, budget))?;
        let values = match &schema.additional {
            Additional::Values(values) => Some(values),
            Additional::Unsaid | Additional::Anything => None,
        };
        schema.items.iter().chain(values).try_for_each(|element| self.visit(element.get(), true, budget))
    }
}

impl Budget {
    fn fill(&mut self, schema: &Schema, value: &Value) -> Option<()> {
        match (value, &schema.items) {
            (Value::Null, _) if !schema.nullable => self.add_default(schema),
            (Value::Object(map), _) => self.fill_fields(schema, map),
            (Value::Array(items), Some(item)) => items.iter().try_for_each(|value| self.fill(item.get(), value)),
            _ => Some(()),
        }
    }

    fn fill_fields(&mut self, schema: &Schema, map: &Map) -> Option<()> {
        for (name, property) in &schema.properties {
            if property.get().default.is_some() && map.get(name).is_none() {
                self.0 = self.0.checked_sub(json_cost(name.as_bytes()))?;
                self.add_default(property.get())?;
            }
        }
        map.iter().try_for_each(|(name, value)| schema.field(name).map_or(Some(()), |field| self.fill(field, value)))
    }

    fn add_default(&mut self, schema: &Schema) -> Option<()> {
        let Some(default) = schema.default.as_deref().filter(|default| !default.is_null()) else { return Some(()) };
        self.0 = self.0.checked_sub(MIN_ELEMENT_COST + json_cost(&default.to_vec()))?;
        self.fill(schema, default)
    }
}

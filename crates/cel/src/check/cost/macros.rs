//! The cost of macros, which is that of the loops that cel-go expands them into.

use super::size::{Entries, Size, Step, ValuePath};
use super::{Estimate, Estimator, NEW_LIST, NEW_MAP, calls, sum};
use crate::check::Type;
use crate::check::macros::Written;
use crate::node::MacroKind;

impl<'c> Estimator<'c, '_> {
    pub(super) fn visit_macro(&mut self, written: &Written<'c>) -> Box<Estimate<'c>> {
        let mut range = self.visit(written.range);
        let outer = self.locals.len();
        self.bind_variables(written, &range);
        let filter = written.filter.map_or(0, |filter| self.visit(filter).cost);
        let mut body = match written.body {
            Some(body) => self.visit(body),
            None => self.locals[outer].1.clone(),
        };
        self.locals.truncate(outer);
        body.cost = body.cost.saturating_add(filter);
        self.finish_macro(written, &mut range, &mut body)
    }

    fn bind_variables(&mut self, written: &Written<'c>, range: &Estimate<'c>) {
        if matches!(written.kind, MacroKind::OptMap | MacroKind::OptFlatMap) {
            return self.locals.push((written.first, Estimate::variable(ValuePath::default(), None)));
        }
        let has_list_type = matches!(self.type_of(written.range), Type::List(_));
        let is_list = range.entries.map_or(has_list_type, |entries| entries.key.is_none());
        let key = || {
            let size = range.entries.map(|entries| entries.key.unwrap_or(Size::exactly(1)));
            Estimate::variable(range.path.child(if is_list { Step::Index } else { Step::Key }), size)
        };
        let value = || Estimate::variable(range.path.child(Step::Element), range.entries.map(|entries| entries.value));
        match written.second {
            Some(second) => self.locals.extend([(written.first, key()), (second, value())]),
            None => self.locals.push((written.first, if is_list { value() } else { key() })),
        }
    }

    fn finish_macro(
        &mut self,
        written: &Written<'c>,
        range: &mut Estimate<'c>,
        body: &mut Estimate<'c>,
    ) -> Box<Estimate<'c>> {
        let body_type = match (written.body, self.type_of(written.range)) {
            (Some(body), _) => self.type_of(body),
            (None, Type::List(kept) | Type::Map(kept, _)) => kept,
            (None, other) => other,
        };
        self.measure(body, body_type);
        self.measure(range, self.type_of(written.range));
        let count = range.size();
        // The overheads are the reads of the accumulator, and the calls that test and update it.
        let repeated =
            |once: u64, each: u64| sum([range.cost, once, count.max.saturating_mul(body.cost.saturating_add(each))]);
        match written.kind {
            MacroKind::All => Estimate::new(repeated(1, 3), None),
            MacroKind::Exists => Estimate::new(repeated(1, 4), None),
            MacroKind::ExistsOne => Estimate::new(repeated(2, 2), None),
            MacroKind::TransformMap => Estimate::new(repeated(NEW_MAP + 1, 3), Some(count)),
            MacroKind::TransformMapEntry => Estimate::new(repeated(NEW_MAP + 1, 2), Some(count)),
            MacroKind::TransformList => {
                let mut list = Estimate::new(repeated(NEW_LIST + 1, NEW_LIST + 2), Some(count));
                list.entries = Some(Entries { key: None, value: Size::at_most(body.size().max) });
                list
            }
            MacroKind::SortBy => {
                let (sorting, size) = calls::sort(count, body_type);
                Estimate::new(sum([repeated(2 * NEW_LIST + 3, NEW_LIST + 2), sorting]), size)
            }
            // These expansions contain the receiver twice.
            MacroKind::OptMap => Estimate::new(sum([range.cost, range.cost, body.cost, NEW_LIST + 3]), None),
            MacroKind::OptFlatMap => Estimate::new(sum([range.cost, range.cost, body.cost, NEW_LIST + 2]), None),
        }
    }
}

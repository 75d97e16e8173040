//! Hands out the numbers of one message or enum, and reserves the unused numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use prost_reflect::Kind;

/// The field numbers that Protobuf keeps for itself.
const IMPLEMENTATION: RangeInclusive<i64> = 19_000..=19_999;

#[derive(Default)]
pub(super) struct Numbers {
    /// The previous names that have not been used again yet.
    unused: BTreeMap<String, i64>,
    reserved: Vec<RangeInclusive<i64>>,
    reserved_names: BTreeSet<String>,
    highest: i64,
}

impl Numbers {
    pub(super) fn after(old: Option<&Kind>) -> Self {
        let mut numbers = Self::default();
        match old {
            Some(Kind::Message(old)) => {
                numbers.unused.extend(old.fields().map(|field| (field.name().to_owned(), field.number().into())));
                numbers.reserved.extend(old.reserved_ranges().map(|it| i64::from(it.start)..=i64::from(it.end) - 1));
                numbers.reserved_names.extend(old.reserved_names().map(str::to_owned));
            }
            Some(Kind::Enum(old)) => {
                let values = old.values().filter(|value| value.number() != 0);
                numbers.unused.extend(values.map(|value| (value.name().to_owned(), value.number().into())));
                numbers.reserved.extend(old.reserved_ranges().map(|it| i64::from(*it.start())..=i64::from(*it.end())));
                numbers.reserved_names.extend(old.reserved_names().map(str::to_owned));
            }
            _ => {}
        }
        numbers.highest = numbers.unused.values().copied().max().unwrap_or_default().max(0);
        numbers
    }

    /// Returns the previous number of a name, or one that has never been used.
    pub(super) fn assign(&mut self, name: &str) -> i64 {
        if let Some(number) = self.unused.remove(name) {
            return number;
        }
        self.reserved_names.remove(name);
        self.highest += 1;
        while let Some(range) = self.reserved.iter().chain([&IMPLEMENTATION]).find(|it| it.contains(&self.highest)) {
            self.highest = range.end() + 1;
        }
        self.highest
    }

    /// Returns the `reserved` statements.
    pub(super) fn reservations(mut self) -> String {
        self.reserved.extend(self.unused.values().map(|number| *number..=*number));
        self.reserved.sort_by_key(|range| *range.start());
        self.reserved_names.extend(self.unused.into_keys());
        let spell = |range: RangeInclusive<i64>| match range.into_inner() {
            (start, end) if start == end => start.to_string(),
            (start, end) => format!("{start} to {end}"),
        };
        let numbers: Vec<_> = self.reserved.into_iter().map(spell).collect();
        let names: Vec<_> = self.reserved_names.iter().map(|name| super::text::literal(name)).collect();
        let lists = [numbers, names].into_iter().filter(|list| !list.is_empty());
        lists.map(|list| format!("reserved {};\n", list.join(", "))).collect()
    }
}

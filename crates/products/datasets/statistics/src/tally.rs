//! Turns a site's rows into the counters of a query.
//!
//! Every row is checked and counted, even if a filter leaves it out. So under differential privacy
//! no refusal depends on which rows a query selects.

use crate::{
    Error, Layout,
    layout::Part,
    measure::{Amount, MILLION, Measure},
    selector::{Columns, Selector, Values},
};
use protocol::datasets::question::BoundedColumn;
use std::{collections::BTreeSet, io::Read, path::Path};
use tables::Reader;

/// One site's answer. The values must leave it only as shares or encrypted.
pub struct Tally {
    pub values: Vec<u64>,
    /// Sentences for the asker about missing and clipped values. Only exact answers have them.
    pub notes: Vec<String>,
}

enum Source<'a> {
    Cell(Selector),
    /// With the position of the number in [`Values::numbers`].
    Amount(Amount, &'a BoundedColumn, usize),
}

/// What the rows of one stratum add to one measure.
#[derive(Clone, Default)]
struct Accumulator {
    /// Rows or units, for each counter.
    counters: Vec<u64>,
    /// The amounts that are not yet converted to units.
    pending: [u128; 2],
    present: u64,
    missing: u64,
    clipped: u64,
    above_low: u64,
    below_high: u64,
    /// The rows that add something to each counter of a sum.
    signs: [u64; 2],
}

impl Layout {
    /// # Errors
    /// As for [`Self::tally`].
    pub fn tally_file(&self, path: &Path, min_cell: u64) -> Result<Tally, Error> {
        self.tally(Reader::open(path)?, min_cell)
    }

    /// # Errors
    /// If the table is malformed or empty, or lacks a column. For an exact answer also if a cell, or
    /// its complement, has some rows but fewer than `min_cell`.
    pub fn tally(&self, reader: Reader<impl Read>, min_cell: u64) -> Result<Tally, Error> {
        let strata = self.accumulate(reader)?;
        let selected = || strata[..self.groups].iter().flat_map(|all| all.iter().zip(&self.parts));
        let values = selected().flat_map(|(accumulator, part)| accumulator.finish(part)).collect();
        if self.query.epsilon.is_some() {
            return Ok(Tally { values, notes: Vec::new() });
        }
        let mut all = strata.iter().flat_map(|all| all.iter().zip(&self.parts));
        if let Some((_, part)) =
            all.find(|(accumulator, part)| accumulator.has_small_cell(part, min_cell))
        {
            return Err(Error::SmallCell { subject: part.measure.subject(), min_cell });
        }
        let mut notes = BTreeSet::new();
        for (accumulator, part) in selected() {
            let subject = part.measure.subject();
            if accumulator.missing >= min_cell.max(1) {
                notes.insert(format!("rows with a missing value are left out for {subject}"));
            }
            if accumulator.clipped >= min_cell.max(1) {
                notes.insert(format!("values of {subject} outside its bounds are clipped"));
            }
        }
        Ok(Tally { values, notes: notes.into_iter().collect() })
    }

    /// The strata are the groups, the rows in no group, and the same again for the rows that the
    /// filters leave out. Each has an accumulator for each part.
    fn accumulate(&self, mut reader: Reader<impl Read>) -> Result<Vec<Vec<Accumulator>>, Error> {
        let mut columns = Columns { reader: &reader, numbers: Vec::new() };
        let sources = self.parts.iter().map(|part| Source::new(&part.measure, &mut columns));
        let sources = sources.collect::<Result<Vec<_>, _>>()?;
        let conditions = self.query.filters.iter().map(|filter| columns.condition(filter));
        let conditions = conditions.collect::<Result<Vec<_>, _>>()?;
        let group = self.query.group.as_ref().map(|axis| columns.axis(axis)).transpose()?;
        let mut columns = columns.numbers;

        let empty =
            |part: &Part| Accumulator { counters: vec![0; part.width], ..Default::default() };
        let mut strata =
            vec![self.parts.iter().map(empty).collect::<Vec<_>>(); 2 * (self.groups + 1)];
        let (mut numbers, mut rows) = (vec![None; columns.len()], 0);
        // Stopping at the first bad cell would tell the asker which column has one in an earlier row.
        let mut defects: Vec<_> = columns.iter().map(|_| None).collect();
        while let Some(row) = reader.next_row()? {
            rows += 1;
            if rows > self.max_rows {
                return Err(Error::TooManyRows(self.max_rows));
            }
            for (at, (_, column)) in columns.iter_mut().enumerate() {
                match column.read(&row) {
                    Ok(number) => numbers[at] = number,
                    Err(error) => defects[at] = defects[at].take().or(Some(error)),
                }
            }
            let values = Values { row, numbers: &numbers };
            let group = group.as_ref().map_or(0, |group| group(&values).unwrap_or(self.groups));
            // Stopping at the first failed condition would show in the time of the answer.
            let failed = conditions.iter().filter(|holds| !holds(&values)).count();
            let stratum = &mut strata[group.min(self.groups) + failed.min(1) * (self.groups + 1)];
            for ((accumulator, source), part) in stratum.iter_mut().zip(&sources).zip(&self.parts) {
                match accumulator.add(source, &values, part.grid.unit) {
                    Some(()) => accumulator.present += 1,
                    None => accumulator.missing += 1,
                }
            }
        }
        for ((_, column), defect) in columns.iter().zip(defects) {
            defect.map_or_else(|| column.finish(), Err)?;
        }
        if rows == 0 { Err(Error::Empty) } else { Ok(strata) }
    }
}

impl<'a> Source<'a> {
    fn new(measure: &'a Measure, table: &mut Columns<'_, impl Read>) -> Result<Self, Error> {
        Ok(match measure {
            Measure::Rows => Self::Cell(Box::new(|_| Some(0))),
            Measure::Histogram(axis) => Self::Cell(table.axis(axis)?),
            Measure::CrossTable(rows, columns) => Self::Cell(table.cross_table(rows, columns)?),
            Measure::Survival(time, event) => Self::Cell(table.survival(time, event)?),
            Measure::Amount(amount, of) => Self::Amount(*amount, of, table.number(&of.column)?),
        })
    }
}

impl Accumulator {
    /// Returns `None` if a value is missing.
    fn add(&mut self, source: &Source<'_>, values: &Values<'_>, unit: u128) -> Option<()> {
        match source {
            Source::Cell(selector) => self.counters[selector(values)?] += 1,
            Source::Amount(amount, of, at) => {
                let (low, high) = (of.low.millionths(), of.high.millionths());
                let stated = (values.numbers[*at]? * MILLION).round() as i64;
                let value = stated.clamp(low, high);
                self.clipped += u64::from(value != stated);
                self.above_low += u64::from(value > low);
                self.below_high += u64::from(value < high);
                let side = usize::from(*amount == Amount::Signed && value < 0);
                self.signs[side] += u64::from(*amount == Amount::Signed && value != 0);
                self.pending[side] += amount.size(of, value);
                if self.pending[side] > u128::MAX / 2 {
                    self.counters[side] += (self.pending[side] / unit) as u64;
                    self.pending[side] %= unit;
                }
            }
        }
        Some(())
    }

    fn finish(&self, part: &Part) -> Vec<u64> {
        let (mut counters, unit) = (self.counters.clone(), part.grid.unit);
        for (counter, pending) in counters.iter_mut().zip(self.pending) {
            *counter += ((pending + unit / 2) / unit) as u64;
        }
        if let Measure::Amount(Amount::Distance | Amount::Square, _) = part.measure {
            counters[1] = self.present * part.grid.steps - counters[0];
        }
        if let Some(missing) = counters.get_mut(part.measure.width(false)) {
            *missing = self.missing;
        }
        counters
    }

    fn has_small_cell(&self, part: &Part, min_cell: u64) -> bool {
        let is_small = |rows: &u64| (1..min_cell).contains(rows);
        match part.measure {
            // Bounds can work as a filter: if all values but one are clipped, the sum shows that one.
            Measure::Amount(..) => [self.present, self.above_low, self.below_high]
                .iter()
                .chain(&self.signs)
                .any(is_small),
            _ => self.counters.iter().any(is_small),
        }
    }
}

//! Turns a site's rows into the counters of a query.
//!
//! Every row is checked and counted, even if a filter leaves it out. So under differential privacy
//! no refusal depends on which rows a query selects.

use crate::{
    Error, Layout,
    layout::Part,
    measure::{Amount, MILLION, Measure, float},
    selector::{Columns, Selector, Values, edges},
    spelling::Spelling,
};
use protocol::datasets::question::{Axis, BoundedColumn};
use std::{collections::BTreeSet, io::Read};
use tables::Reader;

/// Ends the note of a site that clips values.
pub const CLIPPED_NOTE: &str = "outside its bounds are clipped";
/// Begins the only notes of a site that are routine. All others are warnings.
const MISSING_NOTE: &str = "rows with a missing value are left out for";
/// Begins the notes of a site that has rows outside all groups.
pub const UNGROUPED_NOTE: &str = "rows in no group of";

/// The text of a note, if it is a warning of the site with this name.
pub fn warning_of<'a>(site: &str, note: &'a str) -> Option<&'a str> {
    note.strip_prefix(site)?.strip_prefix(": ").filter(|text| !text.starts_with(MISSING_NOTE))
}

/// One site's answer. The values must leave it only as shares or encrypted.
#[derive(Default)]
pub struct Tally {
    pub values: Vec<u64>,
    /// Sentences for the asker about this site, the gravest first. Only exact answers have them.
    pub notes: Vec<String>,
    /// Signs that the question misreads the table. With noise, they must not leave the site.
    pub operator_notes: Vec<String>,
}

/// An accumulator for each part.
type Stratum = Vec<Accumulator>;
type Note<'a> = dyn Fn(&Accumulator, &Part) -> Option<String> + 'a;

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
    is_clipped: bool,
    is_merged: bool,
    is_rounded: bool,
    above_low: u64,
    below_high: u64,
    /// The rows that add something to each counter of a sum.
    signs: [u64; 2],
}

impl Layout {
    /// Turns a site's routine note into a warning if the missing value is the group, because such
    /// rows are absent from the whole answer.
    pub fn warn_of_missing_groups(&self, notes: &mut [String]) {
        let Some(by) = self.query.group.as_ref().map(Axis::column) else { return };
        let routine = format!("{MISSING_NOTE} '{by}'");
        for note in notes {
            if let Some(site) = note.strip_suffix(routine.as_str()) {
                *note =
                    format!("{site}{UNGROUPED_NOTE} '{by}' are left out: that value is missing");
            }
        }
    }

    /// # Errors
    /// As for [`Self::tally`].
    pub fn tally_file(&self, source: &tables::Source, min_cell: u64) -> Result<Tally, Error> {
        self.tally(source.open()?, min_cell)
    }

    /// # Errors
    /// If the table is malformed or empty, or lacks a column. For an exact answer also if a cell, or
    /// its complement, has some rows but fewer than `min_cell`, and cannot be merged.
    pub fn tally(&self, reader: Reader<impl Read>, min_cell: u64) -> Result<Tally, Error> {
        let (mut strata, mut notes) = self.accumulate(reader)?;
        // A missing group is like any missing value: no filter could avoid its few rows.
        let ungrouped = strata.pop().unwrap_or_default();
        let note_each = |notes: &mut Vec<String>, strata: &[Stratum], note: &Note<'_>| {
            let selected = strata[..self.groups].iter().flat_map(|all| all.iter().zip(&self.parts));
            notes.extend(selected.filter_map(|(accumulator, part)| note(accumulator, part)));
            let mut seen = BTreeSet::new();
            notes.retain(|note| seen.insert(note.clone()));
        };
        note_each(&mut notes, &strata, &|accumulator, part| {
            let (column, _) = part.measure.clipping().filter(|_| accumulator.is_clipped)?;
            Some(format!("values of '{column}' {CLIPPED_NOTE}"))
        });
        let operator_notes = notes.clone();
        if self.query.epsilon.is_some() {
            notes.clear();
        } else {
            let min_rows = min_cell.max(self.merged_rows).max(1);
            for (accumulator, part) in
                strata.iter_mut().flat_map(|all| all.iter_mut().zip(&self.parts))
            {
                accumulator.is_merged = self.merge(part, &mut accumulator.counters, min_rows);
                if accumulator.has_small_cell(part, min_cell) {
                    return Err(Error::SmallCell { subject: part.measure.subject(), min_cell });
                }
            }
            if strata[..self.groups].iter().flatten().any(|accumulator| accumulator.is_merged) {
                notes.push(format!(
                    "it merged neighbouring values into cells of at least {min_rows} rows"
                ));
            }
            note_each(&mut notes, &strata, &|accumulator, part| {
                let (column, _) = part.measure.clipping().filter(|_| accumulator.is_rounded)?;
                Some(format!("values of '{column}' are rounded to the steps; state a finer step"))
            });
            let by = self.query.group.as_ref().map_or("", |axis| axis.column());
            if strata[self.groups].iter().any(|accumulator| accumulator.present > 0) {
                notes.push(format!("{UNGROUPED_NOTE} '{by}' are left out"));
            }
            if ungrouped.iter().any(|accumulator| accumulator.present > 0) {
                notes.push(format!("{MISSING_NOTE} '{by}'"));
            }
            note_each(&mut notes, &strata, &|accumulator, part| {
                (accumulator.missing >= min_cell.max(1))
                    .then(|| format!("{MISSING_NOTE} {}", part.measure.subject()))
            });
        }
        let selected = strata[..self.groups].iter().flat_map(|all| all.iter().zip(&self.parts));
        let values = selected.flat_map(|(accumulator, part)| accumulator.finish(part)).collect();
        Ok(Tally { values, notes, operator_notes })
    }

    /// The strata are the groups, the rows in no group, the same again for the rows that the
    /// filters leave out, and the rows whose group is missing. Also returns notes on spellings.
    fn accumulate(
        &self,
        mut reader: Reader<impl Read>,
    ) -> Result<(Vec<Stratum>, Vec<String>), Error> {
        let mut columns = Columns { reader: &reader, numbers: Vec::new() };
        let sources = self.parts.iter().map(|part| Source::new(&part.measure, &mut columns));
        let sources = sources.collect::<Result<Vec<_>, _>>()?;
        let conditions = self.query.filters.iter().map(|filter| columns.condition(filter));
        let conditions = conditions.collect::<Result<Vec<_>, _>>()?;
        let group = self.query.group.as_ref().map(|axis| columns.axis(axis)).transpose()?;
        let mut spellings = Spelling::all(self, &mut columns)?;
        let mut bounds = Vec::new();
        for (at, part) in self.parts.iter().enumerate() {
            if let Some((column, range)) = part.measure.clipping() {
                let steps = match &part.measure {
                    Measure::Curve(bins, _) | Measure::Values(bins)
                        if self.query.epsilon.is_none() =>
                    {
                        edges(bins)
                    }
                    _ => Vec::new(),
                };
                bounds.push((at, columns.number(column)?, range, steps));
            }
        }
        let mut columns = columns.numbers;

        let empty =
            |part: &Part| Accumulator { counters: vec![0; part.width], ..Default::default() };
        let ungrouped = 2 * (self.groups + 1);
        let mut strata = vec![self.parts.iter().map(empty).collect::<Vec<_>>(); ungrouped + 1];
        let (mut numbers, mut rows) = (vec![None::<f64>; columns.len()], 0);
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
            spellings.iter_mut().for_each(|spelling| spelling.see(&values));
            let group = group.as_ref().map_or(Some(0), |group| group(&values));
            // Stopping at the first failed condition would show in the time of the answer.
            let failed = conditions.iter().filter(|holds| !holds(&values)).count();
            let offset = failed.min(1) * (self.groups + 1);
            let stratum = &mut strata[group.map_or(ungrouped, |at| at.min(self.groups) + offset)];
            for (part, column, range, steps) in &bounds {
                let Some(number) = numbers[*column] else { continue };
                let next = steps.partition_point(|step| *step < number);
                stratum[*part].is_clipped |= !range.contains(&number);
                stratum[*part].is_rounded |=
                    next > 0 && steps.get(next).is_some_and(|step| *step > number);
            }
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
        let notes = spellings.iter().filter_map(Spelling::note).collect();
        if rows == 0 { Err(Error::Empty) } else { Ok((strata, notes)) }
    }
}

impl<'a> Source<'a> {
    fn new(measure: &'a Measure, table: &mut Columns<'_, impl Read>) -> Result<Self, Error> {
        Ok(match measure {
            Measure::Rows => Self::Cell(Box::new(|_| Some(0))),
            Measure::Histogram(axis) => Self::Cell(table.axis(axis)?),
            Measure::CrossTable(rows, columns) => Self::Cell(table.cross_table(rows, columns)?),
            Measure::Survival(time, event) | Measure::Curve(time, event) => {
                Self::Cell(table.survival(time, event)?)
            }
            Measure::Values(bins) => {
                let at = table.number(&bins.column)?;
                let middles: Vec<_> =
                    edges(bins).windows(2).map(|bin| bin[0].midpoint(bin[1])).collect();
                Self::Cell(Box::new(move |values| {
                    let number = values.numbers[at]?;
                    Some(middles.partition_point(|middle| *middle <= number))
                }))
            }
            Measure::Clipped(of) => {
                let at = table.number(&of.column)?;
                let range = float(of.low)..=float(of.high);
                Self::Cell(Box::new(move |values| {
                    Some(usize::from(range.contains(&values.numbers[at]?)))
                }))
            }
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
            _ => self.counters[..part.measure.cells()].iter().any(is_small),
        }
    }
}

//! Finds the columns of a query in a site's table, and the cell to which each row belongs.

use crate::measure::float;
use protocol::datasets::question::{Axis, Bins, Categories, RowFilter};
use std::io::Read;
use tables::{Category, Error, NumberColumn, Reader, Row, is_missing};

/// A row, with the numbers that the query needs.
pub(crate) struct Values<'a> {
    pub(crate) row: Row<'a>,
    pub(crate) numbers: &'a [Option<f64>],
}

/// Returns the position of a row's cell, or `None` if a value is missing.
pub(crate) type Selector = Box<dyn Fn(&Values<'_>) -> Option<usize>>;
pub(crate) type Condition = Box<dyn Fn(&Values<'_>) -> bool>;

/// Creates the selectors for a table, and collects the columns that must hold numbers.
pub(crate) struct Columns<'a, R> {
    pub(crate) reader: &'a Reader<R>,
    pub(crate) numbers: Vec<(String, NumberColumn)>,
}

impl<R: Read> Columns<'_, R> {
    /// The position of a column in [`Values::numbers`].
    pub(crate) fn number(&mut self, name: &str) -> Result<usize, Error> {
        if let Some(known) = self.numbers.iter().position(|(known, _)| known == name) {
            return Ok(known);
        }
        self.numbers.push((name.into(), NumberColumn::new(self.reader, name)?));
        Ok(self.numbers.len() - 1)
    }

    /// A bin includes its lower edge, and the last one also its upper edge, as in numpy.
    pub(crate) fn axis(&mut self, axis: &Axis) -> Result<Selector, Error> {
        let bins = match axis {
            Axis::Categories(categories) => return self.categories(categories),
            Axis::Bins(bins) => bins,
        };
        let (at, edges, cells) = (self.number(&bins.column)?, edges(bins), bins.cells());
        Ok(Box::new(move |values| {
            Some(match values.numbers[at]? {
                number if number < edges[0] => cells,
                number if number > edges[cells] => cells + 1,
                number => edges[1..cells].partition_point(|edge| *edge <= number),
            })
        }))
    }

    pub(crate) fn cross_table(&mut self, rows: &Axis, columns: &Axis) -> Result<Selector, Error> {
        let (height, width) = (rows.cells(), columns.cells());
        let (rows, columns) = (self.axis(rows)?, self.axis(columns)?);
        Ok(Box::new(move |values| {
            let (row, column) = (rows(values)?, columns(values)?);
            Some(if row < height && column < width { row * width + column } else { height * width })
        }))
    }

    /// A time is rounded up to the end of its interval.
    pub(crate) fn survival(&mut self, time: &Bins, event: &Categories) -> Result<Selector, Error> {
        let (at, edges, intervals) = (self.number(&time.column)?, edges(time), time.cells());
        let (censored, event) = (event.values.len(), self.categories(event)?);
        Ok(Box::new(move |values| {
            let (time, is_censored) = (values.numbers[at]?, event(values)? == censored);
            let interval = edges[1..].partition_point(|edge| *edge < time);
            Some(2 * interval + usize::from(is_censored && interval < intervals))
        }))
    }

    pub(crate) fn condition(&mut self, filter: &RowFilter) -> Result<Condition, Error> {
        let (limit, holds): (_, fn(&f64, &f64) -> bool) = match filter {
            RowFilter::OneOf(list) | RowFilter::NoneOf(list) => {
                let (selector, count) = (self.categories(list)?, list.values.len());
                let wanted = Some(matches!(filter, RowFilter::OneOf(_)));
                return Ok(Box::new(move |values| selector(values).map(|at| at < count) == wanted));
            }
            RowFilter::Below { limit, .. } => (limit, f64::lt),
            RowFilter::AtMost { limit, .. } => (limit, f64::le),
            RowFilter::AtLeast { limit, .. } => (limit, f64::ge),
            RowFilter::Above { limit, .. } => (limit, f64::gt),
        };
        let (at, limit) = (self.number(filter.column())?, float(*limit));
        Ok(Box::new(move |values| values.numbers[at].is_some_and(|number| holds(&number, &limit))))
    }

    /// A stated category such as `NA` is not a missing value, and neither is `-` beside `+`.
    fn categories(&self, categories: &Categories) -> Result<Selector, Error> {
        let (at, positions) = (self.reader.column(&categories.column)?, positions(categories));
        let has_plus = categories.values.iter().any(|value| value == "+");
        Ok(Box::new(move |values| {
            let key = &*values.row.category(at);
            match positions.binary_search_by_key(&key, |(category, _)| category.as_str()) {
                Ok(found) => Some(positions[found].1),
                Err(_) => (!is_missing(key) || has_plus && key == "-").then_some(positions.len()),
            }
        }))
    }
}

/// The categories in sorted order, each with its stated position.
pub(crate) fn positions(categories: &Categories) -> Vec<(Category, usize)> {
    let mut positions: Vec<_> =
        categories.values.iter().map(|value| Category::new(value)).zip(0..).collect();
    positions.sort_by(|(a, _), (b, _)| a.as_str().cmp(b.as_str()));
    positions
}

pub(crate) fn edges(bins: &Bins) -> Vec<f64> {
    bins.edges.iter().copied().map(float).collect()
}

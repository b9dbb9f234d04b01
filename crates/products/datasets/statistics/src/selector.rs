//! Finds the columns of a query in a site's table, and the cell to which each row belongs.

use crate::measure::float;
use protocol::datasets::question::{Axis, Bins, Categories, RowFilter};
use std::io::Read;
use tables::{Category, Date, DateForm, Error, NumberColumn, Reader, Row, is_missing};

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
        if let Some(known) =
            self.numbers.iter().position(|(known, column)| known == name && !column.has_dates())
        {
            return Ok(known);
        }
        self.numbers.push((name.into(), NumberColumn::new(self.reader, name)?));
        Ok(self.numbers.len() - 1)
    }

    /// Like [`Self::number`], for the keys of dates.
    fn dates(&mut self, name: &str, allows_text: bool) -> Result<usize, Error> {
        let column = NumberColumn::new(self.reader, name)?.of_dates(allows_text);
        self.numbers.push((name.into(), column));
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
            RowFilter::Since { column, date } | RowFilter::Before { column, date } => {
                let limit = day(date).ok_or_else(|| Error::InvalidDate(date.clone()))?;
                let at = self.dates(column, false)?;
                let wanted = Some(matches!(filter, RowFilter::Before { .. }));
                return Ok(Box::new(move |values| {
                    values.numbers[at].map(|day| day < limit) == wanted
                }));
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
    pub(crate) fn categories(&mut self, categories: &Categories) -> Result<Selector, Error> {
        let days: Option<Vec<f64>> = categories.values.iter().map(|value| day(value)).collect();
        if let Some(days) = days.filter(|days| !days.is_empty()) {
            let at = self.dates(&categories.column, true)?;
            return Ok(Box::new(move |values| {
                let found = values.numbers[at]?;
                Some(days.iter().position(|day| *day == found).unwrap_or(days.len()))
            }));
        }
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

/// Selects rows for a caller that reads its other columns itself.
pub(crate) struct Filters {
    conditions: Vec<Condition>,
    /// Each with its first defect.
    columns: Vec<(NumberColumn, Option<Error>)>,
    numbers: Vec<Option<f64>>,
}

impl Filters {
    pub(crate) fn new(reader: &Reader<impl Read>, filters: &[RowFilter]) -> Result<Self, Error> {
        let mut columns = Columns { reader, numbers: Vec::new() };
        let conditions = filters.iter().map(|filter| columns.condition(filter));
        Ok(Self {
            conditions: conditions.collect::<Result<_, _>>()?,
            numbers: vec![None; columns.numbers.len()],
            columns: columns.numbers.into_iter().map(|(_, column)| (column, None)).collect(),
        })
    }

    /// Defects wait for [`Self::finish`], so that a refusal reveals nothing about the order of rows.
    pub(crate) fn selects(&mut self, row: &Row<'_>) -> bool {
        for ((column, defect), number) in self.columns.iter_mut().zip(&mut self.numbers) {
            *number = column.read(row).unwrap_or_else(|error| {
                defect.get_or_insert(error);
                None
            });
        }
        let values = Values { row: *row, numbers: &self.numbers };
        // Stopping at the first failed condition would show in the time of the answer.
        self.conditions.iter().filter(|holds| !holds(&values)).count() == 0
    }

    pub(crate) fn finish(self) -> Result<(), Error> {
        let mut columns = self.columns.into_iter();
        columns.try_for_each(|(column, defect)| defect.map_or_else(|| column.finish(), Err))
    }
}

/// The key of a date that is written exactly like `2024-01-31`.
fn day(text: &str) -> Option<f64> {
    Date::parse(text, DateForm::Undeclared).filter(|date| date.to_string() == text).map(Date::key)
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

#[cfg(test)]
mod tests {
    use super::Filters;
    use crate::parse;
    use tables::{Error, Reader};

    /// The lines that a filter selects.
    fn select(table: &str, filter: &str) -> Result<Vec<u64>, Error> {
        let mut reader = Reader::new(table.as_bytes())?;
        let mut filters = Filters::new(&reader, &[parse::filter(filter).unwrap()])?;
        let mut lines = Vec::new();
        while let Some(row) = reader.next_row()? {
            lines.extend(filters.selects(&row).then_some(row.line()));
        }
        filters.finish().map(|()| lines)
    }

    #[test]
    fn filters_compare_days_however_a_site_writes_them() {
        let table = "adm\n30dec2020\n31DEC2020:23:59:00\n01.01.2021\nNA\n";
        for (operator, lines) in [
            ("<", &[2_u64][..]),
            ("<=", &[2, 3]),
            ("=", &[3]),
            ("!=", &[2, 4]),
            (">=", &[3, 4]),
            (">", &[4]),
        ] {
            let filter = format!("adm{operator}2020-12-31");
            assert_eq!(select(table, &filter).unwrap(), lines, "{filter}");
            for unclear in ["01/02/2021", "04-May-21", "44197"] {
                let error = select(&format!("{table}{unclear}"), &filter).unwrap_err();
                assert!(error.for_others().contains("--dates 'adm=FORM'"), "{error}");
            }
        }
        assert_eq!(select("adm\nnever\n2020-12-31", "adm!=2020-12-31").unwrap(), [2]);
        for limit in ["01/02/2021", "2021-02-30", "2021-01-01 12:00"] {
            assert!(parse::filter(&format!("adm>={limit}")).unwrap_err().contains("2024-01-31"));
        }
    }

    #[test]
    fn a_name_may_contain_operators() {
        let table = "Race (choice=White),age>=65\n0,0\n1,1\n";
        for name in ["Race (choice=White)", "\"age>=65\"", r"age\>\=65"] {
            for condition in ["=1", ">0", "!=0"] {
                assert_eq!(select(table, &format!("{name}{condition}")).unwrap(), [3]);
            }
            let column = parse::bounded(&format!("{name}:0..1")).unwrap().column;
            assert!(table.contains(&column));
            for cells in ["=0,1", ":0..2/1"] {
                let axis = parse::axis(&format!("{name}{cells}")).unwrap();
                assert_eq!((axis.column(), axis.cells()), (column.as_str(), 2));
            }
        }
    }
}

//! The variables of a regression, and a site's sums for one round: rows, deviance, score vector and
//! information matrix. The limits on small tables follow DataSHIELD's `ds.glm`.

use super::{
    Error, MIN_CELL, Total, dot,
    fixed_point::{WIDE, from_wide, wide},
    refuse,
};
use crate::parse;
use identity::canonical;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io::Read, str::FromStr};
use tables::{Category, Defect, NumberColumn, Reader, Row};

const MAX_COEFFICIENTS: usize = 200;
const MAX_ENCODED_BYTES: usize = 64 * 1024;
const MIN_ROWS_PER_COEFFICIENT: usize = 3;
const MAX_SUM: f64 = 1e30;
/// Adding rows in blocks keeps rounding errors below the threshold for collinearity.
const BLOCK_ROWS: f64 = 1024.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Family {
    Linear,
    Logistic,
}

/// A column of numbers (`age`) or of categories (`stage=I,II,III`), whose first is the reference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variable {
    pub column: String,
    pub categories: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Design {
    pub family: Family,
    pub outcome: Variable,
    pub features: Vec<Variable>,
}

/// Sums over rows, at given coefficients.
#[derive(Default)]
pub(super) struct Sums {
    pub(super) rows: f64,
    /// Rows that were skipped because a value is missing.
    pub(super) incomplete_rows: f64,
    pub(super) deviance: f64,
    pub(super) score: Vec<f64>,
    /// The rows of the lower triangle.
    pub(super) information: Vec<Vec<f64>>,
}

impl FromStr for Variable {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains('=') {
            return Ok(Self { column: text.trim().into(), categories: Vec::new() });
        }
        parse::categories(text).map(|it| Self { column: it.column, categories: it.values })
    }
}

impl Design {
    pub(super) fn check(&self) -> Result<(), Error> {
        let mut columns = BTreeSet::new();
        for Variable { column, categories } in self.variables() {
            if !columns.insert(column) {
                return refuse(format!("the column '{column}' is named twice"));
            }
            if categories.len() == 1 || BTreeSet::from_iter(categories).len() < categories.len() {
                return refuse(format!(
                    "list every category of '{column}' once, the reference first: {column}=no,yes"
                ));
            }
        }
        if self.outcome.categories.len() > 2 {
            return refuse("the outcome must be a number, or have two categories");
        }
        if self.terms().len() > MAX_COEFFICIENTS {
            return refuse(format!(
                "a regression has at most {MAX_COEFFICIENTS} coefficients; use a script for more"
            ));
        }
        Ok(())
    }

    /// The outcome, then the features.
    pub fn variables(&self) -> impl Iterator<Item = &Variable> {
        std::iter::once(&self.outcome).chain(&self.features)
    }

    /// The name of each coefficient.
    pub(super) fn terms(&self) -> Vec<String> {
        let mut terms = vec!["(intercept)".to_string()];
        for Variable { column, categories } in &self.features {
            terms.extend(categories.is_empty().then(|| column.clone()));
            terms.extend(categories.iter().skip(1).map(|category| format!("{column}={category}")));
        }
        terms
    }

    pub fn counters(&self) -> usize {
        let terms = self.terms().len();
        WIDE * (3 + terms + terms * (terms + 1) / 2)
    }

    /// The model of a round: the design, and the bits of each coefficient.
    pub(super) fn encode(&self, coefficients: &[f64]) -> Vec<u8> {
        canonical::encode(&(self, coefficients.iter().map(|it| it.to_bits()).collect::<Vec<_>>()))
    }

    pub fn decode(model: &[u8]) -> Result<(Self, Vec<f64>), Error> {
        let Ok((design, bits)) = canonical::decode::<(Self, Vec<u64>)>(model, MAX_ENCODED_BYTES)
        else {
            return refuse("the model is not a regression that this version can read");
        };
        design.check()?;
        if bits.len() != design.terms().len() {
            return refuse("the model has the wrong number of coefficients");
        }
        Ok((design, bits.into_iter().map(f64::from_bits).collect()))
    }

    /// A site's counters. Reads the table once, in constant memory.
    pub fn tally(
        &self,
        coefficients: &[f64],
        mut table: Reader<impl Read>,
        min_cell: u64,
    ) -> Result<Vec<u64>, Error> {
        let columns = self.variables().map(|variable| Column::find(variable, &table));
        let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
        columns[0].must_be_binary = self.family == Family::Logistic;
        let [mut sums, mut block] = [coefficients.len(); 2].map(Sums::zero);
        let (mut cells, mut values) = (Vec::new(), Vec::new());
        while let Some(row) = table.next_row()? {
            cells.clear();
            for column in &mut columns {
                match column.defect.is_none().then(|| column.read(&row)) {
                    Some(Ok(cell)) => cells.extend(cell),
                    Some(Err(defect)) => column.defect = Some(defect),
                    None => {}
                }
            }
            if cells.len() < columns.len() {
                sums.incomplete_rows += 1.0;
                continue;
            }
            values.clear();
            for (column, cell) in columns.iter_mut().zip(&cells) {
                column.expand(*cell, &mut values);
            }
            // The intercept's 1 takes the place of the outcome.
            let outcome = std::mem::replace(&mut values[0], 1.0);
            block.add(self.family, outcome, &values, dot(&values, coefficients));
            if block.rows == BLOCK_ROWS {
                sums.absorb(&mut block);
            }
        }
        sums.absorb(&mut block);
        // The asker chooses what counts as a defect. If the first defective row decided which one is
        // reported, refusals would spell out the rows one by one.
        columns.sort_by_key(|column| column.index);
        for column in &mut columns {
            column.defect.take().map_or(Ok(()), Err)?;
            column.numbers.finish()?;
        }
        let min_cell = min_cell.max(MIN_CELL);
        let min_rows = min_cell.max((MIN_ROWS_PER_COEFFICIENT * coefficients.len()) as u64);
        if sums.rows < min_rows as f64 {
            return refuse(format!(
                "the table has fewer than the {min_rows} complete rows that this model needs; use \
                 fewer features"
            ));
        }
        columns.iter().try_for_each(|column| column.check_cells(min_cell))?;
        Ok(sums.counters())
    }
}

/// A variable in one table.
struct Column<'a> {
    name: &'a str,
    index: usize,
    numbers: NumberColumn,
    must_be_binary: bool,
    defect: Option<Error>,
    categories: Vec<Category>,
    /// The rows in each category. For numbers, the rows with each of the first three values.
    counts: Vec<(f64, u64)>,
}

impl<'a> Column<'a> {
    fn find(variable: &'a Variable, table: &Reader<impl Read>) -> Result<Self, Error> {
        let categories = variable.categories.iter().map(|name| Category::new(name)).collect();
        let name = &variable.column;
        let numbers = NumberColumn::new(table, name)?;
        Ok(Self {
            name,
            index: table.column(name)?,
            numbers,
            must_be_binary: false,
            defect: None,
            categories,
            counts: Vec::new(),
        })
    }

    /// The number, or the index of the category; `None` if the value is missing. Skipping other
    /// values would hide typing errors, and let the asker select rows.
    fn read(&mut self, row: &Row<'_>) -> Result<Option<f64>, Error> {
        let name = self.name;
        if self.categories.is_empty() {
            return match self.numbers.read(row) {
                Err(tables::Error::Row { defect: Defect::NotNumber(_), .. }) => refuse(format!(
                    "'{name}' contains text; if it has categories, list them: {name}=a,b,c"
                )),
                Ok(Some(number)) if self.must_be_binary && number != 0.0 && number != 1.0 => {
                    refuse(format!(
                        "'{name}' is not always 0 or 1; name its two categories: {name}=no,yes"
                    ))
                }
                number => Ok(number?),
            };
        }
        match self.categories.iter().position(|category| category.matches(row, self.index)) {
            None if row.value(self.index).is_some() => {
                refuse(format!("'{name}' has a category that is not listed; list all of them"))
            }
            position => Ok(position.map(|at| at as f64)),
        }
    }

    /// Counts a value, and appends it or its indicator variables.
    fn expand(&mut self, value: f64, values: &mut Vec<f64>) {
        if let Some((_, count)) = self.counts.iter_mut().find(|(seen, _)| *seen == value) {
            *count += 1;
        } else if self.counts.len() < self.categories.len().max(3) {
            self.counts.push((value, 1));
        }
        values.extend(self.categories.is_empty().then_some(value));
        values.extend((1..self.categories.len()).map(|at| f64::from(at as f64 == value)));
    }

    /// The information matrix has the sum of every feature in every category, so a rare category
    /// would show its rows. A column with only two numbers has two categories, too.
    fn check_cells(&self, min_cell: u64) -> Result<(), Error> {
        let is_categorical = !self.categories.is_empty() || self.counts.len() <= 2;
        if is_categorical && self.counts.iter().any(|(_, count)| *count < min_cell) {
            let name = self.name;
            return refuse(format!(
                "a category of '{name}' has fewer than {min_cell} rows; leave out that column or site"
            ));
        }
        Ok(())
    }
}

impl Sums {
    fn zero(terms: usize) -> Self {
        let information = (1..=terms).map(|length| vec![0.0; length]).collect();
        Self { score: vec![0.0; terms], information, ..Self::default() }
    }

    fn add(&mut self, family: Family, outcome: f64, features: &[f64], predictor: f64) {
        let (residual, weight, deviance) = match family {
            Family::Linear => (outcome - predictor, 1.0, (outcome - predictor).powi(2)),
            Family::Logistic => {
                // This form cannot overflow, and keeps the residual where the mean rounds to 1.
                let odds = (-predictor.abs()).exp();
                let tail = odds / (1.0 + odds);
                let residual = if predictor < 0.0 { outcome - tail } else { outcome - 1.0 + tail };
                let loss = predictor.max(0.0) - outcome * predictor + odds.ln_1p();
                (residual, odds / (1.0 + odds).powi(2), 2.0 * loss)
            }
        };
        self.rows += 1.0;
        self.deviance += deviance;
        for ((score, row), x) in self.score.iter_mut().zip(&mut self.information).zip(features) {
            *score += residual * x;
            for (cell, other) in row.iter_mut().zip(features) {
                *cell += weight * x * other;
            }
        }
    }

    /// All numbers, in the order of the counters.
    fn numbers(&mut self) -> impl Iterator<Item = &mut f64> {
        let header = [&mut self.rows, &mut self.incomplete_rows, &mut self.deviance];
        header.into_iter().chain(&mut self.score).chain(self.information.iter_mut().flatten())
    }

    fn absorb(&mut self, block: &mut Self) {
        self.numbers().zip(block.numbers()).for_each(|(sum, part)| *sum += std::mem::take(part));
    }

    /// Saturates, because a refusal would let the asker find one site's sums by bisection.
    fn counters(mut self) -> Vec<u64> {
        self.numbers()
            .filter_map(|number| wide(*number).or(wide(9.0 * MAX_SUM)))
            .flatten()
            .collect()
    }

    pub(super) fn of_total(design: &Design, total: &Total) -> Result<Self, Error> {
        let (values, terms) = (total.values(design.counters())?, design.terms().len());
        let mut sums = Self::zero(terms);
        for (number, digits) in sums.numbers().zip(values.chunks(WIDE)) {
            *number = from_wide(digits);
            if number.abs() > MAX_SUM {
                return refuse("a sum of squares exceeds 1e30; store that column in a larger unit");
            }
        }
        let min_rows = (MIN_ROWS_PER_COEFFICIENT * terms * total.sites) as f64;
        match sums.rows >= min_rows && sums.rows.fract() == 0.0 && sums.deviance >= 0.0 {
            true => Ok(sums),
            false => Err(Error::ImpossibleTotal),
        }
    }
}

//! Reads the rows of a regression from a site's table, and refuses small groups. The limits follow
//! DataSHIELD's `ds.glm`.
//!
//! The asker chooses what counts as a defect. If the first defective row decided which one is
//! reported, refusals would spell out the rows one by one. So all checks wait for the last row.

use super::{Design, Error, Family, MIN_CELL, Transform, Variable, refuse};
use crate::selector::Filters;
use offline::text::shell_quote;
use std::{collections::BTreeMap, io::Read};
use tables::{Category, Defect, NumberColumn, Reader, Row};

pub(super) const MIN_ROWS_PER_COEFFICIENT: usize = 3;
/// A column with fewer different numbers has categories, too.
const MIN_DISTINCT_NUMBERS: usize = 3;
const CODES: &str = "The site can declare codes with --missing and --recode";

/// A complete row of the subset.
pub(super) struct Observation<'a> {
    pub(super) outcome: f64,
    /// 1 if the design has no time.
    pub(super) time: f64,
    pub(super) terms: &'a [f64],
}

#[derive(Default)]
pub(super) struct RowCounts {
    pub(super) complete: u64,
    pub(super) incomplete: u64,
    /// The complete rows outside the subset.
    excluded: u64,
    with_event: u64,
}

/// The rows in each pair of [`Column::group`]s.
type CrossTable = BTreeMap<[usize; 2], u64>;

/// The visits count only if the result is `Ok`.
pub(super) fn read(
    design: &Design,
    mut table: Reader<impl Read>,
    min_cell: u64,
    mut visit: impl FnMut(&Observation<'_>),
) -> Result<RowCounts, Error> {
    let columns = design.variables().map(|variable| Column::find(design, variable, &table));
    let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
    let mut filters = Filters::new(&table, &design.filters)?;
    let mut crosses = vec![CrossTable::new(); design.interactions.len()];
    let mut counts = RowCounts::default();
    let mut terms = vec![1.0; design.family.first_slope()];
    while let Some(row) = table.next_row()? {
        let is_selected = filters.selects(&row);
        let mut is_complete = true;
        for column in &mut columns {
            is_complete &= column.read(&row, is_selected);
        }
        if !is_selected || !is_complete {
            counts.incomplete += u64::from(is_selected);
            counts.excluded += u64::from(is_complete);
            continue;
        }
        columns.iter_mut().for_each(Column::count);
        let (features, rest) = columns.split_at(design.features.len());
        terms.truncate(design.family.first_slope());
        terms.extend(features.iter().flat_map(Column::terms));
        for (pair, cross) in design.interactions.iter().zip(&mut crosses) {
            let [left, right] = pair.map(|at| &features[at]);
            *cross.entry([left.group, right.group]).or_default() += 1;
            terms.extend(left.terms().flat_map(|x| right.terms().map(move |y| x * y)));
        }
        let outcome = rest[0].value;
        counts.complete += 1;
        counts.with_event += u64::from(outcome > 0.0);
        let time = rest.get(1).map_or(1.0, |time| time.value);
        visit(&Observation { outcome, time, terms: &terms });
    }
    filters.finish()?;
    let min_cell = min_cell.max(MIN_CELL);
    check_columns(design, &mut columns, &counts, min_cell)?;
    for (pair, cross) in design.interactions.iter().zip(crosses) {
        let pair = pair.map(|at| &columns[at]);
        if pair.iter().all(|column| column.is_categorical())
            && cross.values().any(|rows| *rows < min_cell)
        {
            let [left, right] = pair.map(|column| &column.variable.column);
            return refuse(format!(
                "a combination of '{left}' and '{right}' has fewer than {min_cell} rows; join \
                 categories with --merge, or leave out that interaction"
            ));
        }
    }
    Ok(counts)
}

fn check_columns(
    design: &Design,
    columns: &mut [Column<'_>],
    counts: &RowCounts,
    min_cell: u64,
) -> Result<(), Error> {
    let mut columns: Vec<_> = columns.iter_mut().collect();
    columns.sort_by_key(|column| column.index);
    let has_values = columns.iter().any(|column| column.first_value.is_some());
    for column in &mut columns {
        column.defect.take().map_or(Ok(()), Err)?;
        column.numbers.finish()?;
        if has_values && column.first_value.is_none() {
            let name = &column.variable.column;
            return refuse(format!("'{name}' has no values; leave out that column or site"));
        }
    }
    // This precedes all that depends on the subset's values, so no refusal describes a few rows.
    // A limit that grew with the model would let the asker measure the subset.
    let is_small = counts.complete < min_cell || (1..min_cell).contains(&counts.excluded);
    if is_small && !design.filters.is_empty() {
        return refuse(format!(
            "the subset must have {min_cell} complete rows, and leave out none or at least \
             {min_cell}; change --where, or join rare categories with --merge"
        ));
    }
    columns.iter().try_for_each(|column| column.check_domain(design))?;
    let min_rows = min_cell.max((MIN_ROWS_PER_COEFFICIENT * design.width()) as u64);
    if counts.complete + counts.excluded < min_rows {
        return refuse(format!(
            "the table has fewer than the {min_rows} complete rows that this model needs; use \
             fewer features"
        ));
    }
    // Without events, a site would add nothing to a Cox model, and leave the others' sums bare.
    // A site that lacks a named event may just spell it differently.
    let needs_events = design.family == Family::Cox || design.event.is_some();
    let too_few = u64::from(!needs_events)..min_cell;
    let floor = match min_cell {
        MIN_CELL => format!("No site can approve fewer than {MIN_CELL}"),
        _ => format!("Its operator can approve a --min-cell as low as {MIN_CELL}"),
    };
    // One refusal for both causes, or it would tell whether a single row has a chosen value.
    let has_other_case = columns.iter().any(|column| column.leaves_domain);
    let lacks_events =
        (needs_events || design.family.counts_events()) && too_few.contains(&counts.with_event);
    if lacks_events || has_other_case {
        let or_case =
            if design.event.is_some() { ", or some differ from it only in case" } else { "" };
        return refuse(format!(
            "fewer than {min_cell} rows have an event{or_case}; check --outcome, and how this \
             site writes the event. {floor}"
        ));
    }
    for column in
        columns.iter().filter(|column| column.has_small_cell(min_cell, counts.excluded > 0))
    {
        let name = &column.variable.column;
        let advice = match design.features.contains(column.variable) {
            true if column.variable.categories.len() < 3 => "leave out that column".into(),
            true => format!(
                "leave out that column, or join the category to a similar one with --merge \
                 {}=VALUE,VALUE, which needs approvals with --subsets",
                shell_quote(name)
            ),
            // Censored rows have no sum of their own.
            false if design.family == Family::Cox && *column.variable == design.outcome => continue,
            false if design.time.is_some() && *column.variable == design.outcome => {
                "if few rows lack the event, fit cox, which allows that".into()
            }
            false => "use another column".into(),
        };
        return refuse(format!(
            "a category of '{name}' has fewer than {min_cell} rows; {advice}. {floor}"
        ));
    }
    Ok(())
}

/// The values that a column may have within the subset.
#[derive(Clone, Copy)]
enum Domain {
    Any,
    /// Skipping other categories would hide typing errors.
    Listed,
    /// Any value. But if the event is `dead`, `Dead` is refused instead of counting as no event.
    Event,
    Binary,
    NotNegative,
    Positive,
}

/// A variable in one table.
struct Column<'a> {
    variable: &'a Variable,
    index: usize,
    numbers: NumberColumn,
    /// Each with its position in `variable.categories`, or the event with 1.
    categories: Vec<(Category, usize)>,
    domain: Domain,
    defect: Option<Error>,
    /// Over all rows of the table.
    first_value: Option<f64>,
    varies: bool,
    leaves_domain: bool,
    /// The current row's number, or the position of its category.
    value: f64,
    /// The position of `value` in `counts`, or the end.
    group: usize,
    /// The observations in each category. For numbers, those with each of the first few values.
    counts: Vec<(f64, u64)>,
    /// For each category, whether a row outside the subset has it.
    is_excluded: Vec<bool>,
}

impl<'a> Column<'a> {
    fn find(
        design: &Design,
        variable: &'a Variable,
        table: &Reader<impl Read>,
    ) -> Result<Self, Error> {
        let is_outcome = *variable == design.outcome;
        let is_time = Some(variable) == design.time.as_ref();
        let event = design.event.as_deref().filter(|_| is_outcome);
        let domain = match (design.family, variable.transform) {
            _ if event.is_some() => Domain::Event,
            _ if !variable.categories.is_empty() => Domain::Listed,
            (_, Some(Transform::Log)) => Domain::Positive,
            (_, Some(Transform::Log1p)) => Domain::NotNegative,
            (Family::Logistic | Family::Cox, _) if is_outcome => Domain::Binary,
            (Family::Poisson, _) if is_time => Domain::Positive,
            (Family::Poisson | Family::Cox, _) if is_outcome || is_time => Domain::NotNegative,
            _ => Domain::Any,
        };
        let categories = variable.levels().enumerate().flat_map(|(at, values)| {
            values.into_iter().map(move |value| (Category::new(value), at))
        });
        Ok(Self {
            variable,
            numbers: NumberColumn::new(table, &variable.column)?,
            index: table.column(&variable.column)?,
            categories: categories.chain(event.map(|event| (Category::new(event), 1))).collect(),
            domain,
            defect: None,
            first_value: None,
            varies: false,
            leaves_domain: false,
            value: 0.0,
            group: 0,
            counts: (0..variable.categories.len()).map(|at| (at as f64, 0)).collect(),
            is_excluded: vec![false; variable.categories.len()],
        })
    }

    /// Moves to a row, and returns whether it has a value.
    fn read(&mut self, row: &Row<'_>, is_selected: bool) -> bool {
        let cell = match self.domain {
            Domain::Listed => self.category(row, is_selected),
            Domain::Event => self.event(row),
            _ => self.number(row),
        };
        let Some(value) = cell else { return false };
        let is_valid = match self.domain {
            Domain::Any | Domain::Listed | Domain::Event => !value.is_nan(),
            Domain::Binary => value == 0.0 || value == 1.0,
            Domain::NotNegative => value >= 0.0,
            Domain::Positive => value > 0.0,
        };
        let first_value = *self.first_value.get_or_insert(value);
        self.varies |= first_value != value;
        self.leaves_domain |= is_selected && !is_valid;
        self.value = match self.variable.transform {
            Some(Transform::Log) => value.ln(),
            Some(Transform::Log1p) => value.ln_1p(),
            None => value,
        };
        true
    }

    /// NaN for a category that is not listed.
    fn category(&mut self, row: &Row<'_>, is_selected: bool) -> Option<f64> {
        let key = row.category(self.index);
        let Some((_, at)) = self.categories.iter().find(|(known, _)| known.as_str() == &*key)
        else {
            return row.value(self.index).map(|_| f64::NAN);
        };
        self.is_excluded[*at] |= !is_selected;
        Some(*at as f64)
    }

    fn event(&self, row: &Row<'_>) -> Option<f64> {
        let key = row.category(self.index);
        let event = self.categories[0].0.as_str();
        if event == &*key {
            return Some(1.0);
        }
        row.value(self.index).map(|_| if key.eq_ignore_ascii_case(event) { f64::NAN } else { 0.0 })
    }

    fn number(&mut self, row: &Row<'_>) -> Option<f64> {
        let name = &self.variable.column;
        self.numbers.read(row).unwrap_or_else(|error| {
            self.defect.get_or_insert_with(|| match error {
                tables::Error::Row { defect: Defect::NotNumber(_), .. } => Error::Refused(format!(
                    "'{name}' contains text; {}. {CODES}",
                    match self.domain {
                        Domain::Binary => self.variable.event_advice(),
                        _ => format!(
                            "if it has categories, list them: {}=REFERENCE,OTHER,…",
                            shell_quote(name)
                        ),
                    }
                )),
                other => other.into(),
            });
            None
        })
    }

    fn count(&mut self) {
        let known = self.counts.iter().position(|(seen, _)| *seen == self.value);
        self.group = known.unwrap_or(self.counts.len());
        match known {
            Some(at) => self.counts[at].1 += 1,
            None if self.group < MIN_DISTINCT_NUMBERS => self.counts.push((self.value, 1)),
            None => {}
        }
    }

    /// The current value, or its indicator variables.
    fn terms(&self) -> impl Iterator<Item = f64> {
        (1..=self.variable.width()).map(move |at| match self.domain {
            Domain::Listed => f64::from(at == self.group),
            _ => self.value,
        })
    }

    fn is_categorical(&self) -> bool {
        !self.categories.is_empty() || self.counts.len() < MIN_DISTINCT_NUMBERS
    }

    fn check_domain(&self, design: &Design) -> Result<(), Error> {
        if !self.leaves_domain {
            return Ok(());
        }
        let name = &self.variable.column;
        refuse(match self.domain {
            // Refused together with too few events.
            Domain::Event => return Ok(()),
            Domain::Listed if *self.variable == design.outcome => format!(
                "'{name}' has a category that is not listed; {}. {CODES}",
                self.variable.event_advice()
            ),
            Domain::Any | Domain::Listed => format!(
                "'{name}' has a category that is not listed; list all of them, and join rare ones \
                 with --merge. {CODES}"
            ),
            Domain::Binary => {
                format!("'{name}' is not always 0 or 1; {}. {CODES}", self.variable.event_advice())
            }
            Domain::NotNegative => format!("'{name}' has negative values. {CODES}"),
            Domain::Positive => format!(
                "'{name}' has values without a logarithm; add --where '{name}>0', or use --log1p \
                 for a feature"
            ),
        })
    }

    /// The information matrix has the sum of every feature in every category, so a rare category
    /// would show its rows. A subset that empties a category would take this site out of its sums.
    fn has_small_cell(&self, min_cell: u64, is_subset: bool) -> bool {
        let mut counts = self.counts.iter().map(|(_, rows)| *rows).enumerate();
        let is_constant_only_in_subset = is_subset && self.varies && self.counts.len() == 1;
        is_constant_only_in_subset
            || self.is_categorical()
                && counts.any(|(at, rows)| rows < min_cell && (rows > 0 || self.is_excluded[at]))
    }
}

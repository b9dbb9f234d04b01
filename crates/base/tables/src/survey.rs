//! Reads a whole table, to tell its owner what it holds.

use crate::{Error, NumberColumn, Reader, TotalsCheck, is_missing, reader::unnamed_column};
use std::{io::Read, path::Path};

/// Exact counts, which are not for others to see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    pub columns: Vec<ColumnSurvey>,
    pub rows: u64,
    /// Defects that matter only to some questions, such as text in a column of numbers.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnSurvey {
    pub name: String,
    pub numbers: u64,
    pub texts: u64,
    pub missing: u64,
}

/// # Errors
/// If the file or one of its rows cannot be read, or its first row looks like a person's.
pub fn survey(path: &Path) -> Result<Survey, Error> {
    survey_rows(Reader::open(path)?)
}

pub(crate) fn survey_rows(mut reader: Reader<impl Read>) -> Result<Survey, Error> {
    let begin = |(at, name): (usize, &String)| {
        (
            ColumnSurvey { name: name.clone(), ..Default::default() },
            NumberColumn::at(&reader, at),
            None,
        )
    };
    let mut columns: Vec<_> = reader.columns().iter().enumerate().map(begin).collect();
    let mut survey = Survey { columns: Vec::new(), rows: 0, warnings: Vec::new() };
    let (mut totals, mut recurring) = (TotalsCheck::default(), None);
    while let Some(row) = reader.next_row()? {
        survey.rows += 1;
        totals.push(&row);
        recurring = recurring
            .or_else(|| (0..columns.len()).find(|at| row.text(*at) == columns[*at].0.name));
        for (column, numbers, first_error) in &mut columns {
            match numbers.read(&row) {
                Ok(Some(_)) => column.numbers += 1,
                Ok(None) => column.missing += 1,
                Err(error) => {
                    column.texts += 1;
                    first_error.get_or_insert(error);
                }
            }
        }
    }
    for (column, numbers, first_error) in columns {
        if column.numbers >= column.texts {
            survey
                .warnings
                .extend(first_error.or(numbers.finish_strictly().err()).map(|it| it.to_string()));
        }
        survey.columns.push(column);
    }
    // A name above numbers shows a header, even if `treatment` has the value `treatment`.
    let names_numbers = |(at, it): (usize, &ColumnSurvey)| {
        it.numbers > 0 && it.texts == 0 && !is_missing(&it.name) && it.name != unnamed_column(at)
    };
    if let Some(at) = recurring
        && !survey.columns.iter().enumerate().any(names_numbers)
    {
        return Err(Error::NameAmongValues(at + 1));
    }
    survey.warnings.extend(totals.warning(reader.columns()));
    if reader.guessed_encoding() {
        survey.warnings.push(crate::GUESSED_ENCODING.into());
    }
    Ok(survey)
}

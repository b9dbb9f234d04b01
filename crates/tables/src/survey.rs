//! Reads a whole table, to tell its owner what it holds.

use crate::{Error, NumberColumn, Reader};
use std::path::Path;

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
/// If the file or one of its rows cannot be read.
pub fn survey(path: &Path) -> Result<Survey, Error> {
    let mut reader = Reader::open(path)?;
    let begin = |(at, name): (usize, &String)| {
        (
            ColumnSurvey { name: name.clone(), ..Default::default() },
            NumberColumn::at(at, name),
            None,
        )
    };
    let mut columns: Vec<_> = reader.columns().iter().enumerate().map(begin).collect();
    let mut survey = Survey { columns: Vec::new(), rows: 0, warnings: Vec::new() };
    while let Some(row) = reader.next_row()? {
        survey.rows += 1;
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
            survey.warnings.extend(first_error.or(numbers.finish().err()).map(|it| it.to_string()));
        }
        survey.columns.push(column);
    }
    if reader.guessed_encoding() {
        survey.warnings.push(crate::GUESSED_ENCODING.into());
    }
    Ok(survey)
}

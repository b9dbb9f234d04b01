//! Why a query has no answer. The asker may see every message: none has a value or a line number.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] protocol::Error),
    #[error("the category '{value}' of '{column}' is listed twice")]
    RepeatedCategory { column: String, value: String },
    #[error("the question needs {needed} counters, and the maximum is {max}; {advice}")]
    TooLarge { needed: usize, max: usize, advice: String },
    #[error("the answer would be too large; ask for fewer quantiles, groups or statistics")]
    TooManyEstimates,
    #[error("{}", .0.for_others())]
    Table(tables::Error),
    #[error("the table has no rows")]
    Empty,
    #[error("the table has more than {0} rows, the maximum for this kind of question")]
    TooManyRows(u64),
    #[error(
        "an exact answer for {subject} would single out fewer than {min_cell} rows, among those that the question selects or those that it leaves out; widen its bins, groups or filters, use --epsilon, or ask its operator for --min-cell 1 --min-total {min_cell}"
    )]
    SmallCell { subject: String, min_cell: u64 },
    #[error(
        "the total of all sites has a cell of fewer than {min_total} rows for {subject}, so there is no answer; {advice}"
    )]
    SmallTotal { subject: String, min_total: u32, advice: &'static str },
    #[error("the answer has {got} totals, and its question needs {expected}")]
    WrongLength { got: usize, expected: usize },
}

// `#[from]` would expose the line number as the error's source.
impl From<tables::Error> for Error {
    fn from(error: tables::Error) -> Self {
        Self::Table(error)
    }
}

//! Why a table cannot be read. No error holds a value of a row.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the file cannot be read: {0}")]
    Io(#[from] std::io::Error),
    #[error("the file is a workbook or an archive; unpack it, or save it as 'CSV UTF-8'")]
    Workbook,
    #[error("the file is not text, or is damaged; save it as 'CSV UTF-8'")]
    NotText,
    #[error("the file is empty; export the table again")]
    Empty,
    #[error(
        "the first row has numbers or dates in place of column names; begin the file with a row of names, or rename columns such as 2019 to year_2019"
    )]
    NoHeader,
    #[error(
        "the name of column {0} is also among its values, so the first row may be a person's; give the file exactly one row of names, at its top, or rename that column"
    )]
    NameAmongValues(usize),
    /// `similar` differs from `name` only in case and punctuation. The other names stay out of the
    /// message, because a file without a header has a person's row in their place.
    #[error("the table has no column '{name}'; {}", match .similar {
        Some(similar) => format!("it has '{similar}'"),
        None => "check the spelling, and that the first row has the column names".into(),
    })]
    NoColumn { name: String, similar: Option<String> },
    #[error("the table has a single column; separate its cells with commas, semicolons or tabs")]
    OneColumn,
    #[error("the table has two columns named '{0}'; rename one")]
    TwoColumns(String),
    #[error("line {line} {defect}")]
    Row { line: u64, defect: Defect },
}

/// What is wrong with a row: a sentence without its subject.
#[derive(Debug, thiserror::Error)]
pub enum Defect {
    #[error("has a stray quote; put the whole cell in quotes, and write a quote inside it twice")]
    StrayQuote,
    #[error("is longer than {} MiB; look for a missing closing quote", crate::reader::MAX_ROW_BYTES >> 20)]
    TooLong,
    #[error(
        "has more cells than the header; name every column in the first row (in R, write with row.names = FALSE), and put cells that contain the separator in quotes"
    )]
    TooWide,
    #[error("has fewer cells than the header; complete or remove it")]
    TooNarrow,
    #[error("holds the totals of the table; remove it")]
    Totals,
    #[error(
        "has a value in the column '{0}' that is not a plain number; write numbers such as -1234.5 without units, and leave unknown ones empty"
    )]
    NotNumber(String),
    #[error(
        "has a number in the column '{0}' whose comma or point may separate either decimals or thousands; write the whole column like 1234.5"
    )]
    AmbiguousNumber(String),
}

impl Error {
    /// The message without its line number, which would tell others about the size of the table.
    pub fn for_others(&self) -> String {
        match self {
            Self::Row { defect, .. } => format!("a row {defect}"),
            other => other.to_string(),
        }
    }
}

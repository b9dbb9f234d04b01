//! Why a table cannot be read. No error holds a value of a row.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the file cannot be read: {0}")]
    Io(#[from] std::io::Error),
    #[error("the file is a workbook or an archive; unpack it, or save it as 'CSV UTF-8'")]
    Workbook,
    #[error("the file is in the format of {program}; export it as CSV, with: {export}")]
    OtherFormat { program: &'static str, export: &'static str },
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
    #[error(
        "--{option} cannot read '{text}'; write it like {example}, and put text with commas, colons or '=' in double quotes"
    )]
    Rule { option: &'static str, text: String, example: &'static str },
    #[error("--first-row needs the column that identifies a person; add --person COLUMN")]
    NoPersonColumn,
    #[error("the column '{0}' identifies a person, so it is hidden; leave it out")]
    HiddenColumn(String),
    #[error("the table has {} persons or more; split it", crate::persons::MAX_PERSONS)]
    TooManyPersons,
    #[error("'{0}' is not a date; write it like 2024-01-31")]
    InvalidDate(String),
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
        "has a value in the column '{0}' that is not a plain number; write numbers such as -1234.5 without units, and leave unknown ones empty or declare their code with --missing"
    )]
    NotNumber(String),
    #[error(
        "has a number in the column '{0}' whose comma or point may separate either decimals or thousands; write the whole column like 1234.5"
    )]
    AmbiguousNumber(String),
    #[error(
        "has a value in the column '{0}' that is not a clear date; the table's owner can export years with four digits, declare the form with --dates '{0}=FORM' (dmy, mdy, ymd, excel, stata or sas), or declare a code with --missing"
    )]
    NotDate(String),
    #[error("has no value in the column '{0}', which identifies a person; complete or remove it")]
    NoPerson(String),
    #[error(
        "repeats a person of the column '{0}'; the table's owner can export one row for each person, or add --first-row"
    )]
    RepeatedPerson(String),
    #[error(
        "repeats a value of the column '{0}' that is written like 1.2E+11 or 1.000, and may stand for several persons; export the column as text or plain digits"
    )]
    UnclearPerson(String),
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

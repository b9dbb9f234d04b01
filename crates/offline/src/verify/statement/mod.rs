//! Checks the statement of an account and the exports beside it, and reports what they prove.

mod comparison;
mod export;

pub use comparison::Comparison;

use super::{
    NetworkPins,
    breaks::{self, Break},
    failure_json, failure_text, items, network_lines,
    owners::OwnerNames,
    row,
};
use crate::{exit::Exit, failure::Failure, read::magic_of, text, thread_pool::ThreadPool};
use protocol::{
    Warning,
    accounts::{Posting, Statement, Subject, Sum, Turnover},
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The name of the signed file in a statement's directory.
pub const STATEMENT: &str = "statement.polity";

/// The result of checking a statement.
#[derive(Debug)]
pub struct StatementCheck {
    path: PathBuf,
    pub result: Result<ValidStatement, String>,
    /// The names of the exports that were found, and follow from the statement.
    checked_files: Vec<&'static str>,
}

/// A statement whose signatures and proofs hold.
#[derive(Debug)]
pub struct ValidStatement {
    pub statement: Statement,
    names: OwnerNames,
    pinned_by: Option<String>,
}

impl StatementCheck {
    /// The statement at `place` or in it. In a directory that also has a receipt, the receipt wins.
    pub fn find(place: &Path) -> Option<PathBuf> {
        let is_directory = place.is_dir() && !place.join(crate::layout::RECEIPT).exists();
        let path = if is_directory { place.join(STATEMENT) } else { place.into() };
        let has_magic = || magic_of(&path).is_some_and(|magic| Statement::has_magic(&magic));
        (path.is_file() && (is_directory || has_magic())).then_some(path)
    }

    /// Checks the file at `path`, and the exports that are in the directory `exports`.
    pub fn new(path: &Path, exports: Option<&Path>, pins: &NetworkPins) -> Result<Self, Failure> {
        let mut result = ValidStatement::verify(&super::read(path)?, pins);
        let mut checked_files = Vec::new();
        if let (Ok(valid), Some(dir)) = (&result, exports) {
            for (name, expected) in valid.exports() {
                let file = dir.join(name);
                if !file.exists() {
                    continue;
                }
                let Some(line) = first_changed_line(&super::read(&file)?, &expected) else {
                    checked_files.push(name);
                    continue;
                };
                result = Err(format!(
                    "line {line} of {} was edited, or saved in another format. The signed file \
                     itself is valid; name it to see the true totals",
                    text::path(&file)
                ));
                break;
            }
        }
        Ok(Self { path: path.into(), result, checked_files })
    }

    pub fn exit(&self) -> Exit {
        match &self.result {
            Err(_) => Exit::Unverified,
            Ok(valid) if valid.pinned_by.is_none() => Exit::Unpinned,
            Ok(_) => Exit::Success,
        }
    }

    /// The limits that belong in the headline.
    pub fn caveats(&self) -> Vec<String> {
        self.result.iter().flat_map(ValidStatement::caveats).collect()
    }

    pub fn json(&self) -> Value {
        let mut value = self.result.as_ref().map_or_else(failure_json, ValidStatement::json);
        value["statement"] = json!(self.path.to_string_lossy());
        value["checked_files"] = json!(self.checked_files.len());
        value["caveats"] = json!(self.caveats());
        value["exit"] = json!(self.exit().code());
        value
    }

    pub fn text(&self) -> String {
        let valid = match &self.result {
            Ok(valid) => valid,
            Err(reason) => return failure_text(&self.path, &text::escape(reason)),
        };
        let network = valid.statement.head.genesis.network();
        let mut lines = vec![valid.summary()];
        lines.extend(network_lines("Made in", network, valid.pinned_by.as_deref()));
        lines.extend(valid.breaks().iter().map(Break::row));
        let proven = "both owners' nodes signed each charge, or the ledger accepted its work; \
                      the payee signed each payment; nothing counts twice";
        lines.push(row("Proven", proven));
        if !self.checked_files.is_empty() {
            lines.push(row("Files", &format!("unchanged: {}", self.checked_files.join(", "))));
        }
        text::escape_lines(&lines.join("\n")).into_owned()
            + "\n\nNot proven:\n"
            + &items(&valid.not_proven())
    }
}

/// A byte order mark, other line ends and blank lines at the end change no value.
fn first_changed_line(found: &[u8], expected: &str) -> Option<usize> {
    let found = String::from_utf8_lossy(found);
    let [found, expected] =
        [&*found, expected].map(|it| it.trim_start_matches('\u{feff}').trim_end().lines());
    let equal = found.clone().zip(expected.clone()).take_while(|(one, other)| one == other).count();
    found.ne(expected).then_some(equal + 1)
}

impl ValidStatement {
    pub fn verify(bytes: &[u8], pins: &NetworkPins) -> Result<Self, String> {
        let network = Statement::network_of(bytes).map_err(|error| error.to_string())?;
        let (pin, pinned_by) = pins.choose(network);
        let statement = Statement::verify(bytes, pin, &ThreadPool::of_this_machine())
            .map_err(|error| error.to_string())?;
        let head = &statement.head;
        let names = OwnerNames::of(&head.genesis, head.membership.as_ref(), &[]);
        Ok(Self { statement, names, pinned_by })
    }

    /// The parties, the period and the totals.
    pub fn summary(&self) -> String {
        let Statement { head, opening, written, .. } = &self.statement;
        let account = self.statement.account();
        let [owner, other] = [head.owner, head.other].map(|it| self.names.owner(&it));
        let [from, until, written] =
            [head.period.from, head.period.until, *written].map(text::format_time);
        let turnover =
            |it: &Turnover| format!("{}; charged {}, paid {}", usage_text(it), it.charged, it.paid);
        let lines = [
            row("Account", &format!("of {owner} with {other}")),
            row("Period", &format!("from {from} until {until}")),
            row("Written", &written),
            row("Opening", &self.balance_text(*opening)),
            row("Provided", &turnover(&account.provided)),
            row("Used", &turnover(&account.used)),
            row("Closing", &self.balance_text(account.balance)),
        ];
        text::escape_lines(&lines.join("\n")).into_owned()
    }

    pub fn caveats(&self) -> Vec<String> {
        let mut caveats: Vec<_> = self.breaks().iter().map(Break::caveat).collect();
        if self.statement.written < self.statement.head.period.until {
            caveats.push("the statement was written before its period ended".into());
        }
        caveats
    }

    pub fn json(&self) -> Value {
        let Statement { head, opening, written, warnings, .. } = &self.statement;
        let account = self.statement.account();
        json!({
            "holds": true, "kind": "statement", "network": head.genesis.network(),
            "pinned_by": self.pinned_by,
            "owner": head.owner, "owner_name": self.names.name(&head.owner),
            "other": head.other, "other_name": self.names.name(&head.other),
            "from": head.period.from, "until": head.period.until, "written": written,
            "opening": opening, "closing": account.balance,
            "provided": account.provided, "used": account.used,
            "warnings": warnings, "recoveries": self.breaks(), "not_proven": self.not_proven(),
        })
    }

    fn balance_text(&self, balance: Sum) -> String {
        let head = &self.statement.head;
        let [owner, other] = [head.owner, head.other].map(|it| self.names.owner(&it));
        match balance.0 {
            0 => "nothing is owed".into(),
            1.. => format!("{other} owes {balance}"),
            _ => format!("{owner} owes {}", -balance),
        }
    }

    fn breaks(&self) -> Vec<Break> {
        breaks::of(&self.statement.head.genesis, &self.statement.head.hand_overs)
    }

    fn not_proven(&self) -> Vec<&'static str> {
        let warns = |warning| self.statement.warnings.contains(&warning);
        let has = |test: fn(&Subject) -> bool| {
            self.statement.postings.iter().any(|posting| test(&posting.subject))
        };
        let lines = [
            (
                true,
                "the opening balance, or that no entry is missing or was billed in another \
                 period: compare with the other owner's statement",
            ),
            (
                has(|it| matches!(it, Subject::Work { is_compared: false, .. })),
                "the fuel of tasks that ran on one node only: it is that node's word, up to the \
                 order's limit",
            ),
            (has(|it| matches!(it, Subject::Settlement { .. })), "that any money has moved"),
            (true, "that a node was still a member when it signed"),
            (
                warns(Warning::NoFaultTolerance),
                "that the validators are honest: they were too few to outvote one that lies",
            ),
            (warns(Warning::Recovered), breaks::NOT_PROVEN),
        ];
        lines.into_iter().filter_map(|(applies, line)| applies.then_some(line)).collect()
    }
}

/// What was provided, without the amounts: `12 tasks, 3.4G fuel, 1,000 calls`.
pub fn usage_text(turnover: &Turnover) -> String {
    let Turnover { tasks, fuel, calls, bytes, minutes, .. } = *turnover;
    let counted = |count: u64, noun: &str| {
        let ending = if count == 1 { "" } else { "s" };
        (count, format!("{} {noun}{ending}", text::format_number(count)))
    };
    let fuel_text = match (fuel.max(1).ilog10() / 3).min(4) {
        0 => format!("{fuel} fuel"),
        power => {
            let unit = ["k", "M", "G", "T"][power as usize - 1];
            format!("{:.1}{unit} fuel", fuel as f64 / 1000_u64.pow(power) as f64)
        }
    };
    let parts = [
        counted(tasks, "task"),
        (fuel, fuel_text),
        counted(calls, "call"),
        (bytes, text::format_size(bytes)),
        counted(minutes, "minute"),
    ];
    let parts: Vec<_> = parts.into_iter().filter(|it| it.0 > 0).map(|it| it.1).collect();
    if parts.is_empty() { "nothing".into() } else { parts.join(", ") }
}

/// The kind of a posting, and the job, service or reference that it names.
fn describe(posting: &Posting) -> (&'static str, String) {
    match &posting.subject {
        Subject::Work { job, .. } => ("job", job.to_string()),
        Subject::Service { name, .. } => ("service", name.clone()),
        Subject::Settlement { reference } => ("payment", reference.clone()),
    }
}

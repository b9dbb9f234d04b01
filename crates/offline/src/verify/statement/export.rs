//! A statement as CSV, and as a journal for hledger.
//!
//! `polity verify` compares saved exports with these texts, so they must not change.

use super::{ValidStatement, describe};
use protocol::{
    Time,
    accounts::{Account, Posting, Subject, Sum},
};
use std::collections::BTreeMap;

/// The byte order mark makes Excel read names as UTF-8.
const CSV_HEADER: &str = "\u{feff}date,provider,customer,kind,item,tasks,fuel,calls,bytes,minutes,\
                          price,amount,balance\n";

/// The postings of one day about one job, service or payment.
struct Row<'a> {
    first: &'a Posting,
    total: Account,
}

impl ValidStatement {
    /// The name and the text of each export.
    pub fn exports(&self) -> [(&'static str, String); 2] {
        let rows = self.rows();
        [("statement.csv", self.csv(&rows)), ("statement.journal", self.journal(&rows))]
    }

    fn rows(&self) -> Vec<Row<'_>> {
        let (mut rows, mut positions) = (Vec::new(), BTreeMap::new());
        for posting in &self.statement.postings {
            let key = (date(posting.time), posting.debtor, describe(posting));
            let at = *positions.entry(key).or_insert_with(|| {
                rows.push(Row { first: posting, total: Account::new(self.statement.head.other) });
                rows.len() - 1
            });
            rows[at].total.add(posting);
        }
        rows
    }

    fn csv(&self, rows: &[Row<'_>]) -> String {
        let (head, mut balance) = (&self.statement.head, self.statement.opening);
        let from = date(head.period.from);
        let mut csv = format!("{CSV_HEADER}{from},,,opening,,,,,,,,,{balance}\n");
        for Row { first, total } in rows {
            balance += total.balance;
            let side = if first.debtor == head.other { total.provided } else { total.used };
            let name = |owner| self.names.name(owner).unwrap_or_default().to_string();
            let (kind, item) = describe(first);
            let price = match first.subject {
                Subject::Work { price, .. } => price.to_string(),
                _ => String::new(),
            };
            let counts = [side.tasks, side.fuel, side.calls, side.bytes, side.minutes];
            let mut cells = vec![date(first.time), name(&first.creditor), name(&first.debtor)];
            cells.extend([kind.into(), item]);
            cells.extend(counts.map(|count| count.to_string()));
            cells.extend([price, total.balance.to_string(), balance.to_string()]);
            tables::write_row(cells.iter().map(String::as_str), b',', &mut csv);
        }
        csv
    }

    /// The opening balance is an assignment, which adds nothing after the previous period's
    /// journal.
    fn journal(&self, rows: &[Row<'_>]) -> String {
        let (head, opening) = (&self.statement.head, self.statement.opening);
        let name = self.names.name(&head.other).unwrap_or_default();
        let words = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        let party = words.map(|word| format!("{word} ")).collect::<String>() + &head.other.short();
        let account = format!("assets:polity:{party}");
        let mut journal = format!(
            "decimal-mark .\n\n{} {party} | opening balance\n    {account}  = {opening}\n    \
             equity:opening balances\n",
            date(head.period.from)
        );
        for Row { first, total } in rows.iter().filter(|row| row.total.balance != Sum::ZERO) {
            let (kind, item) = describe(first);
            let counterpart = match first.subject {
                Subject::Settlement { .. } => "assets:bank".into(),
                _ if first.debtor == head.other => format!("income:polity:{kind}s"),
                _ => format!("expenses:polity:{kind}s"),
            };
            // A semicolon would begin a comment, which can have tags.
            let item = protocol::printable(&item, usize::MAX).replace(';', ",");
            journal += &format!(
                "\n{} {party} | {kind} {item}\n    {account}  {}\n    {counterpart}  {}\n",
                date(first.time),
                total.balance,
                -total.balance
            );
        }
        let last_day = date(Time(head.period.until.0 - 1));
        let closing = self.statement.account().balance;
        journal + &format!("\n{last_day} {party} | closing balance\n    {account}  0 = {closing}\n")
    }
}

/// The day in UTC.
fn date(time: Time) -> String {
    time.to_string().chars().take_while(|c| *c != 'T').collect()
}

//! Checks the receipt of a question about a dataset and the table beside it, and reports what they
//! prove.
//!
//! The caller supplies the check of the sum, because that belongs to a product.

use super::{
    NetworkPins,
    breaks::{self, Break},
    failure_json, failure_text, items, network_lines,
    owners::{self, OwnerNames},
    query_text, row,
};
use crate::{
    exit::Exit,
    failure::Failure,
    layout::RECEIPT,
    read::{magic_of, read_bounded},
    text,
};
use identity::PublicKey;
use protocol::{
    Warning,
    datasets::{
        Question,
        receipt::{QuestionReceipt, Signers, Step},
    },
};
use serde_json::{Value, json};
use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

const MAX_TABLE_BYTES: u64 = 256 << 20;
/// A script's model is one line of up to some megabytes.
const MAX_QUOTED_BYTES: usize = 1000;

/// Checks the sum in a receipt. The second argument names a node.
pub type CheckSum =
    fn(&QuestionReceipt, &dyn Fn(&PublicKey) -> String) -> Result<RecomputedAnswer, String>;

/// What follows from the messages in a receipt.
#[derive(Debug)]
pub struct RecomputedAnswer {
    /// The sites in the total.
    pub sites: Vec<PublicKey>,
    /// The other sites, each with the cause.
    pub left_out: Vec<(PublicKey, String)>,
    pub totals: Vec<i128>,
    /// The name and the text of the table's file.
    pub table: Option<(&'static str, String)>,
    /// The labelled lines that describe a fit, or the notes on statistics, not yet escaped.
    pub facts: Vec<(&'static str, String)>,
    pub caveats: Vec<String>,
}

/// The result of checking the receipt of a question.
#[derive(Debug)]
pub struct QuestionCheck {
    path: PathBuf,
    pub(super) result: Result<ValidQuestion, String>,
}

#[derive(Debug)]
pub(super) struct ValidQuestion {
    pub(super) receipt: QuestionReceipt,
    pub(super) signers: Signers,
    pub(super) names: OwnerNames,
    pinned_by: Option<String>,
    pub(super) answer: RecomputedAnswer,
    /// The file that was found to hold the table.
    table_file: Option<PathBuf>,
}

impl QuestionCheck {
    /// The receipt at `place` or in it, if that is the receipt of a question.
    pub fn find(place: &Path) -> Option<PathBuf> {
        let path = if place.is_dir() { place.join(RECEIPT) } else { place.into() };
        magic_of(&path).is_some_and(|magic| QuestionReceipt::has_magic(&magic)).then_some(path)
    }

    /// Checks a receipt. `outputs` must have the table; without it, the table may be beside the
    /// receipt.
    pub fn new(
        path: &Path,
        outputs: Option<&Path>,
        pins: &NetworkPins,
        check_sum: CheckSum,
    ) -> Result<Self, Failure> {
        let mut result = ValidQuestion::verify(&super::read(path)?, pins, check_sum);
        if let Ok(valid) = &mut result
            && let Some((name, expected)) = &valid.answer.table
        {
            let file = outputs.map_or_else(|| path.with_file_name(name), |dir| dir.join(name));
            match read_bounded(&file, MAX_TABLE_BYTES) {
                Ok(found) => match difference(&String::from_utf8_lossy(&found), expected) {
                    None => valid.table_file = Some(file),
                    Some(how) => result = Err(format!("{} was changed: {how}", text::path(&file))),
                },
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(Failure::file(&file, &error));
                }
                Err(_) if outputs.is_some() => {
                    result = Err(format!(
                        "{} is missing; name the receipt itself to see the table",
                        text::path(&file)
                    ));
                }
                Err(_) => {}
            }
        }
        Ok(Self { path: path.into(), result })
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
        let Ok(valid) = &self.result else { return Vec::new() };
        let mut caveats: Vec<_> = valid.breaks().iter().map(Break::caveat).collect();
        if !valid.is_checked() {
            caveats.push("the total is the aggregators' word".into());
        }
        if !valid.answer.left_out.is_empty() {
            caveats.push(format!(
                "the total leaves out {}",
                text::plural(valid.answer.left_out.len(), "site")
            ));
        }
        let warnings = valid.site_warnings().len();
        if warnings > 0 {
            caveats.push(format!("the sites gave {}", text::plural(warnings, "warning")));
        }
        caveats.extend(valid.answer.caveats.iter().cloned());
        caveats
    }

    /// The file that was found to hold the table.
    pub fn table_file(&self) -> Option<&Path> {
        self.result.as_ref().ok()?.table_file.as_deref()
    }

    pub fn json(&self) -> Value {
        let mut value = self.result.as_ref().map_or_else(failure_json, ValidQuestion::json);
        value["receipt"] = json!(self.path.to_string_lossy());
        value["caveats"] = json!(self.caveats());
        value["exit"] = json!(self.exit().code());
        value
    }

    pub fn text(&self) -> String {
        match &self.result {
            Err(reason) => failure_text(&self.path, &text::escape(reason)),
            Ok(valid) => text::escape_lines(&valid.text()).into_owned(),
        }
    }
}

/// The first line that differs. A byte order mark and other line ends change no value.
fn difference(found: &str, expected: &str) -> Option<String> {
    let [mut found, expected] =
        [found, expected].map(|it| it.trim_start_matches('\u{feff}').lines());
    match expected.zip(1..).find(|(line, _)| found.next() != Some(line)) {
        Some((line, number)) if line.len() > MAX_QUOTED_BYTES => {
            Some(format!("line {number} does not follow from the receipt"))
        }
        Some((line, number)) => Some(format!("by the receipt, line {number} is: {line}")),
        None => found.any(|line| !line.is_empty()).then(|| "it has extra lines at its end".into()),
    }
}

impl ValidQuestion {
    fn verify(bytes: &[u8], pins: &NetworkPins, check_sum: CheckSum) -> Result<Self, String> {
        let receipt = QuestionReceipt::decode(bytes).map_err(|error| error.to_string())?;
        let (pin, pinned_by) = pins.choose(receipt.genesis.network());
        let signers = receipt.verify_signers(pin).map_err(|error| error.to_string())?;
        let names =
            OwnerNames::of(&receipt.genesis, receipt.membership.as_ref(), &receipt.vouchers);
        let answer = check_sum(&receipt, &|node| names.owner(&signers.owners[node]))?;
        Ok(Self { receipt, signers, names, pinned_by, answer, table_file: None })
    }

    fn question(&self) -> &Question {
        &self.receipt.plan.payload.question
    }

    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = match self.receipt.fit {
            None => query_text::facts(self.question()),
            Some(_) => Vec::new(),
        };
        for (label, fact) in &self.answer.facts {
            facts.push((*label, text::escape(fact).into_owned()));
        }
        facts
    }

    /// The warnings of sites that the asker's node recorded, escaped.
    pub(super) fn site_warnings(&self) -> Vec<String> {
        let bytes = self.receipt.message(Step::Warn, &self.receipt.plan.by).unwrap_or_default();
        String::from_utf8_lossy(bytes).lines().map(|line| text::escape(line).into_owned()).collect()
    }

    pub(super) fn is_checked(&self) -> bool {
        matches!(self.question(), Question::Statistics { checked: true, .. })
    }

    fn has_noise(&self) -> bool {
        matches!(self.question(), Question::Statistics { query, .. } if query.epsilon.is_some())
    }

    fn breaks(&self) -> Vec<Break> {
        breaks::of(&self.receipt.genesis, &self.receipt.hand_overs)
    }

    fn proven(&self) -> &'static str {
        match (self.is_checked(), self.has_noise()) {
            (true, true) => {
                "is the sum of the values that these sites encrypted and signed, and of the \
                aggregators' noise; each value is within its bounds"
            }
            (true, false) => {
                "is the sum of the values that these sites encrypted and signed; each value is \
                within its bounds"
            }
            (false, _) => {
                "is the sum of the parts that the aggregators signed; these sites signed that \
                they took part"
            }
        }
    }

    fn not_proven(&self) -> Vec<&'static str> {
        let warns = |warning| self.signers.warnings.contains(&warning);
        let is_training = matches!(self.question(), Question::Training(_));
        let lines = [
            (true, "that a site's values follow from its file, or that the file is true"),
            (
                !self.is_checked(),
                "that the aggregators added the shares correctly: any one of them can shift the \
                total. Only statistics with --checked prove this",
            ),
            (
                self.question().is_exact(),
                "that all warnings of the sites are shown: the asker's node records them, and \
                version 0.3.0 records none",
            ),
            (is_training, "that each site's update was within its bounds"),
            (
                self.has_noise(),
                "that the noise was random: the intervals assume honest aggregators",
            ),
            (!self.answer.left_out.is_empty(), "that a site that was left out is at fault"),
            (true, "that these owners are independent of each other, or are still members"),
            (true, "that the asker got no other answer, from these sites or from others"),
            (
                warns(Warning::NoFaultTolerance) && self.receipt.membership.is_some(),
                "that the validators, who list the members, are honest: they were too few to outvote \
                 one that lies",
            ),
            (warns(Warning::Recovered), breaks::NOT_PROVEN),
            (!self.receipt.vouchers.is_empty(), owners::NOT_PROVEN),
        ];
        lines.into_iter().filter_map(|(applies, line)| applies.then_some(line)).collect()
    }

    fn json(&self) -> Value {
        let (plan, answer) = (&self.receipt.plan.payload, &self.answer);
        let member = |node: &PublicKey| {
            let owner = &self.signers.owners[node];
            json!({ "node": node, "owner": owner, "name": self.names.name(owner) })
        };
        let left_out = answer
            .left_out
            .iter()
            .map(|(site, cause)| json!({ "site": member(site), "cause": cause }));
        // As text, because many readers of JSON round large integers.
        let totals: Vec<_> = answer.totals.iter().map(i128::to_string).collect();
        json!({
            "holds": true, "kind": "question", "network": self.signers.network,
            "pinned_by": self.pinned_by, "dataset": plan.dataset, "question": plan.question,
            "checked": self.is_checked(), "asker": member(&self.receipt.plan.by),
            "sites": answer.sites.iter().map(member).collect::<Vec<_>>(),
            "aggregators": plan.aggregators.iter().map(member).collect::<Vec<_>>(),
            "left_out": left_out.collect::<Vec<_>>(), "totals": totals,
            "table": answer.table.as_ref().map(|(_, text)| text),
            "checked_files": usize::from(self.table_file.is_some()),
            "warnings": self.signers.warnings, "recoveries": self.breaks(),
            "not_proven": self.not_proven(), "facts": self.facts(),
            "site_warnings": self.site_warnings(),
        })
    }

    fn text(&self) -> String {
        let (plan, answer) = (&self.receipt.plan.payload, &self.answer);
        let name = |node: &PublicKey| self.names.owner(&self.signers.owners[node]);
        let names = |nodes: &[PublicKey]| nodes.iter().map(name).collect::<Vec<_>>().join(", ");
        let mut lines = vec![row("Dataset", &plan.dataset)];
        lines.extend(self.facts().iter().map(|(label, fact)| row(label, fact)));
        lines.extend(
            self.site_warnings()
                .iter()
                .map(|warning| row("Warning", &format!("from a site: {warning}"))),
        );
        lines.push(row("Asked by", &name(&self.receipt.plan.by)));
        lines.extend(network_lines("Asked in", self.signers.network, self.pinned_by.as_deref()));
        lines.extend(self.breaks().iter().map(Break::row));
        lines.push(row("Sites", &names(&answer.sites)));
        lines.extend(
            answer
                .left_out
                .iter()
                .map(|(site, cause)| row("Left out", &format!("{} {cause}", name(site)))),
        );
        lines.push(row("Added by", &names(&plan.aggregators)));
        lines.push(row("Total", self.proven()));
        if let Some(file) = &self.table_file {
            lines.push(row("Table", &format!("{} follows from this total", text::path(file))));
        } else if let Some((file, table)) = &answer.table {
            lines.push(row("Table", &format!("no {file} is beside the receipt; it would be:")));
            lines.extend(table.lines().map(|line| format!("    {line}")));
        }
        lines.join("\n") + "\n\nNot proven:\n" + &items(&self.not_proven())
    }
}

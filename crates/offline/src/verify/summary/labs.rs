//! What the owners of validators found when they repeated Linux tasks, and how a report says it.

use super::{Review, Summary, Verdict, wording::Wording};
use crate::{
    text::{self, plural},
    verify::{
        DifferingSide, NamedOwner, confirmations::Lab, differences::REFUTES_NOBODY, labs::LabsFile,
        run_tasks::RunPart,
    },
};
use identity::{NetworkId, PublicKey};
use protocol::{TaskIndex, Witnessing};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The differences that a short report explains.
const MAX_EXPLAINED: usize = 2;

pub(super) const PROVEN_BY_LABS: &str = "\
    Each command gave exactly these results from the listed inputs at least once. A program with a \
    race can also give others, and the author can leave such runs out. Read its code to learn what \
    it computes. Labs do not notice a package that overwrites another's files, or a start-up file \
    that a command writes for itself; only a rerun does.";

#[derive(Debug, Default)]
pub(super) struct LabFindings {
    network: Option<(NetworkId, Standing)>,
    /// The owners that asked the labs. Their own word is worth no more than the author's.
    pub(super) requesters: BTreeSet<PublicKey>,
    pub(super) has_altered_packages: bool,
    /// The owners of validators that got the result of some task.
    owners: BTreeSet<PublicKey>,
    /// The smallest number of validators that such owners have for a task, and the number of all.
    min_seats: Option<(usize, usize)>,
    differences: Vec<LabDifference>,
}

/// How the labs' network compares with those that the reader has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Pinned,
    /// The reader has named none.
    Unpinned,
    /// The reader has named a different one.
    Foreign,
}

/// A lab that got a different result for a task.
#[derive(Debug, Serialize)]
struct LabDifference {
    task: String,
    /// Whether the owners of most validators got the signed result.
    is_outvoted: bool,
    #[serde(flatten)]
    side: DifferingSide,
}

impl Review {
    /// A reader who gives keys may want to rely on those alone.
    pub(super) fn accepts_labs(&self) -> bool {
        self.signers.is_empty() || self.trusts_labs
    }
}

impl LabFindings {
    pub(super) fn of(file: Option<&LabsFile>) -> Self {
        match file {
            Some(LabsFile::Valid { receipts, is_pinned }) => {
                let standing = if *is_pinned { Standing::Pinned } else { Standing::Unpinned };
                Self {
                    network: receipts.labs_genesis().map(|genesis| (genesis.network(), standing)),
                    requesters: receipts.requesters().clone(),
                    ..Self::default()
                }
            }
            Some(LabsFile::Foreign(network)) => {
                Self { network: Some((*network, Standing::Foreign)), ..Self::default() }
            }
            Some(LabsFile::Invalid(_)) | None => Self::default(),
        }
    }

    pub(super) fn add(&mut self, part: &RunPart<'_>, task: TaskIndex, witnessing: &Witnessing) {
        let (found, validators) = (&witnessing.tasks[&task], &witnessing.validators);
        self.owners.extend(found.confirmed.iter().map(|(_, owner)| *owner));
        let seats =
            (validators.seats_of(|owner| found.is_confirmed_by(owner)), validators.validators);
        self.min_seats = Some(seats.min(self.min_seats.unwrap_or(seats)));
        let body = &part.valid.receipt.body;
        let Some(signed) = part.valid.report.result_of(body, task) else { return };
        for (key, other) in &found.dissent {
            let name = witnessing.names.get(key).cloned().unwrap_or_else(|| key.short());
            self.differences.push(LabDifference {
                task: body.tables().name(task).unwrap_or_default().into(),
                is_outvoted: validators.is_majority(|owner| found.is_confirmed_by(owner)),
                side: DifferingSide::of_rerun(
                    NamedOwner { key: *key, name },
                    &body.table,
                    [signed, other],
                ),
            });
        }
    }

    /// Whether the step has receipts of labs that may count for this reader.
    pub(super) fn has_receipts(&self) -> bool {
        matches!(self.network, Some((_, Standing::Pinned | Standing::Unpinned)))
    }

    /// Whether the reader has named the step's network: that of its labs, or else that of its
    /// receipt.
    pub(super) fn is_network_pinned(&self, is_receipt_pinned: bool) -> bool {
        match self.network {
            Some((_, Standing::Pinned)) => true,
            Some((_, Standing::Unpinned)) => false,
            Some((_, Standing::Foreign)) | None => is_receipt_pinned,
        }
    }

    fn has_majority(&self) -> bool {
        self.min_seats.is_some_and(|(seats, validators)| 2 * seats > validators)
    }
}

impl Summary {
    /// Whether a lab got a different result for a task that most labs have not confirmed.
    pub(super) fn has_differing_labs(&self) -> bool {
        self.signers.labs.differences.iter().any(|difference| !difference.is_outvoted)
    }

    pub(in crate::verify) fn has_outvoted_labs(&self) -> bool {
        self.signers.labs.differences.iter().any(|difference| difference.is_outvoted)
    }

    /// Whether labs could confirm more if the reader named their network.
    pub(super) fn has_unpinned_labs(&self) -> bool {
        let labs = &self.signers.labs;
        labs.has_receipts() && self.signers.is_network_unpinned && self.verdict < Verdict::Confirmed
    }

    /// `null` unless labs have repeated or confirmed Linux tasks of this run.
    pub fn labs_json(&self) -> Value {
        let (labs, coverage) = (&self.signers.labs, self.coverage());
        if self.verdict == Verdict::Failed || (labs.network.is_none() && coverage.by_labs == 0) {
            return Value::Null;
        }
        let named =
            |(key, lab): (&PublicKey, &Lab)| NamedOwner { key: *key, name: lab.name.clone() };
        json!({
            "network": labs.network.map(|(network, _)| network),
            "confirmed_tasks": coverage.by_labs,
            "confirmed_by": Vec::from_iter(coverage.labs.iter().map(named)),
            "differences": labs.differences,
        })
    }
}

impl Wording<'_> {
    pub(super) fn doubts_about_labs(&self) -> Vec<String> {
        let Summary { verdict, signers, accepts_labs, .. } = self.summary;
        let labs = &signers.labs;
        let mut doubts = Vec::from_iter(self.lab_differences(false));
        if *verdict >= Verdict::Confirmed {
            return doubts;
        }
        let how = if cfg!(target_family = "wasm") {
            "enter it below"
        } else {
            "give it as --genesis HASH"
        };
        if let Some((network, Standing::Foreign)) = labs.network {
            doubts.push(format!(
                "The labs' receipts are from network …{}, not the one that you named, so they do \
                 not count.",
                text::short_id(network)
            ));
        } else if matches!(labs.network, Some((_, Standing::Unpinned)))
            && signers.needs_no_network
            && labs.has_majority()
        {
            doubts.push(format!(
                "Labs have repeated this, but anyone could have created their network, including \
                 the author. Get its hash from a member whom you know, not from the author, and \
                 {how}."
            ));
        } else if labs.has_majority() && labs.has_altered_packages {
            doubts.push(
                "The labs confirm nothing, because they used packages that differ from their \
                 channel's."
                    .into(),
            );
        } else if labs.has_majority() && !accepts_labs && !signers.is_network_unpinned {
            doubts.push(
                "Most labs got these results, but with --signers only those keys confirm. To count \
                 the labs too, add --trust-labs."
                    .into(),
            );
        }
        doubts
    }

    pub(super) fn labs(&self) -> String {
        let signers = &self.summary.signers;
        let labs = &signers.labs;
        let is_shown = labs.has_receipts() && !signers.has_untrusted_network;
        let mut sentences = Vec::new();
        if is_shown && let Some((seats, validators)) = labs.min_seats {
            let validators = plural(validators, "validator");
            sentences.push(match self.owners(&labs.owners) {
                owners if owners.is_empty() => "No lab got these bytes.".into(),
                owners if labs.owners.len() == 1 && self.summary.computation.tasks == 1 => {
                    format!("{owners} got the same bytes, and owns {seats} of the {validators}.")
                }
                owners if self.summary.computation.tasks == 1 => {
                    format!("{owners} got the same bytes, and own {seats} of the {validators}.")
                }
                owners => format!(
                    "For every task, labs that own at least {seats} of the {validators} got the \
                     same bytes. The labs are {owners}."
                ),
            });
            if signers.is_network_unpinned && !signers.is_vouched_for() {
                sentences.push("Anyone could have created their network, under any names.".into());
            }
        }
        sentences.extend(self.lab_differences(true));
        sentences.join(" ")
    }

    fn lab_differences(&self, is_outvoted: bool) -> Option<String> {
        let all = self.summary.signers.labs.differences.iter();
        let all = Vec::from_iter(all.filter(|difference| difference.is_outvoted == is_outvoted));
        let shown = if self.is_detailed { all.len() } else { all.len().min(MAX_EXPLAINED) };
        let sentence = |LabDifference { task, side, .. }: &LabDifference| {
            let lab = self.owner(&side.owners[0].key);
            let parts = side.parts(self.is_detailed);
            match self.summary.computation.tasks {
                1 => format!("{lab} got a different result: it differs in {parts}."),
                _ => format!(
                    "{lab} got a different result for {}: it differs in {parts}.",
                    self.quote(task)
                ),
            }
        };
        let mut sentences = Vec::from_iter(all[..shown].iter().copied().map(sentence));
        if shown < all.len() {
            let others = all[shown..].iter().map(|difference| difference.side.owners[0].key);
            let count = plural(all.len() - shown, "more result");
            sentences.push(format!("{} also differed in {count}.", self.owners(&others.collect())));
        }
        (!all.is_empty()).then(|| format!("{} {REFUTES_NOBODY}", sentences.join(" ")))
    }
}

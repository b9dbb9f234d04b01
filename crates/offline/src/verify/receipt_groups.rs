//! Groups the receipts of a directory by what they prove, so that none can hide among the others.

use super::{
    ValidReceipt,
    breaks::Break,
    receipt_set::{CoveredTask, ReceiptPart},
    row,
};
use crate::{linux_command::ScriptCommand, text};
use identity::{NetworkId, PublicKey};
use objects::Cid;
use protocol::{Kind, Placement, Verification, Warning};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The endings of the files that an interpreter runs.
const SCRIPT_ENDINGS: [&str; 2] = [".py", ".js"];

/// The code that a task ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
pub(super) struct TaskCode {
    program: Cid,
    /// All scripts of a language have the same program, their interpreter.
    script: Option<Cid>,
}

/// What must be equal for the report of one receipt to stand for another.
#[derive(PartialEq)]
struct GroupKey<'a> {
    code: BTreeSet<TaskCode>,
    args: &'a [String],
    kind: Kind,
    verification: Verification,
    placement: Placement,
    submitter: PublicKey,
    network: NetworkId,
    warnings: &'a [Warning],
    breaks: Vec<Break>,
    has_one_owner: bool,
    has_vouchers: bool,
    has_unsigned_agreements: bool,
}

/// Valid receipts with the same key.
pub(super) struct ReceiptGroup<'a> {
    key: GroupKey<'a>,
    submitter_name: String,
    pub(super) parts: Vec<&'a ReceiptPart>,
}

/// The groups, in the order of their first receipts.
pub(super) fn of(parts: &[ReceiptPart]) -> Vec<ReceiptGroup<'_>> {
    let mut groups: Vec<ReceiptGroup<'_>> = Vec::new();
    for part in parts {
        let Ok(valid) = &part.check.result else { continue };
        let key = key_of(part, valid);
        match groups.iter_mut().find(|group| group.key == key) {
            Some(group) => group.parts.push(part),
            None => {
                let submitter_name = valid.owners().owner(&key.submitter);
                groups.push(ReceiptGroup { key, submitter_name, parts: vec![part] });
            }
        }
    }
    groups
}

fn key_of<'a>(part: &ReceiptPart, valid: &'a ValidReceipt) -> GroupKey<'a> {
    let (body, report) = (&valid.receipt.body, &valid.report);
    let job = &body.order.payload;
    GroupKey {
        code: code_of(part, valid),
        args: &body.table.args,
        kind: job.kind,
        verification: job.verification,
        placement: job.placement,
        submitter: report.submitter,
        network: report.network,
        warnings: &report.warnings,
        breaks: valid.breaks(),
        has_one_owner: valid.single_owner_note().is_some(),
        has_vouchers: !body.vouchers.is_empty(),
        has_unsigned_agreements: valid.has_unsigned_agreements(),
    }
}

/// The code of each task that a receipt contributes to the run.
fn code_of(part: &ReceiptPart, valid: &ValidReceipt) -> BTreeSet<TaskCode> {
    let body = &valid.receipt.body;
    let (program, tables) = (body.order.payload.program_for(&body.table), body.tables());
    let script = |covered: &CoveredTask| {
        let (table, _) = tables.find(covered.task)?;
        let name = if body.order.payload.kind == Kind::Linux {
            ScriptCommand::recognize(&table.args)?.script
        } else {
            let name = table.args.iter().find(|arg| !arg.starts_with('-'))?;
            // A task is named after its data, which can be a source file too.
            if !SCRIPT_ENDINGS.iter().any(|it| name.ends_with(it)) || *name == covered.run_name {
                return None;
            }
            name
        };
        let task = tables.row(covered.task)?;
        // Clients add the script after the other common files.
        let mut inputs = task.inputs.iter().chain(table.common().inputs.iter().rev());
        inputs.find(|input| input.name == name).map(|input| input.cid)
    };
    part.covered.iter().map(|covered| TaskCode { program, script: script(covered) }).collect()
}

impl ReceiptGroup<'_> {
    pub(super) fn code(&self) -> &BTreeSet<TaskCode> {
        &self.key.code
    }

    fn tasks(&self) -> usize {
        self.parts.iter().map(|part| part.covered.len()).sum()
    }

    pub(super) fn summary(&self) -> String {
        let (tasks, level) = (text::plural(self.tasks(), "task"), self.key.verification);
        let mut lines = vec![row("--", &format!("{tasks} of {}, {level}", self.submitter_name))];
        for TaskCode { program, script } in self.code() {
            lines.push(row("", &format!("program {program}")));
            lines.extend(script.map(|script| row("", &format!("script {script}"))));
        }
        lines.join("\n") + "\n"
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "code": self.code(),
            "submitter": self.key.submitter,
            "verification": self.key.verification.to_string(),
            "warnings": self.key.warnings,
            "tasks": self.tasks(),
            "receipts": self.parts.iter().map(|part| &part.check.path).collect::<Vec<_>>(),
        })
    }
}

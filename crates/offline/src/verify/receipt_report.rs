//! Reports a valid receipt as text and JSON: files, signatures and acceptance separately, then what
//! the receipt does not prove.

use super::{
    Files, Rerun, ValidReceipt, agreed_steps,
    breaks::{self, Break},
    deciding_validators, items, lenders, missing_finality, network_lines,
    owners::{self, OwnerNames},
    row, single_owner, skips,
    unsuccessful_tasks::UnsuccessfulTasks,
};
use crate::{exit::Exit, text};
use identity::PublicKey;
use protocol::{
    Input, JobTables, Kind, NotAgreed, Placement, Report, Side, TaskIndex, TaskTable, Warning,
};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

/// The maximum number of names and files of a printed list.
const LISTED: usize = 20;
/// The maximum number of task names that are listed for one node.
const NAMED: usize = 3;

const UNAUDITED: &str =
    "that other owners would get the same results: the job was private, so nobody audited it";
const BEYOND_VERDICTS: &str = "that audits applied: the job allows its tasks more fuel, \
    memory or time than auditors and validators spend";

/// What a receipt or evidence with this warning does not prove.
pub(super) fn not_proven_by(warning: &Warning) -> &'static str {
    match warning {
        Warning::Unpinned => "that this is the network that you mean",
        Warning::NoFaultTolerance => {
            "that no validator lied: with fewer than four, one liar is enough"
        }
        Warning::Recovered => breaks::NOT_PROVEN,
        Warning::Unaudited => UNAUDITED,
        Warning::BeyondVerdicts => BEYOND_VERDICTS,
        Warning::Single => "that results were compared: only one node computed them",
    }
}

impl ValidReceipt {
    pub(super) fn text(&self) -> String {
        let mut lines = Vec::new();
        let body = &self.receipt.body;
        let job = &body.order.payload;
        let submitter = self.owners().owner(&self.report.submitter);
        lines.push(format!("job       {}", self.report.job));
        let tasks = text::plural(self.report.task_count(body) as usize, "task");
        let (verification, issued) = (job.verification, job.issued);
        lines.push(row("", &format!("{tasks} of {submitter}, {verification}, signed {issued}")));
        if job.has_checkpoints() {
            let segments = text::plural(body.tables().len() as usize, "segment");
            let chain =
                "each with the state that the one before left; below, each counts as a task";
            lines.push(row("", &format!("in {segments}, {chain}")));
        }
        lines.extend(self.what_ran());
        let nodes = match (skips::unchecked(self), self.report.placement) {
            _ if job.terms.borrows => lenders::CHOICE.into(),
            (0, Placement::Fast) => {
                "from a draw that the node that took the job could repeat".into()
            }
            (0, Placement::Sealed) => "from a draw after the ledger had recorded the job".into(),
            (skips, _) => format!(
                "the node that took the job passed over {}, so it could choose them",
                text::plural(skips, "candidate")
            ),
        };
        lines.push(row("nodes", &nodes));
        if !job.terms.borrows {
            lines.extend(self.chosen_by_home());
            lines.extend(skips::lines(self));
        }
        for [one, other] in body.colocated.iter().take(LISTED) {
            let pair = format!("…{} and …{}", one.short(), other.short());
            lines.push(row("shared", &format!("nodes {pair} had the same address or subnet")));
        }
        self.bytes(&mut lines);
        self.signed(&mut lines);
        self.accepted(&mut lines);
        lines.extend(agreed_steps::lines(self));
        lines.extend(self.missing_result().map(|reason| row("FAIL", &reason)));
        self.verdicts(&mut lines);
        lines.extend(self.unsuccessful_tasks().lines());
        let mut text = lines.join("\n") + "\n";
        if let Some(rerun) = &self.rerun {
            text.push_str(&rerun.text(|node| self.node(node)));
        }
        text + "not proven:\n" + &items(&self.not_proven())
    }

    /// As [`missing_finality`]. A checkpoint is final, but it is not a result.
    pub(super) fn missing_result(&self) -> Option<String> {
        let body = &self.receipt.body;
        let is_unfinished =
            !self.is_resumed && body.outcomes.iter().all(|outcome| body.is_checkpoint(outcome));
        let reason = "no task has finished: this receipt proves only checkpoints";
        missing_finality(&self.report).or_else(|| is_unfinished.then(|| reason.into()))
    }

    pub(super) fn unsuccessful_tasks(&self) -> UnsuccessfulTasks {
        let body = &self.receipt.body;
        let job = &body.order.payload;
        let tables = body.tables();
        let mut tasks = UnsuccessfulTasks::of(self.report.task_count(body) as usize);
        let segments = &self.report.segments;
        for outcome in body.all_outcomes() {
            if !body.is_checkpoint(outcome) {
                tasks.add_result(|| name_of(&tables, outcome.task), outcome.end);
            } else if segments.last(segments.task_of(outcome.task)) == outcome.task {
                tasks.add_without_result(
                    name_of(&tables, outcome.task),
                    &NotAgreed::Unfinished,
                    job,
                );
            }
        }
        for (task, why) in &self.report.unsettled {
            tasks.add_without_result(name_of(&tables, *task), why, job);
        }
        tasks
    }

    /// The program, its arguments and its inputs, as the submitter signed them.
    fn what_ran(&self) -> Vec<String> {
        let (job, tables) = (&self.receipt.body.order.payload, self.receipt.body.tables());
        let mut lines = vec![format!("program   {}", job.program_for(&self.receipt.body.table))];
        if job.kind.is_private() {
            let note = "only the submitter and the owners that it named ran the tasks. This receipt \
                        shows names, arguments and CIDs, with which a reader can confirm a guess.";
            lines.insert(0, row("private", note));
        }
        let args: BTreeSet<_> = tables.tables().map(|table| &table.args).collect();
        for args in args.iter().filter(|args| !args.is_empty()).take(LISTED) {
            let args: Vec<_> = args.iter().map(|arg| text::shell_quote(arg)).collect();
            lines.push(format!("          called with: {}", text::escape(&args.join(" "))));
        }
        if job.kind.accepts_tasks() {
            let times = text::plural(tables.tables().len(), "request");
            lines.push(format!("          its home added the tasks in {times}"));
        }
        let given = if job.has_checkpoints() { 1 } else { usize::MAX };
        let inputs = tables.tables().take(given).flat_map(|table| table.inputs());
        let inputs: BTreeSet<_> = inputs.map(|input| (&input.name, input.cid)).collect();
        let mut inputs = Vec::from_iter(inputs);
        inputs.sort_by_key(|(name, _)| {
            (!self.receipt.body.table.args.contains(*name), name.contains(".polity"))
        });
        for (name, cid) in inputs.iter().take(LISTED) {
            lines.push(format!("input     {}", text::escape(name)));
            lines.push(format!("          {cid}"));
        }
        if inputs.len() > LISTED {
            let more = text::plural(inputs.len() - LISTED, "further input");
            lines.push(format!("          and {more}; --json lists all"));
        }
        lines
    }

    /// How many tasks have a replica that the home chose instead of drawing it.
    fn chosen_by_home(&self) -> Option<String> {
        let settled = &self.report.settled;
        let chosen_by_home = settled.values().filter(|task| task.first.is_some()).count();
        let k = self.receipt.body.order.payload.verification.k;
        let which = match (chosen_by_home, settled.len()) {
            (0, _) => return None,
            (all, tasks) if all == tasks => "each task".into(),
            (some, tasks) => format!("{some} of {}", text::plural(tasks, "task")),
        };
        let home = "the node that took the job chose";
        Some(match k {
            1 => format!("          {home} the node for {which}"),
            k => format!("          {home} one of the {k} nodes for {which}"),
        })
    }

    /// Lists refuted nodes, and tasks that rest on a verdict, went to a majority or differed.
    fn verdicts(&self, lines: &mut Vec<String>) {
        if self.receipt.body.order.payload.terms.borrows {
            lines.extend(self.difference_lines());
            return;
        }
        for ((node, owner), tasks) in self.refuted().iter().take(LISTED) {
            let node = self.owners().node(node, owner);
            lines.push(format!("REFUTED   {node}"));
            let (count, names) = (text::plural(tasks.len(), "task"), self.task_names(tasks));
            let found = format!("wrong results in {count}, as the validators found: {names}");
            lines.push(row("", &found));
        }
        let decided = self.report.settled.iter().filter(|(_, settled)| settled.decided);
        let decided: Vec<_> = decided.map(|(task, _)| *task).collect();
        if !decided.is_empty() {
            let (count, names) = (text::plural(decided.len(), "task"), self.task_names(&decided));
            lines.push(row("DECIDED", &format!("the validators decided {count}: {names}")));
        }
        let owners = self.owners();
        for (task, sides) in self.report.contests.iter().take(LISTED) {
            let (label, how) = match self.report.settled.contains_key(task) {
                true => ("MAJORITY", "the owners of most validators settled it"),
                false => ("CONTESTED", "no result has a majority"),
            };
            lines.push(row(label, &format!("{}: {how}", self.task_name(*task))));
            for side in sides {
                let names: Vec<_> =
                    side.executors.iter().map(|(_, owner)| owners.owner(owner)).collect();
                let outcome = text::short_id(side.outcome);
                lines.push(row("", &format!("result …{outcome}: {}", names.join(", "))));
            }
        }
    }

    fn bytes(&self, lines: &mut Vec<String>) {
        let Some(files) = &self.files else {
            lines.push(
                "--        bytes: not checked; name the directory of the results with --outputs"
                    .into(),
            );
            return;
        };
        for (path, difference) in &files.wrong {
            lines.push(format!("FAIL: {} ({difference})", text::path(path)));
        }
        let right = files.signed - files.wrong.len();
        let count = text::plural(files.signed, "file");
        let word = if files.is_wrong() { "FAIL" } else { "OK" };
        lines.push(match files.signed {
            0 => row("--", "bytes: no result files to check"),
            _ => row(word, &format!("bytes: {right} of {count} are the ones that were signed")),
        });
        let partial = "may be cut off, because their tasks were stopped";
        for (what, paths) in
            [(partial, &files.partial), ("not among the signed results", &files.unknown)]
        {
            lines.extend(path_list(what, paths));
        }
    }

    fn signed(&self, lines: &mut Vec<String>) {
        if self.report.settled.is_empty() {
            return;
        }
        // `collect` would first list every replica.
        let mut by = BTreeSet::<(PublicKey, PublicKey)>::new();
        by.extend(self.report.settled.values().flat_map(|task| task.executors.iter().copied()));
        let owners: BTreeSet<_> = by.iter().map(|(_, owner)| *owner).collect();
        let least = self.report.settled.values().map(|task| task.executors.len()).min();
        let tasks = text::plural(self.report.settled.len(), "task");
        let (nodes, least) = (text::plural(by.len(), "node"), least.unwrap_or(0));
        let count = text::plural(owners.len(), "owner");
        let signed = match by.len() {
            1 => format!("signed: {tasks}, by only one node"),
            _ => format!("signed: {tasks}, each by {least} or more of {nodes} of {count}"),
        };
        lines.push(row("OK", &signed));
        lines.extend(self.owner_lines(&owners));
        lines.extend(self.lender_lines());
        if let Some(single_owner_note) = self.single_owner_note() {
            lines.push(format!("          {single_owner_note}"));
        }
    }

    /// The names of the owners that signed.
    pub(super) fn owner_lines(&self, owners: &BTreeSet<PublicKey>) -> Vec<String> {
        let names = self.owners();
        let founders = self.receipt.body.genesis.founders.iter().map(|founder| founder.by);
        let invited = invited_note(owners, &founders.collect()).map(|note| row("", &note));
        let listed = owners.iter().take(LISTED).map(|it| format!("          {}", names.owner(it)));
        listed.chain(invited).collect()
    }

    /// Whether the ledger took results without the signature of their home.
    pub(super) fn has_unsigned_agreements(&self) -> bool {
        self.receipt.body.parts.iter().any(|part| part.agreements.home.is_none())
    }

    /// A note if all replicas belong to one owner.
    pub(super) fn single_owner_note(&self) -> Option<String> {
        single_owner::label_receipt(&self.receipt.body.genesis, &self.report)
    }

    fn accepted(&self, lines: &mut Vec<String>) {
        let heights: BTreeSet<_> = self.report.settled.values().map(|task| task.height).collect();
        let mut label = if self.pinned_by.is_some() && !heights.is_empty() { "OK" } else { "??" };
        if let (Some(first), Some(last)) = (heights.first(), heights.last()) {
            let at = match first == last {
                true => format!("in block {first}"),
                false => format!("in blocks {first} to {last}"),
            };
            let validators =
                deciding_validators(&self.receipt.body.genesis, &self.receipt.body.hand_overs);
            lines.push(row(label, &format!("accepted: {at} of the ledger, by {validators}")));
            label = "";
        }
        lines.extend(network_lines(label, self.report.network, self.pinned_by.as_deref()));
        lines.extend(self.breaks().iter().map(Break::row));
    }

    /// What readers might wrongly conclude from the receipt.
    fn not_proven(&self) -> Vec<String> {
        let rerun = self.rerun.as_ref().filter(|rerun| rerun.exit() == Exit::Success);
        let results = self.report.settled.len() + self.report.agreed.len();
        let repeated: BTreeSet<_> =
            rerun.iter().flat_map(|rerun| &rerun.0).map(|ran| ran.task).collect();
        let is_repeated = rerun.is_some() && repeated.len() == results;
        let mut lines = Vec::new();
        for warning in &self.report.warnings {
            lines.push(match warning {
                Warning::Single if is_repeated => continue,
                Warning::Single => "that the results are right: only one node computed them".into(),
                other => not_proven_by(other).into(),
            });
        }
        if is_repeated {
            lines.push("that the inputs are genuine".into());
        } else if self.single_owner_note().is_some() {
            lines.push(
                "that the results are real: all nodes that computed them belong to one owner"
                    .into(),
            );
        } else {
            if self.receipt.body.order.payload.verification.k > 1 {
                lines.push("that the owners did not agree on a wrong result in secret".into());
            }
            lines.push("that owners with different keys are different people".into());
        }
        let job = &self.receipt.body.order.payload;
        if job.terms.borrows {
            lines.extend(lenders::not_proven(job));
        } else {
            lines.push(
                "that any task was audited: a receipt cannot show whether audits took place".into(),
            );
        }
        if !self.report.refuted.is_empty() && rerun.is_none() {
            lines.push(
                "that the validators were honest about wrong results: check it with --rerun".into(),
            );
        }
        lines.extend((!self.receipt.body.vouchers.is_empty()).then(|| owners::NOT_PROVEN.into()));
        if self.has_unsigned_agreements() {
            let line = "that the node which took the job sent these results to the ledger: they \
                        have an older format, in which any member could do that";
            lines.push(line.into());
        }
        lines.extend(agreed_steps::not_proven(&self.report));
        if self.receipt.body.order.payload.kind.accepts_tasks() {
            let line = "that the node which took the job did not choose who runs which task: it \
                        added the tasks after the random draw";
            lines.push(line.into());
            lines.push(
                "that these are all tasks which were added: it can leave out the last ones".into(),
            );
        } else if !job.terms.borrows {
            lines.push(
                "that the submitter did not try again until it got the nodes it wanted".into(),
            );
        }
        if self.receipt.body.order.payload.verification.k > 1 && self.chosen_by_home().is_some() {
            let line =
                "that the node which took the job and the node that it chose are independent";
            lines.push(line.into());
        }
        if !job.terms.borrows && skips::unchecked(self) > 0 {
            let line = "why candidates were passed over: only the node that took the job says so";
            lines.push(line.into());
        }
        if job.kind == Kind::Image {
            lines.push("what is inside the container image".into());
        }
        lines.push("that the program is right".into());
        if self.files.is_none() {
            lines.push("that files on this disk are the results: they were not checked".into());
        }
        lines
    }

    pub(super) fn tasks_json(&self) -> impl Iterator<Item = Value> {
        let owners = self.owners();
        let tables = self.receipt.body.tables();
        self.report.settled.iter().zip(&self.receipt.body.outcomes).map(
            move |((task, agreed), outcome)| {
                let who = |executor: &(PublicKey, PublicKey)| node_json(executor, &owners);
                json!({
                    "task": task,
                    "name": name_of(&tables, *task),
                    "args": args_of(&tables, *task),
                    "inputs": inputs_of(&tables, *task),
                    "segment": self.report.segments.number(*task),
                    "end": outcome.end,
                    "height": agreed.height,
                    "decided": agreed.decided,
                    "chosen_by_home": agreed.first,
                    "executors": agreed.executors.iter().map(who).collect::<Vec<_>>(),
                })
            },
        )
    }

    /// Everything but [`Self::tasks_json`].
    pub(super) fn json(&self) -> Value {
        let Report { network, job, submitter, unsettled, placement, warnings, .. } = &self.report;
        let unsuccessful = self.unsuccessful_tasks();
        let owners = self.owners();
        let who = |executor: &(PublicKey, PublicKey)| node_json(executor, &owners);
        let tables = self.receipt.body.tables();
        let agreed = self.receipt.body.unrecorded.iter().flat_map(|part| &part.outcomes);
        let agreed: Vec<_> = agreed
            .map(|outcome| {
                let (task, agreed) = (outcome.task, &self.report.agreed[&outcome.task]);
                json!({
                    "task": task,
                    "name": name_of(&tables, task),
                    "inputs": inputs_of(&tables, task),
                    "end": outcome.end,
                    "covered_at": agreed.covered_at,
                    "executors": agreed.executors.iter().map(who).collect::<Vec<_>>(),
                })
            })
            .collect();
        let unsettled: Vec<_> = unsettled
            .iter()
            .map(|(task, why)| json!({ "task": task, "name": name_of(&tables, *task), "why": why }))
            .collect();
        let refuted: Vec<_> = self
            .refuted()
            .iter()
            .map(|(node, tasks)| {
                let mut value = who(node);
                value["tasks"] = json!(tasks);
                value
            })
            .collect();
        let side = |side: &Side| {
            let executors: Vec<_> = side.executors.iter().map(who).collect();
            json!({ "outcome": side.outcome, "executors": executors })
        };
        let contests = self.report.contests.iter().map(|(task, sides)| {
            json!({ "task": task, "sides": sides.iter().map(side).collect::<Vec<_>>() })
        });
        let contests: Vec<_> = contests.collect();
        json!({
            "holds": true,
            "contests": contests,
            "lent": self.receipt.body.order.payload.terms.borrows,
            "differences": self.differences(),
            "colocated": self.receipt.body.colocated,
            "network": network,
            "pinned_by": self.pinned_by,
            "job": job,
            "submitter": submitter,
            "program": self.receipt.body.order.payload.program_for(&self.receipt.body.table),
            "verification": self.receipt.body.order.payload.verification.to_string(),
            "placement": placement,
            "shows": self.single_owner_note(),
            "refuted": refuted,
            "skipped": skips::json(self),
            "rerun": self.rerun.as_ref().map(Rerun::json),
            "agreed": agreed,
            "unsettled": unsettled,
            "failed": unsuccessful.failed(),
            "without_result": unsuccessful.without_result(),
            "files": self.files.as_ref().map(files_json),
            "warnings": warnings,
            "recoveries": self.breaks(),
            "not_proven": self.not_proven(),
        })
    }

    fn task_name(&self, task: TaskIndex) -> String {
        name_of(&self.receipt.body.tables(), task)
    }

    pub(super) fn breaks(&self) -> Vec<Break> {
        breaks::of(&self.receipt.body.genesis, &self.receipt.body.hand_overs)
    }

    pub(super) fn owners(&self) -> OwnerNames {
        let body = &self.receipt.body;
        OwnerNames::of(&body.genesis, body.membership.as_ref(), &body.vouchers)
    }

    /// Refuted nodes with their owners, and the tasks that they lied about.
    fn refuted(&self) -> BTreeMap<(PublicKey, PublicKey), Vec<TaskIndex>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (task, nodes) in &self.report.refuted {
            nodes.iter().for_each(|who| all.entry(*who).or_default().push(*task));
        }
        all
    }

    /// Formats a node with its owner, if the node was refuted.
    fn node(&self, node: &PublicKey) -> String {
        match self.refuted().keys().find(|(named, _)| named == node) {
            Some((node, owner)) => self.owners().node(node, owner),
            None => format!("…{}", node.short()),
        }
    }

    /// The first names of `tasks`.
    pub(super) fn task_names(&self, tasks: &[TaskIndex]) -> String {
        let mut names: Vec<_> =
            tasks.iter().take(NAMED).map(|task| self.task_name(*task)).collect();
        if tasks.len() > NAMED {
            names.push("…".into());
        }
        names.join(" ")
    }
}

/// A note if the network may count fewer parties than `owners`. A receipt has no endorsements, so
/// it cannot give their number.
fn invited_note(owners: &BTreeSet<PublicKey>, founders: &BTreeSet<PublicKey>) -> Option<String> {
    let invited = owners.difference(founders).count();
    (invited > 0 && owners.len() > 1).then(|| {
        format!(
            "{invited} of these owners joined by invitation. Such an owner and its inviter count as \
             one until another owner vouches for it; the receipt does not show whether one has."
        )
    })
}

/// The first of some files, below a line that says what they are. Nothing if there are none.
pub(super) fn path_list(what: &str, paths: &[PathBuf]) -> Vec<String> {
    if paths.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![row("--", &format!("{what}: {}", text::plural(paths.len(), "file")))];
    lines.extend(paths.iter().take(LISTED).map(|path| format!("          {}", text::path(path))));
    if paths.len() > LISTED {
        let more = text::plural(paths.len() - LISTED, "further file");
        lines.push(row("", &format!("and {more}; --json lists all")));
    }
    lines
}

fn name_of(tables: &JobTables<'_>, task: TaskIndex) -> String {
    tables.row(task).map_or_else(|| task.to_string(), |spec| spec.into_owned().name)
}

fn args_of(tables: &JobTables<'_>, task: TaskIndex) -> Vec<String> {
    let args = |(table, _): (&TaskTable, _)| Some(table.args_of(&*tables.row(task)?));
    tables.find(task).and_then(args).unwrap_or_default()
}

fn inputs_of(tables: &JobTables<'_>, task: TaskIndex) -> Vec<Value> {
    let inputs = tables.task(task).map(|spec| spec.into_owned().inputs).unwrap_or_default();
    let input = |input: Input| json!({ "name": input.name, "cid": input.cid });
    inputs.into_iter().map(input).collect()
}

fn node_json((node, owner): &(PublicKey, PublicKey), owners: &OwnerNames) -> Value {
    json!({ "node": node, "owner": owner, "owner_name": owners.name(owner) })
}

fn files_json(files: &Files) -> Value {
    let wrong: Vec<_> = files
        .wrong
        .iter()
        .map(|(path, difference)| json!({ "path": path, "difference": difference.to_string() }))
        .collect();
    json!({
        "dir": files.dir,
        "signed": files.signed,
        "wrong": wrong,
        "partial": files.partial,
        "strangers": files.unknown,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invited_owners_are_counted() {
        let keys = |all: &[u8]| all.iter().map(|n| PublicKey([*n; 32])).collect();
        let note = |owners: &[u8]| invited_note(&keys(owners), &keys(&[1, 2, 3]));
        assert_eq!((note(&[1, 2]), note(&[4])), (None, None));
        assert!(note(&[1, 4, 5]).unwrap().starts_with("2 of these owners joined by invitation"));
    }
}

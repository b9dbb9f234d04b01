//! Checks the receipt of a command to devices, and reports what it proves.

use super::{
    Files, NetworkPins,
    breaks::{self, Break},
    deciding_validators, failure_json, failure_text,
    files::unknown_files,
    items, network_lines,
    owners::{self, OwnerNames},
    receipt_report::path_list,
    row,
};
use crate::{
    devices::{DeviceState, access_text, files_of},
    exit::Exit,
    failure::Failure,
    layout::{OWN_DIR, ResultFile},
    text,
};
use data_encoding::HEXLOWER;
use protocol::{
    Job, ReceiptError, Warning,
    fleet::{Command, CommandReceipt, CommandReport, Follows, Launch, ProvenDevice},
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

/// The result of checking the receipt of a command.
#[derive(Debug)]
pub struct CommandCheck {
    pub path: PathBuf,
    pub result: Result<ValidCommand, ReceiptError>,
}

#[derive(Debug)]
pub struct ValidCommand {
    pub receipt: CommandReceipt,
    pub report: CommandReport,
    /// The name of what pins its network, if anything does.
    pub pinned_by: Option<String>,
    /// The comparison with the outputs, if there are any.
    pub files: Option<Files>,
}

pub(super) fn check(
    bytes: &[u8],
    path: &Path,
    outputs: Option<&Path>,
    pins: &NetworkPins,
) -> Result<CommandCheck, Failure> {
    if let Some(dir) = outputs.filter(|dir| !dir.is_dir()) {
        return Err(Failure::usage(format!(
            "--outputs {}: this is not a directory",
            text::path(dir)
        )));
    }
    let result = CommandReceipt::decode(bytes).and_then(|receipt| {
        let (pin, pinned_by) = pins.choose(receipt.genesis.network());
        let report = receipt.verify(pin)?;
        let dir = outputs.unwrap_or(path.parent().unwrap_or(Path::new("")));
        let placed = files_of(&report).into_iter();
        let placed: Vec<_> = placed
            .map(|file| ResultFile { path: file.path, cid: file.cid, former_path: None })
            .collect();
        let has_files = outputs.is_some()
            || dir.join(OWN_DIR).exists()
            || placed.iter().any(|it| dir.join(&it.path).exists());
        let files = has_files.then(|| Files::compare(dir, &placed)).map(|files| Files {
            unknown: unknown_files(dir, path, &files.known_paths()),
            ..files
        });
        Ok(ValidCommand { receipt, report, pinned_by, files })
    });
    Ok(CommandCheck { path: path.into(), result })
}

impl CommandCheck {
    pub fn exit(&self) -> Exit {
        match &self.result {
            Err(_) => Exit::Unverified,
            Ok(valid) if valid.files.as_ref().is_some_and(Files::is_wrong) => Exit::Unverified,
            Ok(valid) if valid.pinned_by.is_none() => Exit::Unpinned,
            Ok(_) => Exit::Success,
        }
    }

    /// How many devices have not completed the command, as text.
    pub(super) fn unsuccessful_devices(&self) -> Option<String> {
        let devices = &self.result.as_ref().ok()?.report.devices;
        let is_completed =
            |it: &&ProvenDevice| it.record.iter().any(|(_, it)| it.end.is_completed());
        let others = devices.len() - devices.iter().filter(is_completed).count();
        let all = text::plural(devices.len(), "device");
        (others > 0).then(|| format!("{others} of {all} did not complete the command here"))
    }

    pub fn json(&self) -> Value {
        let mut value = self.result.as_ref().map_or_else(failure_json, ValidCommand::json);
        value["receipt"] = json!(self.path);
        value["exit"] = json!(self.exit().code());
        value
    }

    pub fn text(&self) -> String {
        match &self.result {
            Err(error) => failure_text(&self.path, error),
            Ok(valid) => valid.text(),
        }
    }
}

impl ValidCommand {
    pub(super) fn breaks(&self) -> Vec<Break> {
        breaks::of(&self.receipt.genesis, &self.receipt.hand_overs)
    }

    fn command(&self) -> &Command {
        self.report.order.payload.command.as_deref().expect("the receipt is verified")
    }

    fn args(&self) -> Vec<String> {
        let table = &self.receipt.table;
        table.task(0).map(|task| table.args_of(&task)).unwrap_or_default()
    }

    fn json(&self) -> Value {
        let (CommandReport { network, job, order, ordered, actions, warnings, .. }, command) =
            (&self.report, self.command());
        let device = |it: &ProvenDevice| {
            let (recorded, record) = it.record.clone().unzip();
            json!({
                "device": it.device, "owner": it.owner, "wave": it.wave, "started": it.started,
                "state": record.as_ref().map(|record| DeviceState::of_end(record.end)),
                "recorded": recorded, "record": record, "files": it.files,
            })
        };
        let wrong = self.files.iter().flat_map(|files| &files.wrong);
        let wrong = wrong.map(|(path, how)| json!({ "path": path, "difference": how.to_string() }));
        json!({
            "holds": !self.files.as_ref().is_some_and(Files::is_wrong),
            "kind": order.payload.kind, "network": network, "pinned_by": self.pinned_by, "job": job,
            "submitter": Job::submitter(order), "height": ordered, "program": order.payload.program,
            "launch": command.launch, "args": self.args(),
            "inputs": self.receipt.table.inputs().collect::<Vec<_>>(),
            "access": command.access, "grants": command.grants, "follows": command.follows,
            "devices": self.report.devices.iter().map(device).collect::<Vec<_>>(),
            "actions": actions, "warnings": warnings,
            "recoveries": self.breaks(), "not_proven": self.not_proven(),
            "checked_files": self.files.as_ref().map(|files| files.signed),
            "strangers": self.files.as_ref().map(|files| &files.unknown),
            "wrong_files": wrong.collect::<Vec<_>>(),
        })
    }

    fn text(&self) -> String {
        let (report, receipt) = (&self.report, &self.receipt);
        let mut lines = self.order_lines();
        lines.extend(network_lines("Made in", report.network, self.pinned_by.as_deref()));
        let validators = deciding_validators(&receipt.genesis, &receipt.hand_overs);
        let checked = "checked the submitter's right, and that each device began in its turn and has \
                       at most one record";
        lines.push(row("Ledger", &format!("{validators} {checked}")));
        lines.extend(self.breaks().iter().map(Break::row));
        lines.extend(self.file_lines());
        lines.push(String::new());
        let names =
            OwnerNames::of(&receipt.genesis, receipt.membership.as_ref(), &receipt.vouchers);
        lines.extend(report.devices.iter().map(|device| device_line(device, &names)));
        lines.join("\n") + "\n\nNot proven:\n" + &items(&self.not_proven())
    }

    fn not_proven(&self) -> Vec<&'static str> {
        let CommandReport { devices, warnings, .. } = &self.report;
        let mut lines = vec!["what happened on a device: its record is its own word"];
        if devices.iter().any(|device| device.record.is_none()) {
            lines.push("that a device without a record here has not run the command since");
        }
        if warnings.contains(&Warning::NoFaultTolerance) {
            lines
                .push("that the validators are honest: they were too few to outvote one that lies");
        }
        lines.extend(warnings.contains(&Warning::Recovered).then_some(breaks::NOT_PROVEN));
        lines.extend((!self.receipt.vouchers.is_empty()).then_some(owners::NOT_PROVEN));
        lines
    }

    fn order_lines(&self) -> Vec<String> {
        let (order, command) = (&self.report.order, self.command());
        let by =
            format!("by {} at {}", Job::submitter(order), text::format_time(order.payload.issued));
        let mut lines = vec![row("Command", &self.report.job.to_string()), row("Signed", &by)];
        for chain in &command.grants {
            let holders = chain.grants().iter().map(|grant| grant.payload.holder);
            let keys: Vec<_> =
                [chain.root_key()].into_iter().chain(holders).map(|it| it.short()).collect();
            lines.push(row("Grant", &keys.join(" to ")));
        }
        lines.extend(command.follows.map(|follows| match follows {
            Follows::Reruns(job) => row("Reruns", &job.to_string()),
            Follows::Undoes(job) => row("Undoes", &job.to_string()),
        }));
        let program = match &command.launch {
            Launch::Wasm => order.payload.program.to_string(),
            Launch::Script(name) => {
                format!("{name}, with the interpreter {}", order.payload.program)
            }
            Launch::Native(path) => format!("{path} of each device"),
        };
        lines.push(row("Program", &text::escape(&program)));
        let records = self.report.devices.iter().filter_map(|device| device.record.as_ref());
        let digests: BTreeSet<_> =
            records.filter_map(|(_, record)| record.program_sha256).collect();
        lines.extend(digests.iter().map(|it| row("SHA-256", &HEXLOWER.encode(it.as_bytes()))));
        let args = text::shell_args(&self.args());
        lines
            .extend((!args.is_empty()).then(|| row("Arguments", &text::escape(args.trim_start()))));
        let inputs = self.receipt.table.inputs();
        lines.extend(
            inputs.map(|it| row("Input", &format!("{} {}", text::escape(&it.name), it.cid))),
        );
        lines.push(row("Access", &text::escape(&access_text(&command.access))));
        lines
    }

    fn file_lines(&self) -> Vec<String> {
        let Some(files) = &self.files else {
            return vec![row("Files", "none were checked; name their directory with --outputs")];
        };
        let intact = text::plural(files.signed - files.wrong.len(), "file");
        let wrong = files
            .wrong
            .iter()
            .map(|(path, how)| row("FAIL", &format!("{}: {how}", text::path(path))));
        [row("Files", &format!("{intact} as the devices signed them"))]
            .into_iter()
            .chain(wrong)
            .chain(path_list("not covered by a receipt", &files.unknown))
            .collect()
    }
}

fn device_line(device: &ProvenDevice, names: &OwnerNames) -> String {
    let name = |owner| format!("of {}, ", text::escape(&names.owner(&owner)));
    let what = match (&device.record, device.started) {
        (Some((time, record)), _) => {
            let line =
                if record.line.is_empty() { String::new() } else { format!(": {}", record.line) };
            format!("{} at {}{line}", record.end, text::format_time(*time))
        }
        (None, Some(time)) => format!("began at {}, no record", text::format_time(time)),
        (None, None) => "no record".into(),
    };
    row(&device.device.short(), &(device.owner.map(name).unwrap_or_default() + &what))
}

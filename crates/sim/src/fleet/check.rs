//! The promises of a command, checked against the programs that really ran and against the receipts.

use super::{Simulation, device::Run, liar::Lie};
use identity::PublicKey;
use protocol::{
    Height, JobId, Tx,
    fleet::{Action, Command, CommandReceipt, DeviceEnd, FleetTx, ProvenDevice},
};
use std::collections::BTreeMap;

fn ensure(holds: bool, broken: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(broken.into()) }
}

/// The history of one order, according to the blocks.
struct History {
    job: JobId,
    command: Command,
    /// The block that opened each wave.
    opened: Vec<Height>,
    devices: BTreeMap<PublicKey, ProvenDevice>,
}

impl History {
    fn end_of(&self, device: &PublicKey) -> Option<DeviceEnd> {
        self.devices.get(device)?.record.as_ref().map(|(_, record)| record.end)
    }

    fn is_open(&self, device: &PublicKey, height: Height) -> bool {
        let opened = self.devices.get(device).and_then(|it| self.opened.get(it.wave as usize - 1));
        opened.is_some_and(|opened| *opened <= height)
    }
}

impl Simulation {
    pub(super) fn check(&mut self) -> Result<(), String> {
        let histories = self.jobs().map(|job| self.history(job)).collect::<Result<Vec<_>, _>>()?;
        let mut runs: Vec<Vec<&Run>> = vec![Vec::new(); self.devices.len()];
        self.runs.iter().for_each(|run| runs[run.device].push(run));
        for (number, runs) in runs.iter().enumerate() {
            let checked = self.check_device(number, runs, &histories);
            checked.map_err(|broken| format!("device {number} {broken}"))?;
        }
        for history in &histories {
            let kind = match history.command.follows {
                None => "command",
                Some(_) if history.command.is_rollback() => "rollback",
                Some(_) => "rerun",
            };
            let ends = history.devices.keys().filter_map(|device| history.end_of(device));
            ends.for_each(|end| self.count(&format!("{kind}: {end}")));
        }
        Ok(())
    }

    /// Verifies the receipt of an order, which also shows that no device has two records.
    fn history(&self, job: JobId) -> Result<History, String> {
        let file = self.chain.receipt(job).encode();
        let receipt = CommandReceipt::decode(&file).map_err(|error| error.to_string())?;
        let report =
            receipt.verify(Some(self.chain.network())).map_err(|error| error.to_string())?;
        let record = self.chain.tip().command(&job).ok_or("the ledger has dropped a command")?;
        for ProvenDevice { device, owner, record: proven, .. } in &report.devices {
            let on_ledger = record.recorded(device).map(|it| (it.time, it.record.as_ref().clone()));
            ensure(*proven == on_ledger && owner.is_some(), "a receipt differs from the ledger")?;
        }
        let devices = report.devices.into_iter().map(|proven| (proven.device, proven)).collect();
        let (command, opened) = (record.command().clone(), vec![report.ordered]);
        let mut history = History { job, command, opened, devices };
        let mut controls = Vec::new();
        for block in &receipt.blocks {
            let height = block.header.height;
            for (tx, _) in &block.txs {
                let Tx::Fleet(tx) = tx else { continue };
                let FleetTx::Control(control) = tx.as_ref() else {
                    ensure(history.is_open(&tx.signer(), height), "a start came before its wave")?;
                    continue;
                };
                ensure(control.by == record.order.payload.home, "a stranger has steered")?;
                ensure(!controls.contains(&control), "a control has counted twice")?;
                controls.push(control);
                history
                    .opened
                    .extend((control.payload.action == Action::OpenNextWave).then_some(height));
            }
        }
        Ok(history)
    }

    fn check_device(&self, number: usize, runs: &[&Run], all: &[History]) -> Result<(), String> {
        let (device, lie) = (self.devices[number].key.public(), self.devices[number].lie);
        let is_silent = lie == Some(Lie::SilentAfterStart);
        ensure(is_silent || all[0].end_of(&device).is_some(), "has no record")?;
        for history in all {
            let runs: Vec<_> = runs.iter().filter(|run| run.job == history.job).collect();
            ensure(runs.len() <= history.command.attempts().into(), "ran an order too often")?;
            let in_wave = runs.iter().all(|run| history.is_open(&device, run.height));
            ensure(in_wave, "ran before its wave")?;
            let is_true = match history.end_of(&device) {
                Some(end @ DeviceEnd::Ended(_)) => runs.iter().any(|run| run.end == end),
                Some(DeviceEnd::Refused) => runs.is_empty(),
                Some(_) => true,
                None => runs.is_empty(),
            };
            ensure(is_true || lie.is_some(), "has a record that is not what happened")?;
        }
        let of_kind =
            |rollbacks| all.iter().filter(move |it| it.command.is_rollback() == rollbacks);
        let is_completed = |it: &&History| it.end_of(&device).is_some_and(DeviceEnd::is_completed);
        for rollbacks in [false, true] {
            let completed: Vec<_> = of_kind(rollbacks).filter(is_completed).collect();
            ensure(completed.len() <= 1, "has completed twice")?;
            let mut runs = runs.iter().filter(|run| of_kind(rollbacks).any(|it| it.job == run.job));
            if let Some(completed) = completed.first().filter(|_| lie.is_none()) {
                let is_last = runs.next_back().is_some_and(|run| run.job == completed.job);
                ensure(is_last, "ran again after its completion")?;
            }
        }
        let is_undone = of_kind(true).any(|it| it.end_of(&device).is_some());
        let must_undo = self.setting.heals && of_kind(false).any(|it| is_completed(&it));
        ensure(is_undone == must_undo, "has undone nothing, or has missed the rollback")
    }
}

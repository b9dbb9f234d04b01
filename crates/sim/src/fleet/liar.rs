//! Devices that lie. Apart from their lie they behave like the others.

use super::Simulation;
use protocol::{
    End, Tx,
    fleet::{Action, Control, DeviceEnd, DeviceRecord, FleetTx, Hold, Start},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lie {
    RecordForAnother,
    /// It sends records that contradict its own, also before it begins.
    TwoRecords,
    StartBeforeWave,
    /// It sends transactions of earlier blocks again.
    Replay,
    ForgedControl,
    SilentAfterStart,
}

impl Lie {
    pub(super) const ALL: [Self; 6] = [
        Self::RecordForAnother,
        Self::TwoRecords,
        Self::StartBeforeWave,
        Self::Replay,
        Self::ForgedControl,
        Self::SilentAfterStart,
    ];
}

impl Simulation {
    /// Lets a liar send a transaction after one block in four. It knows the latest state.
    pub(super) fn lie(&mut self, number: usize) {
        let Some(lie) = self.devices[number].lie else { return };
        if !self.random.chance(25) {
            return;
        }
        let job = self.home.orders[self.random.index(self.home.orders.len())].0;
        let (nonce, chain, key) = (self.nonce(), &self.chain, &self.devices[number].key);
        let Some(command) = chain.tip().command(&job) else { return };
        let record =
            |code| chain.sign(DeviceRecord::new(job, DeviceEnd::Ended(End::Exit(code)), ""), key);
        let tx: Tx = match lie {
            Lie::RecordForAnother => {
                let mut forged = record(0);
                forged.by = self.devices[(number + 1) % self.devices.len()].key.public();
                FleetTx::Record(forged).into()
            }
            Lie::TwoRecords => FleetTx::Record(record(u32::from(self.random.chance(50)))).into(),
            Lie::StartBeforeWave => {
                let status = chain.tip().device_statuses(command, &[key.public()], self.now).pop();
                if status.is_none_or(|status| status.hold != Some(Hold::Wave)) {
                    return;
                }
                FleetTx::Start(chain.sign(Start { job, attempt: 1, nonce }, key)).into()
            }
            Lie::Replay => {
                let txs = &chain.blocks()[self.random.index(chain.blocks().len())].txs;
                if txs.is_empty() {
                    return;
                }
                txs[self.random.index(txs.len())].clone()
            }
            Lie::ForgedControl => {
                let action = [Action::OpenNextWave, Action::Resume, Action::Cancel];
                let (after, action) = (command.rollout.last_control, action[self.random.index(3)]);
                let mut control = chain.sign(Control { job, after, action }, key);
                if self.random.chance(50) {
                    control.by = command.order.payload.home;
                }
                FleetTx::Control(control).into()
            }
            Lie::SilentAfterStart => return,
        };
        self.submit(tx);
    }
}

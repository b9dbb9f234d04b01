//! Opens the waves of the commands whose home this node is.

use crate::{Fleet, has_ended, resender::Resender};
use identity::{SecretKey, Signed};
use ledger::{Ledger, LedgerCommand};
use protocol::{
    fleet::{Action, Control, FleetTx},
    port::Presence,
};
use std::time::{Duration, Instant};

/// How often the node checks whether it has waited long enough for a device.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// For this long after its start, the node cannot tell which devices are offline.
const CONNECT_TIME: Duration = Duration::from_secs(10);

impl Fleet {
    pub(crate) async fn open_waves(self) -> anyhow::Result<()> {
        let (chain, started) = (&self.home().chain, Instant::now());
        let (mut head, mut resender) = (chain.head(), Resender::new(self.home()));
        loop {
            head.borrow_and_update();
            let ledger = chain.ledger();
            let mut waiting = ledger.open_commands();
            waiting.retain(|record| {
                let (command, rollout) = (record.command(), &record.rollout);
                command.has_wave_after(rollout.open_waves)
                    && rollout.halt.is_none()
                    && !has_ended(record, &ledger)
            });
            let is_connecting = started.elapsed() < CONNECT_TIME;
            let next = |record: &&LedgerCommand| self.next_control(&ledger, record, is_connecting);
            resender.send(waiting.iter().filter_map(next).collect()).await;
            tokio::select! {
                changed = head.changed() => changed?,
                () = tokio::time::sleep(CHECK_INTERVAL), if !waiting.is_empty() => {}
            }
        }
    }

    fn next_control(
        &self,
        ledger: &Ledger,
        record: &LedgerCommand,
        is_connecting: bool,
    ) -> Option<FleetTx> {
        let home = record.order.payload.home;
        let key = self.control_key(ledger, record)?;
        // Another machine with the owner's key stands in while the home is away.
        if home != self.home().key.public()
            && (is_connecting || self.context.poll_presence(&home) != Presence::Offline)
        {
            return None;
        }
        let time = ledger.next_time(self.home().clock.now());
        let mut status = self.status(ledger, record, time);
        if is_connecting {
            status.devices.iter_mut().for_each(|device| device.online = Some(true));
        }
        Some(sign_control(ledger, record, status.next_action(time)?, &key))
    }

    /// The key with which this node can steer a command: its own if it is the home, or else that of the
    /// home's owner. Requests that need the owner's key say why it cannot be read.
    pub(crate) fn control_key(&self, ledger: &Ledger, record: &LedgerCommand) -> Option<SecretKey> {
        let (home, me) = (record.order.payload.home, self.home().key.public());
        if home == me {
            return Some(self.home().key.clone());
        }
        let owner = ledger.roster().node(&home).or(ledger.roster().removed_node(&home))?.owner;
        ledger.roster().node(&me).filter(|node| node.owner == owner)?;
        self.context.data.owner_key().ok()?.filter(|key| ledger.present_key(&owner) == key.public())
    }
}

pub(crate) fn sign_control(
    ledger: &Ledger,
    record: &LedgerCommand,
    action: Action,
    key: &SecretKey,
) -> FleetTx {
    let control = Control { job: record.job, after: record.rollout.last_control, action };
    FleetTx::Control(Signed::new(control, ledger.network(), key))
}

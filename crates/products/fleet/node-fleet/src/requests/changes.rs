//! Pauses, resumes and cancels commands.

use crate::{Fleet, has_ended, rollouts::sign_control};
use api::{ApiError, Code, CommandChange, request::Caller};
use futures::future::{Either, try_join_all};
use identity::{SecretKey, Signed};
use ledger::{Ledger, LedgerCommand};
use node_core::errors::internal;
use protocol::{
    Job, JobId, Tx,
    fleet::{Action, Control, FleetTx, Follows, Halt, PauseCause},
};

/// How often a change is signed again because a wave has opened meanwhile.
const CONTROL_TRIES: usize = 16;

/// What a caller may do to a command on this node.
enum Power {
    /// Everything, with this key.
    Steer(Box<SecretKey>),
    CancelOnOwnDevices,
}

impl Fleet {
    /// Pauses, resumes or cancels a command. A cancellation also ends its later reruns, as far as the
    /// caller may cancel them.
    pub async fn change_command(
        &self,
        caller: Caller,
        job: JobId,
        change: CommandChange,
    ) -> Result<(), ApiError> {
        let ledger = self.home().chain.ledger();
        let is_cancel = change == CommandChange::Cancel;
        let mut records = if is_cancel { open_reruns(&ledger, job) } else { Vec::new() };
        records.extend(ledger.command(&job));
        let home = records.last().ok_or_else(|| not_running(job))?.order.payload.home.short();
        let mut changes = Vec::new();
        for record in records {
            match self.power_over(&ledger, record, &caller) {
                Some(Power::Steer(key)) => {
                    changes.push(Either::Left(self.steer(record.job, change, *key)))
                }
                Some(Power::CancelOnOwnDevices) if is_cancel => {
                    changes.push(Either::Right(self.cancel_on_own_devices(record)))
                }
                _ if record.job == job => return Err(not_yours(&home)),
                _ => {}
            }
        }
        if changes.is_empty() {
            return Err(not_yours(&home));
        }
        try_join_all(changes).await.map(drop)
    }

    fn power_over(
        &self,
        ledger: &Ledger,
        record: &LedgerCommand,
        caller: &Caller,
    ) -> Option<Power> {
        if caller.holder().is_some_and(|key| key != Job::submitter(&record.order)) {
            return None;
        }
        if let Some(key) = self.control_key(ledger, record) {
            return Some(Power::Steer(Box::new(key)));
        }
        let owner = ledger.roster().node(&self.context.me())?.owner;
        let is_affected = ledger.device_owners(record).any(|other| other == owner);
        (is_affected && caller.holder().is_none()).then_some(Power::CancelOnOwnDevices)
    }

    async fn cancel_on_own_devices(&self, record: &LedgerCommand) -> Result<(), ApiError> {
        let ((owner, key), job) = (self.context.owner_key()?, record.job);
        let control = Control { job, after: record.ordered, action: Action::CancelOnOwnDevices };
        let tx = FleetTx::Control(Signed::new(control, self.home().chain.network(), &key));
        let is_cancelled = |ledger: &Ledger| {
            ledger.command(&job).is_none_or(|it| it.cancelled_by.contains(&owner))
        };
        self.context.submit_until_final(&tx.into(), is_cancelled).await
    }

    async fn steer(
        &self,
        job: JobId,
        change: CommandChange,
        key: SecretKey,
    ) -> Result<(), ApiError> {
        for _ in 0..CONTROL_TRIES {
            let ledger = self.home().chain.ledger();
            let record = ledger.command(&job).ok_or_else(|| not_running(job))?;
            let Some(action) = action_for(change, record.rollout.halt)? else { return Ok(()) };
            let tx = Tx::from(sign_control(&ledger, record, action, &key));
            let before = (record.rollout.last_control, record.rollout.halt);
            let has_changed = |ledger: &Ledger| {
                ledger
                    .command(&job)
                    .is_none_or(|it| (it.rollout.last_control, it.rollout.halt) != before)
            };
            self.context.submit_until_final(&tx, has_changed).await?;
            // Only a cancellation can come before a resumption. Failures may have paused the command
            // again already.
            let halt = self.home().chain.ledger().command(&job).and_then(|it| it.rollout.halt);
            if change == CommandChange::Resume && halt != Some(Halt::Cancelled) {
                return Ok(());
            }
        }
        Err(internal("the command changed again and again"))
    }
}

/// The action that makes a change; `None` if the command is in that state already.
fn action_for(change: CommandChange, halt: Option<Halt>) -> Result<Option<Action>, ApiError> {
    Ok(match (change, halt) {
        (CommandChange::Cancel, Some(Halt::Cancelled))
        | (CommandChange::Pause, Some(Halt::Paused(_)))
        | (CommandChange::Resume, None) => None,
        (_, Some(Halt::Cancelled)) => {
            return Err(ApiError::new(Code::Refused, "the command was cancelled")
                .next("give it to the remaining devices with: polity rerun JOB"));
        }
        (CommandChange::Cancel, _) => Some(Action::Cancel),
        (CommandChange::Pause, _) => Some(Action::Pause(PauseCause::Requested)),
        (CommandChange::Resume, _) => Some(Action::Resume),
    })
}

/// The later orders that repeat a command or a rollback, and that a device may still begin. The ledger
/// may have dropped the command itself.
fn open_reruns(ledger: &Ledger, job: JobId) -> Vec<&LedgerCommand> {
    let record = ledger.command(&job);
    let follows = record.and_then(|it| it.command().follows).unwrap_or(Follows::Reruns(job));
    let is_open_rerun = |other: &&LedgerCommand| {
        other.command().follows == Some(follows)
            && record.is_none_or(|record| record.sequence < other.sequence)
            && !has_ended(other, ledger)
    };
    ledger.commands().filter(is_open_rerun).collect()
}

fn not_running(job: JobId) -> ApiError {
    ApiError::new(Code::NotFound, format!("there is no running command {job}"))
        .next("list the jobs with: polity job list")
}

fn not_yours(home: &str) -> ApiError {
    ApiError::new(Code::Refused, "this command is not yours to change here").next(format!(
        "ask node {home}, to which it was submitted; the owner of a device can end it there with: \
         polity job cancel"
    ))
}

//! The requests about commands to devices.

use crate::{Fleet, rollouts::sign_control};
use api::{
    ApiError, Code, CommandChange, CommandInfo, CommandSummary, path,
    request::{
        Caller,
        list::{ChangeCommand, GetCommand, ListCommands, OrderCommand},
    },
};
use futures::FutureExt;
use identity::Signed;
use ledger::{Ledger, LedgerCommand};
use node_core::{RoutesTo, errors::internal};
use protocol::{
    Job, JobId, Tx,
    fleet::{Action, Halt, PauseCause},
};
use std::time::Duration;

/// How often a change is signed anew because a wave has opened meanwhile.
const CONTROL_TRIES: usize = 16;

pub(super) fn routes(routes: &mut RoutesTo<'_, Fleet>) {
    routes.on(|fleet, OrderCommand { order, dry_run }, _| {
        fleet.order_command(*order, dry_run).boxed()
    });
    routes.on_sync(|fleet, ListCommands { all }, call| Ok(fleet.list_commands(call.caller, all)));
    routes.on(|fleet, request: GetCommand, _| fleet.describe_command(request).boxed());
    routes.on(|fleet, ChangeCommand { job, change }, call| {
        fleet.change_command(call.caller, job, change).boxed()
    });
}

impl Fleet {
    async fn order_command(&self, order: Signed<Job>, dry_run: bool) -> Result<(), ApiError> {
        let (job, by) = (order.payload.id(), order.by.short());
        if self.knows(&job) {
            return Ok(());
        }
        let admitted = self.home().admit_command(order, dry_run).await;
        let order =
            admitted.inspect_err(|error| tracing::info!(%job, by, %error, "refused a command"))?;
        if !dry_run {
            let tx = Tx::Order(Box::new(order.order().clone()));
            self.context.submit_until_final(&tx, |ledger| ledger.command(&job).is_some()).await?;
            tracing::info!(%job, by, "accepted a command");
        }
        Ok(())
    }

    fn list_commands(&self, caller: Caller, all: bool) -> Vec<CommandSummary> {
        let (ledger, me) = (self.home().chain.ledger(), self.context.me());
        let submitter = caller.holder().or(ledger.roster().node(&me).map(|node| node.owner));
        let concerns_me = |record: &LedgerCommand| {
            record.names(&me) || self.home().chain.has_same_owner(&record.order.payload.home, &me)
        };
        let is_own = |record: &LedgerCommand| Some(Job::submitter(&record.order)) == submitter;
        let mut found = self.summaries(&ledger, |record| is_own(record) || concerns_me(record));
        found.retain(|summary| all || Some(summary.submitter) == submitter);
        found.truncate(path::JOBS);
        found
    }

    async fn describe_command(&self, request: GetCommand) -> Result<CommandInfo, ApiError> {
        let GetCommand { job, after, wait_ms } = request;
        let (chain, mut head) = (&self.home().chain, self.home().chain.head());
        let version = || chain.ledger().command(&job).map(|record| record.rollout.version);
        let changed = async {
            while after.is_some() && version() == after && head.changed().await.is_ok() {}
        };
        let wait = Duration::from_millis(wait_ms.unwrap_or(0).min(path::STREAM_WAIT_MS));
        let _unchanged = tokio::time::timeout(wait, changed).await;
        self.describe(&job).await
    }

    /// Pauses, resumes or cancels a command.
    pub async fn change_command(
        &self,
        caller: Caller,
        job: JobId,
        change: CommandChange,
    ) -> Result<(), ApiError> {
        for _ in 0..CONTROL_TRIES {
            let ledger = self.home().chain.ledger();
            let record = ledger.command(&job).ok_or_else(|| {
                ApiError::new(Code::NotFound, format!("there is no running command {job}"))
                    .next("see which there are with: polity job list")
            })?;
            let is_allowed = caller.holder().is_none_or(|key| key == Job::submitter(&record.order));
            let key = self.control_key(&ledger, record).filter(|_| is_allowed);
            let key = key.ok_or_else(|| {
                let home = record.order.payload.home.short();
                ApiError::new(Code::Refused, "this command is not yours to change here").next(format!(
                    "ask node {home}, to which it was submitted; or end its right: polity grant revoke"
                ))
            })?;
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

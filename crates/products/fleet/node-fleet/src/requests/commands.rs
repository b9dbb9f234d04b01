//! The requests about commands to devices.

use crate::Fleet;
use api::{
    ApiError, Code, CommandInfo, CommandSummary, path,
    request::{
        Caller,
        list::{ChangeCommand, GetCommand, ListCommands, OrderCommand},
    },
};
use futures::FutureExt;
use identity::Signed;
use ledger::LedgerCommand;
use node_core::RoutesTo;
use protocol::{Job, Tx};
use std::{collections::BTreeSet, time::Duration};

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
        if !dry_run {
            self.fetch_files_of_follow_up(&order).await?;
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

    /// The files of a rerun or a rollback are at the home of the first order, which may be another node.
    async fn fetch_files_of_follow_up(&self, order: &Signed<Job>) -> Result<(), ApiError> {
        let (job, ledger) = (&order.payload, self.home().chain.ledger());
        let original = job.command.as_ref().and_then(|it| ledger.command(&it.follows?.original()));
        let home = original.map(|original| original.order.payload.home);
        let Some(home) = home.filter(|home| *home != self.context.me()) else { return Ok(()) };
        // Only an order that the ledger would take makes this node fetch anything.
        self.home().admit_command(order.clone(), true).await?;
        let from = self.sources(home);
        self.context.executor.fetch_all_files(job, &from).await.map_err(|reason| {
            ApiError::new(
                Code::ObjectUnavailable,
                format!("cannot fetch the command's files: {reason}"),
            )
            .next(format!("try again when node {} is online, or give a new command", home.short()))
        })
    }

    fn list_commands(&self, caller: Caller, all: bool) -> Vec<CommandSummary> {
        let (ledger, me) = (self.home().chain.ledger(), self.context.me());
        let owner = ledger.roster().owner_of(&me);
        let submitter = caller.holder().or(owner);
        let is_own = |record: &LedgerCommand| Some(Job::submitter(&record.order)) == submitter;
        // Commands of others can conflict with the caller's on the devices of these owners.
        let own = ledger.commands().filter(|record| is_own(record));
        let owners: BTreeSet<_> =
            own.flat_map(|it| ledger.device_owners(it)).chain(owner).collect();
        let concerns_me =
            |record: &LedgerCommand| ledger.device_owners(record).any(|it| owners.contains(&it));
        let mut found = self.summaries(&ledger, concerns_me);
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
}

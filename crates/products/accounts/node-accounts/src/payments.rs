//! Settlements: by the creditor's word, or by its payment program when the debtor reports a payment.

use crate::{
    AccountService, DAILY_BYTES,
    driver::MAX_SESSIONS,
    store::AccountStore,
    wire::{ACCOUNTS, Connection, Message},
};
use api::{ApiError, Code};
use concurrency::{Watchdog, lock};
use identity::{PublicKey, Signed};
use node_core::errors::refused;
use protocol::{
    accounts::{Amount, Entry, Settlement},
    printable,
};
use std::{process::Stdio, sync::Arc, time::Duration};
use tokio::{process::Command, time::timeout};

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(20);
/// How often one party can start the program in a day.
const DAILY_RUNS: usize = 256;
const NO_PROGRAM: &str = "it has no payment program";
const PROGRAM_FAILED: &str = "its payment program has failed";
/// The exit code of a program that cannot check payments: `EX_UNAVAILABLE` of `sysexits.h`.
const CANNOT_CHECK: i32 = 69;

impl AccountStore {
    fn settlement(
        &self,
        debtor: PublicKey,
        amount: Amount,
        reference: String,
    ) -> Result<Settlement, ApiError> {
        let settlement =
            Settlement { debtor, creditor: self.owner, time: self.clock.now(), amount, reference };
        settlement.check().map_err(refused)?;
        Ok(settlement)
    }

    /// Records a payment, once for each reference.
    pub(crate) async fn settle(
        self: &Arc<Self>,
        debtor: PublicKey,
        amount: Amount,
        reference: String,
    ) -> Result<(), ApiError> {
        let settlement = self.settlement(debtor, amount, reference.clone())?;
        let entry = Entry::Settlement(Signed::new(settlement, self.chain.network(), &self.key));
        let settle = move |store: &Self| {
            let mut log = lock(&store.entries);
            match log.index.payments.get(&(debtor, reference)) {
                Some(earlier) => Ok(*earlier),
                None => store.add(&mut log, vec![entry], true).map(|()| amount),
            }
        };
        match self.run(settle).await? {
            settled if settled == amount => Ok(()),
            earlier => Err(ApiError::new(
                Code::Duplicate,
                format!("a payment of {earlier} already has this reference"),
            )
            .next("give each payment its own reference")),
        }
    }
}

impl AccountService {
    /// The creditor's side. The debtor reads the error's message.
    pub(crate) async fn confirm_payment(
        &self,
        debtor: PublicKey,
        amount: Amount,
        reference: String,
    ) -> Result<(), ApiError> {
        let store = self.store.wait().await;
        let command = self.config.confirm_payment.split_first().filter(|_| debtor != store.owner);
        let (program, args) = command.ok_or_else(|| refused(NO_PROGRAM))?;
        store.settlement(debtor, amount, reference.clone())?;
        self.charge(debtor, DAILY_BYTES / DAILY_RUNS)?;
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
        command.env("POLITY_DEBTOR", debtor.to_string()).env("POLITY_AMOUNT", amount.to_string());
        command.env("POLITY_REFERENCE", &reference).process_group(0);
        let run = async {
            let mut child = command.spawn()?;
            let _watchdog = Watchdog::start(&child);
            child.wait().await
        };
        let status = timeout(PROGRAM_TIMEOUT, run).await.unwrap_or_else(|late| Err(late.into()));
        match status {
            Ok(status) if status.success() => store.settle(debtor, amount, reference).await,
            Ok(status) if status.code() == Some(CANNOT_CHECK) => Err(refused(PROGRAM_FAILED)),
            Ok(_) => Err(refused("its payment program does not confirm it")),
            Err(error) => {
                tracing::warn!(program, %error, "confirm_payment in config.toml has failed");
                Err(refused(PROGRAM_FAILED))
            }
        }
    }

    /// The debtor's side. Asks the creditor's nodes until one has a payment program.
    pub(crate) async fn report_payment(
        &self,
        creditor: PublicKey,
        amount: Amount,
        reference: String,
    ) -> Result<(), ApiError> {
        let store = self.store.wait().await;
        store.settlement(creditor, amount, reference.clone())?;
        let mut failure = ApiError::new(Code::Unavailable, "no machine of that owner has answered")
            .next("try again; a payment counts only once");
        for peer in self.remote_nodes(store, creditor).into_iter().take(MAX_SESSIONS) {
            let ask = async {
                let mut connection = Connection(self.home.streams.open(peer, ACCOUNTS).await?);
                connection.ask(Message::Paid { amount, reference: reference.clone() }).await
            };
            let Ok(Ok(Message::Answer { refusal })) = timeout(2 * PROGRAM_TIMEOUT, ask).await
            else {
                continue;
            };
            let Some(reason) = refusal else {
                self.refresh(vec![peer]).await;
                return Ok(());
            };
            let why = printable(&reason, 200);
            let (debtor, quoted) = (store.owner, reference.replace('\'', r#"'"'"'"#));
            let remedy = if reason == PROGRAM_FAILED {
                "ask that owner to look for the cause in its node's log, or"
            } else {
                "check the amount and the reference, try again once the payment has arrived, or \
                 ask that owner"
            };
            let next = format!(
                "{remedy} to run: polity account settle {debtor} {amount} --reference='{quoted}'"
            );
            failure =
                refused(format!("the other owner has not settled the payment: {why}")).next(next);
            if reason != NO_PROGRAM {
                break;
            }
        }
        Err(failure)
    }
}

//! Answers the owner's requests about accounts.

use crate::{
    AccountService,
    deliveries::price_of,
    driver::MAX_SESSIONS,
    record_file::decode,
    store::{AccountStore, owner_of},
};
use api::{
    ApiError, Code,
    accounts::{AccountChange, AccountInfo},
    request::list::{ChangeAccount, GetStatement, ListAccounts},
};
use concurrency::lock;
use futures::{FutureExt, StreamExt, stream};
use identity::{PublicKey, Signed};
use node_core::{
    RoutesTo,
    errors::{internal, members_not_proven, refused},
};
use protocol::{
    PROOF_RULES,
    accounts::{
        ACCOUNT_RULES, Account, Amount, CountedLines, Credit, Entry, Period, StatementHead,
        StatementWriter, Sum,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};

/// How long a request waits for other nodes.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn routes(routes: &mut RoutesTo<'_, AccountService>) {
    routes.on::<ListAccounts>(|service, request, _| service.list(request.local).boxed());
    routes.on::<ChangeAccount>(|service, request, _| service.change(request).boxed());
    routes.on::<GetStatement>(|service, request, _| {
        async move { Ok(service.statement(request).await?.into()) }.boxed()
    });
}

/// This owner is in debt for its own use, and no bill of the other owner explains the payment.
fn is_wrong_sided(account: &Account, amount: Amount) -> bool {
    let Account { balance, provided, used, .. } = account;
    *balance < Sum::ZERO && used.charged > used.paid && provided.paid + amount > provided.charged
}

impl AccountService {
    async fn list(&self, is_local: bool) -> Result<Vec<AccountInfo>, ApiError> {
        let store = self.ready().await?;
        if !is_local {
            self.collect_usage(true).await?;
            let mut peers = self.home.streams.peers();
            peers.retain(|peer| !self.home.is_local(peer) && store.chain.admits(peer));
            self.refresh(peers).await;
        }
        Ok(store.run(|store| Ok(store.infos())).await?.into_values().collect())
    }

    async fn change(
        &self,
        ChangeAccount { owner, change }: ChangeAccount,
    ) -> Result<AccountInfo, ApiError> {
        let store = self.ready_for(owner).await?;
        // Another machine may have a later credit, or the same payment.
        self.refresh(Vec::new()).await;
        match change {
            AccountChange::Credit { limit } => {
                self.home.require_rules(ACCOUNT_RULES).await?;
                store.run(move |store| store.set_credit(owner, limit)).await?;
            }
            AccountChange::Settle { amount, reference, advance } => {
                if !advance {
                    self.check_debtor(store, owner, amount, reference.clone()).await?;
                }
                store.settle(owner, amount, reference).await?
            }
            AccountChange::Paid { amount, reference } => {
                self.report_payment(owner, amount, reference).await?
            }
        }
        self.refresh(self.contacts(store, owner)).await;
        let info = store.run(|store| Ok(store.infos())).await?.remove(&owner);
        Ok(info.unwrap_or_else(|| store.info(Account::new(owner))))
    }

    /// A payer who settles by mistake would raise their own debt, and could not take that back.
    async fn check_debtor(
        &self,
        store: &Arc<AccountStore>,
        debtor: PublicKey,
        amount: Amount,
        reference: String,
    ) -> Result<(), ApiError> {
        // The latest bills may still be with the other owner.
        self.refresh(self.contacts(store, debtor)).await;
        let may_settle = move |store: &AccountStore| {
            let is_repeated =
                lock(&store.entries).index.payments.contains_key(&(debtor, reference));
            let info = store.infos().remove(&debtor);
            Ok(is_repeated || info.is_none_or(|info| !is_wrong_sided(&info.account, amount)))
        };
        if store.run(may_settle).await? {
            return Ok(());
        }
        Err(refused("that owner owes you nothing, and settling signs that they have paid you").next(
            "for an advance or a correction, add --advance; if you have paid them, use: polity account paid",
        ))
    }

    async fn statement(
        &self,
        GetStatement { owner: other, from, until }: GetStatement,
    ) -> Result<Vec<u8>, ApiError> {
        let store = self.ready_for(other).await?;
        if from >= until {
            return Err(refused("the period must end after it begins"));
        }
        if from > store.clock.now() {
            return Err(refused(format!("the period begins in the future, at {from}"))
                .next("check the year and the month"));
        }
        self.home.require_rules(PROOF_RULES).await?;
        self.collect_usage(true).await?;
        self.refresh(self.contacts(store, other)).await;
        let (chain, ledger, owners) = (&store.chain, store.chain.ledger(), [store.owner, other]);
        let nodes = ledger.roster().nodes().chain(ledger.roster().removed_nodes());
        let nodes =
            nodes.filter(|(_, it)| owners.contains(&it.owner)).map(|(node, _)| *node).collect();
        let proofs = chain.member_proofs(&nodes, &owners, None).await.map_err(internal)?;
        let head = StatementHead {
            genesis: chain.genesis().clone(),
            hand_overs: chain.hand_overs(chain.ledger().epoch()).await.map_err(internal)?,
            membership: proofs.ok_or_else(members_not_proven)?.membership,
            owner: store.owner,
            other,
            period: Period { from, until },
        };
        let file = store.run(move |store| store.write_statement(head)).await?;
        file.ok_or_else(|| {
            refused("the statement would be too large to verify").next("choose a shorter period")
        })
    }

    /// Exchanges entries with these peers and some of this owner's machines. What is unfinished after
    /// a moment continues in the background.
    pub(crate) async fn refresh(&self, peers: Vec<PublicKey>) {
        let store = self.store.wait().await;
        let mut open: BTreeSet<_> =
            peers.into_iter().chain(self.contacts(store, store.owner)).collect();
        let exchanges: Vec<_> =
            open.iter().map(|&peer| self.exchange(peer).map(move |_| peer).boxed()).collect();
        let mut ended = stream::iter(exchanges).buffer_unordered(MAX_SESSIONS);
        let deadline = tokio::time::Instant::now() + REFRESH_TIMEOUT;
        while let Ok(Some(peer)) = tokio::time::timeout_at(deadline, ended.next()).await {
            open.remove(&peer);
        }
        lock(&store.changes).nodes.extend(open);
        store.changed.notify_one();
    }

    async fn ready(&self) -> Result<&Arc<AccountStore>, ApiError> {
        if owner_of(&self.home.chain, &self.home.key.public()).is_none() {
            return Err(ApiError::new(Code::NotAdmitted, "this node is not a member yet")
                .next("see why with: polity doctor"));
        }
        Ok(self.store.wait().await)
    }

    async fn ready_for(&self, other: PublicKey) -> Result<&Arc<AccountStore>, ApiError> {
        let store = self.ready().await?;
        let error = if other == store.owner {
            refused("that owner is you, and your own machines cost nothing")
        } else if store.chain.ledger().roster().owner(&other).is_none() {
            ApiError::new(Code::NotFound, format!("this network has no owner …{}", other.short()))
        } else {
            return Ok(store);
        };
        Err(error.next("list the owners with: polity node list"))
    }
}

impl AccountStore {
    fn info(&self, account: Account) -> AccountInfo {
        let name = self.chain.ledger().roster().owner(&account.owner).map(|it| it.name.clone());
        AccountInfo {
            name: name.unwrap_or_default(),
            account,
            unbilled_tasks: 0,
            unbilled: Sum::ZERO,
        }
    }

    fn infos(&self) -> BTreeMap<PublicKey, AccountInfo> {
        let (mut outbox, state) = (lock(&self.outbox), lock(&self.state));
        outbox.usages.retain_mut(|usage| usage.remove_billed(&state.accounts));
        let accounts = state.accounts.accounts();
        drop(state);
        let mut infos: BTreeMap<_, _> =
            accounts.into_iter().map(|it| (it.owner, self.info(it))).collect();
        // After a restart the outbox can have a task twice.
        let mut counted = CountedLines::default();
        for usage in &outbox.usages {
            let Some(owner) = owner_of(&self.chain, &usage.node) else { continue };
            let info = infos.entry(owner).or_insert_with(|| self.info(Account::new(owner)));
            for (_, fuel) in usage.lines().filter(|(it, _)| counted.insert(it.key(self.owner))) {
                info.unbilled_tasks += 1;
                info.unbilled += price_of(&usage.order).for_fuel(fuel);
            }
        }
        infos
    }

    fn set_credit(&self, debtor: PublicKey, limit: Option<Amount>) -> io::Result<()> {
        let mut log = lock(&self.entries);
        // The latest credit holds, and the last one may come from a clock that was ahead.
        let last = log.index.credit_times.get(&debtor).copied().unwrap_or_default();
        let time = self.clock.now().max(last.after_ms(1));
        let credit = Credit { debtor, creditor: self.owner, time, limit };
        let entry = Entry::Credit(Signed::new(credit, self.chain.network(), &self.key));
        self.add(&mut log, vec![entry], true)
    }

    /// `None` if the file is too large.
    fn write_statement(&self, head: StatementHead) -> io::Result<Option<Vec<u8>>> {
        let mut rows = lock(&self.entries).index.rows.clone();
        rows.retain(|row| row.other == head.other && row.time < head.period.until);
        rows.sort_unstable();
        let mut writer = StatementWriter::new(head);
        for row in rows {
            let record = lock(&self.entries).read(&row)?;
            writer.push(&decode(&record)?);
            if writer.is_too_large() {
                return Ok(None);
            }
        }
        Ok(Some(writer.finish(self.clock.now(), &self.key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advances_and_offset_bills_are_not_wrong_sided() {
        let amount: Amount = "1".parse().unwrap();
        let times = |count: i128| Sum(count * Sum::from(amount).0);
        let owner = identity::SecretKey::from_seed([1; 32]).public();
        for (case, our_bills, their_bills, their_payments, expected) in [
            ("a debtor", 5, 0, 0, true),
            ("a debtor who was paid in full", 5, 2, 2, true),
            ("an advance", 0, 0, 0, false),
            ("a second advance", 0, 0, 3, false),
            ("a bill that later use has offset", 5, 1, 0, false),
        ] {
            let mut account = Account::new(owner);
            account.used.charged = times(our_bills);
            account.provided.charged = times(their_bills);
            account.provided.paid = times(their_payments);
            account.balance = times(their_bills - their_payments - our_bills);
            assert_eq!(is_wrong_sided(&account, amount), expected, "{case}");
        }
    }
}

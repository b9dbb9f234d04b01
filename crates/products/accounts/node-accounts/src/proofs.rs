//! Bills work with the ledger's proof when its home has not offered a bill in time.

use crate::{
    AccountService,
    store::{AccountStore, State},
};
use concurrency::lock;
use node_core::accounting::Bookkeeper;
use protocol::{
    Agreements, Height, Outcome, Part, Time, Tx,
    accounts::{Entry, RecordedWork},
    merkle::Inclusion,
};
use std::{sync::Arc, time::Duration};

/// The maximum size of the outcomes in one entry, which must fit into a message.
const OUTCOME_BYTES: usize = 4 << 20;

impl AccountService {
    pub(crate) async fn prove_debts(self: Arc<Self>) -> anyhow::Result<()> {
        let (store, wait_ms) = (self.store.wait().await, self.config.bill_wait_ms);
        let (mut head, mut searched) = (store.chain.head(), (Height(0), Time(0)));
        loop {
            tokio::time::sleep(Duration::from_millis((wait_ms / 4).clamp(100, 15_000))).await;
            head.mark_unchanged();
            match store.search_blocks(&mut searched, wait_ms).await {
                Ok(true) => head.changed().await?,
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot bill work that its home has not acknowledged")
                }
            }
        }
    }
}

impl AccountStore {
    /// Continues after the `searched` block. Returns whether nothing is left until a new block.
    async fn search_blocks(
        self: &Arc<Self>,
        searched: &mut (Height, Time),
        wait_ms: u64,
    ) -> anyhow::Result<bool> {
        let time = searched.1;
        let prune = move |store: &Self| {
            let State { accounts, deliveries } = &mut *lock(&store.state);
            deliveries.prune(accounts, time)?;
            Ok(deliveries.oldest_open(time))
        };
        let Some((_, first)) = self.run(prune).await? else { return Ok(true) };
        let first = first.max(self.chain.first_block()).0.max(searched.0.0 + 1);
        for height in (first..=self.chain.ledger().tip().height.0).map(Height) {
            let Some((block, _)) = self.chain.block(height).await? else { continue };
            if self.clock.now().since_ms(block.header.time) < wait_ms {
                return Ok(false);
            }
            let mut proofs = None;
            for (index, tx) in block.txs.iter().enumerate() {
                let Tx::Agree(agreements) = tx else { continue };
                let outcomes = self.unbilled_in(agreements)?;
                let sizes = outcomes.iter().map(|it| identity::canonical::encode(it).len());
                let Some(largest) = sizes.max() else { continue };
                if proofs.is_none() {
                    let leaves: Vec<_> = block.txs.iter().map(Tx::encode).collect();
                    let finality = self.chain.finality(height).await?;
                    proofs = finality.map(|finality| (Inclusion::of_all(&leaves), finality));
                }
                let Some((inclusions, finality)) = &proofs else { return Ok(true) };
                let part = Part {
                    agreements: (**agreements).clone(),
                    header: block.header.clone(),
                    inclusion: inclusions[index].clone(),
                    finality: finality.clone(),
                };
                for some in outcomes.chunks((OUTCOME_BYTES / largest).max(1)) {
                    let work = RecordedWork {
                        creditor: self.owner,
                        node: self.key.public(),
                        part: part.clone(),
                        outcomes: some.to_vec(),
                    };
                    match self.clone().record(Entry::Recorded(Box::new(work))).await {
                        Err(error) if error.code == api::Code::Refused => {
                            tracing::warn!(%height, %error, "an agreement does not prove a debt");
                        }
                        recorded => recorded?,
                    }
                }
            }
            *searched = (height, block.header.time);
        }
        Ok(true)
    }

    fn unbilled_in(&self, agreements: &Agreements) -> anyhow::Result<Vec<Outcome>> {
        let me = self.key.public();
        let unbilled = |key| lock(&self.state).deliveries.outcome(&key).cloned();
        let mut own = agreements.reveals.iter().filter(|batch| batch.statement.by == me);
        let has_any = own.any(|batch| {
            batch.leaves.iter().any(|it| unbilled((batch.statement.payload.job, it.task)).is_some())
        });
        let settled = if has_any { agreements.check(self.chain.network())? } else { Vec::new() };
        let own = settled.iter().filter(|it| it.executors.contains(&me));
        Ok(own
            .filter_map(|it| {
                unbilled((it.statement_id, it.task)).filter(|own| own.digest() == it.outcome)
            })
            .collect())
    }
}

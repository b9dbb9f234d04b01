//! Answers what only a live view asks: news of changes, the ledger in words, and tokens for readers.

use super::{ApiService, internal, order_job::random_nonce};
use crate::changes::{of_watch, paced};
use api::{ApiError, BlockSummary, ChangeEvents, GrantToken, ReadOnlyToken, Topic};
use futures::StreamExt;
use identity::{SecretKey, Signed};
use protocol::{
    Height,
    fleet::{Grant, GrantChain, HolderProof, Labels, Permission},
};

const READING_MS: u64 = 7 * 86_400_000;

impl ApiService {
    pub(super) fn follow_changes(&self) -> ChangeEvents {
        paced(vec![
            of_watch(self.home.chain.head(), Topic::Ledger),
            of_watch(self.home.cluster.watch_applied(), Topic::Work),
            self.home.streams.events().map(|_| Topic::Peers).boxed(),
        ])
    }

    pub(super) async fn list_blocks(
        &self,
        below: Option<Height>,
    ) -> Result<Vec<BlockSummary>, ApiError> {
        let chain = &self.home.chain;
        let after_head = chain.head().borrow().0 + 1;
        let end = below.map_or(after_head, |below| below.0.min(after_head));
        let mut blocks = Vec::new();
        for height in (chain.first_block().0..end).rev().take(BlockSummary::MAX_PER_PAGE) {
            let found = chain.block(Height(height)).await.map_err(internal)?;
            blocks.extend(found.map(|(block, _)| client::ledger::summary(&block)));
        }
        Ok(blocks)
    }

    /// Grants reading to a new key, which signs one token and is forgotten.
    pub(super) fn grant_reading(&self) -> Result<ReadOnlyToken, ApiError> {
        let (_, owner_key) = self.owner_key()?;
        let holder = SecretKey::from_seed(random_nonce()?.0);
        let network = self.home.chain.network();
        let issued = self.home.clock.now();
        let until = issued.after_ms(READING_MS);
        let grant = Grant {
            holder: holder.public(),
            may: [Permission::Read].into(),
            labels: Labels::default(),
            issued,
            until,
            parent: None,
        };
        let chain = GrantChain::sign(None, grant, network, &owner_key).map_err(internal)?;
        self.data.keep_grant(&chain).map_err(internal)?;
        let grant = chain.id();
        let proof = Signed::new(HolderProof { chain, issued }, network, &holder);
        Ok(ReadOnlyToken { token: GrantToken(proof).to_string(), grant, until })
    }
}

//! Answers requests about the blocks and transactions of the ledger.

use crate::api_service::ApiService;
use api::{
    ApiError, BlockSummary, Code, FinalBlock, PlacedTx,
    request::list::{GetFinalBlock, GetHead, GetTx, ListBlocks},
};
use futures::FutureExt;
use identity::Digest;
use node_core::{RoutesTo, errors::internal};
use protocol::{Block, Height};

pub(super) fn routes(routes: &mut RoutesTo<'_, ApiService>) {
    routes.on_sync(|api, GetHead {}, _| Ok(api.home().chain.ledger().tip().clone()));
    routes.on(|api, ListBlocks { below }, _| api.list_blocks(below).boxed());
    routes.on(|api, GetFinalBlock { height }, _| api.final_block(height).boxed());
    routes.on(|api, GetTx { digest }, _| api.find_tx(digest).boxed());
}

impl ApiService {
    async fn list_blocks(&self, below: Option<Height>) -> Result<Vec<BlockSummary>, ApiError> {
        let chain = &self.home().chain;
        let after_head = chain.head().borrow().0 + 1;
        let end = below.map_or(after_head, |below| below.0.min(after_head));
        let mut blocks = Vec::new();
        for height in (chain.first_block().0..end).rev().take(BlockSummary::MAX_PER_PAGE) {
            let found = chain.block(Height(height)).await.map_err(internal)?;
            blocks.extend(found.map(|(block, _)| client::ledger::summary(&block)));
        }
        Ok(blocks)
    }

    async fn final_block(&self, height: Height) -> Result<FinalBlock, ApiError> {
        let chain = &self.home().chain;
        if height == Height(0) {
            let header = ledger::Ledger::genesis(chain.genesis()).tip().clone();
            return Ok(FinalBlock { block: Block { header, txs: Vec::new() }, finality: None });
        }
        if height < chain.first_block() {
            return Err(self.pruned(&format!("block {height}")));
        }
        let found = chain.block(height).await.map_err(internal)?;
        let (block, _) = found.ok_or_else(|| {
            let head = *chain.head().borrow();
            ApiError::new(Code::NotFound, format!("there is no block {height}; the last is {head}"))
                .next("see the last one with: polity ledger head")
        })?;
        let finality = chain.finality(height).await.map_err(internal)?;
        Ok(FinalBlock { block, finality })
    }

    async fn find_tx(&self, digest: Digest) -> Result<PlacedTx, ApiError> {
        let found = self.home().chain.find(&digest).await.map_err(internal)?;
        let (block, index) = found.ok_or_else(|| match self.home().chain.first_block() {
            Height(1) => {
                ApiError::new(Code::NotFound, format!("no final transaction is named {digest}"))
            }
            _ => self.pruned(&format!("a transaction named {digest}")),
        })?;
        let height = block.header.height;
        let tx = block.txs[index].clone();
        Ok(PlacedTx { height, index: u32::try_from(index).unwrap_or(u32::MAX), tx })
    }

    /// The error for something that is in none of the blocks that this node has kept.
    pub(crate) fn pruned(&self, what: &str) -> ApiError {
        let first = self.home().chain.first_block();
        let message =
            format!("this node keeps the blocks from {first} on, and does not have {what}");
        ApiError::new(Code::NotFound, message)
            .next("ask on a node with archive = true under [chain] in its config.toml")
    }
}

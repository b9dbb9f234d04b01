//! Builds the receipt of a command from the blocks of this node.

use crate::Fleet;
use api::{ApiError, Code};
use bytes::Bytes;
use identity::PublicKey;
use ledger::Ledger;
use node_core::{
    chain::Chain,
    errors::{internal, members_not_proven},
};
use protocol::{
    Finality, Height, JobId, TaskTable, Tx,
    fleet::{CommandReceipt, CommandStatus, FleetTx, ProvenBlock},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How long a block without a certificate of its own may wait for that of the next one.
const CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(10);

impl Fleet {
    /// The receipt with the records so far. This node then has the outputs that it could get.
    pub async fn receipt(&self, job: &JobId) -> Result<Bytes, ApiError> {
        let ledger = self.home().chain.ledger();
        match ledger.command(job) {
            Some(record) => {
                let status = ledger.command_status(record, ledger.tip().time);
                // Readers see for themselves what is missing.
                self.fetch_outputs(&ledger, &status).await;
                self.make_receipt(&ledger, &status).await
            }
            None => self.archived_receipt(job).await,
        }
    }

    pub(crate) async fn make_receipt(
        &self,
        ledger: &Ledger,
        status: &CommandStatus,
    ) -> Result<Bytes, ApiError> {
        let (chain, order) = (&self.home().chain, &status.order);
        let from = self.sources(order.payload.home);
        let table = self.home().fetcher.fetch(order.payload.table, &from).await;
        let table = table.map_err(|error| {
            ApiError::new(Code::ObjectUnavailable, format!("the command's list of files: {error}"))
                .next("ask the node to which the command was submitted")
        })?;
        let mut files = BTreeMap::new();
        for recorded in status.devices.iter().filter_map(|device| device.recorded.as_ref()) {
            let list = recorded.record.files;
            files.extend(self.file_list(list).await.map(|outputs| (list, outputs)));
        }
        let devices: BTreeSet<PublicKey> = status.command().devices.iter().copied().collect();
        let edge_vouchers: Vec<_> =
            devices.iter().filter_map(|device| ledger.edge_voucher(device)).cloned().collect();
        let edge_owners: BTreeSet<_> =
            edge_vouchers.iter().filter_map(|voucher| ledger.owner_of_key(&voucher.by)).collect();
        let blocks = proven_blocks(chain, status).await?;
        let last = blocks.last().map(|block| &block.header);
        let members = chain.member_proofs(&devices, &Vec::from_iter(edge_owners), last).await;
        let members = members.map_err(internal)?.ok_or_else(members_not_proven)?;
        let signers = members.inviters().chain(edge_vouchers.iter().map(|voucher| voucher.by));
        let roots = status.command().grants.iter().map(|grants| grants.root_key());
        let key_changes = ledger.key_proofs(signers.chain(roots).chain([order.by]));
        let epoch =
            blocks.last().map_or(0, |block| block.finality.certificate.epoch).max(members.epoch());
        let receipt = CommandReceipt {
            genesis: chain.genesis().clone(),
            table: TaskTable::decode(&table).map_err(internal)?,
            blocks,
            files: files.into_values().collect(),
            vouchers: members.vouchers,
            membership: members.membership,
            edge_vouchers,
            key_changes,
            hand_overs: chain.hand_overs(epoch).await.map_err(internal)?,
        };
        Ok(receipt.encode().into())
    }
}

/// All blocks with a transaction about the command.
async fn proven_blocks(
    chain: &Chain,
    status: &CommandStatus,
) -> Result<Vec<ProvenBlock>, ApiError> {
    let mut heights = BTreeSet::from([status.ordered, status.rollout.last_control]);
    for device in &status.devices {
        heights.extend(device.started.map(|started| started.height));
        heights.extend(device.recorded.as_ref().map(|recorded| recorded.height));
    }
    let mut blocks = Vec::new();
    // Each control names the block of the one before it, so this goes backwards.
    while let Some(height) = heights.pop_last() {
        let block = prove(chain, height, status.job).await?;
        for (tx, _) in &block.txs {
            if let Tx::Fleet(tx) = tx
                && let FleetTx::Control(control) = tx.as_ref()
            {
                heights.insert(control.payload.after);
            }
        }
        blocks.push(block);
    }
    blocks.reverse();
    Ok(blocks)
}

async fn prove(chain: &Chain, height: Height, job: JobId) -> Result<ProvenBlock, ApiError> {
    let (block, _) = chain.block(height).await.map_err(internal)?.ok_or_else(|| {
        ApiError::new(Code::NotFound, format!("this node does not have block {height}"))
            .next("ask the node to which the command was submitted")
    })?;
    let finality = tokio::time::timeout(CERTIFICATE_TIMEOUT, finality(chain, height)).await;
    let finality = finality.map_err(|_| {
        ApiError::new(Code::Unavailable, format!("block {height} has no certificate yet"))
            .next("try again")
    })??;
    Ok(ProvenBlock::of(block, finality, job))
}

async fn finality(chain: &Chain, height: Height) -> Result<Finality, ApiError> {
    let mut head = chain.head();
    loop {
        head.borrow_and_update();
        if let Some(finality) = chain.finality(height).await.map_err(internal)? {
            return Ok(finality);
        }
        head.changed().await.map_err(internal)?;
    }
}

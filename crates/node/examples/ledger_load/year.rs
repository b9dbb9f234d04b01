//! Writes the ledger of a year into the directory of one node, with real blocks and certificates.
//!
//! Four of five made-up nodes are the validators, and change again and again. In the end they hand
//! over to the real node, which can then be started.

use crate::{
    polity::{Polity, now},
    txs::{Kind, Signers},
};
use anyhow::{Context, ensure};
use bytes::Bytes;
use identity::{PublicKey, SecretKey, Signed, canonical};
use ledger::{CheckedTx, Ledger};
use protocol::{
    Certificate, Genesis, HashedTx, Params, RULES, Time, Tx, ValidatorChange, ValidatorsVote,
    port::Log,
};
use std::{collections::BTreeMap, path::Path, sync::Arc};
use storage::Journal;

const YEAR_MS: u64 = 365 * 86_400_000;
/// The real node, and five others.
const OWNERS: u32 = 6;
/// Blocks in one write to the journal.
const WRITE_BLOCKS: usize = 1_024;

/// What happens in the year.
pub(crate) struct Year {
    pub(crate) blocks: u64,
    pub(crate) txs_per_block: usize,
    /// Changes of the validators, including the last one.
    pub(crate) changes: u64,
    /// The time between blocks of the real node.
    pub(crate) heartbeat_ms: u64,
}

impl Year {
    /// Returns the bytes of all blocks.
    pub(crate) async fn write(&self, dir: &Path) -> anyhow::Result<usize> {
        let polity = Polity::new(dir.into(), OWNERS, 1);
        let mut founders = polity.founders()?;
        founders.reverse();
        let (heartbeat_ms, founded) = (self.heartbeat_ms, Time(now()?.0 - YEAR_MS));
        let leader_timeout_ms = heartbeat_ms.min(Params::default().leader_timeout_ms);
        let params = Params { rules: RULES, heartbeat_ms, leader_timeout_ms, ..Params::default() };
        let genesis = Genesis::found("year".into(), founded, founders, 4, params)?;
        polity.write_genesis(&genesis)?;
        let signers = Signers::new(&polity, &genesis)?;
        let keys = (2..=OWNERS).map(|number| polity.node(number)).map(|key| (key.public(), key));
        let mut chain = Chain { ledger: Ledger::genesis(&genesis), keys: keys.collect() };
        let journal = Journal::open(dir.join("owner-1/chain"))?;
        let (mut entries, mut size_bytes) = (Vec::new(), 0);
        for height in 1..=self.blocks {
            let time = founded.after_ms(YEAR_MS / self.blocks * height);
            let first = usize::try_from(height)? * self.txs_per_block;
            let valid = (time, genesis.params.job_lifetime_ms);
            let order =
                |number| Ok(Tx::Order(Box::new(signers.order(Kind::Order, number, valid)?)));
            let orders = (first..first + self.txs_per_block).map(order);
            let mut txs = orders.collect::<anyhow::Result<Vec<_>>>()?;
            let change = chain.ledger.epoch() + 1;
            if height + protocol::HAND_OVER_BLOCKS == self.blocks * change / self.changes {
                txs.extend(chain.votes((change == self.changes).then(|| polity.node(1).public())));
            }
            entries.push(chain.append(time, txs)?);
            if entries.len() == WRITE_BLOCKS || height == self.blocks {
                size_bytes += entries.iter().map(Bytes::len).sum::<usize>();
                journal
                    .append(height + 1 - entries.len() as u64, std::mem::take(&mut entries))
                    .await?;
            }
        }
        ensure!(chain.ledger.epoch() == self.changes, "too few blocks for that many changes");
        Ok(size_bytes)
    }
}

/// The state of the ledger, and the keys of the made-up nodes.
struct Chain {
    ledger: Ledger,
    keys: BTreeMap<PublicKey, SecretKey>,
}

impl Chain {
    fn quorum(&self) -> impl Iterator<Item = &SecretKey> {
        let validators = self.ledger.validators();
        validators.iter().take(Certificate::quorum(validators.len())).map(|key| &self.keys[key])
    }

    /// Votes to replace all validators by `successor`, or else one of them by the fifth node.
    fn votes(&self, successor: Option<PublicKey>) -> Vec<Tx> {
        let validators = self.ledger.validators();
        let fifth = self.keys.keys().copied().filter(|key| !validators.contains(key));
        let change = match successor {
            Some(node) => ValidatorChange { add: vec![node], remove: validators.to_vec() },
            None => ValidatorChange { add: fifth.collect(), remove: vec![validators[0]] },
        };
        let vote =
            ValidatorsVote { epoch: self.ledger.epoch(), change, issued: self.ledger.tip().time };
        let sign = |key| Signed::new(vote.clone(), self.ledger.network(), key);
        self.quorum().map(|key| Tx::Validators(Box::new(sign(key)))).collect()
    }

    /// Makes the next block, and returns its entry in the journal.
    fn append(&mut self, time: Time, txs: Vec<Tx>) -> anyhow::Result<Bytes> {
        let network = self.ledger.network();
        let txs: Vec<_> = txs.into_iter().map(HashedTx::new).map(Arc::new).collect();
        let checked = CheckedTx::many(&txs, network).into_iter().collect::<Result<Vec<_>, _>>()?;
        let proposer = self.quorum().next().context("there are no validators")?;
        let (block, _) = self.ledger.propose(proposer, time, &checked);
        let (epoch, view, payload) =
            (self.ledger.epoch(), block.header.height.0, block.header.digest());
        let mut certificate =
            Certificate { epoch, view, parent_view: view - 1, payload, signatures: vec![] };
        let message = certificate.signing_bytes(network);
        certificate.signatures = (0..).zip(self.quorum().map(|key| key.sign(&message))).collect();
        (self.ledger, _) = self.ledger.apply(&block, &checked)?;
        Ok(canonical::encode(&(block, Some(certificate))).into())
    }
}

//! The files `witnesses.polity` and `labs.polity`: receipts of jobs in which other owners repeated
//! WebAssembly tasks or Linux tasks.

use crate::{
    Body, Error, Genesis, HandOver, Job, Kind, MembershipProof, Outcome, Receipt, ReceiptError,
    Report, TaskIndex, TaskKey, Time,
    encoding::{
        checksummed_file,
        long_lists::{list_head, list_items},
    },
    limits, packed,
    port::{Parallel, Sequential},
    proofs::ProvenMembers,
};
use identity::{NetworkId, PublicKey, canonical};
use std::collections::{BTreeMap, BTreeSet};

const MAGIC: &[u8; 8] = b"POLITYW1";
/// Marks an order without a field that released nodes would refuse.
const NONCE_PREFIX: &[u8] = b"witness:";

/// The content of the file. It names no job: tasks with equal keys confirm each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witnesses {
    /// Shows who owns the validators of every epoch.
    pub members: ProvenMembers,
    pub receipts: Vec<Receipt>,
}

/// What a verified file proves. The default stands for a missing file.
#[derive(Clone, Debug, Default)]
pub struct CheckedWitnesses {
    pub(super) history: LedgerHistory,
    /// The nodes that computed a task, each with its first outcome.
    pub(super) results: BTreeMap<TaskKey, Vec<(PublicKey, Outcome)>>,
    /// The owners that ordered its jobs.
    pub(super) requesters: BTreeSet<PublicKey>,
    /// Only a file of labs has it, because its network may differ from that of the judged receipt.
    pub(super) labs_genesis: Option<Genesis>,
}

/// What several verified files show about the ledger of one network.
#[derive(Clone, Debug, Default)]
pub(super) struct LedgerHistory {
    network: Option<NetworkId>,
    /// The longest list in any of the files.
    pub(super) hand_overs: Vec<HandOver>,
    /// By node. Vouchers are left out: whoever once held an invitation can forge one.
    pub(super) owners: BTreeMap<PublicKey, PublicKey>,
    pub(super) names: BTreeMap<PublicKey, String>,
    /// The time of the latest block with a result or a hand-over.
    pub(super) time: Time,
}

impl Witnesses {
    pub const FILE_NAME: &str = "witnesses.polity";
    /// The file for Linux tasks. Version 0.4 ignores it, but fails on them in the other one.
    pub const LABS_FILE_NAME: &str = "labs.polity";

    pub fn encode(&self) -> Vec<u8> {
        checksummed_file::encode_with(MAGIC, |bytes| {
            bytes.extend(list_head(2));
            bytes.extend(canonical::encode(&self.members));
            bytes.extend(list_head(self.receipts.len()));
            self.receipts.iter().for_each(|receipt| packed::pack(receipt, bytes));
        })
    }

    /// Drops the largest receipts until the file fits, so that a liar cannot crowd out the others.
    pub fn encode_within(&mut self, max_bytes: usize) -> Vec<u8> {
        let mut bytes = self.encode();
        if bytes.len() > max_bytes {
            self.receipts.sort_by_cached_key(|receipt| receipt.encode().len());
        }
        while bytes.len() > max_bytes && self.receipts.pop().is_some() {
            bytes = self.encode();
        }
        bytes
    }

    /// Reads a file of at most [`limits::RECEIPT_BYTES`]. [`Self::verify`] checks its content.
    ///
    /// # Errors
    /// [`ReceiptError::Damaged`], or the error of the part that does not decode.
    pub fn decode(bytes: &[u8]) -> Result<Self, ReceiptError> {
        let (members, receipts) = split_file(bytes)?;
        let receipts = receipts.into_iter().map(|content| packed::unpack(content, &Sequential));
        let receipts = receipts.collect::<Result<_, _>>()?;
        Ok(Self { members, receipts })
    }

    /// `network` is that of the receipts beside the file.
    ///
    /// # Errors
    /// A check that fails.
    pub fn verify(&self, network: NetworkId) -> Result<CheckedWitnesses, ReceiptError> {
        self.verify_into(CheckedWitnesses::default(), network)
    }

    /// As [`Self::verify`], for a file of labs.
    ///
    /// # Errors
    /// A check that fails.
    pub fn verify_labs(&self, network: NetworkId) -> Result<CheckedWitnesses, ReceiptError> {
        let labs_genesis = Some(self.members.genesis.clone());
        self.verify_into(CheckedWitnesses { labs_genesis, ..CheckedWitnesses::default() }, network)
    }

    fn verify_into(
        &self,
        mut checked: CheckedWitnesses,
        network: NetworkId,
    ) -> Result<CheckedWitnesses, ReceiptError> {
        let ProvenMembers { genesis, hand_overs, membership } = &self.members;
        self.members.verify(Some(network)).map_err(|error| invalid(&error.to_string()))?;
        checked.history.add(genesis, hand_overs, membership.as_ref())?;
        for receipt in &self.receipts {
            checked.add(receipt, &receipt.verify(Some(network))?)?;
        }
        Ok(checked)
    }

    /// As [`Self::decode`] and [`Self::verify`], with one receipt in memory at a time.
    ///
    /// # Errors
    /// A check that fails.
    pub fn verify_file(
        bytes: &[u8],
        network: NetworkId,
        workers: &dyn Parallel,
    ) -> Result<CheckedWitnesses, ReceiptError> {
        let (members, receipts) = split_file(bytes)?;
        let checked = Self { members, receipts: Vec::new() }.verify(network)?;
        checked.with_packed(receipts, network, workers)
    }

    /// As [`Self::verify_file`], for a file of labs. The caller must decide whether to trust
    /// [`CheckedWitnesses::labs_genesis`].
    ///
    /// # Errors
    /// A check that fails.
    pub fn verify_labs_file(
        bytes: &[u8],
        workers: &dyn Parallel,
    ) -> Result<CheckedWitnesses, ReceiptError> {
        let (members, receipts) = split_file(bytes)?;
        let network = members.genesis.network();
        let checked = Self { members, receipts: Vec::new() }.verify_labs(network)?;
        checked.with_packed(receipts, network, workers)
    }
}

/// The members, and the packed bytes of each receipt.
fn split_file(bytes: &[u8]) -> Result<(ProvenMembers, Vec<&[u8]>), ReceiptError> {
    let damaged = || ReceiptError::Damaged("it is not a list of members and receipts");
    let items = list_items(checksummed_file::content(MAGIC, bytes, limits::RECEIPT_BYTES)?);
    let Some(&[members, receipts]) = items.as_deref() else { return Err(damaged()) };
    let members = canonical::decode(members, members.len()).map_err(Error::from)?;
    Ok((members, list_items(receipts).ok_or_else(damaged)?))
}

impl CheckedWitnesses {
    /// `None` unless this is a file of labs.
    pub fn labs_genesis(&self) -> Option<&Genesis> {
        self.labs_genesis.as_ref()
    }

    /// Whether the file has an outcome for any task of this receipt.
    pub fn repeats_task_of(&self, body: &Body) -> bool {
        let key_of = body.task_keys();
        let mut keys = body.all_outcomes().filter_map(|outcome| key_of(outcome.task));
        keys.any(|key| self.results.contains_key(&key))
    }

    /// The owners that ordered the file's jobs.
    pub fn requesters(&self) -> &BTreeSet<PublicKey> {
        &self.requesters
    }

    fn with_packed(
        mut self,
        receipts: Vec<&[u8]>,
        network: NetworkId,
        workers: &dyn Parallel,
    ) -> Result<Self, ReceiptError> {
        for content in receipts {
            let (receipt, parts) = packed::unpack_abridged(content, workers)?;
            self.add(&receipt, &receipt.verify_parts(parts, Some(network), workers)?)?;
        }
        Ok(self)
    }

    /// Adds the results of a verified receipt.
    ///
    /// # Errors
    /// If its kind of job does not belong in this file, or it is from another ledger.
    pub fn add(&mut self, receipt: &Receipt, report: &Report) -> Result<(), ReceiptError> {
        let body = &receipt.body;
        let kind = body.order.payload.kind;
        if self.labs_genesis.is_some() && kind != Kind::Linux {
            return Err(invalid("one of the jobs is not a Linux job"));
        }
        if self.labs_genesis.is_none() && !kind.is_compared() {
            return Err(invalid("one of the jobs is not deterministic"));
        }
        self.history.add_receipt(body)?;
        self.requesters.insert(report.submitter);
        let key_of = body.task_keys();
        for (outcome, settled) in body.outcomes.iter().zip(report.settled.values()) {
            let key = key_of(outcome.task).ok_or(ReceiptError::Coverage(outcome.task))?;
            let results = self.results.entry(key).or_default();
            for (node, _) in &settled.executors {
                if results.iter().all(|(known, _)| known != node) {
                    results.reserve_exact(1);
                    results.push((*node, outcome.clone()));
                }
            }
        }
        Ok(())
    }
}

impl LedgerHistory {
    pub(super) fn add_receipt(&mut self, body: &Body) -> Result<(), ReceiptError> {
        self.time = body.parts.iter().map(|part| part.header.time).fold(self.time, Time::max);
        self.add(&body.genesis, &body.hand_overs, body.membership.as_ref())
    }

    fn add(
        &mut self,
        genesis: &Genesis,
        hand_overs: &[HandOver],
        membership: Option<&MembershipProof>,
    ) -> Result<(), ReceiptError> {
        let network = genesis.network();
        // Otherwise one file could prove invented members by a recovery that the others lack.
        let is_fork = self.hand_overs.iter().zip(hand_overs).any(|(a, b)| a.header != b.header);
        if is_fork || *self.network.get_or_insert(network) != network {
            return Err(invalid("the receipts are from different ledgers"));
        }
        for hand_over in hand_overs.iter().skip(self.hand_overs.len()) {
            self.time = self.time.max(hand_over.header.time);
            self.hand_overs.push(hand_over.clone());
        }
        let founders = genesis.founders.iter();
        let founders =
            founders.map(|founder| (founder.payload.node, founder.by, &founder.payload.name));
        let admitted = membership.into_iter().flat_map(|membership| &membership.nodes);
        // The administrators of a Slurm site can read the keys of several owners' workers.
        let admitted = admitted.filter(|(member, _)| !member.temporary);
        let admitted = admitted.map(|(member, _)| (member.node, member.owner, &member.name));
        for (node, owner, name) in founders.chain(admitted) {
            if *self.owners.entry(node).or_insert(owner) != owner {
                return Err(invalid("a node has two owners"));
            }
            self.names.entry(owner).or_insert_with(|| name.clone());
        }
        Ok(())
    }
}

impl Job {
    /// Tells the home to keep the job's outcomes out of its known results.
    pub fn for_witness(mut self) -> Self {
        self.nonce.0[..NONCE_PREFIX.len()].copy_from_slice(NONCE_PREFIX);
        self
    }

    pub fn is_for_witness(&self) -> bool {
        self.nonce.0.starts_with(NONCE_PREFIX)
    }
}

impl Body {
    /// Gives the key of a task. A private task gets the key that it would have in an ordinary job,
    /// so its salt does not matter.
    pub fn task_keys(&self) -> impl Fn(TaskIndex) -> Option<TaskKey> + '_ {
        let mut job = self.order.payload.clone();
        job.program = job.program_for(&self.table);
        job.seed = job.seed_for(&self.table);
        let tables = self.tables();
        move |task| tables.key_of(&job, task)
    }
}

fn invalid(reason: &str) -> ReceiptError {
    Error::invalid("file of witnesses", reason).into()
}

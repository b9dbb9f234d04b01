//! The receipt of a command: the transactions about it, with the proofs that they are final.
//!
//! Any node can make one from its ledger at any time, so it has no seal. It proves the records that
//! it has, and not that there are no others.

use super::{Action, DeviceRecord, EdgeVoucher, FleetTx};
use crate::{
    Admission, Error, Finality, Genesis, HandOver, Header, Height, Job, JobId, KeyChange,
    MembershipProof, Output, ProvenValidators, ReceiptError, TaskTable, Time, Tx, Warning,
    disputes::evidence::warnings_of, encoding::checksummed_file, limits,
    members::owner_keys::ProvenKeys, merkle::Inclusion, receipts::owner_proofs::OwnerProofs,
};
use identity::{Immediate, NetworkId, PublicKey, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const MAGIC: &[u8; 8] = b"POLITYC1";

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandReceipt {
    /// Never trusted by itself.
    pub genesis: Genesis,
    pub table: TaskTable,
    /// Sorted by height. The first transaction is the order.
    pub blocks: Vec<ProvenBlock>,
    /// The lists that [`DeviceRecord::files`] name, as far as the node had them.
    pub files: Vec<Vec<Output>>,
    /// Admissions of the nodes that the genesis does not name.
    pub vouchers: Vec<Signed<Admission>>,
    /// Replaces `vouchers` from [`crate::PROOF_RULES`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<MembershipProof>,
    pub edge_vouchers: Vec<Signed<EdgeVoucher>>,
    pub key_changes: Vec<Signed<KeyChange>>,
    pub hand_overs: Vec<HandOver>,
}

/// Some transactions of a final block, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProvenBlock {
    pub header: Header,
    pub finality: Finality,
    pub txs: Vec<(Tx, Inclusion)>,
}

/// The content of a verified receipt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandReport {
    pub network: NetworkId,
    pub job: JobId,
    pub order: Signed<Job>,
    /// The block with the order.
    pub ordered: Height,
    /// In the order of the waves.
    pub devices: Vec<ProvenDevice>,
    /// What the home has signed, with the times of the blocks.
    pub actions: Vec<(Time, Action)>,
    pub warnings: Vec<Warning>,
}

/// What a receipt proves about one device. The times are those of blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenDevice {
    pub device: PublicKey,
    pub owner: Option<PublicKey>,
    pub wave: u32,
    pub started: Option<Time>,
    pub record: Option<(Time, DeviceRecord)>,
    /// Also empty if the receipt lacks the list that the record names.
    pub files: Vec<Output>,
}

fn wrong<T>(reason: &str) -> Result<T, ReceiptError> {
    Err(Error::invalid("receipt", reason).into())
}

impl CommandReceipt {
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// The bytes of the file: magic, canonical bytes, SHA-256 of both.
    pub fn encode(&self) -> Vec<u8> {
        checksummed_file::encode(MAGIC, self)
    }

    /// Reads a file. [`Self::verify`] checks its content.
    ///
    /// # Errors
    /// [`ReceiptError::Damaged`], or the error of the part that does not decode.
    pub fn decode(bytes: &[u8]) -> Result<Self, ReceiptError> {
        checksummed_file::decode(MAGIC, bytes, limits::RECEIPT_BYTES).map_err(ReceiptError::from)
    }

    /// Verifies everything except for output files, without a network, a clock, or trust in the
    /// sender.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, pinned: Option<NetworkId>) -> Result<CommandReport, ReceiptError> {
        let genesis = Genesis::decode(&self.genesis.encode())?;
        let network = genesis.network();
        if let Some(pinned) = pinned.filter(|pinned| *pinned != network) {
            return Err(ReceiptError::OtherNetwork { pinned, found: network });
        }
        let validators = ProvenValidators::new(&genesis, &self.hand_overs)?;
        self.check_blocks(network, &validators)?;
        let mut txs = self.txs();
        let Some((ordered, Tx::Order(order))) = txs.next() else {
            return wrong("it does not begin with an order");
        };
        Job::check(order, network)?;
        let Some(command) = &order.payload.command else {
            return wrong("its order is not a command");
        };
        self.table.check()?;
        if self.table.cid() != order.payload.table {
            return Err(ReceiptError::Table);
        }
        let owners = self.owners(&genesis, &validators, order)?;
        let unheard = |(device, wave)| {
            let owner = owners.get(&device).copied();
            ProvenDevice { device, owner, wave, started: None, record: None, files: Vec::new() }
        };
        let mut report = CommandReport {
            network,
            job: order.payload.id(),
            order: order.as_ref().clone(),
            ordered: ordered.height,
            devices: command.devices_by_wave().map(unheard).collect(),
            actions: Vec::new(),
            warnings: warnings_of(&validators, pinned),
        };
        report.add_statements(txs)?;
        self.add_files(&mut report.devices)?;
        Ok(report)
    }

    fn txs(&self) -> impl Iterator<Item = (&Header, &Tx)> {
        self.blocks.iter().flat_map(|block| block.txs.iter().map(|(tx, _)| (&block.header, tx)))
    }

    fn check_blocks(
        &self,
        network: NetworkId,
        validators: &ProvenValidators,
    ) -> Result<(), ReceiptError> {
        if !self.blocks.is_sorted_by(|one, next| one.header.height < next.header.height) {
            return wrong("its blocks repeat, or are out of order");
        }
        for ProvenBlock { header, finality, txs } in &self.blocks {
            let signers = validators.of_header(header, finality.certificate.epoch)?;
            finality.check(header, network, signers)?;
            // The index of a proof means something only together with its size.
            let follows =
                |one: &Inclusion, next: &Inclusion| one.size == next.size && one.index < next.index;
            if !txs.is_sorted_by(|(_, one), (_, next)| follows(one, next)) {
                return wrong("the transactions of a block repeat, or are out of order");
            }
            for (tx, inclusion) in txs {
                inclusion.check(&tx.encode(), &header.tx_root).map_err(Error::from)?;
            }
        }
        Ok(())
    }

    /// The owners of the devices that the file vouches for.
    fn owners(
        &self,
        genesis: &Genesis,
        validators: &ProvenValidators,
        order: &Signed<Job>,
    ) -> Result<BTreeMap<PublicKey, PublicKey>, ReceiptError> {
        let network = genesis.network();
        let keys = ProvenKeys::new(&self.key_changes, network)?;
        keys.check(Job::submitter(order), order.by)?;
        let proofs = OwnerProofs {
            genesis,
            hand_overs: &self.hand_overs,
            blocks: self.blocks.iter().map(|block| (&block.header, &block.finality)).collect(),
            membership: self.membership.as_ref(),
            vouchers: &self.vouchers,
        };
        let mut owners = proofs.owners(network, validators, &keys)?;
        // Anybody can sign a voucher for an edge device. The ledger has checked that its owner is
        // one of these.
        let chains = order.payload.command.iter().flat_map(|command| &command.grants);
        let signers = chains.map(|chain| chain.root_key()).chain([order.by]);
        let mut possible: BTreeSet<_> = signers.map(|key| keys.owner_of(key)).collect();
        if proofs.requires_membership() {
            // The holder of a grant need not be a member.
            possible.retain(|signer| owners.values().any(|owner| owner == signer));
        }
        for voucher in &self.edge_vouchers {
            voucher.check(network).map_err(Error::from)?;
            let owner = keys.owner_of(voucher.by);
            if possible.contains(&owner) {
                owners.entry(voucher.payload.device).or_insert(owner);
            }
        }
        Ok(owners)
    }

    fn add_files(&self, devices: &mut [ProvenDevice]) -> Result<(), ReceiptError> {
        self.files.iter().try_for_each(|list| Output::check_all(list))?;
        let lists: BTreeMap<_, _> =
            self.files.iter().map(|list| (Cid::of_value(list), list)).collect();
        let named: BTreeSet<_> =
            devices.iter().filter_map(|device| device.record.as_ref()?.1.files).collect();
        if lists.keys().any(|list| !named.contains(list)) {
            return wrong("no record names one of its lists of files");
        }
        for device in devices {
            let list = device.record.as_ref().and_then(|(_, record)| lists.get(&record.files?));
            device.files = list.map(|list| list.to_vec()).unwrap_or_default();
        }
        Ok(())
    }
}

impl CommandReport {
    fn add_statements<'a>(
        &mut self,
        txs: impl Iterator<Item = (&'a Header, &'a Tx)>,
    ) -> Result<(), ReceiptError> {
        let mut devices: BTreeMap<_, _> =
            self.devices.iter_mut().map(|device| (device.device, device)).collect();
        for (header, tx) in txs {
            let tx = match tx {
                Tx::Fleet(tx) if tx.job() == Some(self.job) => tx.as_ref(),
                _ => return wrong("a transaction is about something else"),
            };
            tx.check_by(self.network, &mut Immediate)?;
            let device = devices.get_mut(&tx.signer()).filter(|device| device.record.is_none());
            match (tx, device) {
                (FleetTx::Control(control), _) => {
                    self.actions.push((header.time, control.payload.action));
                }
                (FleetTx::Start(_), Some(device)) => device.started = Some(header.time),
                (FleetTx::Record(record), Some(device)) => {
                    device.record = Some((header.time, record.payload.clone()));
                }
                _ => return wrong("a device has two records, or the order does not name it"),
            }
        }
        Ok(())
    }
}

impl ProvenBlock {
    /// Proves those transactions of a block that are about a command.
    pub fn of(block: crate::Block, finality: Finality, job: JobId) -> Self {
        let leaves: Vec<_> = block.txs.iter().map(Tx::encode).collect();
        let proven = block.txs.into_iter().zip(Inclusion::of_all(&leaves));
        let is_about_command = |(tx, _): &(Tx, Inclusion)| match tx {
            Tx::Order(order) => order.payload.id() == job,
            Tx::Fleet(tx) => tx.job() == Some(job),
            _ => false,
        };
        Self { header: block.header, finality, txs: proven.filter(is_about_command).collect() }
    }
}

//! Blocks of the ledger: headers, transactions, and the proof that a block is final.

use crate::{
    Accusation, Admission, Agreements, Audit, Certificate, Dispute, Endorsement, Error, Genesis,
    Height, Job, KeyChange, Removal, RulesAdoption, Time, ValidatorsVote, Verdicts, beacon, limits,
    merkle,
};
use bytes::Bytes;
use identity::{Batch, Digest, NetworkId, PublicKey, Signed, canonical};
use serde::{Deserialize, Serialize};

pub(super) const TXS_MISMATCH: &str = "the transactions do not match the header";

/// One entry of the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tx {
    /// An owner or a node joins.
    Admit(Box<Signed<Admission>>),
    /// A second owner endorses a sponsored one.
    Second(Signed<Endorsement>),
    /// Replicas of some tasks of a job gave equal outcomes.
    Agree(Box<Agreements>),
    /// A sealed job, whose executors are drawn with the beacon of the next block; or a command to
    /// devices.
    Order(Box<Signed<Job>>),
    /// Replicas of a task gave different outcomes.
    Dispute(Box<Signed<Dispute>>),
    /// A validator ran disputed tasks again.
    Verdict(Box<Signed<Verdicts>>),
    /// A node signed statements that contradict each other.
    Accuse(Box<Signed<Accusation>>),
    /// An auditor ran a final task again and got the same outcome.
    Audit(Signed<Audit>),
    /// The validators adopt new rules.
    Rules(Box<RulesAdoption>),
    /// An owner takes a node out of the network.
    Remove(Signed<Removal>),
    /// A validator votes for another set of validators.
    Validators(Box<Signed<ValidatorsVote>>),
    /// An owner gets a new key.
    Key(Box<Signed<KeyChange>>),
    /// The validators that take over after a [`crate::Recovery`]. Only the block of a recovery
    /// holds this, and nothing else.
    Recover(Vec<PublicKey>),
    /// A statement about a command, a device or a grant.
    Fleet(Box<crate::fleet::FleetTx>),
    /// A request that a program signed, and that its owner's node has checked.
    Attest(Box<Signed<crate::catalog::Attestation>>),
    /// A validator votes to expel an owner.
    Expel(Signed<crate::ExpulsionVote>),
    /// An owner withdraws an invitation.
    Withdraw(Signed<crate::Withdrawal>),
    /// A node writes its owner's keys, or asks for a block in order to read keys.
    Kv(Box<Signed<crate::kv::KvTx>>),
}

impl Tx {
    /// Reads a transaction.
    ///
    /// # Errors
    /// If it is too large or not canonical.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        Ok(canonical::decode(bytes, limits::TX_BYTES)?)
    }

    /// The canonical bytes, which are the transaction's leaf in the block's Merkle tree.
    pub fn encode(&self) -> Vec<u8> {
        canonical::encode(self)
    }

    /// The bytes of [`Tx::Agree`] as [`Self::encode`] gives them, from borrowed agreements.
    pub(crate) fn encode_agreements(agreements: &Agreements) -> Vec<u8> {
        #[derive(Serialize)]
        #[serde(rename_all = "snake_case")]
        enum Borrowed<'a> {
            Agree(&'a Agreements),
        }
        canonical::encode(&Borrowed::Agree(agreements))
    }

    /// The digest that identifies the transaction.
    pub fn digest(&self) -> Digest {
        Self::digest_of(&self.encode())
    }

    /// The digest of the transaction with these canonical bytes.
    pub fn digest_of(bytes: &[u8]) -> Digest {
        Digest::of("polity tx", &[bytes])
    }

    /// The earlier name of [`Self::digest_of`].
    #[deprecated(note = "use `digest_of`")]
    pub fn name(bytes: &[u8]) -> Digest {
        Self::digest_of(bytes)
    }
}

/// The header of a block. Validators certify its digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    pub network: NetworkId,
    pub height: Height,
    /// Digest of the parent's header.
    pub parent: Digest,
    /// The proposer's clock: later than the parent's, and not far ahead of the validators'.
    pub time: Time,
    /// The validator that proposed it; block 0 and the block of a recovery have none.
    pub proposer: Option<PublicKey>,
    /// The beacon after this block.
    pub beacon: Digest,
    /// The proposer's VRF proof, from which the beacon follows (see [`beacon`]); empty without a
    /// proposer.
    #[serde(with = "serde_bytes")]
    pub beacon_proof: Vec<u8>,
    /// RFC 9162 root over the canonical bytes of the transactions.
    pub tx_root: Digest,
    /// Root of the ledger's state after the block.
    pub state_root: Digest,
    /// Digest of the validator set that certifies the block.
    pub validators: Digest,
    /// Digest of the validator set that certifies the following blocks, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_validators: Option<Digest>,
    /// The rules that the block follows, from [`crate::PROOF_RULES`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<u32>,
    /// The [`crate::MembershipProof::root`] after the block, from [`crate::PROOF_RULES`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members_root: Option<Digest>,
}

impl Header {
    /// The digest on which the consensus engine votes.
    pub fn digest(&self) -> Digest {
        Digest::of("polity header", &[&canonical::encode(self)])
    }

    /// Whether a file with this header must have the proofs of [`crate::PROOF_RULES`].
    pub(crate) fn requires_proofs(&self) -> bool {
        self.rules.is_some_and(|rules| rules >= crate::PROOF_RULES)
    }

    /// The header of block 0.
    pub fn of_genesis(genesis: &Genesis, state_root: Digest) -> Self {
        Self {
            network: genesis.network(),
            height: Height(0),
            parent: Digest::default(),
            time: genesis.founded,
            proposer: None,
            beacon: beacon::of_genesis(genesis),
            beacon_proof: Vec::new(),
            tx_root: merkle::root::<&[u8]>([]),
            state_root,
            validators: validators_digest(&genesis.validators),
            next_validators: None,
            rules: None,
            members_root: None,
        }
    }
}

/// Digest of a validator set, in its order.
pub fn validators_digest(validators: &[PublicKey]) -> Digest {
    let keys: Vec<&[u8]> = validators.iter().map(|key| &key.0[..]).collect();
    Digest::of("polity validators", &keys)
}

/// A header with its transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Block {
    pub header: Header,
    pub txs: Vec<Tx>,
}

impl Block {
    /// Reads a block and checks that its header commits to its transactions.
    ///
    /// # Errors
    /// If it is too large, not canonical, or the root differs.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let block: Self = canonical::decode(bytes, limits::BLOCK_BYTES)?;
        block.check_root()?;
        Ok(block)
    }

    /// The canonical bytes.
    pub fn encode(&self) -> Vec<u8> {
        canonical::encode(self)
    }

    /// The root over the transactions.
    pub fn tx_root(txs: &[Tx]) -> Digest {
        merkle::root(txs.iter().map(Tx::encode))
    }

    /// Checks that the header commits to the transactions.
    ///
    /// # Errors
    /// [`Error::Invalid`].
    pub fn check_root(&self) -> Result<(), Error> {
        if Self::tx_root(&self.txs) == self.header.tx_root {
            Ok(())
        } else {
            Err(Error::invalid("block", TXS_MISMATCH))
        }
    }
}

/// A transaction with its canonical bytes and its digest, which are expensive to compute again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HashedTx {
    pub(super) tx: Tx,
    pub(super) bytes: Bytes,
    pub(super) digest: Digest,
    pub(super) leaf: Digest,
}

impl HashedTx {
    /// Encodes and hashes a transaction.
    pub fn new(tx: Tx) -> Self {
        let bytes = Bytes::from(tx.encode());
        let digest = Tx::digest_of(&bytes);
        Self { tx, leaf: merkle::leaf(&bytes), bytes, digest }
    }

    /// Reads a transaction and hashes it.
    ///
    /// # Errors
    /// If it is too large or not canonical.
    pub fn decode(bytes: Bytes) -> Result<Self, Error> {
        let digest = Tx::digest_of(&bytes);
        Self::decode_with_digest(bytes, digest)
    }

    /// As [`Self::decode`], for a caller that has computed [`Tx::digest_of`] these bytes.
    ///
    /// # Errors
    /// If it is too large or not canonical.
    pub fn decode_with_digest(bytes: Bytes, digest: Digest) -> Result<Self, Error> {
        Ok(Self { tx: Tx::decode(&bytes)?, leaf: merkle::leaf(&bytes), bytes, digest })
    }

    pub fn tx(&self) -> &Tx {
        &self.tx
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The stored [`Tx::digest`].
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// The transaction's leaf in the Merkle tree of a block.
    pub fn leaf(&self) -> Digest {
        self.leaf
    }
}

impl From<HashedTx> for Tx {
    fn from(hashed: HashedTx) -> Self {
        hashed.tx
    }
}

/// The proof that a header is final: a chain of headers that follow it, the last one certified.
///
/// The engine certifies a block, and with it all its ancestors; most blocks carry their own
/// certificate, and then `above` is empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finality {
    /// The headers that follow, each with the one before it as its parent.
    pub above: Vec<Header>,
    /// The certificate over the last of them, or over the header itself.
    pub certificate: Certificate,
}

impl Finality {
    /// Checks that `header` is final under these validators.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(
        &self,
        header: &Header,
        network: NetworkId,
        validators: &[PublicKey],
    ) -> Result<(), Error> {
        self.check_chain(header, network, validators)?;
        Ok(self.certificate.verify(network, validators)?)
    }

    /// As [`Self::check`], but adds the signatures to `batch` instead of checking them.
    pub(crate) fn queue(
        &self,
        header: &Header,
        network: NetworkId,
        validators: &[PublicKey],
        batch: &mut Batch,
    ) -> Result<(), Error> {
        self.check_chain(header, network, validators)?;
        Ok(self.certificate.queue(network, validators, batch)?)
    }

    fn check_chain(
        &self,
        header: &Header,
        network: NetworkId,
        validators: &[PublicKey],
    ) -> Result<(), Error> {
        let expected = validators_digest(validators);
        let mut at = header;
        check_header(at, network, expected)?;
        for above in &self.above {
            check_header(above, network, expected)?;
            if above.parent != at.digest() || Some(above.height.0) != at.height.0.checked_add(1) {
                return Err(Error::invalid("finality", "the headers are not a chain"));
            }
            at = above;
        }
        if self.certificate.payload != at.digest() {
            return Err(Error::invalid("finality", "the certificate belongs to another block"));
        }
        Ok(())
    }
}

fn check_header(header: &Header, network: NetworkId, validators: Digest) -> Result<(), Error> {
    if header.network != network {
        return Err(Error::ForeignNetwork { expected: network, got: header.network });
    }
    if header.validators != validators {
        return Err(Error::invalid("header", "certified by another set of validators"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ChainReply, HashedBlock};
    use crate::{Endorsement, Params, Time};
    use identity::SecretKey;

    fn block(count: u64) -> Block {
        let key = SecretKey::from_seed([1; 32]);
        let tx = |n: u64| {
            let owner = PublicKey(Digest::of("owner", &[&n.to_be_bytes()]).0);
            Tx::Second(Signed::new(Endorsement { owner }, NetworkId::FOUNDING, &key))
        };
        let txs: Vec<_> = (0..count).map(tx).collect();
        let founder =
            crate::Founder { node: key.public(), name: "1".into(), addresses: Vec::new() };
        let founder = Signed::new(founder, NetworkId::FOUNDING, &key);
        let founders = vec![founder];
        let genesis = Genesis::found("named".into(), Time(1), founders, 1, Params::default());
        let genesis = genesis.expect("a genesis");
        let header = Header::of_genesis(&genesis, Digest::default());
        Block { header: Header { tx_root: Block::tx_root(&txs), ..header }, txs }
    }

    #[test]
    fn no_header_follows_the_greatest_height() {
        let validators = [SecretKey::from_seed([1; 32]).public()];
        let last = Header { height: Height(u64::MAX), ..block(0).header };
        let above = Header { height: Height(0), parent: last.digest(), ..last.clone() };
        let (payload, signatures) = (above.digest(), Vec::new());
        let certificate = Certificate { epoch: 0, view: 1, parent_view: 0, payload, signatures };
        let finality = Finality { above: vec![above], certificate };
        let error = finality.check(&last, last.network, &validators).expect_err("it wraps around");
        assert!(error.to_string().contains("not a chain"), "{error}");
    }

    #[test]
    fn a_hashed_block_decodes_like_a_block() {
        for count in [0, 1, 23, 24, 255, 256, 300] {
            let block = block(count);
            let bytes = block.encode();
            let hashed = HashedBlock::decode(&bytes).expect("a block");
            assert_eq!(hashed.bytes(), &bytes, "{count}");
            assert!(hashed.hashed_txs().eq(block.txs.iter().cloned().map(HashedTx::new)));
            let (head, blocks) = (Height(300), vec![(block.clone(), None); 2]);
            let reply = ChainReply::encode_blocks(head, &vec![(hashed.clone(), None); 2]);
            assert_eq!(reply, canonical::encode(&ChainReply::Blocks { head, blocks }));
            assert_eq!(hashed, HashedBlock::new(block.clone()));
            assert_eq!(*hashed, block);
            let digests: Vec<_> = block.txs.iter().map(Tx::digest).collect();
            assert_eq!(hashed.tx_digests(), digests);
            for cut in 0..bytes.len().min(600) {
                assert!(HashedBlock::decode(&bytes[..cut]).is_err());
            }
        }
    }

    #[test]
    fn a_hashed_block_is_the_same_with_any_candidates() {
        let txs = block(5).txs;
        let expected = HashedBlock::new(block(3));
        for indexes in [[0, 1, 2, 3], [4, 0, 3, 1], [2, 1, 0, 0]] {
            let candidates = indexes.map(|at| std::sync::Arc::new(HashedTx::new(txs[at].clone())));
            let hashed = HashedBlock::reusing(block(3), &candidates);
            assert_eq!(hashed, expected);
            assert!(hashed.hashed_txs().eq(expected.hashed_txs()));
        }
    }

    #[test]
    fn refuses_non_canonical_bytes_and_transactions_of_another_header() {
        let good = block(2);
        let mut other = good.clone();
        other.txs.pop();
        assert!(HashedBlock::decode(&other.encode()).is_err(), "do not match the header");
        // The same array, with its length in one byte more than necessary.
        let mut wide = good.encode();
        assert_eq!(wide[5], 0x82);
        wide.splice(5..6, [0x98, 2]);
        assert!(HashedBlock::decode(&wide).is_err());
        let mut tail = good.encode();
        tail.push(0);
        assert!(HashedBlock::decode(&tail).is_err());
    }
}

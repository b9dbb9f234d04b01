//! A statement: the entries of one account in one period, in a file that anybody can verify
//! offline.
//!
//! After its magic the file has frames, each a 32-bit big-endian length and canonical bytes: the
//! head, the entries by time, and a seal over all earlier bytes. A reader decodes one entry at a
//! time.

use super::{Account, CountedLines, Entry, Posting, Subject, Sum};
use crate::{
    Error, Genesis, HandOver, MembershipProof, ProvenValidators, Time, Warning,
    disputes::evidence::warnings_of, limits, members::owner_keys::ProvenKeys, port::Parallel,
    receipts::owner_proofs::OwnerProofs,
};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Sign, Signed, canonical};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MAGIC: &[u8; 8] = b"POLITYA1";
const MAX_FRAME_BYTES: usize = 64 << 20;
/// Every frame has a signature. This bounds the memory for the frames of a hostile file.
const MIN_FRAME_BYTES: usize = 64;

/// The instants from `from` on and before `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Period {
    pub from: Time,
    pub until: Time,
}

impl Period {
    pub fn contains(&self, time: Time) -> bool {
        (self.from..self.until).contains(&time)
    }
}

/// The account and period of a statement, and the proofs of who owns its nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StatementHead {
    /// Never trusted by itself.
    pub genesis: Genesis,
    pub hand_overs: Vec<HandOver>,
    /// Both owners' nodes that the genesis does not name. The proof needs a block of its own.
    pub membership: Option<MembershipProof>,
    /// The owner whose node writes the statement.
    pub owner: PublicKey,
    pub other: PublicKey,
    pub period: Period,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StatementSeal {
    digest: Digest,
    opening: Sum,
    written: Time,
}

impl Sign for StatementSeal {
    const DOMAIN: &'static str = "account statement";
}

/// Writes the file of a statement.
#[derive(Debug)]
pub struct StatementWriter {
    head: StatementHead,
    bytes: Vec<u8>,
    counted: CountedLines,
    opening: Sum,
}

impl StatementWriter {
    pub fn new(head: StatementHead) -> Self {
        let mut bytes = MAGIC.to_vec();
        push_frame(&mut bytes, &canonical::encode(&head));
        Self { head, bytes, counted: CountedLines::default(), opening: Sum::ZERO }
    }

    /// Takes the next entry. Pass all entries of the account, also those before the period, sorted
    /// by time and id: both sides then date a line by the first entry that has it.
    pub fn push(&mut self, entry: &Entry) {
        let StatementHead { owner, other, period, .. } = self.head;
        if entry.other_party(owner) != Some(other) || entry.time() >= period.until {
            return;
        }
        let Some(mut posting) = entry.posting() else { return };
        let lines = (0_u32..).zip(&posting.lines);
        let repeated: Vec<_> =
            lines.filter(|(_, line)| !self.counted.insert(line.key)).map(|(at, _)| at).collect();
        remove_lines(&mut posting, &repeated);
        if posting.time < period.from {
            self.opening += posting.change_for(owner);
        } else if !posting.lines.is_empty() {
            push_frame(&mut self.bytes, &canonical::encode(&(entry, repeated)));
        }
    }

    /// Whether the file has become too large for readers, so that the period must be shorter.
    pub fn is_too_large(&self) -> bool {
        self.bytes.len() > limits::PLANNED_RECEIPT_BYTES - MAX_FRAME_BYTES
    }

    /// Seals the file as a node of its owner.
    pub fn finish(mut self, now: Time, node: &SecretKey) -> Vec<u8> {
        let digest = Digest::plain(&self.bytes);
        let seal = StatementSeal { digest, opening: self.opening, written: now };
        let seal = Signed::new(seal, self.head.genesis.network(), node);
        push_frame(&mut self.bytes, &canonical::encode(&seal));
        self.bytes
    }
}

/// A verified statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    pub head: StatementHead,
    pub written: Time,
    /// What the other owner owed when the period began. This is the writer's word.
    pub opening: Sum,
    /// Sorted by time. No line repeats.
    pub postings: Vec<Posting>,
    pub warnings: Vec<Warning>,
    /// Whether a proof from the ledger contains outcomes of a private job.
    pub has_private_outcomes: bool,
}

impl Statement {
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(MAGIC)
    }

    /// The network that a file claims to be of.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn network_of(bytes: &[u8]) -> Result<NetworkId, Error> {
        Ok(Frames::read(bytes)?.head.genesis.network())
    }

    /// Checks every entry of a file, and computes its amounts.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        bytes: &[u8],
        pinned: Option<NetworkId>,
        workers: &dyn Parallel,
    ) -> Result<Self, Error> {
        let Frames { head, entries, seal, sealed } = Frames::read(bytes)?;
        if seal.payload.digest != Digest::plain(sealed) {
            return Err(damaged());
        }
        let network = Genesis::decode(&head.genesis.encode())?.network();
        if let Some(pinned) = pinned.filter(|pinned| *pinned != network) {
            return Err(invalid(format!(
                "it is from network {network}, not from the pinned {pinned}"
            )));
        }
        let validators = ProvenValidators::new(&head.genesis, &head.hand_overs)?;
        let owners = head.owners(network, &validators)?;
        seal.check(network)?;
        if owners.get(&seal.by) != Some(&head.owner) {
            return Err(invalid("no node of its owner has signed it"));
        }
        if head.owner == head.other || head.period.from >= head.period.until {
            return Err(invalid("it needs two owners, and a period that ends after it begins"));
        }
        let postings = workers.map(&entries, |frame| {
            let (entry, repeated): (Entry, Vec<u32>) = canonical::decode(frame, MAX_FRAME_BYTES)?;
            entry.check(network, &validators, &|node| owners.get(node).copied())?;
            let is_private = matches!(&entry, Entry::Recorded(work)
                if work.part.agreements.order.payload.kind.is_private());
            head.posting_of(&entry, &repeated).map(|posting| (posting, is_private))
        });
        let has_private_outcomes = postings.iter().any(|it| matches!(it, Ok((_, true))));
        let postings = postings.into_iter().map(|it| it.map(|(posting, _)| posting));
        let postings = postings.collect::<Result<Vec<_>, _>>()?;
        check_sequence(&postings)?;
        let StatementSeal { opening, written, .. } = seal.payload;
        let warnings = warnings_of(&validators, pinned);
        Ok(Self { head, written, opening, postings, warnings, has_private_outcomes })
    }

    /// The turnover of the period, and the balance at its end.
    pub fn account(&self) -> Account {
        let mut account = Account { balance: self.opening, ..Account::new(self.head.other) };
        self.postings.iter().for_each(|posting| account.add(posting));
        account
    }
}

impl StatementHead {
    fn owners(
        &self,
        network: NetworkId,
        validators: &ProvenValidators,
    ) -> Result<BTreeMap<PublicKey, PublicKey>, Error> {
        let proofs = OwnerProofs {
            genesis: &self.genesis,
            hand_overs: &self.hand_overs,
            blocks: Vec::new(),
            membership: self.membership.as_ref(),
            vouchers: &[],
        };
        proofs.represented_owners(network, validators, &ProvenKeys::default())
    }

    fn posting_of(&self, entry: &Entry, repeated: &[u32]) -> Result<Posting, Error> {
        if entry.other_party(self.owner) != Some(self.other) {
            return Err(invalid("an entry belongs to another account"));
        }
        if !self.period.contains(entry.time()) {
            return Err(invalid(format!("an entry of {} is outside its period", entry.time())));
        }
        let mut posting = entry.posting().ok_or_else(|| invalid("it lists a credit"))?;
        remove_lines(&mut posting, repeated);
        if posting.lines.is_empty() || !repeated.is_sorted() {
            return Err(invalid("an entry adds nothing, or its repeated lines are out of order"));
        }
        Ok(posting)
    }
}

fn check_sequence(postings: &[Posting]) -> Result<(), Error> {
    if !postings.is_sorted_by_key(|posting| posting.time) {
        return Err(invalid("its entries are out of order"));
    }
    let mut counted = CountedLines::default();
    for posting in postings {
        if let Some(line) = posting.lines.iter().find(|line| !counted.insert(line.key)) {
            let what = match &posting.subject {
                Subject::Work { job, .. } => format!("task {} of job {job}", line.key.task),
                Subject::Service { name, .. } => format!("a bill for {name}"),
                Subject::Settlement { reference } => format!("the payment {reference}"),
            };
            return Err(invalid(format!("it counts {what} twice")));
        }
    }
    Ok(())
}

/// Removes the lines at these sorted positions.
fn remove_lines(posting: &mut Posting, positions: &[u32]) {
    let mut all = 0..;
    posting.lines.retain(|_| all.next().is_some_and(|at| positions.binary_search(&at).is_err()));
}

/// The unchecked parts of a file.
struct Frames<'a> {
    head: StatementHead,
    entries: Vec<&'a [u8]>,
    seal: Signed<StatementSeal>,
    /// The bytes that the seal covers.
    sealed: &'a [u8],
}

impl<'a> Frames<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, Error> {
        let mut rest =
            bytes.strip_prefix(MAGIC).ok_or_else(|| invalid("this file is not a statement"))?;
        let (mut frames, mut sealed) = (Vec::new(), bytes);
        while !rest.is_empty() {
            sealed = &bytes[..bytes.len() - rest.len()];
            let (length, after) = rest.split_first_chunk().ok_or_else(damaged)?;
            let length = u32::from_be_bytes(*length) as usize;
            let split = after.split_at_checked(length).filter(|_| length >= MIN_FRAME_BYTES);
            let (frame, after) = split.ok_or_else(damaged)?;
            frames.push(frame);
            rest = after;
        }
        let [head, entries @ .., seal] = frames.as_slice() else { return Err(damaged()) };
        Ok(Self {
            head: canonical::decode(head, MAX_FRAME_BYTES).map_err(|_| damaged())?,
            entries: entries.to_vec(),
            seal: canonical::decode(seal, MAX_FRAME_BYTES).map_err(|_| damaged())?,
            sealed,
        })
    }
}

fn push_frame(file: &mut Vec<u8>, frame: &[u8]) {
    file.extend(u32::try_from(frame.len()).expect("an entry fits into a message").to_be_bytes());
    file.extend(frame);
}

fn damaged() -> Error {
    invalid("the file was changed or cut short; get a new copy")
}

fn invalid(reason: impl Into<String>) -> Error {
    Error::invalid("statement", reason)
}

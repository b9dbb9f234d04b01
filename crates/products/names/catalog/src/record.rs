//! Records as the catalog keeps them: their signed bytes, and the fields by which it finds them.

use crate::{Refusal, term::Term};
use identity::{
    Batch, Digest, NetworkId, PublicKey, SecretKey, SignatureVerifier, Signed, canonical,
};
use objects::Cid;
use protocol::{
    Time,
    catalog::{DELETION_KEPT_MS, Name, Record, RecordNumber, Version, sync::VectorClock},
    limits,
    proofs::CatalogPath,
};
use std::{fmt, sync::Arc};

/// The memory of a record beside its bytes, and that of a term in the index beside its text.
const RECORD_BYTES: usize = 600;
const TERM_BYTES: usize = 200;

/// Identifies an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryKey {
    pub owner: PublicKey,
    pub name: Name,
    pub version: Option<Version>,
}

impl fmt::Display for EntryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.owner, self.name)?;
        self.version.as_ref().map_or(Ok(()), |version| write!(f, "@{version}"))
    }
}

/// A well-formed record with a valid signature.
#[derive(Clone, Debug)]
pub struct CheckedRecord {
    pub key: Arc<EntryKey>,
    pub id: Digest,
    pub number: RecordNumber,
    pub writer: PublicKey,
    pub holder: Option<PublicKey>,
    pub cid: Option<Cid>,
    bytes: Box<[u8]>,
    /// Empty only in a deletion, because every entry has a type.
    pub(crate) terms: Box<[Arc<Term>]>,
}

impl CheckedRecord {
    /// # Errors
    /// If the record is too large, or its entry is invalid.
    pub fn sign(record: Record, network: NetworkId, key: &SecretKey) -> Result<Self, Refusal> {
        let signed = Signed::new(record, network, key);
        let bytes = canonical::encode(&signed);
        Self::of(signed, &bytes)
    }

    /// Reads records of others, and checks their signatures together.
    pub fn read_all(all: &[impl AsRef<[u8]>], network: NetworkId) -> Vec<Result<Self, Refusal>> {
        let decoded: Vec<_> = all.iter().map(|bytes| decode(bytes.as_ref())).collect();
        let mut batch = Batch::default();
        let all_hold = decoded.iter().flatten().all(|signed| batch.see(signed, network).is_ok())
            && batch.holds();
        let check = |(signed, bytes): (Result<Signed<Record>, Refusal>, &[u8])| {
            let signed = signed?;
            if !all_hold && signed.check(network).is_err() {
                return Err(Refusal::Forged(signed.by));
            }
            Self::of(signed, bytes)
        };
        decoded.into_iter().zip(all.iter().map(AsRef::as_ref)).map(check).collect()
    }

    /// Reads a record from this node's own disk, whose signature was checked before it was stored.
    ///
    /// # Errors
    /// If the bytes are not a record.
    pub fn read_stored(bytes: &[u8]) -> Result<Self, Refusal> {
        Self::of(canonical::parse(bytes, bytes.len()).map_err(unreadable)?, bytes)
    }

    fn of(signed: Signed<Record>, bytes: &[u8]) -> Result<Self, Refusal> {
        if bytes.len() > limits::CATALOG_RECORD_BYTES {
            return Err(Refusal::TooLarge(bytes.len()));
        }
        let Record { owner, name, version, number, holder, entry } = signed.payload;
        let terms = entry.as_ref().map(Term::all_of).transpose()?.unwrap_or_default();
        Ok(Self {
            key: Arc::new(EntryKey { owner, name, version }),
            id: CatalogPath::record_id(bytes),
            number,
            writer: signed.by,
            holder,
            cid: entry.and_then(|entry| entry.cid),
            bytes: bytes.into(),
            terms: terms.into_iter().map(Arc::new).collect(),
        })
    }

    /// The canonical bytes of the signed record.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn decode(&self) -> Record {
        let signed: Signed<Record> =
            canonical::parse(&self.bytes, self.bytes.len()).expect("these bytes were read before");
        signed.payload
    }

    pub fn is_deletion(&self) -> bool {
        self.terms.is_empty()
    }

    /// Whether a replica may lack the record because it was deleted: the replica has seen later
    /// records of the writer, and both are so old that a deletion can be gone.
    pub fn may_be_deleted(&self, clock: &VectorClock, began: Time, now: Time) -> bool {
        now.since_ms(self.number.time().max(began)) > DELETION_KEPT_MS
            && clock.of(&self.writer) >= self.number
    }

    /// The approximate memory of the record in a replica, if it shares no term with another one.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let terms: usize = self.terms.iter().map(|term| TERM_BYTES + term.text_bytes()).sum();
        (RECORD_BYTES + self.bytes.len() + terms) as u64
    }

    /// The highest rank wins. The id decides only if a writer has used a number twice.
    pub(crate) fn rank(&self) -> (RecordNumber, &PublicKey, &Digest) {
        (self.number, &self.writer, &self.id)
    }
}

fn decode(bytes: &[u8]) -> Result<Signed<Record>, Refusal> {
    canonical::decode(bytes, limits::CATALOG_RECORD_BYTES).map_err(unreadable)
}

pub(crate) fn unreadable(error: impl ToString) -> Refusal {
    Refusal::Unreadable(protocol::printable(&error.to_string(), 200))
}

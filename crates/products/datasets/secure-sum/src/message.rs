//! The public messages of all modes, as DAG-CBOR. Each `body` belongs to the mode.

use crate::{Error, Fault};
use prio::vdaf::xof::{Xof, XofTurboShake128};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_bytes::{ByteArray, ByteBuf};

pub(crate) type Hash = ByteArray<32>;
pub(crate) type Seed = [u8; 32];

/// Separates the hashes and proofs of this version from all others.
pub(crate) const DOMAIN: &[u8] = b"polity secure sum 1";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PublicShare {
    /// Covers the context, the openings and the site.
    pub(crate) binding: Hash,
    pub(crate) body: ByteBuf,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Collected {
    /// Covers the context and the openings.
    pub(crate) session: Hash,
    /// By site.
    pub(crate) received: Vec<Option<Received>>,
    pub(crate) body: ByteBuf,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Received {
    pub(crate) share: Hash,
    /// Whether the share passed the checks that one aggregator can do alone.
    pub(crate) accepted: bool,
}

impl Received {
    pub(crate) fn of(public: &[u8], accepted: bool) -> Self {
        Self { share: hash("share", [public]), accepted }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Check {
    /// See [`view`].
    pub(crate) view: Hash,
    /// Prio3's verifier shares, by site and group; empty for a site that is left out.
    pub(crate) verifiers: Vec<Vec<ByteBuf>>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Released {
    pub(crate) view: Hash,
    pub(crate) sites: Vec<usize>,
    pub(crate) body: ByteBuf,
}

/// Identifies all that the aggregators must agree on before they release anything.
pub(crate) fn view(collected: &[Vec<u8>]) -> Hash {
    hash("view", collected.iter().map(Vec::as_slice))
}

/// Derives the context of one participant's message, so that no other can use that message.
pub(crate) fn bind(context: &[u8], role: &str, index: usize) -> Hash {
    hash(role, [context, &(index as u64).to_le_bytes()])
}

pub(crate) fn hash<'a>(tag: &str, parts: impl IntoIterator<Item = &'a [u8]>) -> Hash {
    let mut xof = XofTurboShake128::init(&[0; 32], &[DOMAIN, tag.as_bytes()]);
    for part in parts {
        xof.update(&(part.len() as u64).to_le_bytes());
        xof.update(part);
    }
    Hash::new(*xof.into_seed().as_ref())
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_ipld_dagcbor::to_vec(value).expect("messages have no floats, and only text keys")
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_ipld_dagcbor::from_slice(bytes).ok()
}

/// Reads one message of each aggregator, and blames the first whose message `read` refuses.
pub(crate) fn read_each<M, T>(
    messages: &[M],
    fault: Fault,
    read: impl Fn(usize, &M) -> Option<T>,
) -> Result<Vec<T>, Error> {
    messages.iter().enumerate().map(|(index, it)| read(index, it).ok_or(fault.by(index))).collect()
}

//! Shards: the blocks of a sharded directory, which are nodes of a hash array mapped trie.
//!
//! Source: UnixFS specification, "HAMTDirectory". The hash of a name determines its position, the
//! highest bits first: each level uses as many bits as are needed to number its slots. The name of
//! a link begins with the number of its slot in hex. For an entry, its own name follows; for a
//! shard below, nothing does.

use super::{
    data::{Data, MURMUR3_64},
    murmur::murmur,
    names,
};
use crate::{Cid, Error, LinkCid, dag_pb, error::shortened};

/// Slots of a shard that is written here.
pub(crate) const FANOUT: u32 = 256;
/// The maximum number of slots of a shard that is read here, by the specification.
const MAX_FANOUT: u64 = 1024;

/// A block of a sharded directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Shard<C = Cid> {
    /// Bits of a name's hash that choose a slot; the same in the whole directory.
    pub(crate) bits: u32,
    /// The used slots, ascending.
    pub slots: Vec<Slot<C>>,
}

/// A slot of a shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Slot<C = Cid> {
    pub index: u32,
    /// The name of the entry in this slot; none if the slot has a shard with several entries.
    pub name: Option<String>,
    /// The root of the entry, or the shard below.
    pub cid: C,
    /// Total size of all blocks below; a hint.
    pub size_bytes: u64,
}

/// A position in the trie: a shard, or the slot of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct TriePosition {
    /// The bits of the hash that lead to it.
    path: u64,
    /// The number of these bits.
    taken: u32,
}

impl TriePosition {
    /// The position of a slot in the shard at this position; none below the last bit of a hash.
    pub(crate) fn below(self, bits: u32, index: u32) -> Option<Self> {
        let taken = self.taken + bits;
        (taken <= u64::BITS).then(|| Self { path: self.path << bits | u64::from(index), taken })
    }

    /// Whether the hash of a name leads to this position.
    pub(crate) fn contains_name(self, name: &str) -> bool {
        self.taken == 0 || murmur(name.as_bytes()) >> (u64::BITS - self.taken) == self.path
    }

    /// The slot for a hash in the shard at this position; none below the last bit.
    pub(crate) fn slot_of(self, hash: u64, bits: u32) -> Option<u32> {
        let left = u64::BITS.checked_sub(self.taken + bits)?;
        Some((hash >> left & ((1 << bits) - 1)) as u32)
    }
}

/// The number of hex digits for the number of a slot.
pub(crate) fn slot_digits(bits: u32) -> usize {
    bits.div_ceil(4) as usize
}

impl Shard<LinkCid> {
    /// Reads the links and the message of a shard node. Also returns an [`Error::Name`] for each
    /// entry that is left out because of its name.
    pub(crate) fn read(
        cid: Cid,
        links: Vec<dag_pb::Link>,
        data: &Data<'_>,
    ) -> Result<(Self, Vec<Error>), Error> {
        let malformed = |reason: &str| Error::malformed(cid, reason);
        let fanout = data.fanout.ok_or_else(|| malformed("a shard without a fanout"))?;
        if !fanout.is_power_of_two() || fanout % 8 != 0 || fanout > MAX_FANOUT {
            return Err(malformed("a shard with an invalid number of slots"));
        }
        if data.hash_type != Some(MURMUR3_64) {
            return Err(malformed("a shard with a hash other than murmur3-x64-64"));
        }
        let bits = fanout.trailing_zeros();
        let mut slots: Vec<_> = links
            .into_iter()
            .map(|link| slot(link, bits).map_err(|reason| malformed(&reason)))
            .collect::<Result<_, _>>()?;
        if !slots.is_sorted_by(|a, b| a.index < b.index) {
            return Err(malformed("slots that are out of order, or taken twice"));
        }
        if !set_bits(data.data, fanout)
            .is_some_and(|marked| marked.eq(slots.iter().map(|s| s.index)))
        {
            return Err(malformed("its links and its bit field do not pair up"));
        }
        let mut refused = Vec::new();
        slots.retain(|slot| {
            let name = slot.name.as_deref();
            let fault = name.and_then(|name| names::fault(name).map(|why| Error::name(name, why)));
            refused.extend(fault.clone());
            fault.is_none()
        });
        Ok((Self { bits, slots }, refused))
    }

    /// The shard with the CIDs by which its content is stored here, and an error for each slot that
    /// is left out because of its CID.
    pub(crate) fn stored(self) -> (Shard, Vec<Error>) {
        let (mut slots, mut refused) = (Vec::with_capacity(self.slots.len()), Vec::new());
        for Slot { index, name, cid, size_bytes } in self.slots {
            match cid.cid() {
                Ok(cid) => slots.push(Slot { index, name, cid, size_bytes }),
                Err(_) => refused.push(foreign_slot(name, &cid)),
            }
        }
        (Shard { bits: self.bits, slots }, refused)
    }
}

/// The error for a slot whose CID has a codec or hash that is not supported.
pub(crate) fn foreign_slot(name: Option<String>, cid: &LinkCid) -> Error {
    match name {
        Some(name) => Error::ForeignEntry { name: shortened(&name), cid: cid.to_string() },
        None => Error::ForeignCid(cid.to_string()),
    }
}

fn slot(link: dag_pb::Link, bits: u32) -> Result<Slot<LinkCid>, String> {
    let wrong = || format!("{:?} is not a valid name in a shard", shortened(&link.name));
    let (hex, name) = link.name.split_at_checked(slot_digits(bits)).ok_or_else(wrong)?;
    // `from_str_radix` would take a sign, too.
    if !hex.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'A'..=b'F')) {
        return Err(wrong());
    }
    let index = u32::from_str_radix(hex, 16).ok().filter(|index| index >> bits == 0);
    let index = index.ok_or_else(wrong)?;
    let name = (!name.is_empty()).then(|| name.to_string());
    Ok(Slot { index, name, cid: link.cid, size_bytes: link.dag_size_bytes })
}

/// The indexes of the bits that are set; none if the field has more bits than there are slots.
fn set_bits(field: &[u8], fanout: u64) -> Option<impl Iterator<Item = u32> + '_> {
    let bit = |index: u32| {
        let byte = field.iter().rev().nth(index as usize / 8);
        byte.is_some_and(|byte| byte >> (index % 8) & 1 == 1)
    };
    let fits = field.len() as u64 * 8 <= fanout;
    fits.then(|| (0..fanout as u32).filter(move |index| bit(*index)))
}

/// The bit field in which these slots are set. The lowest slot is at the end, and leading zero
/// bytes are left out.
pub(crate) fn bit_field(slots: impl Iterator<Item = u32>, bits: u32) -> Vec<u8> {
    let mut field = vec![0u8; (1 << bits) / 8];
    let length = field.len();
    for index in slots {
        field[length - 1 - index as usize / 8] |= 1 << (index % 8);
    }
    let zeros = field.iter().take_while(|byte| **byte == 0).count();
    field.split_off(zeros)
}

#[cfg(test)]
#[path = "tests/shard.rs"]
mod tests;

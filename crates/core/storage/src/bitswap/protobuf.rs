//! The protobuf schema of bitswap, which `prost` reads and writes.
//!
//! A derived decoder stores all entries of a repeated field before its caller can count them, and
//! an entry of two bytes takes dozens in memory. So only the messages without repeated fields are
//! derived. [`Fields`] reads the two others one field at a time, and its caller keeps the limits.

use bytes::Bytes;
use prost::{
    DecodeError,
    encoding::{self, DecodeContext, WireType},
};

/// Bytes of the longest varint of 64 bits.
pub(super) const VARINT_BYTES: usize = 10;

/// The field numbers of the outermost message.
pub(super) mod message {
    pub(crate) const WANTLIST: u32 = 1;
    /// A block of version 1.0, which has no prefix.
    pub(crate) const BARE_BLOCK: u32 = 2;
    pub(crate) const BLOCK: u32 = 3;
    pub(crate) const PRESENCE: u32 = 4;
}

/// The field numbers of a wantlist.
pub(super) mod wantlist {
    pub(crate) const ENTRY: u32 = 1;
    pub(crate) const FULL: u32 = 2;
}

#[derive(prost::Message)]
pub(super) struct Entry {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) cid: Bytes,
    #[prost(int32, tag = "2")]
    pub(super) priority: i32,
    #[prost(bool, tag = "3")]
    pub(super) cancel: bool,
    /// 0: the block. 1: only whether the peer has it.
    #[prost(int32, tag = "4")]
    pub(super) want_type: i32,
    #[prost(bool, tag = "5")]
    pub(super) send_dont_have: bool,
}

#[derive(prost::Message)]
pub(super) struct Block {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) prefix: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) data: Bytes,
}

impl Block {
    /// Appends the block as a field of a message, except for the bytes of `data`, which must follow.
    pub(super) fn encode_head(&self, field: u32, out: &mut Vec<u8>) {
        let Self { prefix, data } = self;
        let length =
            encoding::bytes::encoded_len(1, prefix) + encoding::bytes::encoded_len(2, data);
        encoding::encode_key(field, WireType::LengthDelimited, out);
        encoding::encode_varint(length as u64, out);
        encoding::bytes::encode(1, prefix, out);
        encoding::encode_key(2, WireType::LengthDelimited, out);
        encoding::encode_varint(data.len() as u64, out);
    }
}

#[derive(prost::Message)]
pub(super) struct Presence {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) cid: Bytes,
    /// 0: the peer has the block. 1: it does not.
    #[prost(int32, tag = "2")]
    pub(super) presence_type: i32,
}

/// Reads a varint from the beginning of `bytes`, and returns the rest.
pub(super) fn read_varint(mut bytes: &[u8]) -> Option<(u64, &[u8])> {
    let value = encoding::decode_varint(&mut bytes).ok()?;
    Some((value, bytes))
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Value {
    Number(u64),
    /// Shares the memory of the message.
    Bytes(Bytes),
    /// A wire type that bitswap does not use.
    Other,
}

/// Reads the fields of a message in order.
pub(super) struct Fields(pub(super) Bytes);

impl Fields {
    /// The number and value of the next field; `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<(u32, Value)>, DecodeError> {
        let (rest, context) = (&mut self.0, DecodeContext::default());
        if rest.is_empty() {
            return Ok(None);
        }
        let (field, wire_type) = encoding::decode_key(rest)?;
        let value = match wire_type {
            WireType::Varint => Value::Number(encoding::decode_varint(rest)?),
            WireType::LengthDelimited => {
                let mut bytes = Bytes::new();
                encoding::bytes::merge(wire_type, &mut bytes, rest, context)?;
                Value::Bytes(bytes)
            }
            _ => encoding::skip_field(wire_type, field, rest, context).map(|()| Value::Other)?,
        };
        Ok(Some((field, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_are_decoded_as_they_were_encoded() {
        for value in [0, 1, 127, 128, 300, 1 << 35, u64::MAX] {
            let mut bytes = Vec::new();
            encoding::encode_varint(value, &mut bytes);
            assert_eq!(bytes.len(), encoding::encoded_len_varint(value));
            bytes.push(9);
            assert_eq!(read_varint(&bytes), Some((value, &[9][..])));
        }
        for wrong in [&[][..], &[0x80], &[0xff; 10], &[0x80; 11]] {
            assert_eq!(read_varint(wrong), None);
        }
    }

    #[test]
    fn unused_wire_types_are_skipped() {
        let bytes = [&[0x09][..], &[0; 8], &[0x15], &[0; 4], &[0x38, 5]].concat();
        let mut fields = Fields(bytes.into());
        assert_eq!(fields.next(), Ok(Some((1, Value::Other))));
        assert_eq!(fields.next(), Ok(Some((2, Value::Other))));
        assert_eq!(fields.next(), Ok(Some((7, Value::Number(5)))));
        assert_eq!(fields.next(), Ok(None));
        for wrong in [&[0x0b][..], &[0x0a, 5, 1], &[0x0a], &[0x09, 1]] {
            assert!(Fields(Bytes::copy_from_slice(wrong)).next().is_err());
        }
    }
}

//! The messages of bitswap: wants, blocks, and presences. A message is a protobuf with its length
//! as a varint in front.
//!
//! Source: IPFS specification "Bitswap", message format of 1.2.0.

use super::{
    name::Name,
    protobuf::{self, Fields, VARINT_BYTES, Value, message, read_varint, wantlist},
};
use bytes::Bytes;
use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use prost::{DecodeError, Message as _, encoding};
use std::io;

/// Size of the largest message, without its length, in bytes.
pub(super) const MESSAGE_BYTES: usize = 4 << 20;
/// Maximum number of blocks, of presences, and of wants that are read from one message. More of
/// them would take far more memory than the message itself.
pub(super) const MAX_ITEMS: usize = 16 << 10;
/// Maximum number of cancelled wants that are read from one message: more than fit into it with
/// usual CIDs.
pub(super) const MAX_CANCELLED: usize = 128 << 10;
/// Bytes that are read at a time.
const CHUNK_BYTES: usize = 64 << 10;

/// What a peer wants to have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Block,
    /// Only the information whether the block is there.
    Have,
}

/// One entry of a wantlist.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) name: Name,
    /// Entries with a higher priority come first.
    pub(super) priority: i32,
    /// Whether the peer withdraws the want.
    pub(super) cancel: bool,
    pub(super) kind: Kind,
    /// Whether the peer wants an answer if the block is missing.
    pub(super) send_dont_have: bool,
}

/// A block with the prefix of its CID.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Payload {
    pub(super) prefix: Bytes,
    pub(super) data: Bytes,
}

/// Whether a peer has a block.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Presence {
    pub(super) name: Name,
    pub(super) here: bool,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct Message {
    /// Whether the wants replace all earlier ones.
    pub(super) full: bool,
    pub(super) wants: Vec<Entry>,
    pub(super) blocks: Vec<Payload>,
    pub(super) presences: Vec<Presence>,
}

/// Why a message is refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum Malformed {
    #[error(transparent)]
    Protobuf(#[from] DecodeError),
    #[error("a name is missing, or is not a CID")]
    Name,
    #[error("too many items in one message")]
    TooMany,
}

impl Message {
    /// The encoded message with its length, in parts, so that blocks are not copied.
    pub(super) fn encode(&self) -> Vec<Bytes> {
        let mut parts = Vec::with_capacity(2 * self.blocks.len() + 2);
        let mut head = Vec::new();
        if self.full || !self.wants.is_empty() {
            encoding::bytes::encode(message::WANTLIST, &self.wantlist(), &mut head);
        }
        for Payload { prefix, data } in self.blocks.iter().cloned() {
            let block = protobuf::Block { prefix, data };
            block.encode_head(message::BLOCK, &mut head);
            parts.push(Bytes::from(std::mem::take(&mut head)));
            parts.push(block.data);
        }
        for Presence { name, here } in &self.presences {
            let presence =
                protobuf::Presence { cid: name.to_bytes(), presence_type: (!here).into() };
            encoding::message::encode(message::PRESENCE, &presence, &mut head);
        }
        parts.push(Bytes::from(head));
        let mut length = Vec::new();
        encoding::encode_varint(parts.iter().map(Bytes::len).sum::<usize>() as u64, &mut length);
        parts.insert(0, Bytes::from(length));
        parts
    }

    fn wantlist(&self) -> Vec<u8> {
        let mut list = Vec::new();
        for want in &self.wants {
            let entry = protobuf::Entry {
                cid: want.name.to_bytes(),
                priority: want.priority,
                cancel: want.cancel,
                want_type: (want.kind == Kind::Have).into(),
                send_dont_have: want.send_dont_have,
            };
            encoding::message::encode(wantlist::ENTRY, &entry, &mut list);
        }
        if self.full {
            encoding::bool::encode(wantlist::FULL, &true, &mut list);
        }
        list
    }

    /// Decodes a message without its length. Blocks share its memory.
    pub(super) fn decode(bytes: Bytes) -> Result<Self, Malformed> {
        let mut decoded = Self::default();
        let mut cancelled = 0;
        let mut fields = Fields(bytes);
        while let Some((field, value)) = fields.next()? {
            match (field, value) {
                (message::WANTLIST, Value::Bytes(list)) => {
                    decoded.read_wantlist(list, &mut cancelled)?
                }
                // Blocks of version 1.0. They all have the same kind of CID.
                (message::BARE_BLOCK, Value::Bytes(data)) => {
                    let prefix = Bytes::from_static(&[0, 0x70, 0x12, 0x20]);
                    decoded.blocks.push(Payload { prefix, data });
                }
                (message::BLOCK, Value::Bytes(block)) => {
                    let protobuf::Block { prefix, data } = protobuf::Block::decode(block)?;
                    decoded.blocks.push(Payload { prefix, data });
                }
                (message::PRESENCE, Value::Bytes(presence)) => {
                    decoded.presences.extend(read_presence(presence)?)
                }
                _ => {}
            }
            if decoded.blocks.len().max(decoded.presences.len()) > MAX_ITEMS {
                return Err(Malformed::TooMany);
            }
        }
        Ok(decoded)
    }

    /// Reads a wantlist. Entries past the limits are left out: peers do not know them.
    /// `cancelled` counts the cancelled wants of the message, which can have many wantlists.
    fn read_wantlist(&mut self, bytes: Bytes, cancelled: &mut usize) -> Result<(), Malformed> {
        let mut fields = Fields(bytes);
        while let Some((field, value)) = fields.next()? {
            match (field, value) {
                (wantlist::ENTRY, Value::Bytes(entry)) => {
                    let Some(entry) = read_entry(entry)? else { continue };
                    let wanted = self.wants.len() - *cancelled;
                    if entry.cancel && *cancelled < MAX_CANCELLED {
                        *cancelled += 1;
                        self.wants.push(entry);
                    } else if !entry.cancel && wanted < MAX_ITEMS {
                        self.wants.push(entry);
                    }
                }
                (wantlist::FULL, Value::Number(full)) => self.full = full != 0,
                _ => {}
            }
        }
        Ok(())
    }
}

/// Reads a CID; `None` if it is too long for anything that is here. Some implementations ask for
/// such CIDs, because the whole block is in them.
fn read_name(bytes: &[u8]) -> Result<Option<Name>, Malformed> {
    if Name::is_too_long(bytes) {
        return Ok(None);
    }
    Name::parse(bytes).map(Some).ok_or(Malformed::Name)
}

/// Reads an entry of a wantlist; `None` if its CID is too long.
fn read_entry(bytes: Bytes) -> Result<Option<Entry>, Malformed> {
    let protobuf::Entry { cid, priority, cancel, want_type, send_dont_have } =
        protobuf::Entry::decode(bytes)?;
    let kind = if want_type == 1 { Kind::Have } else { Kind::Block };
    Ok(read_name(&cid)?.map(|name| Entry { name, priority, cancel, kind, send_dont_have }))
}

/// Reads a presence; `None` if its CID is too long.
fn read_presence(bytes: Bytes) -> Result<Option<Presence>, Malformed> {
    let protobuf::Presence { cid, presence_type } = protobuf::Presence::decode(bytes)?;
    Ok(read_name(&cid)?.map(|name| Presence { name, here: presence_type == 0 }))
}

/// Reads the length of the next message; `None` at a clean end of the stream.
///
/// # Errors
/// `InvalidData` if the length is over [`MESSAGE_BYTES`] or not a varint, `UnexpectedEof` if the
/// stream ends inside it, or the error of the stream.
pub(super) async fn read_length(
    stream: &mut (impl AsyncRead + Unpin + ?Sized),
) -> io::Result<Option<usize>> {
    let (mut bytes, mut have) = ([0; VARINT_BYTES], 0);
    loop {
        match stream.read(&mut bytes[have..=have]).await? {
            0 if have == 0 => return Ok(None),
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            _ => have += 1,
        }
        if bytes[have - 1] & 0x80 == 0 {
            break;
        }
        if have == VARINT_BYTES {
            return Err(invalid("a length that is not a varint".into()));
        }
    }
    match read_varint(&bytes[..have]) {
        Some((length, _)) if length <= MESSAGE_BYTES as u64 => Ok(Some(length as usize)),
        _ => Err(invalid(format!("a message of more than {MESSAGE_BYTES} bytes"))),
    }
}

/// Reads `length` bytes, for which the caller has reserved memory. Calls `progress` after each
/// part.
pub(super) async fn read_body(
    stream: &mut (impl AsyncRead + Unpin + ?Sized),
    length: usize,
    mut progress: impl FnMut(),
) -> io::Result<Bytes> {
    let mut body = Vec::with_capacity(length.min(MESSAGE_BYTES));
    while body.len() < length {
        let have = body.len();
        body.resize(length.min(have + CHUNK_BYTES), 0);
        stream.read_exact(&mut body[have..]).await?;
        progress();
    }
    Ok(body.into())
}

/// Writes the parts of a message and flushes them.
pub(super) async fn write(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    parts: &[Bytes],
) -> io::Result<()> {
    for part in parts {
        stream.write_all(part).await?;
    }
    stream.flush().await
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

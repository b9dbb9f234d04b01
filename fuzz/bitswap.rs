//! The list of the decoders of bitswap, in the same form as the list of `protocol`. They are
//! private to `storage`, so this file includes their source files as modules.

use super::list::Decoder;
use bytes::Bytes;
use futures::executor::block_on;

#[allow(dead_code)]
#[path = "../crates/core/storage/src/bitswap/message.rs"]
mod message;
#[allow(dead_code)]
#[path = "../crates/core/storage/src/bitswap/name.rs"]
mod name;
#[allow(dead_code)]
#[path = "../crates/core/storage/src/bitswap/protobuf.rs"]
mod protobuf;

use message::{MAX_CANCELLED, MAX_ITEMS, MESSAGE_BYTES, Message, read_body, read_length};

/// Every decoder with its name.
pub(crate) const DECODERS: &[(&str, Decoder)] =
    &[("bitswap_message", single_message), ("bitswap_stream", stream)];

/// Decodes a message without its length. A valid message encodes to bytes that decode to the same
/// message, respects the limits of its fields, and has no more block data than the input.
fn single_message(bytes: &[u8]) -> bool {
    let Ok(message) = Message::decode(Bytes::copy_from_slice(bytes)) else { return false };
    let blocks: usize = message.blocks.iter().map(|block| block.data.len()).sum();
    assert!(blocks <= bytes.len(), "the blocks are larger than the input");
    let cancelled = message.wants.iter().filter(|want| want.cancel).count();
    assert!(cancelled <= MAX_CANCELLED, "{cancelled} cancellations in one message");
    for items in [message.wants.len() - cancelled, message.blocks.len(), message.presences.len()] {
        assert!(items <= MAX_ITEMS, "{items} items in one message");
    }
    for name in message.wants.iter().map(|want| &want.name) {
        // Every CID that this node knows has a prefix from which a block can be rebuilt.
        let prefix = name.prefix();
        assert!(name.cid().is_none() || name::block_of(&prefix, Bytes::new()).is_some());
    }
    for block in &message.blocks {
        let _block = name::block_of(&block.prefix, block.data.clone());
    }
    let encoded = message.encode().concat();
    let (length, body) = protobuf::read_varint(&encoded).expect("a message starts with its length");
    assert_eq!(length, body.len() as u64);
    assert_eq!(Message::decode(Bytes::copy_from_slice(body)), Ok(message));
    true
}

/// Decodes several messages with their lengths, as a stream contains them.
fn stream(mut bytes: &[u8]) -> bool {
    loop {
        let length = match block_on(read_length(&mut bytes)) {
            Ok(Some(length)) => length,
            Ok(None) => return true,
            Err(_) => return false,
        };
        assert!(length <= MESSAGE_BYTES);
        let left = bytes.len();
        let Ok(body) = block_on(read_body(&mut bytes, length, || {})) else {
            assert!(left < length, "a complete message was not read");
            return false;
        };
        assert_eq!((body.len(), bytes.len()), (length, left - length));
        if !single_message(&body) {
            return false;
        }
    }
}

/// A valid input for each decoder.
#[allow(dead_code)]
pub(crate) fn specimen(name: &str) -> Vec<u8> {
    use message::{Entry, Kind, Payload, Presence};
    let cid = objects::Cid::of(objects::Codec::Raw, b"block");
    let name_of = || name::Name::of(&cid);
    let want = |kind| Entry {
        name: name_of(),
        priority: -1,
        cancel: kind == Kind::Have,
        kind,
        send_dont_have: true,
    };
    let message = Message {
        full: true,
        wants: vec![want(Kind::Block), want(Kind::Have)],
        blocks: vec![Payload { prefix: name_of().prefix().into(), data: "block".into() }],
        presences: vec![Presence { name: name_of(), here: false }],
    };
    let framed = message.encode().concat();
    let (_, body) = protobuf::read_varint(&framed).expect("a message starts with its length");
    if name == "bitswap_message" { body.to_vec() } else { framed.repeat(2) }
}

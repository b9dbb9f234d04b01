//! Tests of the encoding of messages.

use super::{
    super::message::{MAX_CANCELLED, MAX_ITEMS, MESSAGE_BYTES, Malformed, Presence},
    *,
};
use futures::io::Cursor;
use proptest::prelude::*;
use std::io;

#[test]
fn a_message_has_the_specified_bytes() {
    let cid = Cid::of(Codec::Raw, b"a");
    let message = Message {
        full: true,
        wants: vec![Entry { priority: -1, cancel: true, ..want(&cid, Kind::Have) }],
        blocks: vec![Payload { prefix: vec![1, 0x55, 0x12, 0x20].into(), data: "data".into() }],
        presences: vec![Presence { name: Name::of(&cid), here: false }],
    };
    let parts = message.encode();
    let bytes = parts.concat();
    let name = cid.to_bytes();
    let entry = [
        &[0x0a, 36][..],
        &name,
        &[0x10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
        &[0x18, 1, 0x20, 1, 0x28, 1],
    ]
    .concat();
    let expected = [
        &[120][..],
        &[0x0a, 59, 0x0a, 55],
        &entry,
        &[0x10, 1],
        &[0x1a, 12, 0x0a, 4, 1, 0x55, 0x12, 0x20, 0x12, 4],
        b"data",
        &[0x22, 40, 0x0a, 36],
        &name,
        &[0x10, 1],
    ]
    .concat();
    assert_eq!(bytes[1..], expected[1..]);
    assert_eq!(usize::from(bytes[0]), bytes.len() - 1);
    assert_eq!(Message::decode(Bytes::from(bytes).slice(1..)), Ok(message));
}

#[test]
fn blocks_of_version_1_0_are_decoded() {
    let message = Message::decode(Bytes::from_static(b"\x12\x04data")).expect("a message");
    assert_eq!(message.blocks[0].prefix, [0, 0x70, 0x12, 0x20][..]);
    assert_eq!(message.blocks[0].data, "data");
}

#[test]
fn malformed_and_oversized_messages_are_refused() {
    let wants_nothing = Bytes::from_static(&[0x0a, 4, 0x0a, 2, 0x10, 1]);
    assert!(Message::decode(wants_nothing).is_err(), "a want without a name");
    assert!(Message::decode(Bytes::from_static(&[0x22, 2, 0x0a, 0])).is_err(), "an empty name");
    assert!(Message::decode(Bytes::from_static(&[0x1a, 9, 0])).is_err(), "cut off");
    assert!(Message::decode([0x12, 0].repeat(MAX_ITEMS).into()).is_ok());
    assert!(Message::decode([0x12, 0].repeat(MAX_ITEMS + 1).into()).is_err());
}

#[test]
fn of_a_long_wantlist_only_wants_are_cut_off_and_cids_that_are_too_long_are_skipped() {
    let cid = Cid::of(Codec::Raw, b"a");
    let cancelled = Entry { cancel: true, ..want(&cid, Kind::Block) };
    let too_long = Name::parse(&[&[1, 0x55, 0, 0xa8, 1][..], &[7; 168]].concat()).expect("a CID");
    let too_long = Entry { name: too_long, ..want(&cid, Kind::Block) };
    let mut list = vec![too_long];
    list.extend(vec![want(&cid, Kind::Block); MAX_ITEMS + 5]);
    list.extend(vec![cancelled; MAX_ITEMS + 5]);
    let parts = wants(list).encode()[1..].concat();
    let message = Message::decode(parts.into()).expect("peers do not know the limits");
    let cancelled = message.wants.iter().filter(|entry| entry.cancel).count();
    assert_eq!((message.wants.len() - cancelled, cancelled), (MAX_ITEMS, MAX_ITEMS + 5));
}

#[test]
fn the_wantlists_of_one_message_share_their_limits() {
    let wanted = want(&Cid::of(Codec::Raw, b"a"), Kind::Block);
    let list = vec![Entry { cancel: true, ..wanted.clone() }, wanted];
    let bytes = wants(list).encode()[1..].concat().repeat(MAX_CANCELLED + 1);
    let message = Message::decode(bytes.into()).expect("peers do not know the limits");
    assert_eq!(message.wants.len(), MAX_CANCELLED + MAX_ITEMS);
}

#[test]
fn decoding_stops_at_the_first_item_above_the_limit() {
    let name = Name::of(&Cid::of(Codec::Raw, b"a"));
    let presence = Message { presences: vec![Presence { name, here: true }], ..Message::default() };
    for item in [vec![0x1a, 0], presence.encode()[1..].concat()] {
        // A decoder that read all items before it counted them would report the broken end.
        let with_broken_end =
            |count| Message::decode([item.repeat(count), vec![0x1a]].concat().into());
        assert!(matches!(with_broken_end(MAX_ITEMS), Err(Malformed::Protobuf(_))));
        assert_eq!(with_broken_end(MAX_ITEMS + 1), Err(Malformed::TooMany));
    }
}

#[test]
fn deeply_nested_groups_are_refused() {
    let groups = [vec![0x7b; MESSAGE_BYTES / 2], vec![0x7c; MESSAGE_BYTES / 2]].concat();
    assert!(matches!(Message::decode(groups.into()), Err(Malformed::Protobuf(_))));
}

#[test]
fn the_data_of_blocks_is_copied_in_neither_direction() {
    let block = payload(&blob(0));
    let parts = Message { blocks: vec![block.clone()], ..Message::default() }.encode();
    assert!(parts.iter().any(|part| part.as_ptr_range() == block.data.as_ptr_range()));
    let bytes = Bytes::from(parts[1..].concat());
    let decoded = Message::decode(bytes.clone()).expect("a message");
    assert!(bytes.as_ptr_range().contains(&decoded.blocks[0].data.as_ptr()));
}

#[tokio::test]
async fn a_length_above_the_limit_is_refused_before_the_body_is_read() {
    let over = (MESSAGE_BYTES + 1) as u64;
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(over, &mut bytes);
    for wrong in [&bytes[..], &[0xff; 12]] {
        let error = read_length(&mut Cursor::new(wrong)).await.expect_err("too long");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
    let cut = read_length(&mut Cursor::new([0x80])).await.expect_err("cut off");
    assert_eq!(cut.kind(), io::ErrorKind::UnexpectedEof);
    assert_eq!(read_length(&mut Cursor::new([])).await.expect("a clean end"), None);
}

proptest! {
    #[test]
    fn any_bytes_are_decoded_or_refused(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        check_round_trip(bytes);
    }

    #[test]
    fn a_damaged_message_decodes_to_another_one_or_is_refused(
        damage in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>()), 0..4),
        end in proptest::option::of(any::<proptest::sample::Index>()),
    ) {
        let cid = Cid::of(Codec::Raw, b"a");
        let good = Message {
            full: true,
            wants: vec![want(&cid, Kind::Have), want(&cid, Kind::Block)],
            blocks: vec![payload(&blob(0)), payload(&blob(1))],
            presences: vec![Presence { name: Name::of(&cid), here: false }],
        };
        let mut bytes = good.encode()[1..].concat();
        for (at, byte) in damage {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        bytes.truncate(end.map_or(bytes.len(), |end| end.index(bytes.len())));
        check_round_trip(bytes);
    }
}

/// Checks that an accepted message stays the same after encoding and decoding it again.
fn check_round_trip(bytes: Vec<u8>) {
    if let Ok(message) = Message::decode(bytes.into()) {
        let parts = message.encode().concat();
        let length = read_length_of(&parts);
        assert_eq!(Message::decode(parts[length..].to_vec().into()), Ok(message));
    }
}

fn read_length_of(bytes: &[u8]) -> usize {
    let (_, rest) = super::super::protobuf::read_varint(bytes).expect("a length");
    bytes.len() - rest.len()
}

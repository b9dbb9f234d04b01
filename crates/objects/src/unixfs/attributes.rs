//! Permissions and times of files, directories and links.
//!
//! Source: UnixFS specification 1.5, `mode` and `mtime`. They change the CID, so content has them
//! only on request.

use super::{
    FileRoot,
    data::{self, encode_file},
};
use crate::{
    Block, Cid, Codec, dag_pb,
    protobuf::{put_bytes, put_number},
};
use bytes::Bytes;

/// Nanoseconds of a second.
const SECOND_NS: u32 = 1_000_000_000;

/// Permissions and time of a file, a directory or a link.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Attributes {
    /// The twelve bits of POSIX: permissions, setuid, setgid and sticky.
    pub mode: Option<u32>,
    /// When the content was last changed.
    pub mtime: Option<UnixTime>,
}

/// A time since 1970 in UTC.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnixTime {
    /// Seconds; negative before 1970.
    pub seconds: i64,
    /// Nanoseconds after that second, less than a second.
    pub nanos: u32,
}

impl Attributes {
    /// Appends the fields to the message of a node.
    pub(crate) fn put(self, message: &mut Vec<u8>) {
        if let Some(mode) = self.mode {
            put_number(message, 7, mode.into());
        }
        if let Some(UnixTime { seconds, nanos }) = self.mtime {
            let mut time = Vec::new();
            // Protobuf encodes negative numbers of this type as large ones.
            put_number(&mut time, 1, seconds as u64);
            if (1..SECOND_NS).contains(&nanos) {
                time.push(2 << 3 | 5);
                time.extend(nanos.to_le_bytes());
            }
            put_bytes(message, 8, &time);
        }
    }
}

/// Reads the message with a time; `None` if it is invalid.
pub(crate) fn read_time(message: &[u8]) -> Option<UnixTime> {
    let (seconds, rest) = unsigned_varint::decode::u64(message.strip_prefix(&[1 << 3])?).ok()?;
    let nanos = match rest {
        [] => 0,
        [0x15, nanos @ ..] => u32::from_le_bytes(nanos.try_into().ok()?),
        _ => return None,
    };
    (nanos < SECOND_NS).then_some(UnixTime { seconds: seconds as i64, nanos })
}

/// The attributes in a block; empty ones if it has none, or is not UnixFS.
pub fn attributes(cid: Cid, bytes: &Bytes) -> Attributes {
    let node = (cid.codec() == Codec::DagPb).then(|| dag_pb::decode(cid, bytes).ok()).flatten();
    let data = node.and_then(|node| data::decode(node.data?).ok());
    data.map(|data| data.attributes).unwrap_or_default()
}

/// A file with attributes: a node above its root, which stays the same as without them. Returns the
/// new root and its block.
pub fn file_with_attributes(file: FileRoot, attributes: Attributes) -> (FileRoot, Block) {
    let FileRoot { cid, size_bytes, dag_size_bytes } = file;
    let link = dag_pb::Link { cid: cid.into(), name: String::new(), dag_size_bytes };
    // A part without content would be passed over by readers.
    let links = if size_bytes > 0 { vec![link] } else { Vec::new() };
    let mut message = encode_file(links.iter().map(|_| size_bytes));
    attributes.put(&mut message);
    let block = Block::of(Codec::DagPb, dag_pb::encode(&links, &message));
    let below: u64 = links.iter().map(|link| link.dag_size_bytes).sum();
    let dag_size_bytes = block.bytes.len() as u64 + below;
    (FileRoot { cid: block.cid, size_bytes, dag_size_bytes }, block)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DirectoryBuilder, Entry, Error, Node, file, symlink_with_attributes};

    const KEPT: Attributes =
        Attributes { mode: Some(0o640), mtime: Some(UnixTime { seconds: -5, nanos: 123_456_789 }) };

    #[test]
    fn the_fields_have_the_specified_bytes() {
        let mut message = Vec::new();
        Attributes { mode: Some(0o755), mtime: Some(UnixTime { seconds: 300, nanos: 7 }) }
            .put(&mut message);
        let expected = [0x38, 0xed, 3, 0x42, 8, 8, 0xac, 2, 0x15, 7, 0, 0, 0];
        assert_eq!(message, expected);
        assert_eq!(read_time(&message[5..]), Some(UnixTime { seconds: 300, nanos: 7 }));
        for wrong in [&[][..], &[8], &[8, 1, 0x15, 1], &[8, 1, 0x15, 0xff, 0xff, 0xff, 0xff]] {
            assert_eq!(read_time(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn a_file_keeps_its_content_and_a_directory_its_entries() {
        for content in [&b""[..], b"x", &[7; (1 << 20) + 1]] {
            let (plain, _) = file(&Bytes::copy_from_slice(content));
            let (root, block) = file_with_attributes(plain, KEPT);
            assert_eq!(attributes(root.cid, &block.bytes), KEPT);
            let Ok(Node::File(node)) = Node::parse(root.cid, block.bytes) else { panic!("a file") };
            assert_eq!((node.size_bytes, root.size_bytes), (plain.size_bytes, plain.size_bytes));
            let linked = node.links.first().map(|link| link.cid);
            assert_eq!(linked, (!content.is_empty()).then_some(plain.cid));
        }
        for limit_bytes in [1000, 0] {
            let entry = Entry { name: "a".into(), cid: Cid::of(Codec::Raw, b"x"), size_bytes: 1 };
            let mut builder = DirectoryBuilder::shaped(limit_bytes, 16).with_attributes(KEPT);
            builder.push(entry).unwrap();
            let mut last = None;
            let root = builder.finish::<Error>(|block| {
                last = Some(block);
                Ok(())
            });
            let block = last.unwrap();
            assert_eq!((root.unwrap().cid, attributes(block.cid, &block.bytes)), (block.cid, KEPT));
            assert!(Node::parse(block.cid, block.bytes).is_ok());
        }
        let link = symlink_with_attributes("to", KEPT);
        assert_eq!(attributes(link.cid, &link.bytes), KEPT);
        assert_eq!(Node::parse(link.cid, link.bytes), Ok(Node::Symlink("to".into())));
    }

    #[test]
    fn content_without_attributes_has_none() {
        let link = crate::symlink("to");
        assert_eq!(attributes(link.cid, &link.bytes), Attributes::default());
        let raw = Block::of(Codec::Raw, &b"x"[..]);
        assert_eq!(attributes(raw.cid, &raw.bytes), Attributes::default());
    }
}

//! Lists the links of a block.

use crate::{Cid, Codec, Error, LinkCid, NODE_BYTES, cbor::Cursor, dag_pb};
use bytes::Bytes;

/// The CIDs of all blocks to which a block links, in their order in the block and with repeats. The
/// caller has checked the block against its CID. Blocks that are in their own CIDs (identity hash)
/// are not listed, but what they link to is. Links of a codec or hash that is not supported here
/// are left out; [`all_links`] has them. A block of [`NODE_BYTES`] has room for some 116,000 links.
///
/// # Errors
/// [`Error::Malformed`] for bytes that are invalid for their codec, for values nested too deep, and
/// for a block of more than [`NODE_BYTES`] whose codec has links.
pub fn links(cid: Cid, bytes: &Bytes) -> Result<Vec<Cid>, Error> {
    Ok(stored_links(cid, bytes)?.iter().filter_map(|link| link.cid().ok()).collect())
}

/// All links of a block, as they are spelled there.
///
/// # Errors
/// As [`links()`].
pub fn all_links(cid: Cid, bytes: &Bytes) -> Result<Vec<LinkCid>, Error> {
    if cid.codec() == Codec::Raw {
        return Ok(Vec::new());
    }
    if bytes.len() > NODE_BYTES {
        return Err(Error::malformed(cid, format!("{} bytes", bytes.len())));
    }
    if cid.codec() == Codec::DagPb {
        let node = dag_pb::decode(cid, bytes)?;
        return Ok(node.links.into_iter().map(|link| link.cid).collect());
    }
    let mut found = Vec::new();
    let mut cursor = Cursor::new(bytes);
    let read = cursor.links(|link| found.push(link)).and_then(|()| cursor.finish());
    read.map(|()| found).map_err(|reason| Error::malformed(cid, reason))
}

/// As [`all_links`], but with the links of each block that is in its own CID in the place of that
/// block. If such a block is malformed, it has no links: the others can be read without it.
pub(crate) fn stored_links(cid: Cid, bytes: &Bytes) -> Result<Vec<LinkCid>, Error> {
    let links = all_links(cid, bytes)?;
    if !links.iter().any(LinkCid::is_inline) {
        return Ok(links);
    }
    // The size of a CID bounds how deeply they can be nested.
    let below = |link: LinkCid| match link.inline() {
        Some(block) => stored_links(block.cid, &block.bytes).unwrap_or_default(),
        None => vec![link],
    };
    Ok(links.into_iter().flat_map(below).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Block, directory, file};

    #[test]
    fn every_codec_gives_its_links() {
        let raw = Block::of(Codec::Raw, vec![0xd8, 42]);
        assert_eq!(links(raw.cid, &raw.bytes), Ok(Vec::new()));
        let value = vec![raw.cid, raw.cid];
        let value = Block::of(Codec::DagCbor, identity::canonical::encode(&value));
        assert_eq!(links(value.cid, &value.bytes), Ok(vec![raw.cid; 2]));
        let (root, blocks) = file(&Bytes::from(vec![7; crate::CHUNK_BYTES + 1]));
        let top = blocks.last().expect("a root");
        assert_eq!(links(root.cid, &top.bytes), Ok(vec![blocks[0].cid, blocks[1].cid]));
        let empty = directory(&[]).expect("a directory");
        assert_eq!(links(empty.cid, &empty.bytes), Ok(Vec::new()));
    }

    #[test]
    fn a_node_that_is_not_unixfs_gives_its_links_too() {
        // "One link without data" of the fixtures of the codec: a link of CIDv0.
        let hash = "7521fe19c374a97759226dc5c0c8e674e73950e81b211f7dd3b6b30883a08a51";
        let digest: Vec<u8> = (0..64)
            .step_by(2)
            .map(|at| u8::from_str_radix(&hash[at..at + 2], 16).expect("two digits"))
            .collect();
        let bytes = [&[0x12, 0x24, 0x0a, 0x22, 0x12, 0x20][..], &digest].concat();
        let block = Block::of(Codec::DagPb, bytes);
        let known = "bafybeihyivpglm6o6wrafbe36fp5l67abmewk7i2eob5wacdbhz7as5obe";
        assert_eq!(block.cid.to_string(), known);
        let found = links(block.cid, &block.bytes).expect("one link");
        assert_eq!((found.len(), found[0].digest().as_bytes().as_slice()), (1, &digest[..]));
    }

    /// A dag-pb node without data.
    fn node(links: &[LinkCid]) -> Block {
        let link = |cid: &LinkCid| dag_pb::Link {
            cid: cid.clone(),
            name: String::new(),
            dag_size_bytes: 0,
        };
        let links: Vec<_> = links.iter().map(link).collect();
        Block::of(Codec::DagPb, dag_pb::encode(&links, &[]))
    }

    #[test]
    fn links_beside_unusual_ones_are_listed() {
        let [one, two] = [&b"one"[..], b"two"].map(|bytes| Cid::of(Codec::Raw, bytes));
        let foreign: LinkCid = "baf4bcfg4ep767tjp5lxyanx5urpjjgx5q2volvy".parse().unwrap();
        // Blocks in their own CIDs: one with a link, and one that is malformed.
        let inline = |bytes: &[u8]| {
            let bytes = [&[1, 0x70, 0, bytes.len() as u8][..], bytes].concat();
            LinkCid::read(&bytes).unwrap().0
        };
        let written = [one.into(), foreign, inline(&node(&[two.into()]).bytes), inline(&[0xff])];
        let block = node(&written);
        assert_eq!(links(block.cid, &block.bytes), Ok(vec![one, two]));
        assert_eq!(all_links(block.cid, &block.bytes), Ok(written.to_vec()));
        let value = Block::of(Codec::DagCbor, identity::canonical::encode(&written.to_vec()));
        assert_eq!(links(value.cid, &value.bytes), Ok(vec![one, two]));
    }

    #[test]
    fn malformed_blocks_are_refused() {
        let large = Block::of(Codec::DagCbor, vec![0x40; NODE_BYTES + 1]);
        assert!(matches!(links(large.cid, &large.bytes), Err(Error::Malformed { .. })));
        let cut = Block::of(Codec::DagPb, vec![0x12, 9]);
        assert!(matches!(links(cut.cid, &cut.bytes), Err(Error::Malformed { .. })));
        // A link whose hash is cut.
        let no_cid = Block::of(Codec::DagPb, vec![0x12, 5, 0x0a, 3, 1, 0x55, 0x12]);
        assert!(matches!(links(no_cid.cid, &no_cid.bytes), Err(Error::Malformed { .. })));
    }
}

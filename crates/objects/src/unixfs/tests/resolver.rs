//! Paths are resolved to the right blocks, and invalid ones are refused.

use super::*;
use crate::{Block, DirectoryBuilder, Entry, Hash, directory, file, symlink};
use std::collections::{BTreeMap, HashMap};

struct BlockMap(HashMap<Cid, Bytes>);

impl BlockMap {
    fn add(&mut self, block: Block) -> Cid {
        self.0.insert(block.cid, block.bytes);
        block.cid
    }

    /// Resolves a path, and returns the number of blocks that were read, too.
    fn resolve(&self, root: Cid, path: &str) -> Result<(Resolved, usize), Error> {
        let segments = path.split('/').filter(|part| !part.is_empty()).map(String::from).collect();
        let mut resolver = Resolver::new(root, segments)?;
        let mut taken = 0;
        while let Some(cid) = resolver.wanted() {
            assert_eq!(resolver.resolved(), None);
            resolver.give(cid, self.0[&cid].clone())?;
            taken += 1;
        }
        Ok((resolver.into_resolved().expect("nothing more is wanted"), taken))
    }
}

fn entry(name: &str, cid: Cid) -> Entry {
    Entry { name: name.into(), cid, size_bytes: 1 }
}

/// A directory with a file, a link, a sharded directory of 300 names, and a value.
fn blocks() -> (BlockMap, Cid) {
    let mut blocks = BlockMap(HashMap::new());
    let leaf = blocks.add(Block::of(Codec::Raw, &b"leaf"[..]));
    let link = blocks.add(symlink("leaf"));
    let mut builder = DirectoryBuilder::shaped(0, 16);
    (0..300).for_each(|i| builder.push(entry(&i.to_string(), leaf)).expect("a plain name"));
    let many = builder.finish::<Error>(|block| {
        blocks.add(block);
        Ok(())
    });
    let many = many.expect("plain names").cid;
    let inner = BTreeMap::from([("x", vec![many, leaf])]);
    let value = Block::of(Codec::DagCbor, identity::canonical::encode(&inner));
    let value = blocks.add(value);
    let entries =
        [entry("leaf", leaf), entry("link", link), entry("many", many), entry("value", value)];
    let sub = blocks.add(directory(&entries).expect("plain names"));
    let root = blocks.add(directory(&[entry("sub", sub)]).expect("a plain name"));
    (blocks, root)
}

#[test]
fn a_path_is_resolved_to_the_block_at_its_end() {
    let (blocks, root) = blocks();
    let (all, taken) = blocks.resolve(root, "").expect("the root");
    assert_eq!((all.cid, all.roots, taken), (root, vec![root], 1));
    let (leaf, taken) = blocks.resolve(root, "sub/leaf").expect("a file");
    assert_eq!(leaf.node, Some(Node::Raw(Bytes::from_static(b"leaf"))));
    assert_eq!((leaf.roots.len(), leaf.roots.last(), taken), (3, Some(&leaf.cid), 3));
    let (value, _) = blocks.resolve(root, "sub/value").expect("a value");
    assert_eq!((value.cid.codec(), value.node), (Codec::DagCbor, None));
}

#[test]
fn of_a_sharded_directory_only_the_shards_on_the_way_are_wanted() {
    let (blocks, root) = blocks();
    for i in 0..300 {
        let (leaf, taken) = blocks.resolve(root, &format!("sub/many/{i}")).expect("a file");
        assert_eq!(leaf.roots.len(), 4, "shards are not roots");
        assert!((5..=9).contains(&taken), "{taken} blocks");
    }
    let gone = blocks.resolve(root, "sub/many/300");
    assert!(matches!(gone, Err(Error::NoSuchName { name, .. }) if name == "300"));
    let (many, _) = blocks.resolve(root, "sub/many").expect("a directory");
    assert!(matches!(many.node, Some(Node::Shard(_))));
}

#[test]
fn links_of_values_are_followed() {
    let (blocks, root) = blocks();
    let (leaf, _) = blocks.resolve(root, "sub/value/x/1").expect("a link");
    assert_eq!((leaf.cid, leaf.roots.len()), (Cid::of(Codec::Raw, b"leaf"), 4));
    assert!(blocks.resolve(root, "sub/value/x/0/77").is_ok(), "through a value and a shard");
    let value = blocks.resolve(root, "sub/value").expect("a value").0.cid;
    assert_eq!(blocks.resolve(root, "sub/value/x"), Err(Error::InsideValue(value)));
    for (path, name) in [("sub/value/y", "y"), ("sub/value/x/2", "2"), ("sub/value/x/x", "x")] {
        let error = blocks.resolve(root, path).expect_err(path);
        assert_eq!(error, Error::NoSuchName { directory: value, name: name.into() });
    }
}

#[test]
fn a_chain_of_values_that_are_only_links_has_no_names() {
    let mut blocks = BlockMap(HashMap::new());
    let leaf = blocks.add(Block::of(Codec::Raw, &b"leaf"[..]));
    let only = blocks.add(Block::of(Codec::DagCbor, identity::canonical::encode(&leaf)));
    let error = blocks.resolve(only, "a").expect_err("no map");
    assert_eq!(error, Error::NoSuchName { directory: only, name: "a".into() });
}

#[test]
fn files_and_symbolic_links_are_ends() {
    let (blocks, root) = blocks();
    for (path, what) in [("sub/leaf/x", "a file"), ("sub/link/x", "a symbolic link")] {
        let error = blocks.resolve(root, path).expect_err(path);
        assert!(
            matches!(&error, Error::NotADirectory { what: is, name, .. }
            if *is == what && name == "x"),
            "{error:?}"
        );
    }
    let (link, _) = blocks.resolve(root, "sub/link").expect("a link");
    assert_eq!(link.node, Some(Node::Symlink("leaf".into())));
    let error = blocks.resolve(root, "sub/gone/x").expect_err("no such name");
    assert!(matches!(error, Error::NoSuchName { name, .. } if name == "gone"));
}

#[test]
fn invalid_segments_and_too_many_segments_are_refused() {
    let root = Cid::of(Codec::DagPb, b"x");
    for name in ["", ".", "..", "a/b", "a\0"] {
        let path = vec!["a".to_string(), name.to_string()];
        assert!(matches!(Resolver::new(root, path), Err(Error::Name { .. })), "{name:?}");
    }
    let long = vec!["a".to_string(); MAX_SEGMENTS + 1];
    assert!(matches!(Resolver::new(root, long), Err(Error::TooMuch { .. })));
}

#[test]
fn a_wrong_block_does_not_change_the_resolver() {
    let (root, blocks) = file(&Bytes::from_static(b"content"));
    let mut resolver = Resolver::new(root.cid, Vec::new()).expect("no segments");
    let other = Cid::with(Hash::Blake3, Codec::Raw, b"content");
    assert_eq!(resolver.give(other, blocks[0].bytes.clone()), Err(Error::NotWanted(other)));
    assert_eq!(resolver.give(root.cid, Bytes::new()), Err(Error::Mismatch(root.cid)));
    resolver.give(root.cid, blocks[0].bytes.clone()).expect("the right one");
    assert_eq!(resolver.give(root.cid, Bytes::new()), Err(Error::NotWanted(root.cid)));
}

#[test]
fn entries_beside_an_invalid_name_can_be_resolved() {
    let mut blocks = BlockMap(HashMap::new());
    let leaf = blocks.add(Block::of(Codec::Raw, &b"leaf"[..]));
    let link =
        |name: &str| crate::dag_pb::Link { cid: leaf.into(), name: name.into(), dag_size_bytes: 4 };
    let links = ["..", "a/b", "good"].map(link);
    let bytes = crate::dag_pb::encode(&links, &crate::unixfs::data::DIRECTORY);
    let root = blocks.add(Block::of(Codec::DagPb, bytes));
    assert_eq!(blocks.resolve(root, "good").expect("it is there").0.cid, leaf);
    let node = blocks.resolve(root, "").expect("a directory").0.node;
    assert_eq!(node, Some(Node::Directory(vec![Entry { size_bytes: 4, ..entry("good", leaf) }])));
    assert!(matches!(blocks.resolve(root, "a/b"), Err(Error::NoSuchName { .. })));
    let up = Resolver::new(root, vec!["..".into()]);
    assert!(matches!(up, Err(Error::Name { .. })));
}

/// A directory as `ipfs add --inline` and other programs make them: an entry that is in its own
/// CID, a directory that is, too, one of another hash, and one that uses CIDv0.
fn unusual(blocks: &mut BlockMap, leaf: Cid) -> (Cid, [crate::LinkCid; 4]) {
    let inline = |bytes: &[u8], codec: u8| {
        let bytes = [&[1, codec, 0, bytes.len() as u8][..], bytes].concat();
        crate::LinkCid::read(&bytes).unwrap().0
    };
    let inner = directory(&[entry("leaf", leaf)]).unwrap();
    let old = blocks.add(directory(&[entry("x", leaf)]).unwrap());
    let links = [
        inline(b"text", 0x55),
        inline(&inner.bytes, 0x70),
        "baf4bcfg4ep767tjp5lxyanx5urpjjgx5q2volvy".parse().unwrap(),
        crate::LinkCid::read(&old.to_bytes()[2..]).unwrap().0,
    ];
    let link = |(name, cid): (&&str, &crate::LinkCid)| crate::dag_pb::Link {
        cid: cid.clone(),
        name: (*name).into(),
        dag_size_bytes: 4,
    };
    let named: Vec<_> = ["file", "in", "other", "old"].iter().zip(&links).map(link).collect();
    let bytes = crate::dag_pb::encode(&named, &crate::unixfs::data::DIRECTORY);
    (blocks.add(Block::of(Codec::DagPb, bytes)), links)
}

#[test]
fn entries_beside_unusual_cids_are_resolved_and_blocks_in_cids_are_never_wanted() {
    let mut blocks = BlockMap(HashMap::new());
    let leaf = blocks.add(Block::of(Codec::Raw, &b"leaf"[..]));
    let (root, [file, inner, foreign, old]) = unusual(&mut blocks, leaf);
    let (text, taken) = blocks.resolve(root, "file").unwrap();
    assert_eq!((text.node, taken), (Some(Node::Raw(Bytes::from_static(b"text"))), 1));
    assert_eq!((Ok(text.cid), text.roots.len()), (file.cid(), 2));
    let (found, taken) = blocks.resolve(root, "in/leaf").unwrap();
    assert_eq!((found.cid, taken), (leaf, 2));
    assert_eq!(blocks.resolve(root, "old/x").unwrap().0.cid, leaf);
    assert_eq!(blocks.resolve(root, "other"), Err(Error::ForeignCid(foreign.to_string())));
    let listed = blocks.resolve(root, "").unwrap().0.node.unwrap();
    assert!(matches!(&listed, Node::Directory(entries) if entries.len() == 3), "{listed:?}");

    // The CIDs along the path stay as they are spelled, also that of the root.
    let mut resolver = Resolver::of_link(inner.clone(), vec!["leaf".into()]).unwrap();
    assert_eq!(resolver.wanted(), Some(leaf));
    resolver.give(leaf, blocks.0[&leaf].clone()).unwrap();
    assert_eq!(resolver.links(), [inner, leaf.into()]);
    let mut resolver = Resolver::new(root, vec!["old".into()]).unwrap();
    resolver.give(root, blocks.0[&root].clone()).unwrap();
    assert_eq!(resolver.wanted_link(), Some(&old));
    assert_eq!(old.to_string()[..2], *"Qm");
    assert!(Resolver::of_link(file, Vec::new()).unwrap().resolved().is_some());
    assert_eq!(Resolver::of_link(foreign.clone(), Vec::new()).err(), foreign.cid().err());
}

//! The index of a bucket: a copy-on-write B-tree whose nodes are blocks.
//!
//! Its leaves link to the objects, so garbage collection and tiers treat a bucket like other content.

use api::{ApiError, Reply};
use bytes::Bytes;
use concurrency::lock;
use identity::canonical;
use node_core::errors::internal;
use objects::{Block, Cid, Codec};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, HashMap},
    mem,
    sync::{Arc, Mutex},
};
use work::buckets::{Change, Record, entry_bytes};

/// Larger nodes are split. A write at a random key rewrites a node on each level.
const NODE_BYTES: usize = 8 << 10;
/// The encoded size of the nodes in each of the cache's two generations.
const CACHE_BYTES: usize = 4 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Node {
    #[serde(rename = "polity bucket leaf 1")]
    Leaf(Vec<(String, Record)>),
    /// The children, each with its lowest key.
    #[serde(rename = "polity bucket node 1")]
    Inner(Vec<(String, Cid)>),
}

/// Reads and changes trees.
pub(crate) struct Trees {
    load: Box<dyn Fn(Cid) -> Reply<'static, Bytes> + Send + Sync>,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    new: HashMap<Cid, Arc<Node>>,
    old: HashMap<Cid, Arc<Node>>,
    new_bytes: usize,
}

impl Trees {
    pub(crate) fn new(load: impl Fn(Cid) -> Reply<'static, Bytes> + Send + Sync + 'static) -> Self {
        Self { load: Box::new(load), cache: Mutex::default() }
    }

    pub(crate) fn empty() -> Block {
        Node::Leaf(Vec::new()).block()
    }

    pub(crate) async fn node(&self, cid: Cid) -> Result<Arc<Node>, ApiError> {
        {
            let cache = lock(&self.cache);
            if let Some(node) = cache.new.get(&cid).or_else(|| cache.old.get(&cid)) {
                return Ok(node.clone());
            }
        }
        let bytes = (self.load)(cid).await?;
        let node = canonical::parse::<Node>(&bytes, objects::NODE_BYTES).map(Arc::new);
        let node = node.map_err(|error| internal(format!("{cid} is not an index: {error}")))?;
        let cache = &mut *lock(&self.cache);
        if cache.new_bytes > CACHE_BYTES {
            (cache.old, cache.new_bytes) = (mem::take(&mut cache.new), 0);
        }
        cache.new_bytes += bytes.len();
        cache.new.insert(cid, node.clone());
        Ok(node)
    }

    /// The first entry whose key is at least `from`.
    pub(crate) async fn first(
        &self,
        root: Cid,
        from: &str,
    ) -> Result<Option<(String, Record)>, ApiError> {
        let (mut current, mut to_the_right) = (Some(root), None);
        while let Some(cid) = current {
            current = match &*self.node(cid).await? {
                Node::Inner(children) => {
                    let at = child_for(children, from);
                    to_the_right = children.get(at + 1).map(|child| child.1).or(to_the_right);
                    children.get(at).map(|child| child.1)
                }
                Node::Leaf(entries) => {
                    match entries.get(entries.partition_point(|(key, _)| key.as_str() < from)) {
                        Some(entry) => return Ok(Some(entry.clone())),
                        None => to_the_right.take(),
                    }
                }
            };
        }
        Ok(None)
    }

    /// Whether a tree has the node `wanted`, whose lowest key is `key`.
    pub(crate) async fn has_node(
        &self,
        root: Cid,
        key: &str,
        wanted: Cid,
    ) -> Result<bool, ApiError> {
        let mut current = Some(root);
        while let Some(cid) = current.filter(|cid| *cid != wanted) {
            current = match &*self.node(cid).await? {
                Node::Inner(children) => children.get(child_for(children, key)).map(|it| it.1),
                Node::Leaf(_) => None,
            };
        }
        Ok(current.is_some())
    }

    /// Applies changes that are sorted by key. Returns the new root and the new blocks.
    pub(crate) async fn update(
        &self,
        root: Cid,
        changes: &[Change],
    ) -> Result<(Cid, Vec<Block>), ApiError> {
        let mut blocks = Vec::new();
        let mut top = self.changed(root, changes, &mut blocks).await?;
        loop {
            match &top {
                Node::Inner(all) if all.is_empty() => {
                    return Ok((Self::empty().cid, vec![Self::empty()]));
                }
                Node::Inner(all) if all.len() == 1 => return Ok((all[0].1, blocks)),
                _ => top = Node::Inner(top.split(&mut blocks)),
            }
        }
    }

    /// A node after the changes, whatever its size. Its new descendants go to `blocks`.
    fn changed<'a>(
        &'a self,
        cid: Cid,
        mut changes: &'a [Change],
        blocks: &'a mut Vec<Block>,
    ) -> Reply<'a, Node> {
        Box::pin(async move {
            let node = self.node(cid).await?;
            let children = match &*node {
                Node::Leaf(entries) => return Ok(Node::Leaf(merge(entries, changes))),
                Node::Inner(children) => children,
            };
            // Changed neighbours are joined before they are split, so deletions leave few small nodes.
            let (mut links, mut joined) = (Vec::new(), Node::Leaf(Vec::new()));
            for (at, child) in children.iter().enumerate() {
                let next = children.get(at + 1);
                let count = changes.partition_point(|it| next.is_none_or(|next| it.0 < next.0));
                if count == 0 {
                    links.extend(mem::replace(&mut joined, Node::Leaf(Vec::new())).split(blocks));
                    links.push(child.clone());
                    continue;
                }
                match (&mut joined, self.changed(child.1, &changes[..count], blocks).await?) {
                    (Node::Leaf(all), Node::Leaf(more)) => all.extend(more),
                    (Node::Inner(all), Node::Inner(more)) => all.extend(more),
                    (joined, other) => links.extend(mem::replace(joined, other).split(blocks)),
                }
                changes = &changes[count..];
            }
            links.extend(joined.split(blocks));
            Ok(Node::Inner(links))
        })
    }
}

impl Node {
    fn block(&self) -> Block {
        Block::of(Codec::DagCbor, canonical::encode(self))
    }

    /// Makes blocks of about equal size, and returns the links to them. An empty node gives none.
    fn split(self, blocks: &mut Vec<Block>) -> Vec<(String, Cid)> {
        match self {
            Self::Leaf(all) => split(all, |it| entry_bytes(&it.0, Some(&it.1)), Self::Leaf, blocks),
            Self::Inner(all) => split(all, |it| entry_bytes(&it.0, None), Self::Inner, blocks),
        }
    }
}

fn split<T>(
    entries: Vec<(String, T)>,
    size: fn(&(String, T)) -> usize,
    node: fn(Vec<(String, T)>) -> Node,
    blocks: &mut Vec<Block>,
) -> Vec<(String, Cid)> {
    let mut left_bytes: usize = entries.iter().map(size).sum();
    let (mut links, mut group, mut group_bytes) = (Vec::new(), Vec::new(), 0);
    for entry in entries {
        group_bytes += size(&entry);
        group.push(entry);
        if group_bytes >= left_bytes / left_bytes.div_ceil(NODE_BYTES) {
            left_bytes -= mem::take(&mut group_bytes);
            let first = group[0].0.clone();
            let block = node(mem::take(&mut group)).block();
            links.push((first, block.cid));
            blocks.push(block);
        }
    }
    links
}

fn child_for(children: &[(String, Cid)], key: &str) -> usize {
    children.partition_point(|(first, _)| first.as_str() <= key).saturating_sub(1)
}

fn merge(entries: &[(String, Record)], changes: &[Change]) -> Vec<(String, Record)> {
    let mut all: BTreeMap<_, _> = entries.iter().map(|(key, it)| (key, Some(it))).collect();
    all.extend(changes.iter().map(|(key, record)| (key, record.as_ref())));
    all.into_iter().filter_map(|(key, record)| Some((key.clone(), record?.clone()))).collect()
}

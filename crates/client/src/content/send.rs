//! Sends blocks to a node, but only those that the node does not have.

use crate::failure::Failure;
use api::{ApiError, Code, NodeApi, path};
use bytes::Bytes;
use concurrency::lock;
use futures::{Stream, StreamExt, stream};
use objects::{Block, Cid};
use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::{sync::mpsc, task::JoinHandle};

/// Blocks that wait to be sent.
const WAITING: usize = 32;
/// Bytes of the blocks that one query asks about, give or take one block.
const GROUP_BYTES: usize = 8 << 20;
/// Queries that run at the same time.
const QUERIES: usize = 2;

/// Counts of what was sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SendStats {
    /// Distinct blocks.
    pub blocks: u64,
    /// Bytes of all distinct blocks.
    pub bytes: u64,
    /// Blocks that the node lacked.
    pub new_blocks: u64,
    /// Bytes of the blocks that the node lacked.
    pub new_bytes: u64,
}

/// Runs `produce` on its own thread and sends the blocks that the node lacks. Returns the result of
/// `produce`.
pub async fn send_missing<T: Send + 'static>(
    node: Arc<impl NodeApi + ?Sized>,
    produce: impl FnOnce(&(dyn Fn(Block) -> Result<(), Failure> + Sync)) -> Result<T, Failure>
    + Send
    + 'static,
) -> Result<(T, SendStats), Failure> {
    let (sender, blocks) = mpsc::channel(WAITING);
    let producer = tokio::task::spawn_blocking(move || {
        produce(&|block| {
            // The channel closes when the node refuses blocks. The caller then gets the node's
            // error instead.
            sender
                .blocking_send(block)
                .map_err(|_| Failure::internal("the node accepts no more data"))
        })
    });
    let counts = Arc::new(SendCounters::default());
    let result: ProducerResult<T> = Arc::default();
    let (asked_node, shared_counts) = (node.clone(), counts.clone());
    let missing = groups(blocks, producer, result.clone())
        .map(move |group| lacking(asked_node.clone(), shared_counts.clone(), group))
        .buffered(QUERIES)
        .flat_map(|lacking| match lacking {
            Ok(blocks) => stream::iter(blocks.into_iter().map(Ok).collect::<Vec<_>>()),
            Err(error) => stream::iter(vec![Err(error)]),
        });
    let received = node.put(missing.boxed()).await;
    let result = lock(&result).take();
    match (received, result) {
        (Ok(_), Some(Ok(result))) => Ok((result, counts.sent())),
        (Ok(_), None) => {
            Err(Failure::internal("the node answered before it had received everything"))
        }
        (_, Some(Err(failure))) => Err(failure),
        (Err(error), _) => Err(error.into()),
    }
}

/// The result of the producer, once it has ended.
type ProducerResult<T> = Arc<Mutex<Option<Result<T, Failure>>>>;

#[derive(Default)]
struct SendCounters {
    blocks: AtomicU64,
    bytes: AtomicU64,
    new_blocks: AtomicU64,
    new_bytes: AtomicU64,
}

impl SendCounters {
    fn sent(&self) -> SendStats {
        let get = |count: &AtomicU64| count.load(Ordering::Relaxed);
        SendStats {
            blocks: get(&self.blocks),
            bytes: get(&self.bytes),
            new_blocks: get(&self.new_blocks),
            new_bytes: get(&self.new_bytes),
        }
    }
}

/// Groups blocks for one query each. If the producer fails the last group is an error, so that the
/// stream does not look complete.
fn groups<T: Send + 'static>(
    blocks: mpsc::Receiver<Block>,
    producer: JoinHandle<Result<T, Failure>>,
    result: ProducerResult<T>,
) -> impl Stream<Item = Result<Vec<Block>, ApiError>> + Send {
    stream::unfold(Some((blocks, producer)), move |state| {
        let result = result.clone();
        async move {
            let (mut blocks, producer) = state?;
            let (mut group, mut bytes) = (Vec::new(), 0);
            while bytes < GROUP_BYTES && group.len() < path::CIDS {
                if let Some(block) = blocks.recv().await {
                    bytes += block.bytes.len();
                    group.push(block);
                    continue;
                }
                let end = producer.await.unwrap_or_else(|error| Err(Failure::internal(error)));
                let failed = end.is_err();
                *lock(&result) = Some(end);
                let cut = || ApiError::new(Code::Cut, "reading failed");
                return Some((if failed { Err(cut()) } else { Ok(group) }, None));
            }
            Some((Ok(group), Some((blocks, producer))))
        }
    })
}

/// The distinct blocks of a group that the node lacks.
async fn lacking(
    node: Arc<impl NodeApi + ?Sized>,
    counts: Arc<SendCounters>,
    group: Result<Vec<Block>, ApiError>,
) -> Result<Vec<(Cid, Bytes)>, ApiError> {
    let mut seen = HashSet::new();
    let group: Vec<_> = group?.into_iter().filter(|block| seen.insert(block.cid)).collect();
    let there = node.has(group.iter().map(|block| block.cid).collect()).await?;
    let new = group.iter().zip(there).filter(|(_, there)| !there).map(|(block, _)| block);
    let lacking: Vec<_> = new.map(|block| (block.cid, block.bytes.clone())).collect();
    let add = |count: &AtomicU64, more: usize| {
        count.fetch_add(more as u64, Ordering::Relaxed);
    };
    add(&counts.blocks, group.len());
    add(&counts.bytes, group.iter().map(|block| block.bytes.len()).sum());
    add(&counts.new_blocks, lacking.len());
    add(&counts.new_bytes, lacking.iter().map(|(_, bytes)| bytes.len()).sum());
    Ok(lacking)
}

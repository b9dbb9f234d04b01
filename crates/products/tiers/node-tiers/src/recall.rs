//! Downloads cold blocks. All readers of a block share one download.

use crate::{Result, Tiers, bundles::bundle_id, mover::batches, settings::is_damage, tier_of};
use api::{ApiError, Code};
use archive::Entry;
use bytes::Bytes;
use concurrency::lock;
use futures::{FutureExt, StreamExt, future::Shared, stream};
use node_core::errors::blob_error;
use objects::{Checked, Cid};
use protocol::port::{BlobError, Blobs};
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use storage::{Access, BlockState, BundleKey, ColdCopy, Recalled};
use tokio::{
    sync::{Semaphore, oneshot},
    task::JoinSet,
    time::timeout,
};

pub(crate) const DOWNLOAD_BYTES: u64 = 8 << 20;
pub(crate) const PARALLEL_DOWNLOADS: usize = 8;
/// The bound on each of the maps in [`Recalls`].
const MAX_BLOCKS: usize = 1 << 18;
/// How long a download waits for room in the store. Its readers have their bytes already.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// A download that takes longer may have made a peer give up.
const SLOW: Duration = Duration::from_secs(2);
/// How long after such a download that peer may still report the block as missing.
const DELAY_MEMORY: Duration = Duration::from_secs(60);
/// For this long after a download, eviction does not read the copy back again.
const RECENT: Duration = Duration::from_secs(3_600);

type Download = Shared<oneshot::Receiver<Result<Bytes>>>;
type Downloaded = HashMap<Cid, Result<Checked>>;

pub(crate) struct Recalls {
    pub(crate) tasks: Mutex<JoinSet<()>>,
    slots: Semaphore,
    running: Mutex<HashMap<Cid, Download>>,
    /// When downloads ended late, or failed for a temporary reason.
    delayed: Mutex<HashMap<Cid, Instant>>,
    /// When blocks were recalled, and from which bundle.
    recent: Mutex<HashMap<Cid, (Instant, BundleKey)>>,
}

impl Recalls {
    pub(crate) fn new() -> Self {
        let (tasks, running, delayed, recent) = Default::default();
        Self { tasks, slots: Semaphore::new(PARALLEL_DOWNLOADS), running, delayed, recent }
    }

    /// The blocks for which readers wait, or have just waited in vain.
    pub(crate) fn awaited(&self) -> HashSet<Cid> {
        let mut awaited: HashSet<_> = lock(&self.running).keys().copied().collect();
        let mut delayed = lock(&self.delayed);
        delayed.retain(|_, ended| ended.elapsed() < DELAY_MEMORY);
        awaited.extend(delayed.keys());
        awaited
    }

    pub(crate) fn is_recent(&self, cid: &Cid, bundle: BundleKey) -> bool {
        lock(&self.recent)
            .get(cid)
            .is_some_and(|(at, from)| *from == bundle && at.elapsed() < RECENT)
    }
}

impl Tiers {
    pub(crate) fn start_recalls(self: &Arc<Self>, blocks: Vec<BlockState>) -> Vec<Recalled> {
        let (mut answers, mut new, mut replies) = (Vec::new(), Vec::new(), HashMap::new());
        let mut running = lock(&self.recalls.running);
        for block in blocks {
            let cid = block.cid;
            if !running.contains_key(&cid) && running.len() < MAX_BLOCKS {
                let (reply, download) = oneshot::channel();
                running.insert(cid, download.shared());
                replies.insert(cid, reply);
                new.push(block);
            }
            answers.push(wait_for(running.get(&cid).cloned()).boxed());
        }
        drop(running);
        let mut tasks = lock(&self.recalls.tasks);
        while tasks.try_join_next().is_some() {}
        for batch in batches(new, DOWNLOAD_BYTES) {
            let replies = batch.iter().filter_map(|block| replies.remove(&block.cid)).collect();
            tasks.spawn(self.clone().recall_batch(batch, replies));
        }
        answers
    }

    async fn recall_batch(
        self: Arc<Self>,
        blocks: Vec<BlockState>,
        replies: Vec<oneshot::Sender<Result<Bytes>>>,
    ) {
        let began = Instant::now();
        let _slot = self.recalls.slots.acquire().await;
        let mut arrived = Vec::new();
        for ((block, result), reply) in blocks.iter().zip(self.download(&blocks).await).zip(replies)
        {
            if result.as_ref().map_or_else(|error| !is_damage(error), |_| began.elapsed() > SLOW) {
                insert_bounded(&self.recalls.delayed, block.cid, Instant::now());
            }
            let bytes = result.map(|checked| {
                let bytes = checked.block().bytes.clone();
                arrived.push(checked);
                bytes
            });
            // The readers may be gone.
            drop(reply.send(bytes));
        }
        let put = self.store.with_access(Access::Cache).put_checked(arrived);
        let stored = timeout(STORE_TIMEOUT, put).await;
        if !matches!(stored, Ok(Ok(()))) {
            tracing::info!(?stored, "recalled blocks found no room, and stay cold");
        }
        let mut running = lock(&self.recalls.running);
        blocks.iter().for_each(|block| drop(running.remove(&block.cid)));
    }

    /// Brings blocks into the store. Damage to some does not stop the others.
    pub(crate) async fn recall_all(&self, blocks: Vec<BlockState>) -> Result<()> {
        let recall = |batch: Vec<BlockState>| {
            async move {
                let results = self.download(&batch).await;
                let failure = results.iter().find_map(|result| result.as_ref().err().cloned());
                self.store
                    .put_checked(results.into_iter().flatten().collect())
                    .await
                    .map_err(blob_error)?;
                failure.map_or(Ok(()), Err)
            }
            .boxed()
        };
        let recalls = batches(blocks, DOWNLOAD_BYTES).into_iter().map(recall).collect();
        crate::mover::run_all(recalls, PARALLEL_DOWNLOADS).await
    }

    /// Reads each of these distinct blocks from the warmest copy that works.
    pub(crate) async fn download(&self, blocks: &[BlockState]) -> Vec<Result<Checked>> {
        let mut results = self.try_copies(blocks).boxed().await;
        // A move or a rewrite may have deleted a bundle while this read waited.
        let (mut positions, mut moved) = (Vec::new(), Vec::new());
        for (at, block) in blocks.iter().enumerate() {
            if !results[at].as_ref().is_err_and(is_damage) {
                continue;
            }
            match self.store.states(vec![block.cid]).await {
                Ok(now) if now.iter().any(|now| has_moved(block, now)) => {
                    positions.push(at);
                    moved.extend(now);
                }
                Ok(_) => {}
                Err(error) => results[at] = Err(blob_error(error)),
            }
        }
        for (at, result) in positions.into_iter().zip(self.try_copies(&moved).boxed().await) {
            results[at] = result;
        }
        results
    }

    async fn try_copies(&self, blocks: &[BlockState]) -> Vec<Result<Checked>> {
        let mut results = Downloaded::new();
        for choice in 0..self.connections.len() {
            let open = blocks.iter().filter(|it| !matches!(results.get(&it.cid), Some(Ok(_))));
            let copies: HashMap<_, _> =
                open.filter_map(|it| Some((it.cid, *it.copies.get(choice)?))).collect();
            for (cid, result) in self.read_copies(&copies).await {
                let ColdCopy { bundle, stored_bytes, .. } = copies[&cid];
                if result.is_ok() {
                    self.connection(tier_of(bundle.0)).recalled_bytes += u64::from(stored_bytes);
                    insert_bounded(&self.recalls.recent, cid, (Instant::now(), bundle));
                }
                let is_temporary =
                    matches!(results.get(&cid), Some(Err(error)) if !is_damage(error));
                if result.is_ok() || !is_temporary {
                    results.insert(cid, result);
                }
            }
        }
        let gone =
            |cid| ApiError::new(Code::ObjectUnavailable, format!("this node has no copy of {cid}"));
        blocks
            .iter()
            .map(|it| results.remove(&it.cid).unwrap_or_else(|| Err(gone(it.cid))))
            .collect()
    }

    /// Reads exactly these copies, and marks the bundles that turn out to be damaged.
    pub(crate) async fn read_copies(&self, copies: &HashMap<Cid, ColdCopy>) -> Downloaded {
        let mut entries = BTreeMap::<_, Vec<_>>::new();
        for (&cid, &ColdCopy { bundle, offset, stored_bytes, size_bytes, .. }) in copies {
            entries.entry(bundle).or_default().push(Entry {
                cid,
                offset,
                stored_bytes,
                size_bytes,
            });
        }
        let reads: Vec<_> = entries
            .into_iter()
            .map(|(key, entries)| self.read_bundle(key, entries).boxed())
            .collect();
        stream::iter(reads).buffer_unordered(PARALLEL_DOWNLOADS).concat().boxed().await
    }

    async fn read_bundle(&self, key: BundleKey, entries: Vec<Entry>) -> Downloaded {
        let tier = tier_of(key.0);
        let began = Instant::now();
        let responsive = self.connection(tier).stall.check(began);
        let read = match responsive.and(self.bundle_store(tier).await) {
            Ok(bundles) => {
                self.track(tier, bundles.read(bundle_id(key), entries.clone()).await).inspect_err(
                    |error| self.connection(tier).stall.note(error, began, Instant::now()),
                )
            }
            Err(error) => Err(error),
        };
        let results: Vec<_> = match read {
            Ok(blocks) => blocks
                .into_iter()
                .map(|it| it.map_err(|error| self.track_failure(tier, &error)))
                .collect(),
            Err(error) => entries.iter().map(|_| Err(error.clone())).collect(),
        };
        if results.iter().any(|result| result.as_ref().is_err_and(is_damage))
            && let Err(error) = self.mark_damaged(vec![key]).await
        {
            tracing::warn!(%error, "cannot record that a bundle is damaged");
        }
        entries.iter().map(|entry| entry.cid).zip(results).collect()
    }
}

fn has_moved(before: &BlockState, now: &BlockState) -> bool {
    before.copies.iter().any(|old| now.copies.iter().all(|new| new.bundle != old.bundle))
}

async fn wait_for(download: Option<Download>) -> Result<Bytes, BlobError> {
    let failed = |reason: &str| BlobError::Tier(reason.into());
    let download =
        download.ok_or_else(|| failed("too many blocks wait for a tier; try again later"))?;
    download
        .await
        .map_err(|_| failed("the node is stopping"))?
        .map_err(|error| failed(&error.message))
}

fn insert_bounded<T>(map: &Mutex<HashMap<Cid, T>>, cid: Cid, value: T) {
    let mut map = lock(map);
    if map.len() >= MAX_BLOCKS {
        map.clear();
    }
    map.insert(cid, value);
}

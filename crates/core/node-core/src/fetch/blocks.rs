//! Fetches many blocks: from given IPFS peers, from members, from known IPFS peers, and finally
//! block by block from any node that has it.

use super::ObjectFetcher;
use bytes::Bytes;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use identity::PublicKey;
use objects::Cid;
use protocol::port::Blobs;
use storage::{
    bitswap::Extent,
    erasure::{self, Wanted},
    exchange::{DagLimits, FetchError, Refusal},
};

/// Blocks that are fetched at the same time when no peer has all of them.
const MAX_CONCURRENT_FETCHES: usize = 16;
/// Blocks that are fetched ahead together with the requested one.
const MAX_AHEAD: usize = 16;
/// The maximum number of blocks below one root: the CID of each is in memory while the graph is
/// fetched.
pub(super) const MAX_BLOCKS: usize = 100_000_000;

#[derive(Clone, Copy, Debug, Default)]
pub struct FetchOptions<'a> {
    /// Whether to fetch the blocks below as well.
    pub below: bool,
    /// IPFS peers that are asked before all others.
    pub first: &'a [PublicKey],
}

/// The peers that did not give a block, and their reasons.
type Refusals = Vec<(PublicKey, Refusal)>;

impl FetchOptions<'_> {
    /// A root with all blocks below it.
    pub const WHOLE: Self = Self { below: true, first: &[] };

    fn extent(self) -> Extent {
        let limits = DagLimits { blocks: MAX_BLOCKS, bytes: u64::MAX };
        if self.below { Extent::Below(limits) } else { Extent::Alone }
    }
}

impl ObjectFetcher {
    /// Fetches the blocks that the store lacks. If IPFS peers have them, the blocks
    /// below may come along. `report` gets the numbers of blocks and bytes that have arrived. If
    /// no peer has them all, this takes the object out of `whole` and recovers it from its shards.
    pub(super) async fn fetch_blocks(
        &self,
        cids: &[Cid],
        whole: &mut Option<Cid>,
        options: FetchOptions<'_>,
        mut report: impl FnMut(u64, u64) + Send,
    ) -> Result<(), FetchError> {
        let Err(refusals) = self.fetch_together(cids, options, &mut report).await? else {
            return Ok(());
        };
        if let Some(root) = whole.take() {
            let is_here = self.store.has(cids.to_vec()).await?;
            let missing = is_here.iter().position(|is_here| !is_here).map(|at| cids[at]);
            self.recover_object(root, missing).await?;
        }
        self.fetch_one_by_one(cids, refusals).await
    }

    /// Brings back as much of a protected object as its shards allow. The search for shards
    /// ends at a node that has the `missing` block.
    async fn recover_object(&self, root: Cid, missing: Option<Cid>) -> Result<(), FetchError> {
        let (shards, peers) = (&self.shard_manager, self.peers());
        let recovered = async {
            for object in self.find_shards(root, missing).await? {
                shards.recover(object.manifest, Wanted::All, &peers).await?;
            }
            Ok(())
        };
        match recovered.await {
            Ok(()) => Ok(()),
            Err(erasure::Error::Store(error)) => Err(error.into()),
            // The caller tries each block by itself, and reports the first that is lost.
            Err(error) => {
                tracing::debug!(%root, %error, "an object was not recovered as a whole");
                Ok(())
            }
        }
    }

    /// Asks each group of peers for all blocks together. If no peer has all of them, returns the
    /// refusals.
    async fn fetch_together(
        &self,
        cids: &[Cid],
        options: FetchOptions<'_>,
        mut report: impl FnMut(u64, u64) + Send,
    ) -> Result<Result<(), Refusals>, FetchError> {
        let mut refusals = Refusals::new();
        if let (Some(ipfs), [_, ..]) = (&self.ipfs, options.first) {
            let from_given =
                ipfs.bitswap.fetch_all(cids, options.first, options.extent(), &mut report).await;
            if is_found(from_given.map(drop), &mut refusals)? {
                return Ok(Ok(()));
            }
        }
        let from_members = self.exchange.fetch_all(cids, &self.peers()).await;
        if is_found(from_members, &mut refusals)? {
            return Ok(Ok(()));
        }
        if let Some(ipfs) = &self.ipfs {
            let from_known = ipfs.fetch_all(cids, options.extent(), &mut report).await;
            if is_found(from_known, &mut refusals)? {
                return Ok(Ok(()));
            }
        }
        Ok(Err(refusals))
    }

    /// Fetches each block by itself: different peers may have them, and some may have to be
    /// recovered from shards.
    async fn fetch_one_by_one(&self, cids: &[Cid], refusals: Refusals) -> Result<(), FetchError> {
        if let [cid] = *cids {
            // The block itself may be here, and only a block below it missing.
            let is_here = self.store.has(vec![cid]).await? == [true];
            let asked: Vec<_> = refusals
                .iter()
                .map(|(peer, _)| *peer)
                .filter(|peer| self.chain.admits(peer))
                .collect();
            let found = is_here || self.recover_or_search(cid, &asked).await?.is_some();
            return if found { Ok(()) } else { Err(FetchError::NotFound { cid, tried: refusals }) };
        }
        let fetch_single = |cid: Cid| {
            let objects = self.clone();
            async move {
                match objects.store.has(vec![cid]).await?[..] {
                    [true] => Ok(()),
                    _ => objects.block(cid).await.map(drop),
                }
            }
            .boxed()
        };
        let each: Vec<_> = cids.iter().map(|cid| fetch_single(*cid)).collect();
        stream::iter(each).buffer_unordered(MAX_CONCURRENT_FETCHES).try_collect().await
    }

    /// Fetches the first of some blocks. The caller will need the others next, so some of them are
    /// fetched together with it.
    pub async fn fetch_first(&self, cids: &[Cid]) -> Result<Bytes, FetchError> {
        if cids.len() > 1 {
            let ahead = &cids[..cids.len().min(MAX_AHEAD)];
            // The result does not matter: the first block is requested below.
            let _result = self.fetch_together(ahead, FetchOptions::default(), |_, _| {}).await?;
        }
        self.block(cids[0]).await
    }
}

/// False if a peer that was asked lacked a block; `refusals` then holds the reasons too.
fn is_found(fetched: Result<(), FetchError>, refusals: &mut Refusals) -> Result<bool, FetchError> {
    match fetched {
        Ok(()) => Ok(true),
        Err(FetchError::NotFound { tried, .. }) => {
            refusals.retain(|(peer, _)| tried.iter().all(|(other, _)| other != peer));
            refusals.extend(tried);
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

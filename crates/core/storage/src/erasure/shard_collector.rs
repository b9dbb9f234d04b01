//! Collects shards from their holders and reconstructs lost ones.

use super::{Error, shard_manager::Inner};
use crate::exchange::{FetchError, Fetcher, Refusal, read_all};
use bytes::Bytes;
use concurrency::{lock, try_blocking};
use futures::future::try_join_all;
use identity::PublicKey;
use objects::{Checked, Cid};
use protocol::durability::{Group, Placement, slot_of};
use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Mutex,
};

/// Shards that one request asks for.
pub(super) const SHARDS_PER_REQUEST: usize = 16;

/// Shards of one group that are to be reconstructed.
pub(super) struct LostShards {
    pub(super) number: u64,
    pub(super) group: Group,
    /// Their places in the group, in order.
    pub(super) places: Vec<usize>,
}

/// Collects shards of one object from its holders, and remembers the holders that refused or
/// failed.
pub(super) struct ShardCollector<'a> {
    pub(super) inner: &'a Inner,
    pub(super) placement: &'a Placement,
    away: Mutex<BTreeMap<PublicKey, String>>,
}

/// The shards of a group that were collected until now.
struct PartialGroup {
    lost: LostShards,
    have: BTreeMap<usize, Bytes>,
    tried: BTreeSet<usize>,
}

impl<'a> ShardCollector<'a> {
    pub(super) fn new(inner: &'a Inner, placement: &'a Placement) -> Self {
        Self { inner, placement, away: Mutex::default() }
    }

    /// Reconstructs shards as [`Self::rebuild`] does and stores them. Returns the number of blocks
    /// and bytes.
    pub(super) async fn restore(&self, losses: Vec<LostShards>) -> Result<(u64, u64), Error> {
        let blocks = self.rebuild(losses).await?;
        let bytes = blocks.iter().map(|checked| checked.block().bytes.len() as u64).sum();
        let count = blocks.len() as u64;
        self.inner.parts.blobs.put_checked(blocks).await?;
        Ok((count, bytes))
    }

    /// Fetches blobs from one node, unless that node refused or failed before. Blobs that the node
    /// lacks stay missing.
    pub(super) async fn fetch(
        &self,
        fetcher: &Fetcher,
        node: PublicKey,
        cids: &[Cid],
    ) -> Result<(), Error> {
        for cids in cids.chunks(SHARDS_PER_REQUEST) {
            if node == self.inner.me() || lock(&self.away).contains_key(&node) {
                return Ok(());
            }
            match fetcher.fetch_all(cids, &[node]).await {
                Ok(()) => {}
                Err(FetchError::NotFound { tried, .. }) => {
                    let refusal = tried.into_iter().map(|(_, refusal)| refusal).next_back();
                    if let Some(refusal) = refusal.filter(|why| *why != Refusal::Missing) {
                        lock(&self.away).insert(node, refusal.to_string());
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Reconstructs shards. Counts the shards that this node has, and fetches as many others as the
    /// code needs from their holders. A holder that sent wrong bytes is not asked again.
    ///
    /// # Errors
    /// [`Error::TooFew`], [`Error::Inconsistent`], [`Error::Store`].
    pub(super) async fn rebuild(&self, losses: Vec<LostShards>) -> Result<Vec<Checked>, Error> {
        let mut all = self.local(losses).await?;
        let cids = all.iter().flat_map(|one| one.lost.group.shards().map(|shard| shard.cid));
        let lease = self.inner.temp_store.lease(cids.collect());
        let connected: HashSet<PublicKey> = self.inner.parts.streams.peers().into_iter().collect();
        loop {
            let mut orders: BTreeMap<PublicKey, Vec<Cid>> = BTreeMap::new();
            let mut asked = Vec::new();
            for (at, one) in all.iter().enumerate() {
                for place in self.next_places(one, &connected)? {
                    let cid = one.cid(place);
                    orders.entry(self.holder(&one.lost, place)).or_default().push(cid);
                    asked.push((at, place, cid));
                }
            }
            if orders.is_empty() {
                break;
            }
            let fetches =
                orders.iter().map(|(node, cids)| self.fetch(&self.inner.temp_fetcher, *node, cids));
            try_join_all(fetches).await?;
            for (at, place, cid) in asked {
                match lease.get(&cid) {
                    Some(bytes) => drop(all[at].have.insert(place, bytes)),
                    None => drop(all[at].tried.insert(place)),
                }
            }
        }
        drop(lease);
        self.decode(all).await
    }

    fn holder(&self, lost: &LostShards, place: usize) -> PublicKey {
        let slots = &self.placement.slots;
        slots[slot_of(lost.number, place, slots.len())]
    }

    /// Reads the shards that this node has.
    async fn local(&self, losses: Vec<LostShards>) -> Result<Vec<PartialGroup>, Error> {
        let cids: Vec<Cid> =
            losses.iter().flat_map(|lost| lost.group.shards().map(|shard| shard.cid)).collect();
        let mut found = read_all(&*self.inner.parts.blobs, &cids).await?.into_iter();
        let collect = |lost: LostShards| {
            let own: Vec<_> = found.by_ref().take(lost.group.total()).collect();
            let have = own.into_iter().enumerate().filter_map(|(at, bytes)| Some((at, bytes?)));
            PartialGroup { have: have.collect(), tried: BTreeSet::new(), lost }
        };
        Ok(losses.into_iter().map(collect).collect())
    }

    /// The places to fetch next: as many as are missing, those of connected holders first.
    fn next_places(
        &self,
        one: &PartialGroup,
        connected: &HashSet<PublicKey>,
    ) -> Result<Vec<usize>, Error> {
        let need = one.lost.group.data.len();
        let missing = need.saturating_sub(one.have.len());
        if missing == 0 {
            return Ok(Vec::new());
        }
        let me = self.inner.me();
        let away = lock(&self.away);
        let mut places: Vec<usize> = (0..one.lost.group.total())
            .filter(|place| !one.have.contains_key(place) && !one.tried.contains(place))
            .filter(|place| {
                let holder = self.holder(&one.lost, *place);
                holder != me && !away.contains_key(&holder)
            })
            .collect();
        // Even if too few shards are left, all available ones are fetched first, so that the error
        // names every missing holder.
        if places.is_empty() {
            let away = self.reasons(one, &away);
            return Err(Error::TooFew { group: one.lost.number, have: one.have.len(), need, away });
        }
        places.sort_by_key(|place| !connected.contains(&self.holder(&one.lost, *place)));
        places.truncate(missing);
        Ok(places)
    }

    /// Why the holders of the missing shards did not help.
    fn reasons(
        &self,
        one: &PartialGroup,
        away: &BTreeMap<PublicKey, String>,
    ) -> Vec<(PublicKey, String)> {
        let places = (0..one.lost.group.total()).filter(|place| !one.have.contains_key(place));
        let mut reasons: BTreeMap<PublicKey, String> = BTreeMap::new();
        for node in places.map(|place| self.holder(&one.lost, place)) {
            let reason = match away.get(&node) {
                Some(reason) => reason.clone(),
                None if node == self.inner.me() => "this node lost its shard".into(),
                None => "does not have its shard".into(),
            };
            reasons.insert(node, reason);
        }
        reasons.into_iter().collect()
    }

    async fn decode(&self, all: Vec<PartialGroup>) -> Result<Vec<Checked>, Error> {
        let mut codes = Vec::with_capacity(all.len());
        for one in &all {
            codes.push(self.inner.code(one.lost.group.data.len(), one.lost.group.total())?);
        }
        let manifest = self.placement.manifest;
        let made = try_blocking(move || {
            let mut made = Vec::new();
            for (one, code) in all.iter().zip(codes) {
                made.extend(one.decode(&code, manifest)?);
            }
            Ok(made)
        });
        made.await?
    }
}

impl PartialGroup {
    fn cid(&self, place: usize) -> Cid {
        let data = &self.lost.group.data;
        data.get(place).unwrap_or_else(|| &self.lost.group.parity[place - data.len()]).cid
    }

    fn decode(&self, code: &super::Code, manifest: Cid) -> Result<Vec<Checked>, Error> {
        let group = &self.lost.group;
        let lengths: Vec<usize> = group.shards().map(|shard| shard.bytes as usize).collect();
        let shards: Vec<Option<&[u8]>> =
            (0..group.total()).map(|place| self.have.get(&place).map(|bytes| &bytes[..])).collect();
        let wanted: Vec<(usize, usize)> =
            self.lost.places.iter().map(|place| (*place, lengths[*place])).collect();
        let made = code.reconstruct(&shards, &wanted)?;
        let named = wanted.iter().zip(made).map(|((place, _), bytes)| {
            Checked::check(self.cid(*place), bytes.into())
                .map_err(|_| Error::Inconsistent { manifest, group: self.lost.number })
        });
        named.collect()
    }
}

/// Splits groups into batches whose source shards have at most `limit_bytes`, or that are one
/// group.
pub(super) fn batches(losses: Vec<LostShards>, limit_bytes: u64) -> Vec<Vec<LostShards>> {
    let mut batches: Vec<Vec<LostShards>> = Vec::new();
    let mut free_bytes = 0;
    for lost in losses {
        let longest = lost.group.shards().map(|shard| u64::from(shard.bytes)).max();
        let size = longest.unwrap_or_default() * lost.group.data.len() as u64;
        match batches.last_mut().filter(|_| size <= free_bytes) {
            Some(batch) => {
                free_bytes -= size;
                batch.push(lost);
            }
            None => {
                free_bytes = limit_bytes.saturating_sub(size);
                batches.push(vec![lost]);
            }
        }
    }
    batches
}

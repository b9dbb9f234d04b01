//! Finds out which shards of an object are still there, and how many nodes may still be lost.

use super::{
    Error, ShardManager,
    pages::{Pages, shards},
    shard_manager::Inner,
    wire,
};
use crate::exchange::{FetchError, Refusal, read_all};
use futures::future::join_all;
use identity::{Digest, PublicKey, Signed};
use objects::Cid;
use protocol::{
    Groups, Manifest,
    durability::{KeepReply, KeepRequest, Placement, Tolerance, answer_to},
    limits,
    port::Offence,
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// Whether a holder has a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Presence {
    /// The holder proved that it has the shard.
    Verified,
    /// The holder claims to have the shard, and this node could not check that.
    Reported,
    /// The holder does not have the shard, or has other bytes.
    Absent,
    /// The holder did not answer.
    Unknown,
}

/// One shard of an object, and the state of it on its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardStatus {
    pub group: u64,
    /// The place in the group. Data shards come first.
    pub place: usize,
    pub cid: Cid,
    pub bytes: u32,
    pub holder: PublicKey,
    pub presence: Presence,
}

/// What one holder has of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HolderStatus {
    pub node: PublicKey,
    pub slots: Vec<usize>,
    /// Shards that the holder should have.
    pub shards: u64,
    pub bytes: u64,
    /// Shards that the holder proved or claims to have.
    pub present: u64,
    /// Shards that the holder lacks.
    pub absent: u64,
    /// Why the holder did not answer; `None` if it did.
    pub unreachable: Option<String>,
}

/// The state of all shards of an object.
#[derive(Clone, Debug)]
pub struct ShardLocations {
    pub manifest: Arc<Signed<Manifest>>,
    pub placement: Arc<Signed<Placement>>,
    /// Every holder, in the order of its first slot.
    pub holders: Vec<HolderStatus>,
    /// The first shards, as many as [`LocateOptions::list`] asks for.
    pub shards: Vec<ShardStatus>,
    /// Groups with too few shards left to read them.
    pub unreadable: u64,
    /// How many nodes or owners may still be lost; `None` if a group is unreadable already.
    pub tolerance: Option<Tolerance>,
}

/// How thoroughly [`ShardManager::shard_locations`] checks the holders.
pub struct LocateOptions<'a> {
    /// Random bytes, so that a holder cannot reuse an earlier answer.
    pub challenge: Digest,
    /// Shards of each holder and page that are fetched as a test, besides those that this node can
    /// check because it has the bytes.
    pub sample: usize,
    /// Maximum number of shards that [`ShardLocations::shards`] lists.
    pub list: usize,
    pub owner_of: &'a (dyn Fn(&PublicKey) -> PublicKey + Sync),
}

impl ShardManager {
    /// Asks every holder of an object for its shards. A false claim is found out if this node has
    /// the bytes itself, or if the shard is in the sample.
    ///
    /// # Errors
    /// [`Error::Unknown`], [`Error::Fetch`] if a page of the manifest cannot be fetched,
    /// [`Error::Store`].
    pub async fn shard_locations(
        &self,
        manifest: Cid,
        options: LocateOptions<'_>,
    ) -> Result<ShardLocations, Error> {
        let inner = &*self.inner;
        let (record, placement) = inner.placed(&manifest)?;
        let slots = &placement.payload.slots;
        let mut holders: Vec<HolderStatus> = Vec::new();
        for node in slots {
            if holders.iter().all(|holder| holder.node != *node) {
                let slots = placement.payload.slots_of(node);
                let (shards, bytes, present, absent) = (0, 0, 0, 0);
                let unreachable = None;
                let node = *node;
                holders.push(HolderStatus {
                    node,
                    slots,
                    shards,
                    bytes,
                    present,
                    absent,
                    unreachable,
                });
            }
        }
        let (mut listed, mut unreadable) = (Vec::new(), 0);
        let mut tolerance: Option<Tolerance> = None;
        let mut pages = Pages::new(&record.manifest.payload);
        while let Some((_, page)) = pages.next_cid() {
            let bytes = inner.parts.fetcher.fetch(page, slots).await?;
            let page = pages.accept(&bytes)?;
            let presence = inner.audit_page(&page, slots, &mut holders, &options).await?;
            let mut there: BTreeMap<u64, Vec<(PublicKey, PublicKey)>> = BTreeMap::new();
            for (group, _, place, shard, slot) in shards(&page, slots.len()) {
                let holder = slots[slot];
                let presence = presence[&(holder, shard.cid)];
                let found = there.entry(group).or_default();
                if matches!(presence, Presence::Verified | Presence::Reported) {
                    found.push((holder, (options.owner_of)(&holder)));
                }
                if listed.len() < options.list {
                    let (cid, bytes) = (shard.cid, shard.bytes);
                    listed.push(ShardStatus { group, place, cid, bytes, holder, presence });
                }
            }
            for ((_, found), group) in there.iter().zip(&page.groups) {
                match Tolerance::of(found, group.data.len()) {
                    None => unreadable += 1,
                    Some(own) => {
                        let least = tolerance.get_or_insert(own);
                        least.owners = least.owners.min(own.owners);
                        least.nodes = least.nodes.min(own.nodes);
                    }
                }
            }
        }
        let tolerance = tolerance.filter(|_| unreadable == 0);
        let manifest = record.manifest;
        Ok(ShardLocations { manifest, placement, holders, shards: listed, unreadable, tolerance })
    }
}

impl Inner {
    /// Asks all holders for their shards of one page.
    async fn audit_page(
        &self,
        page: &Groups,
        slots: &[PublicKey],
        holders: &mut [HolderStatus],
        options: &LocateOptions<'_>,
    ) -> Result<HashMap<(PublicKey, Cid), Presence>, Error> {
        let mut own: BTreeMap<PublicKey, Vec<(Cid, u64)>> = BTreeMap::new();
        for (.., shard, slot) in shards(page, slots.len()) {
            own.entry(slots[slot]).or_default().push((shard.cid, u64::from(shard.bytes)));
        }
        let looks = own.iter().map(|(node, own)| async {
            let cids: Vec<Cid> = own.iter().map(|(cid, _)| *cid).collect();
            (*node, self.audit(*node, &cids, options.challenge, options.sample).await)
        });
        let mut presence = HashMap::new();
        for (node, seen) in join_all(looks).await {
            let holder = holders.iter_mut().find(|holder| holder.node == node);
            let holder = holder.expect("every slot belongs to a holder");
            let seen = match seen {
                Ok(seen) => seen,
                Err(Error::Store(error)) => return Err(error.into()),
                Err(error) => {
                    holder.unreachable = Some(error.to_string());
                    vec![Presence::Unknown; own[&node].len()]
                }
            };
            for ((cid, bytes), seen) in own[&node].iter().zip(seen) {
                holder.shards += 1;
                holder.bytes += bytes;
                holder.present +=
                    u64::from(matches!(seen, Presence::Verified | Presence::Reported));
                holder.absent += u64::from(seen == Presence::Absent);
                presence.insert((node, *cid), seen);
            }
        }
        Ok(presence)
    }

    /// Challenges a node to prove that it has some shards. The answers are in the order of `cids`.
    pub(super) async fn audit(
        &self,
        node: PublicKey,
        cids: &[Cid],
        challenge: Digest,
        sample: usize,
    ) -> Result<Vec<Presence>, Error> {
        let mut seen = Vec::with_capacity(cids.len());
        if node == self.me() {
            let found = read_all(&*self.parts.blobs, cids).await?;
            let state = |bytes: &Option<_>| match bytes {
                Some(_) => Presence::Verified,
                None => Presence::Absent,
            };
            return Ok(found.iter().map(state).collect());
        }
        for cids in cids.chunks(limits::SHOWN) {
            let request = KeepRequest::Show { challenge, cids: cids.to_vec() };
            let KeepReply::Shown { answers } = self.ask(node, &request).await? else {
                return Err(wire::unexpected_reply(&*self.parts.streams, node));
            };
            if answers.len() != cids.len() {
                return Err(wire::unexpected_reply(&*self.parts.streams, node));
            }
            for (cid, answer) in cids.iter().zip(answers) {
                seen.push(match answer {
                    None => Presence::Absent,
                    Some(answer) => self.check_answer(node, *cid, &challenge, answer).await?,
                });
            }
        }
        self.sample(node, cids, &challenge, sample, &mut seen).await?;
        Ok(seen)
    }

    /// Compares the answer to a challenge with the bytes, if this node has them.
    async fn check_answer(
        &self,
        node: PublicKey,
        cid: Cid,
        challenge: &Digest,
        answer: Digest,
    ) -> Result<Presence, Error> {
        let own = read_all(&*self.parts.blobs, &[cid]).await?.pop().flatten();
        Ok(match own {
            None => Presence::Reported,
            Some(bytes) if answer_to(challenge, &bytes) == answer => Presence::Verified,
            Some(_) => {
                self.parts.streams.penalise(node, Offence::BadContent);
                Presence::Absent
            }
        })
    }

    /// Fetches a sample of the shards that a node claims to have. The challenge decides which.
    async fn sample(
        &self,
        node: PublicKey,
        cids: &[Cid],
        challenge: &Digest,
        sample: usize,
        seen: &mut [Presence],
    ) -> Result<(), Error> {
        let mut reported: Vec<usize> =
            (0..cids.len()).filter(|at| seen[*at] == Presence::Reported).collect();
        let draw_order = |at: &usize| {
            Digest::of("polity keep sample", &[challenge.as_bytes(), &cids[*at].to_bytes()])
        };
        reported.sort_by_cached_key(draw_order);
        for at in reported.into_iter().take(sample) {
            let lease = self.temp_store.lease(vec![cids[at]]);
            match self.temp_fetcher.fetch_all(&[cids[at]], &[node]).await {
                Ok(()) if lease.get(&cids[at]).is_some() => seen[at] = Presence::Verified,
                Ok(()) => {}
                Err(FetchError::NotFound { tried, .. }) => {
                    let lied =
                        |why: &Refusal| matches!(why, Refusal::Missing | Refusal::BadContent);
                    if tried.iter().any(|(_, refusal)| lied(refusal)) {
                        seen[at] = Presence::Absent;
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

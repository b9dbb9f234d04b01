//! A cluster's state outside of a running cluster: as a copy, or as a stopped node has it on its
//! disk. It can begin the log of a new cluster with one node.

use crate::{
    ClusterId, Error, Replicated,
    engine::{Command, LeaderId, LogId, Member, Membership, Payload, StoredMembership, Tags, Vote},
    record::{self, ClusterIdentity, MAX_SNAPSHOT_BYTES, PreviousCluster, SnapshotContent},
    removed::Removed,
    store::{CLUSTER_IDENTITY, COMMITTED, ORIGIN, PURGED, SNAPSHOT, VOTE},
    workers::Workers,
};
use bytes::Bytes;
use identity::PublicKey;
use protocol::{Time, port::Log};
use std::collections::{BTreeMap, BTreeSet};

/// Entries that are read at a time.
const CHUNK: u64 = 64;
/// Maximum number of earlier clusters that a recovered cluster remembers; the latest are kept.
const MAX_PREVIOUS_CLUSTERS: usize = 64;

/// A copy of the state on which a cluster agreed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSnapshot {
    pub cluster: ClusterId,
    /// The name that the owner gave the cluster.
    pub name: String,
    /// The term of the last entry that the copy covers.
    pub term: u64,
    /// The index of the last entry that the copy covers.
    pub index: u64,
    /// The time of the last input that the copy covers.
    pub now: Time,
    pub members: BTreeSet<PublicKey>,
    /// The state in which the cluster began, encoded.
    pub origin: Bytes,
    /// The state, encoded as a snapshot.
    pub state: Bytes,
}

impl ClusterSnapshot {
    pub(crate) fn of(
        cluster_identity: ClusterIdentity,
        content: &SnapshotContent,
        origin: Bytes,
    ) -> Result<Self, Error> {
        let (Some(cluster), Some(applied)) = (cluster_identity.cluster, content.applied) else {
            return Err(Error::Members("this node has not joined a cluster yet".into()));
        };
        let state = record::encode_snapshot(content);
        if state.len() > MAX_SNAPSHOT_BYTES {
            let (size_bytes, limit_bytes) = (state.len(), MAX_SNAPSHOT_BYTES);
            return Err(Error::TooLarge { size_bytes, limit_bytes });
        }
        let members = content.members.membership().nodes().map(|(member, _)| member.0).collect();
        let (term, index, now) = (applied.leader_id.term, applied.index, content.now);
        Ok(Self { cluster, name: cluster_identity.name, term, index, now, members, origin, state })
    }
}

/// The state that a stopped node has on its disk, or that a copy holds.
#[derive(Clone, Debug)]
pub struct OfflineState<M> {
    pub cluster: ClusterId,
    /// The name that the owner gave the cluster.
    pub name: String,
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
    /// The time of the last input.
    pub now: Time,
    /// The members, and whether they vote.
    pub members: BTreeMap<PublicKey, bool>,
    /// The state machine after the last entry.
    pub machine: M,
    content: SnapshotContent,
    origin: Bytes,
    /// The last term in which the node voted.
    last_vote_term: u64,
    previous: Vec<PreviousCluster>,
}

impl<M: Replicated> OfflineState<M> {
    /// Reads the state from the log of a stopped node; no other task may write to the log
    /// meanwhile. Every entry in the log counts, whether a majority had it or not, because no
    /// member is left that could contradict it. Returns `None` if the log is empty or its node was
    /// still waiting to join.
    ///
    /// # Errors
    /// [`Error::Foreign`] if another node wrote the log; [`Error::Newer`], [`Error::Unreadable`] or
    /// [`Error::Log`] if it cannot be read.
    pub async fn read(log: &dyn Log, me: PublicKey) -> Result<Option<Self>, Error> {
        let Some(cluster_identity) = log.value(CLUSTER_IDENTITY).await? else { return Ok(None) };
        let cluster_identity = record::decode_cluster_identity(&cluster_identity)?;
        if cluster_identity.me != me {
            return Err(Error::Foreign { owner: cluster_identity.me, me });
        }
        let (Some(cluster), Some(origin)) = (cluster_identity.cluster, log.value(ORIGIN).await?)
        else {
            return Ok(None);
        };
        let mut content = match log.value(SNAPSHOT).await? {
            Some(bytes) => record::decode_snapshot(&bytes)?,
            None => SnapshotContent {
                applied: None,
                members: StoredMembership::default(),
                now: Time::default(),
                machine: Bytes::new(),
                removed: Removed::default(),
                workers: Workers::default(),
            },
        };
        let mut machine = match content.applied {
            Some(_) => record::decode_state(&content.machine)?,
            None => record::decode_origin(&origin)?,
        };
        replay(log, &mut content, &mut machine).await?;
        let vote = log.value(VOTE).await?.map(|bytes| record::decode_vote(&bytes)).transpose()?;
        let last_vote_term = vote.map_or(0, |vote| vote.leader_id.term);
        let Some(applied) = content.applied else { return Ok(None) };
        let state = Self::new(applied, cluster, cluster_identity.name, content, machine, origin);
        Ok(Some(Self { last_vote_term, previous: cluster_identity.previous, ..state }))
    }

    /// Whether a node is a worker. The log of a worker ends where it last stopped following.
    pub fn is_worker(&self, node: &PublicKey) -> bool {
        self.content.workers.has(node)
    }

    /// Reads the state from a copy.
    ///
    /// # Errors
    /// [`Error::Newer`] or [`Error::Unreadable`].
    pub fn of(image: ClusterSnapshot) -> Result<Self, Error> {
        let content = record::decode_snapshot(&image.state)?;
        let machine = record::decode_state(&content.machine)?;
        // Nodes that join later must be able to decode the first state.
        let _first: M = record::decode_origin(&image.origin)?;
        let what = "a copy of the cluster";
        let Some(applied) = content.applied.filter(|at| at.index == image.index) else {
            let reason = format!("it does not end at entry {}", image.index);
            return Err(Error::Unreadable { what, reason });
        };
        Ok(Self::new(applied, image.cluster, image.name, content, machine, image.origin))
    }

    /// The state without what only a log has: the last vote, and earlier clusters.
    fn new(
        applied: LogId,
        cluster: ClusterId,
        name: String,
        content: SnapshotContent,
        machine: M,
        origin: Bytes,
    ) -> Self {
        let membership = content.members.membership();
        let voters: BTreeSet<Member> = membership.voter_ids().collect();
        let members =
            membership.nodes().map(|(member, _)| (member.0, voters.contains(member))).collect();
        let (term, index, now) = (applied.leader_id.term, applied.index, content.now);
        Self {
            cluster,
            name,
            term,
            index,
            now,
            members,
            machine,
            content,
            origin,
            last_vote_term: 0,
            previous: Vec::new(),
        }
    }

    /// Writes the log of a new cluster that continues from this state, with `me` as its only
    /// member. The time and the random number give the cluster an id of its own, so its node
    /// refuses the members of the earlier cluster and tells them why. The log is usable only after
    /// this call has returned.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if the log is not empty; [`Error::Log`].
    pub async fn create_recovered_log(
        self,
        log: &dyn Log,
        me: PublicKey,
        labels: BTreeMap<String, String>,
        now: Time,
        number: u64,
    ) -> Result<ClusterId, Error> {
        let is_new = log.range().is_empty() && log.value(CLUSTER_IDENTITY).await?.is_none();
        let Some(applied) = self.content.applied.filter(|_| is_new) else {
            let reason = "it is not empty".into();
            return Err(Error::Unreadable { what: "the log of a new cluster", reason });
        };
        let only_me = BTreeMap::from([(Member(me), Tags(labels))]);
        let members = Membership::new(vec![BTreeSet::from([Member(me)])], only_me)
            .map_err(|error| Error::Members(error.to_string()))?;
        let members = StoredMembership::new(Some(applied), members);
        let mut content = SnapshotContent {
            members,
            machine: record::encode_state(&self.machine),
            ..self.content
        };
        content.removed.set(me, false);
        content.workers = Workers::default();
        let vote = Vote {
            leader_id: LeaderId {
                term: self.last_vote_term.max(applied.leader_id.term),
                node_id: Member(me),
            },
            committed: false,
        };
        let cluster = ClusterId::found(&me, now, number);
        let mut previous = self.previous;
        previous.push(PreviousCluster { cluster: self.cluster, until: now });
        let surplus = previous.len().saturating_sub(MAX_PREVIOUS_CLUSTERS);
        previous.drain(..surplus);
        let cluster_identity = ClusterIdentity {
            me,
            cluster: Some(cluster),
            name: self.name,
            seeds: Vec::new(),
            previous,
        };
        log.set(ORIGIN, self.origin).await?;
        log.set(SNAPSHOT, record::encode_snapshot(&content)).await?;
        log.set(VOTE, record::encode_vote(&vote)).await?;
        log.set(PURGED, record::encode_position(applied)).await?;
        log.set(COMMITTED, record::encode_position(applied)).await?;
        log.purge(applied.index + 1).await?;
        log.set(CLUSTER_IDENTITY, record::encode_cluster_identity(&cluster_identity)).await?;
        Ok(cluster)
    }
}

/// Applies the entries after the snapshot. Their effects were carried out, or the next leader
/// requests them again.
async fn replay<M: Replicated>(
    log: &dyn Log,
    content: &mut SnapshotContent,
    machine: &mut M,
) -> Result<(), Error> {
    let range = log.range();
    let mut next = content.applied.map_or(0, |id| id.index + 1).max(range.start);
    if content.applied.is_some_and(|id| id.index + 1 < range.start && !range.is_empty()) {
        let reason = format!("it begins at {}, behind its snapshot", range.start);
        return Err(Error::Unreadable { what: "the cluster's log", reason });
    }
    let mut effects = Vec::new();
    while next < range.end {
        let end = range.end.min(next + CHUNK);
        for (index, bytes) in (next..end).zip(log.read(next..end).await?) {
            let entry = record::decode_entry(index, &bytes)?;
            content.applied = Some(entry.log_id);
            content.workers.apply(
                &entry.payload,
                content.members.membership(),
                &mut content.removed,
            );
            match entry.payload {
                Payload::Membership(members) => {
                    content.members = StoredMembership::new(content.applied, members);
                }
                Payload::Normal(Command::Input { at, input, .. }) => {
                    content.now = content.now.max(at);
                    machine.step(content.now, record::decode_input(&input)?, &mut effects);
                    effects.clear();
                }
                Payload::Normal(_) | Payload::Blank => {}
            }
        }
        next = end;
    }
    Ok(())
}

//! Copies the objects of jobs to other members of the cluster, so that a job survives the loss of
//! the machine that took it.

use crate::{
    chain::Chain,
    private::{PrivateStore, PrivateStores},
};
use cluster::Cluster;
use concurrency::StallGuard;
use futures::{FutureExt, StreamExt, future, stream::FuturesUnordered};
use identity::{PublicKey, Signed, canonical};
use objects::{Cid, Codec};
use protocol::{
    Job,
    port::{Incoming, Offence, Protocol, StreamError, Streams, read_frame, write_frame},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use storage::{
    Store,
    exchange::{FetchError, Fetcher},
};
use tokio::{sync::Semaphore, task::JoinSet, time::timeout};
use work::Work;

/// Asks a member whether it has, or can fetch, some objects.
const MIRROR: Protocol = Protocol("/polity/mirror/1");
/// Maximum number of roots in one request.
const MAX_ROOTS: usize = 4_096;
/// The maximum number of single blocks in one request, because older members allow it a minute.
const MAX_BLOCKS: usize = 64;
/// The largest request.
const REQUEST_BYTES: usize = 512 << 10;
/// The largest reply.
const REPLY_BYTES: usize = 4 << 10;
/// Maximum number of requests of one member that are served at once. Members do not share this
/// limit: the requests of a dead leader last for seconds, and must not delay those of the next one.
const REQUESTS_AT_ONCE: usize = 16;
/// How long a member may be silent while it sends a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long this node waits for a copy that no majority needs. The member finishes it anyway.
const SPARE_COPY_WAIT: Duration = Duration::from_secs(60);

/// The objects to copy, which the requesting member has.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MirrorRequest {
    roots: Vec<Cid>,
    /// The private job into whose store they go.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    private: Option<Signed<Job>>,
    /// Whether to leave out the blocks below the roots. Only buckets ask for that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    alone: bool,
}

/// Whether the member has all of them now.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum MirrorReply {
    Here,
    Lacking { reason: String },
}

/// The other voters of the cluster, and whether this node votes.
pub fn other_voters(cluster: &Cluster<Work>, me: PublicKey) -> (Vec<PublicKey>, bool) {
    let status = cluster.status();
    let voters = status.members.iter().filter(|member| member.votes).map(|member| member.node);
    let (mine, others): (Vec<_>, Vec<_>) = voters.partition(|node| *node == me);
    (others, !mine.is_empty())
}

/// Copies these objects to a majority of the cluster's voters. This node counts if it votes. A
/// cluster of one needs no other copies.
///
/// # Errors
/// The reasons why there are too few copies.
pub(super) async fn copy_to_majority(
    roots: &[Cid],
    private: Option<&PrivateStore>,
    cluster: &Cluster<Work>,
    streams: &dyn Streams,
) -> Result<(), String> {
    let request = |member| request_copies(streams, member, roots, private).boxed();
    ask_majority(cluster, streams, &request).await
}

impl super::Home {
    /// Copies stored blocks to a majority of the cluster's voters, without the blocks below them.
    pub async fn copy_blocks_to_majority(&self, cids: &[Cid]) -> Result<(), api::ApiError> {
        let streams = &*self.streams;
        for some in cids.chunks(MAX_BLOCKS) {
            let request = |member| {
                let request = MirrorRequest { roots: some.to_vec(), private: None, alone: true };
                ask(streams, member, request).map(move |result| (member, result)).boxed()
            };
            ask_majority(&self.cluster, streams, &request).await.map_err(|reason| {
                let message = format!("too few machines could store the content: {reason}");
                api::ApiError::new(api::Code::Unavailable, message)
                    .next("see which machines are offline: polity cluster status")
            })?;
        }
        Ok(())
    }
}

type Copying<'a> = future::BoxFuture<'a, (PublicKey, Result<(), String>)>;

async fn ask_majority<'a>(
    cluster: &Cluster<Work>,
    streams: &dyn Streams,
    request: &(dyn Fn(PublicKey) -> Copying<'a> + Sync),
) -> Result<(), String> {
    // A cluster worker's list of voters may be stale or empty.
    if cluster.is_worker() {
        cluster.read(|_| ()).await.map_err(|error| error.to_string())?;
    }
    let (others, votes) = other_voters(cluster, streams.me());
    let needed = (others.len() + usize::from(votes)) / 2 + 1;
    let mut copies = usize::from(votes);
    let mut reasons = BTreeMap::new();
    let mut requests = FuturesUnordered::from_iter(others.into_iter().map(request));
    while copies < needed {
        match requests.next().await {
            Some((_, Ok(()))) => copies += 1,
            Some((member, Err(reason))) => drop(reasons.insert(member, reason)),
            None => break,
        }
    }
    if copies >= needed {
        return Ok(());
    }
    let failures = reasons.iter().map(|(member, reason)| format!("{}: {reason}", member.short()));
    let failures: Vec<_> = failures.collect();
    Err(format!("{copies} of {needed} members have it; {}", failures.join("; ")))
}

/// Copies these objects to all other voters, as far as they can take them.
pub(super) async fn copy_to_all_voters(
    roots: &[Cid],
    private: Option<&PrivateStore>,
    cluster: &Cluster<Work>,
    streams: &dyn Streams,
) {
    let (others, _) = other_voters(cluster, streams.me());
    let requests = others.into_iter().map(|member| async move {
        let copied = timeout(SPARE_COPY_WAIT, request_copies(streams, member, roots, private));
        if let Ok((_, Err(reason))) = copied.await {
            tracing::debug!(member = %member.short(), reason, "a member has no copy yet");
        }
    });
    future::join_all(requests).await;
}

pub(super) async fn request_copies(
    streams: &dyn Streams,
    member: PublicKey,
    roots: &[Cid],
    private: Option<&PrivateStore>,
) -> (PublicKey, Result<(), String>) {
    for chunk in roots.chunks(MAX_ROOTS) {
        let private = private.map(|store| store.order.clone());
        let request = MirrorRequest { roots: chunk.to_vec(), private, alone: false };
        if let Err(reason) = ask(streams, member, request).await {
            return (member, Err(reason));
        }
    }
    (member, Ok(()))
}

/// Needs no timeout: the member's fetch fails when it stalls, and a lost member's stream breaks.
async fn ask(
    streams: &dyn Streams,
    member: PublicKey,
    request: MirrorRequest,
) -> Result<(), String> {
    let mut stream = streams.open(member, MIRROR).await.map_err(|error| error.to_string())?;
    let request = canonical::encode(&request);
    write_frame(&mut stream, &request).await.map_err(|error| error.to_string())?;
    let reply = read_frame(&mut stream, REPLY_BYTES).await.map_err(|error| error.to_string())?;
    let reply = reply.ok_or_else(|| "it closed the stream".to_string())?;
    match canonical::decode::<MirrorReply>(&reply, REPLY_BYTES)
        .map_err(|error| error.to_string())?
    {
        MirrorReply::Here => Ok(()),
        MirrorReply::Lacking { reason } => Err(reason),
    }
}

/// Serves the requests of other members until the network closes.
pub(super) async fn serve(
    store: Store,
    chain: Chain,
    streams: Arc<dyn Streams>,
    fetcher: Fetcher,
    stores: PrivateStores,
) -> Result<(), StreamError> {
    let mut incoming = streams.accept(MIRROR)?;
    let mut permits_of: BTreeMap<PublicKey, Arc<Semaphore>> = BTreeMap::new();
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            next = incoming.next() => {
                let Some(next) = next else { return Ok(()) };
                // Not an offence: the two nodes' ledgers may differ.
                if !chain.acts_for(&next.peer, &streams.me()) {
                    continue;
                }
                let streams = streams.clone();
                let fetcher = fetcher.clone();
                let store = store.clone();
                let stores = stores.clone();
                permits_of.retain(|_, permits| Arc::strong_count(permits) > 1);
                let new_permits = || Arc::new(Semaphore::new(REQUESTS_AT_ONCE));
                let permits = permits_of.entry(next.peer).or_insert_with(new_permits).clone();
                serving.spawn(async move {
                    let Ok(_permit) = permits.acquire().await else { return };
                    let answer = answer(next, streams.as_ref(), &fetcher, &store, &stores);
                    // If the requesting member has disconnected, the result does not matter.
                    drop(answer.await);
                });
            }
            Some(_) = serving.join_next() => {}
        }
    }
}

async fn answer(
    Incoming { peer, stream }: Incoming,
    streams: &dyn Streams,
    fetcher: &Fetcher,
    store: &Store,
    stores: &PrivateStores,
) -> std::io::Result<()> {
    let mut stream = StallGuard::new(stream, REQUEST_TIMEOUT);
    let Some(request) = read_frame(&mut stream, REQUEST_BYTES).await? else { return Ok(()) };
    let Ok(MirrorRequest { roots, private, alone }) = canonical::decode(&request, REQUEST_BYTES)
    else {
        streams.penalise(peer, Offence::Malformed);
        return Ok(());
    };
    // A block may be here as old garbage, which a running collection would free.
    if alone && let Err(error) = store.touch(roots.clone()).await {
        let reply = MirrorReply::Lacking { reason: error.to_string() };
        return write_frame(&mut stream, &canonical::encode(&reply)).await;
    }
    let copied = async {
        if alone {
            return fetcher.fetch_all(&roots, &[peer]).await;
        }
        let store = match &private {
            Some(order) => stores.open(order).await?,
            None => None,
        };
        copy_from(&[peer], &roots, store.as_ref().map_or(fetcher, |store| &store.fetcher)).await
    };
    let reply = match copied.await {
        Ok(()) => MirrorReply::Here,
        Err(error) => MirrorReply::Lacking { reason: error.to_string() },
    };
    write_frame(&mut stream, &canonical::encode(&reply)).await
}

/// Fetches objects with all blocks below them.
pub(super) async fn copy_from(
    from: &[PublicKey],
    roots: &[Cid],
    fetcher: &Fetcher,
) -> Result<(), FetchError> {
    // Most objects are one block, and one request fetches many of them.
    fetcher.fetch_all(roots, from).await?;
    for root in roots.iter().filter(|root| root.codec() == Codec::DagPb) {
        fetcher.fetch_file_unchecked(*root, from, super::MAX_FILE_BYTES).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim::streams::Mesh;

    #[tokio::test(start_paused = true)]
    async fn a_member_may_take_an_hour_for_a_copy() {
        let mesh = Mesh::new();
        let [home, member] = [1, 2].map(|number| mesh.node(PublicKey([number; 32])));
        let mut incoming = member.accept(MIRROR).unwrap();
        let copying = async {
            let mut stream = incoming.next().await.unwrap().stream;
            read_frame(&mut stream, REQUEST_BYTES).await.unwrap();
            tokio::time::sleep(Duration::from_secs(3_600)).await;
            write_frame(&mut stream, &canonical::encode(&MirrorReply::Here)).await.unwrap();
        };
        let roots = [Cid::of(Codec::Raw, b"input")];
        let asking = request_copies(home.as_ref(), member.me(), &roots, None);
        let ((), (_, copied)) = tokio::join!(copying, asking);
        assert_eq!(copied, Ok(()));
    }
}

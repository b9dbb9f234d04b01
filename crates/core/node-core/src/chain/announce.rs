//! Tells neighbours and submitters of new blocks, and receives the announcements of peers.

use super::{Chain, stopwatch::Stopwatch};
use bytes::Bytes;
use concurrency::{StreamLimits, StreamPermits, lock};
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt};
use identity::PublicKey;
use ledger::propagation::{Announcer, Head};
use protocol::{
    Height,
    port::{Gossip, Incoming, Presence, Protocol, Stream, StreamError, Streams, Topic},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Notify, broadcast, watch},
    task::{AbortHandle, JoinSet},
    time::{MissedTickBehavior, interval, sleep},
};

/// The opener writes heights of its final blocks, each as u64, big endian. There is no answer.
const HEADS: Protocol = Protocol("/polity/heads/1");
/// The topic on which versions without [`HEADS`] publish and expect heights.
pub(super) const HEADS_TOPIC: Topic = Topic("polity/heads/1");
const STREAM_LIMITS: StreamLimits = StreamLimits { streams: 512, strangers: 0, per_peer: 8 };
/// The shortest time between two announcements on a stream. A reader allows twice that rate.
const WRITE_INTERVAL: Duration = Duration::from_millis(4);
/// The first and the longest pause before a stream is opened again.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(60));
/// Announcements that wait for the follower. It misses the oldest ones beyond that.
const HEARD_QUEUE: usize = 64;

/// What the tasks that announce, serve and follow the chain share.
pub(super) struct Announcements {
    announcer: Mutex<Announcer>,
    stopwatch: Stopwatch,
    new_submitter: Notify,
    pub(super) heard: broadcast::Sender<(PublicKey, Height)>,
    /// The listeners that do not speak [`HEADS`].
    pub(super) older_peers: watch::Sender<BTreeSet<PublicKey>>,
}

impl Announcements {
    pub(super) fn new() -> Self {
        Self {
            announcer: Mutex::default(),
            stopwatch: Stopwatch::start(),
            new_submitter: Notify::new(),
            heard: broadcast::Sender::new(HEARD_QUEUE),
            older_peers: watch::Sender::default(),
        }
    }

    /// Tells a peer of each block for a while, because it waits for its transaction.
    pub(super) fn add_submitter(&self, peer: PublicKey) {
        let mut announcer = lock(&self.announcer);
        let is_new = !announcer.is_listener(&peer);
        announcer.add_submitter(self.stopwatch.now(), peer);
        if is_new && announcer.is_listener(&peer) {
            // The stream then opens while the validators vote.
            self.new_submitter.notify_one();
        }
    }
}

/// Sends and receives announcements until the network closes.
///
/// # Errors
/// If the protocol has an acceptor already.
pub async fn announce(
    chain: Chain,
    streams: Arc<dyn Streams>,
    gossip: Arc<dyn Gossip>,
) -> Result<(), StreamError> {
    let incoming = streams.accept(HEADS)?;
    let permits = StreamPermits::new(chain.is_admitted(), STREAM_LIMITS);
    let handle = |next, permit| {
        let chain = chain.clone();
        async move {
            receive(&chain.0.announcements, next).await;
            drop(permit);
        }
    };
    tokio::select! {
        () = permits.serve(incoming, |next| next.peer, handle) => {}
        () = tell_listeners(&chain, &streams) => {}
        () = tell_older_nodes(&chain, streams.me(), gossip.as_ref()) => {}
    }
    Ok(())
}

async fn receive(shared: &Announcements, Incoming { peer, mut stream }: Incoming) {
    let (mut bytes, mut pace) = ([0; 8], interval(WRITE_INTERVAL / 2));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stream.read_exact(&mut bytes).await.is_ok() {
        let height = Height(u64::from_be_bytes(bytes));
        lock(&shared.announcer).hear(peer, height);
        // A node that votes does not follow, so there may be no receiver.
        let _followed = shared.heard.send((peer, height));
        pace.tick().await;
    }
}

/// Publishes the blocks that this node has proposed. Without subscribers that sends nothing.
async fn tell_older_nodes(chain: &Chain, me: PublicKey, gossip: &dyn Gossip) {
    let mut head = chain.head();
    while head.changed().await.is_ok() {
        let ledger = chain.ledger();
        let height = ledger.tip().height;
        if ledger.tip().proposer == Some(me)
            && let Err(error) =
                gossip.publish(HEADS_TOPIC, Bytes::copy_from_slice(&height.0.to_be_bytes()))
        {
            tracing::trace!(%error, %height, "head not published");
        }
    }
}

async fn tell_listeners(chain: &Chain, streams: &Arc<dyn Streams>) {
    let shared = &chain.0.announcements;
    let (mut head, mut neighbours) = (chain.head(), chain.member_neighbours(streams.clone()));
    let (mut links, mut tasks) = (BTreeMap::<PublicKey, Link>::new(), JoinSet::new());
    head.mark_changed();
    let mut wake_at = None;
    loop {
        // A neighbour gets its stream before the first block, which also shows its version.
        let mut announcements = Vec::new();
        tokio::select! {
            _ = head.changed() => lock(&shared.announcer).set_head(chain.head_to_announce()),
            changed = neighbours.next() => {
                let Some(neighbours) = changed else { return };
                announcements.extend(neighbours.iter().map(|peer| (*peer, Height(0))));
                lock(&shared.announcer).set_neighbours(neighbours);
            }
            () = shared.new_submitter.notified() => {}
            () = shared.stopwatch.until(wake_at) => {}
            Some(_) = tasks.join_next() => {}
        }
        let mut announcer = lock(&shared.announcer);
        announcements.extend(announcer.poll(shared.stopwatch.now()));
        wake_at = announcer.wake_at();
        links.retain(|peer, _| announcer.is_listener(peer));
        drop(announcer);
        for (peer, height) in announcements {
            let link = links.entry(peer).or_insert_with(|| {
                let (height, heights) = watch::channel(height);
                let task = tasks.spawn(keep_telling(chain.clone(), streams.clone(), peer, heights));
                Link { height, task }
            });
            if height > *link.height.borrow() {
                link.height.send_replace(height);
            }
        }
        shared.older_peers.send_if_modified(|older| {
            let before = older.len();
            older.retain(|peer| links.contains_key(peer));
            older.len() < before
        });
    }
}

/// The stream to one listener. A slow listener gets only the latest height.
struct Link {
    height: watch::Sender<Height>,
    task: AbortHandle,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn keep_telling(
    chain: Chain,
    streams: Arc<dyn Streams>,
    peer: PublicKey,
    mut heights: watch::Receiver<Height>,
) {
    let older_peers = &chain.0.announcements.older_peers;
    let mut pause = RETRY_PAUSES.0;
    loop {
        // An announcement is not worth a dial.
        if streams.presence(&peer) == Presence::Online {
            match streams.open(peer, HEADS).await {
                Ok(stream) => {
                    older_peers.send_if_modified(|older| older.remove(&peer));
                    let first = *heights.borrow();
                    if let Err(error) = write_heights(stream, &mut heights).await {
                        tracing::debug!(?peer, %error, "a stream of announcements ended");
                    }
                    if *heights.borrow() > first {
                        pause = RETRY_PAUSES.0;
                    }
                }
                // A peer that is still starting gives the same answer, so the attempts go on.
                Err(StreamError::Unsupported(..)) => {
                    older_peers.send_if_modified(|older| older.insert(peer));
                }
                Err(error) => tracing::debug!(%error, "a peer gets no announcements"),
            }
        }
        sleep(pause).await;
        pause = (2 * pause).min(RETRY_PAUSES.1);
    }
}

/// Writes the present height and all later ones, until the peer ends the stream.
async fn write_heights(
    mut stream: Stream,
    heights: &mut watch::Receiver<Height>,
) -> io::Result<()> {
    let (mut end, mut pace) = ([0], interval(WRITE_INTERVAL));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        let height = *heights.borrow_and_update();
        stream.write_all(&height.0.to_be_bytes()).await?;
        stream.flush().await?;
        tokio::select! {
            changed = heights.changed() => changed.map_err(io::Error::other)?,
            ended = stream.read(&mut end) => return ended.map(drop),
        }
    }
}

impl Chain {
    fn head_to_announce(&self) -> Head {
        let ledger = self.ledger();
        let (tip, nodes) = (ledger.tip(), ledger.roster().nodes().count());
        Head { height: tip.height, time: tip.time, last_urgent: self.state().last_urgent, nodes }
    }
}

//! The engine's network on the protocol's streams: one stream for each validator, channel and
//! direction.
//!
//! The side that opens a stream writes, and the side that accepts it reads. The accepting side
//! first says that the stream has arrived, and in which epoch it votes: two validators exchange
//! frames only in the same epoch. Frames are those of [`protocol::port`]. A validator that sends an
//! oversized or invalid frame is blocked until this node restarts. Nothing is queued for a
//! validator that is not connected, because the engine repeats important messages.

mod accept;
mod blocker;
mod channel_kind;
mod dial;
mod inbox;
mod peer_table;
mod queue;
mod sender;
mod validator_set;
mod welcome;

use crate::{
    Event,
    convert::Key,
    engine::{Channel, Channels, EngineNetwork, message_limits},
    epochs::Epochs,
    journal::FirstVote,
    mempool::Mempool,
};
use blocker::LinkBlocker;
use channel_kind::ChannelKind;
use commonware_runtime::{Clock, Spawner};
use commonware_utils::ordered::Set;
use inbox::LinkReceiver;
use peer_table::PeerTable;
use protocol::port::{Events, Incoming, StreamError, Streams};
use sender::LinkSender;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::mpsc;
use validator_set::ValidatorSet;

/// The engine's network on the protocol's streams.
pub(crate) struct Links;

impl EngineNetwork for Links {
    type Sender = LinkSender;
    type Receiver = LinkReceiver;
    type Blocker = LinkBlocker;
    type Peers = ValidatorSet;
}

/// The streams of a node, with the protocols of validators reserved.
pub(crate) struct ValidatorStreams {
    streams: Arc<dyn Streams>,
    incoming: BTreeMap<ChannelKind, Events<Incoming>>,
}

impl ValidatorStreams {
    /// Reserves all protocols of validators.
    ///
    /// # Errors
    /// If one of them is in use already.
    pub(crate) fn take(streams: Arc<dyn Streams>) -> Result<Self, StreamError> {
        let mut incoming = BTreeMap::new();
        // `Recall` comes first: without it, the other channels would look like an older version.
        for kind in ChannelKind::ALL.into_iter().rev() {
            incoming.insert(kind, streams.accept(kind.protocol())?);
        }
        Ok(Self { streams, incoming })
    }
}

/// Connects to the other validators and reconnects when needed, in tasks below `context`. The
/// second result gets the reason when no more streams will arrive.
pub(crate) fn open<E: Spawner + Clock>(
    context: &E,
    ports: ValidatorStreams,
    validators: Set<Key>,
    epochs: &Epochs,
    mempool: Arc<Mempool>,
    first_vote: FirstVote,
    events: mpsc::Sender<Event>,
) -> (Channels<Links>, mpsc::Receiver<String>) {
    let (small, large) = message_limits(validators.len());
    let ValidatorStreams { streams, mut incoming } = ports;
    let table = Arc::new(PeerTable::new(streams, &validators, epochs.clone(), events));
    let held = table.clone();
    context.child("holds").spawn(move |_| dial::hold_during_work(held, mempool));
    let changes = table.clone();
    context.child("changes").spawn(move |_| dial::watch_connections(changes));
    let first_vote = Arc::new(first_vote);
    let (end, ended) = mpsc::channel(ChannelKind::ALL.len());
    let mut answers = None;
    let mut channel = |kind: ChannelKind| -> Channel<Links> {
        let limit = kind.limit(small, large);
        let (inbox, receiver) = LinkReceiver::new(limit);
        if kind == ChannelKind::Recall {
            answers = Some(inbox.clone());
        }
        let incoming = incoming.remove(&kind).expect("every protocol was reserved");
        let acceptor =
            accept::Acceptor { table: table.clone(), kind, limit, inbox, end: end.clone() };
        context.child("accept").spawn(move |context| acceptor.run(context, incoming));
        let first_vote = (kind == ChannelKind::Votes).then(|| first_vote.clone());
        (LinkSender::new(table.clone(), kind, limit, first_vote), receiver)
    };
    let channels = Channels {
        votes: channel(ChannelKind::Votes),
        certificates: channel(ChannelKind::Certificates),
        resolver: channel(ChannelKind::Resolver),
        backfill: channel(ChannelKind::Backfill),
        blocks: channel(ChannelKind::Blocks),
        mempool: channel(ChannelKind::Mempool),
        recall: channel(ChannelKind::Recall),
        blocker: LinkBlocker::new(table.clone()),
        peers: ValidatorSet::new(validators),
        connections: table.connections(),
    };
    let answers = answers.expect("every channel was made");
    for peer in table.peers() {
        let (table, peer, answers) = (table.clone(), peer.clone(), answers.clone());
        context.child("dial").spawn(move |clock| dial::keep_connected(clock, table, peer, answers));
    }
    (channels, ended)
}

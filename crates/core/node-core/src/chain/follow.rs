//! Follows the chain without voting: decides when to ask which peer for blocks.

use super::{
    Chain, ChainError,
    announce::HEADS_TOPIC,
    block_sync::{BlockSync, Request},
    peers::first_turn,
};
use futures::{StreamExt, future::OptionFuture};
use protocol::{
    Height, Time,
    port::{Events, Gossip, Message, PeerEvent, Presence, Streams},
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, MissedTickBehavior, interval};

const CHECK_INTERVAL: Duration = Duration::from_millis(ledger::propagation::CHECK_MS);
/// A node gets no announcements before its admission, so it asks this often at first.
const JOINING_INTERVAL: Duration = Duration::from_millis(200);
const JOINING_CHECKS: usize = 150;
/// In a larger network, a node with enough neighbours that announce blocks asks in fewer rounds.
const SMALL_NETWORK_NODES: usize = 32;
const ENOUGH_NEIGHBOURS: usize = 6;
const ROUNDS_PER_POLL: usize = 4;
const RESTING_ROUNDS_PER_POLL: usize = 16;

/// Fetches final blocks from peers until the journal fails. It hears of them through
/// [`super::announce()`]. `now` reads the system clock.
///
/// # Errors
/// A [`ChainError`] that stops the node.
pub async fn follow(
    chain: Chain,
    streams: Arc<dyn Streams>,
    gossip: Arc<dyn Gossip>,
    now: impl Fn() -> Time,
) -> Result<(), ChainError> {
    let mut heard = chain.0.announcements.heard.subscribe();
    let mut older_peers = chain.0.announcements.older_peers.subscribe();
    let mut topic: Option<Events<Message>> = None;
    let mut peers = streams.events();
    let (mut check, mut joining) = (interval(CHECK_INTERVAL), interval(JOINING_INTERVAL));
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    joining.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut round, mut joining_round) = (first_turn(streams.me()), 0);
    let (mut dials, mut last_block) = (round, (Height(0), Instant::now()));
    let mut sync = BlockSync::new(chain.clone(), streams.clone());
    let mut last_neighbours = streams.neighbours();
    loop {
        topic = needs_topic(&chain, streams.as_ref())
            .then(|| topic.unwrap_or_else(|| gossip.subscribe(HEADS_TOPIC)));
        let is_joining = joining_round < JOINING_CHECKS && !chain.admits(&streams.me());
        tokio::select! {
            _ = joining.tick(), if is_joining => {
                joining_round += 1;
                if !sync.ask_next_validator(joining_round, Request::Blocks) {
                    sync.ask_next_neighbour(joining_round);
                }
            }
            // The only error is that older announcements were missed.
            announced = heard.recv() => if let Ok((peer, height)) = announced {
                sync.hear(peer, height);
            },
            _ = older_peers.changed() => {}
            Some(message) = OptionFuture::from(topic.as_mut().map(StreamExt::next)) => {
                let Some(Message { source, bytes }) = message else { return Ok(()) };
                if let Ok(height) = bytes[..].try_into()
                    && streams.presence(&source) == Presence::Online
                {
                    sync.hear(source, Height(u64::from_be_bytes(height)));
                }
            }
            event = peers.next() => match event {
                Some(PeerEvent::Up(peer)) => {
                    let neighbours = streams.neighbours();
                    if neighbours.is_empty() || neighbours.contains(&peer) || !chain.admits(&peer) {
                        sync.ask(peer, Request::Blocks);
                    }
                }
                Some(PeerEvent::Down(_)) => {}
                None => return Ok(()),
            },
            _ = check.tick() => {
                round = round.wrapping_add(1);
                // A neighbour that leaves but stays connected may know that this node was removed.
                for peer in std::mem::replace(&mut last_neighbours, streams.neighbours()) {
                    let has_left = !last_neighbours.contains(&peer);
                    if has_left && streams.presence(&peer) == Presence::Online {
                        sync.ask(peer, Request::Blocks);
                    }
                }
                let rounds = match sync.check_rest() {
                    true => RESTING_ROUNDS_PER_POLL,
                    false => rounds_per_poll(&chain, streams.as_ref()),
                };
                if round.is_multiple_of(rounds) {
                    sync.ask_next_neighbour(round / rounds);
                }
                sync.ask_next_stranger(round);
                let ledger = chain.ledger();
                let heartbeat = Duration::from_millis(ledger.params().heartbeat_ms);
                if ledger.tip().height > last_block.0 {
                    last_block = (ledger.tip().height, Instant::now());
                }
                // Old blocks may trickle in, and the clock may be slow, so both measures count.
                let age = Duration::from_millis(now().since_ms(ledger.tip().time));
                if age.max(last_block.1.elapsed()) / 2 > heartbeat && chain.is_turn_to_dial(round) {
                    // All neighbours may withhold blocks, or wait for their owners after a
                    // recovery.
                    dials = dials.wrapping_add(1);
                    sync.ask_next_validator(dials, Request::Blocks);
                    sync.dial_next_validator(dials);
                }
            }
            advanced = sync.advance() => advanced?,
        }
    }
}

fn rounds_per_poll(chain: &Chain, streams: &dyn Streams) -> usize {
    let hears_enough = chain.admits(&streams.me())
        && streams.neighbours().len() >= ENOUGH_NEIGHBOURS
        && chain.ledger().roster().nodes().count() > SMALL_NETWORK_NODES;
    if hears_enough { ROUNDS_PER_POLL } else { 1 }
}

/// Whether this node depends on peers that announce by gossip only: a validator, or all neighbours.
fn needs_topic(chain: &Chain, streams: &dyn Streams) -> bool {
    let older = chain.0.announcements.older_peers.borrow().clone();
    !older.is_empty()
        && (chain.ledger().validators().iter().any(|node| older.contains(node))
            || streams.neighbours().iter().all(|peer| older.contains(peer)))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::chain::{Config, SNAPSHOT, catch_up, catch_up::WRITE_BLOCKS, serve};
    use futures::AsyncReadExt;
    use identity::{NetworkId, SecretKey, Signed};
    use protocol::{
        Block, Certificate, ChainReply, Founder, Genesis, HashedBlock, Params, limits,
        port::{Log, Offence, Protocol, read_frame, write_frame},
    };
    use sim::{log::MemoryLog, streams::Mesh};

    const CHAIN: Protocol = Protocol("/polity/chain/1");

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    /// A chain of two founders. The first one is the validator.
    pub(in crate::chain) async fn chain() -> Chain {
        let founder = |n: u8| {
            let node = key(100 + n).public();
            let founder = Founder { node, name: n.to_string(), addresses: Vec::new() };
            Signed::new(founder, NetworkId::FOUNDING, &key(n))
        };
        let founders = vec![founder(1), founder(2)];
        let genesis =
            Genesis::found("follow".into(), Time(1), founders, 1, Params::default()).unwrap();
        Chain::in_memory(genesis).await
    }

    /// Appends a certified block to a chain.
    pub(in crate::chain) async fn grow(chain: &Chain) -> (Block, Option<Certificate>) {
        let (block, certificate) = certified_block(chain);
        chain.extend(&HashedBlock::new(block.clone()), certificate.clone()).await.unwrap();
        (block, certificate)
    }

    /// The next block of a chain.
    pub(in crate::chain) fn certified_block(chain: &Chain) -> (Block, Option<Certificate>) {
        let ledger = chain.ledger();
        let (block, _) = ledger.propose(&key(101), ledger.tip().time.after_ms(100), &[]);
        let height = block.header.height.0;
        let mut certificate = Certificate {
            epoch: 0,
            view: height,
            parent_view: height - 1,
            payload: block.header.digest(),
            signatures: Vec::new(),
        };
        let message = certificate.signing_bytes(chain.network());
        certificate.signatures.push((0, key(101).sign(&message)));
        (block, Some(certificate))
    }

    #[tokio::test]
    async fn a_reply_with_other_blocks_than_requested_is_an_offence() {
        let (mesh, ours, longer_chain) = (Mesh::new(), chain().await, chain().await);
        grow(&longer_chain).await;
        let reply = ChainReply::Blocks { head: Height(2), blocks: vec![grow(&longer_chain).await] };
        let reply = identity::canonical::encode(&reply);
        let (me, liar) = (mesh.node(key(102).public()), mesh.node(key(9).public()));
        let mut incoming = liar.accept(CHAIN).unwrap();
        // Without a limit on replies, a peer that always answers like this would keep the node busy
        // for ever.
        let lying = tokio::spawn(async move {
            for _ in 0..100 {
                let mut stream = incoming.next().await.unwrap().stream;
                read_frame(&mut stream, limits::MESSAGE_BYTES).await.unwrap();
                write_frame(&mut stream, &reply).await.unwrap();
            }
        });
        assert!(!catch_up(&ours, me.as_ref(), key(9).public()).await.unwrap());
        let offence = (key(102).public(), key(9).public(), Offence::Malformed);
        assert_eq!(mesh.offences(), [offence]);
        lying.abort();
    }

    #[tokio::test]
    async fn blocks_with_a_gap_are_all_refused() {
        let (ours, longer_chain) = (chain().await, chain().await);
        let mut blocks = Vec::new();
        for _ in 0..3 {
            let (block, certificate) = grow(&longer_chain).await;
            blocks.push((HashedBlock::new(block), certificate));
        }
        let with_a_gap = [0, 2].map(|at| (&blocks[at].0, blocks[at].1.clone()));
        let refused = ours.extend_all(&with_a_gap, None).await;
        assert!(matches!(refused, Err(ChainError::Gap { .. })), "{refused:?}");
        assert_eq!(ours.ledger().tip().height, Height(0));
    }

    #[tokio::test]
    async fn fetched_blocks_are_there_after_a_restart() {
        let (mesh, longer_chain) = (Mesh::new(), chain().await);
        let log = Arc::new(MemoryLog::new());
        let ours = Chain::open(longer_chain.genesis().clone(), log.clone(), &Config::default())
            .await
            .unwrap();
        // One block ahead, so that no group ends at the height of a snapshot.
        let (block, certificate) = grow(&longer_chain).await;
        ours.extend(&HashedBlock::new(block), certificate).await.unwrap();
        for _ in 0..2 * WRITE_BLOCKS {
            grow(&longer_chain).await;
        }
        let tip = longer_chain.ledger().tip().clone();
        let (me, server) = (mesh.node(key(102).public()), mesh.node(key(101).public()));
        let refuse: crate::chain::Submit<_> = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        tokio::select! {
            biased;
            _ = serve(longer_chain, server, refuse) => panic!("the server ended"),
            taken = catch_up(&ours, me.as_ref(), key(101).public()) => assert!(taken.unwrap()),
        }
        assert_eq!(*ours.ledger().tip(), tip);
        assert!(log.value(SNAPSHOT).await.unwrap().is_some());
        let again = Chain::open(ours.genesis().clone(), log, &Config::default()).await.unwrap();
        assert_eq!(*again.ledger().tip(), tip);
    }

    #[tokio::test]
    async fn a_silent_peer_does_not_delay_others() {
        let (mesh, ours, longer_chain) = (Mesh::new(), chain().await, chain().await);
        grow(&longer_chain).await;
        let me = mesh.node(key(102).public());
        let silent = mesh.node(key(9).public());
        let mut requests = silent.accept(CHAIN).unwrap();
        let following = tokio::spawn(follow(ours.clone(), me.clone(), me, || Time(1)));
        let mut waiting = requests.next().await.unwrap().stream;
        let honest = mesh.node(key(101).public());
        let refuse: crate::chain::Submit<_> = Arc::new(|_| Box::pin(async { Err("no".into()) }));
        let serving = tokio::spawn(serve(longer_chain, honest, refuse));
        let mut head = ours.head();
        let mut request = vec![0; 1024];
        loop {
            tokio::select! {
                biased;
                grown = head.wait_for(|head| *head == Height(1)) => {
                    grown.unwrap();
                    break;
                }
                read = waiting.read(&mut request) => {
                    assert_ne!(read.unwrap(), 0, "the node gave up the silent peer too early");
                }
            }
        }
        following.abort();
        serving.abort();
    }

    #[tokio::test]
    async fn a_reply_counts_although_another_peer_has_sent_its_first_block() {
        let (mesh, ours, longer_chain) = (Mesh::new(), chain().await, chain().await);
        let blocks = vec![grow(&longer_chain).await, grow(&longer_chain).await];
        let reply = identity::canonical::encode(&ChainReply::Blocks { head: Height(2), blocks });
        let (me, server) = (mesh.node(key(102).public()), mesh.node(key(101).public()));
        let mut incoming = server.accept(CHAIN).unwrap();
        let answer = async {
            let mut stream = incoming.next().await.unwrap().stream;
            read_frame(&mut stream, limits::MESSAGE_BYTES).await.unwrap();
            grow(&ours).await;
            write_frame(&mut stream, &reply).await.unwrap();
        };
        let (taken, ()) = tokio::join!(catch_up(&ours, me.as_ref(), key(101).public()), answer);
        assert!(taken.unwrap());
        assert_eq!(ours.ledger().tip().height, Height(2));
    }
}

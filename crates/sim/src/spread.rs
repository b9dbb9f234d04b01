//! Counts the messages with which final blocks reach all nodes, in virtual time.
//!
//! The choice of neighbours, of announcements and of the peer to fetch from are the real ones. The
//! network and consensus are models. A seed fixes the whole run.

use crate::Random;
use identity::{Digest, PublicKey};
use ledger::propagation::{Announcer, CHECK_MS, Fetcher, Head};
use protocol::{Height, NeighbourRule, Time};
use std::collections::{BTreeMap, BTreeSet};

const VALIDATORS: usize = 4;
/// The default of a node.
const NEIGHBOURS: usize = 8;
const BLOCK_MS: u64 = 200;
/// The shortest and the longest time that a message takes.
pub const DELAY_MS: (u64, u64) = (1, 20);
/// A run that takes this much longer than its blocks is stuck.
const DEADLINE_MS: u64 = 60_000;
const MAX_NEIGHBOUR_ROUNDS: usize = 50;

/// Four nodes validate, a fifth submits a transaction for each block, and the others only follow.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    pub blocks: u64,
    /// Whether the blocks hold more than agreements, such as the steps of a command.
    pub are_urgent: bool,
    /// The share of announcements that are lost.
    pub loss_percent: u64,
}

/// The cost of a run. A message counts for its sender.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// Messages for each node and block.
    pub mean: f64,
    /// Messages of the busiest node for each block.
    pub busiest: f64,
    /// How often a follower has received each block.
    pub copies: f64,
    /// The longest time from a final block to its arrival at a node.
    pub slowest_ms: u64,
    /// The same for the submitter.
    pub submitter_ms: u64,
}

enum Event {
    /// Consensus gives a validator a block.
    Final(Height),
    Wake,
    /// A follower asks a neighbour for its height, in this round.
    Check(usize),
    From(PublicKey, Message),
}

enum Message {
    Announcement(Height),
    GetHeight,
    Height(Height),
    GetBlocks { after: Height },
    Blocks { after: Height, last: Height },
}

#[derive(Default)]
struct Node {
    neighbours: Vec<PublicKey>,
    announcer: Announcer,
    fetcher: Fetcher,
    head: Height,
    wake_at: Option<Time>,
    sent: u64,
    received_blocks: u64,
    slowest_ms: u64,
}

struct Simulation {
    setting: Setting,
    random: Random,
    now: Time,
    /// By time, then by the order in which they were scheduled.
    events: BTreeMap<(Time, u64), (PublicKey, Event)>,
    scheduled: u64,
    /// The validators, the submitter, and then the others.
    keys: Vec<PublicKey>,
    nodes: BTreeMap<PublicKey, Node>,
    /// The number of nodes that have all blocks.
    complete: usize,
}

/// The neighbours of each node.
#[derive(Debug)]
pub struct Topology {
    keys: Vec<PublicKey>,
    neighbours: BTreeMap<PublicKey, BTreeSet<PublicKey>>,
}

impl Topology {
    /// Lets at least five nodes choose neighbours until none wants another one.
    pub fn settle(nodes: usize, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let key = |_| PublicKey(Digest::plain(&random.next_u64().to_be_bytes()).0);
        let keys: Vec<_> = (0..nodes).map(key).collect();
        let neighbours = keys.iter().map(|key| (*key, BTreeSet::new())).collect();
        let mut topology = Self { keys: keys.clone(), neighbours };
        let rule = |node| NeighbourRule::new(node, NEIGHBOURS, seed);
        let mut choosing = keys.clone();
        let mut dropped_by = BTreeMap::<_, Vec<_>>::new();
        for _ in 0..MAX_NEIGHBOUR_ROUNDS {
            for me in std::mem::take(&mut choosing) {
                let unwilling = dropped_by.entry(me).or_default();
                let candidates = keys.iter().copied().filter(|peer| !unwilling.contains(peer));
                let chosen = rule(me).choose(topology.of(me), candidates);
                for (node, newcomer) in chosen.into_iter().flat_map(|peer| [(me, peer), (peer, me)])
                {
                    if let Some(old) = rule(node).displaced(topology.of(node), &newcomer) {
                        topology.of(node).remove(&old);
                        topology.of(old).remove(&node);
                        dropped_by.entry(old).or_default().push(node);
                        choosing.push(old);
                    }
                    topology.of(node).insert(newcomer);
                }
            }
        }
        assert!(choosing.is_empty(), "the neighbours do not settle");
        topology
    }

    fn of(&mut self, node: PublicKey) -> &mut BTreeSet<PublicKey> {
        self.neighbours.entry(node).or_default()
    }

    /// Makes blocks, and runs until every node has all of them.
    pub fn spread(&self, setting: Setting, seed: u64) -> Cost {
        let mut simulation = Simulation::new(self, setting, seed);
        let deadline = time_of(Height(setting.blocks)).after_ms(DEADLINE_MS);
        while simulation.complete < self.keys.len() {
            let ((now, _), (node, event)) =
                simulation.events.pop_first().expect("checks never end");
            assert!(now < deadline, "only {} nodes have all blocks", simulation.complete);
            simulation.now = now;
            simulation.handle(node, event);
            simulation.poll(node);
        }
        simulation.cost()
    }
}

fn time_of(block: Height) -> Time {
    Time(block.0 * BLOCK_MS)
}

impl Simulation {
    fn new(topology: &Topology, setting: Setting, seed: u64) -> Self {
        let mut simulation = Self {
            setting,
            random: Random::new(seed),
            now: Time(0),
            events: BTreeMap::new(),
            scheduled: 0,
            keys: topology.keys.clone(),
            nodes: BTreeMap::new(),
            complete: 0,
        };
        for (key, neighbours) in &topology.neighbours {
            let node = simulation.node(*key);
            node.neighbours.extend(neighbours);
            node.announcer.set_neighbours(neighbours.clone());
        }
        let (validators, followers) = topology.keys.split_at(VALIDATORS);
        for block in (1..=setting.blocks).map(Height) {
            for validator in validators {
                simulation.schedule(time_of(block), *validator, Event::Final(block));
            }
        }
        for (round, follower) in followers.iter().enumerate() {
            let at = Time(simulation.random.below(CHECK_MS));
            simulation.schedule(at, *follower, Event::Check(round));
        }
        simulation
    }

    fn node(&mut self, key: PublicKey) -> &mut Node {
        self.nodes.entry(key).or_default()
    }

    fn schedule(&mut self, at: Time, node: PublicKey, event: Event) {
        self.scheduled += 1;
        self.events.insert((at, self.scheduled), (node, event));
    }

    fn send(&mut self, from: PublicKey, to: PublicKey, message: Message) {
        self.node(from).sent += 1;
        let may_be_lost = matches!(message, Message::Announcement(_));
        if !(may_be_lost && self.random.chance(self.setting.loss_percent)) {
            let at = self.now.after_ms(self.random.between(DELAY_MS.0, DELAY_MS.1));
            self.schedule(at, to, Event::From(from, message));
        }
    }

    fn handle(&mut self, me: PublicKey, event: Event) {
        let (now, submitter) = (self.now, self.keys[VALIDATORS]);
        match event {
            Event::Final(block) => {
                if me == self.keys[0] {
                    self.node(me).announcer.add_submitter(now, submitter);
                }
                self.grow(me, block);
            }
            Event::Wake => {}
            Event::Check(round) => {
                let neighbours = &self.node(me).neighbours;
                let peer = neighbours[round % neighbours.len()];
                self.send(me, peer, Message::GetHeight);
                self.schedule(now.after_ms(CHECK_MS), me, Event::Check(round + 1));
            }
            Event::From(peer, message) => self.receive(me, peer, message),
        }
    }

    fn receive(&mut self, me: PublicKey, peer: PublicKey, message: Message) {
        let node = self.node(me);
        let head = node.head;
        match message {
            Message::Announcement(height) => {
                node.announcer.hear(peer, height);
                node.fetcher.hear(peer, height, true);
            }
            Message::GetHeight => self.send(me, peer, Message::Height(head)),
            Message::Height(height) => node.fetcher.hear(peer, height, true),
            Message::GetBlocks { after } => {
                self.send(me, peer, Message::Blocks { after, last: head })
            }
            Message::Blocks { after, last } => {
                node.received_blocks += last.0 - after.0;
                node.fetcher.finish(peer);
                self.grow(me, last);
            }
        }
    }

    fn grow(&mut self, me: PublicKey, height: Height) {
        let (now, nodes) = (self.now, self.keys.len());
        let last_urgent = if self.setting.are_urgent { height } else { Height(0) };
        let node = self.node(me);
        if height > node.head {
            node.slowest_ms = node.slowest_ms.max(now.since_ms(time_of(node.head.next())));
            node.head = height;
            node.announcer.set_head(Head { height, time: time_of(height), last_urgent, nodes });
            self.complete += usize::from(height.0 == self.setting.blocks);
        }
    }

    /// Carries out the decisions of a node's state machines.
    fn poll(&mut self, me: PublicKey) {
        let now = self.now;
        let node = self.node(me);
        let after = node.head;
        let (announcements, source) = (node.announcer.poll(now), node.fetcher.poll(now, after));
        let wake_at = node.announcer.wake_at().into_iter().chain(node.fetcher.wake_at()).min();
        if std::mem::replace(&mut node.wake_at, wake_at) != wake_at
            && let Some(at) = wake_at
        {
            self.schedule(at, me, Event::Wake);
        }
        for (peer, height) in announcements {
            self.send(me, peer, Message::Announcement(height));
        }
        if let Some(peer) = source {
            self.send(me, peer, Message::GetBlocks { after });
        }
    }

    fn cost(&self) -> Cost {
        let each = |field: fn(&Node) -> u64| self.nodes.values().map(field);
        let share = |sum: u64, nodes: usize| sum as f64 / nodes as f64 / self.setting.blocks as f64;
        Cost {
            mean: share(each(|node| node.sent).sum(), self.keys.len()),
            busiest: share(each(|node| node.sent).max().unwrap_or(0), 1),
            copies: share(each(|node| node.received_blocks).sum(), self.keys.len() - VALIDATORS),
            slowest_ms: each(|node| node.slowest_ms).max().unwrap_or(0),
            submitter_ms: self.nodes[&self.keys[VALIDATORS]].slowest_ms,
        }
    }
}

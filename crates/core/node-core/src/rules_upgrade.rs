//! Introduces new rules of the ledger once every node can follow them.
//!
//! A validator asks every node of the roster before it votes, and remembers those that cannot
//! follow the new rules. While it heard one of them in the last day, it does not vote. Peers send
//! their votes with their status, and a validator that has a quorum of votes puts them on the
//! ledger.

use crate::{
    chain::{Chain, Submit},
    peer_info_cache::PeerInfoCache,
};
use anyhow::{Context, bail};
use disk::{Disk, RealDisk};
use identity::{PublicKey, SecretKey, Signed, canonical};
use protocol::{
    Certificate, DAY_MS, Distinct, RULES, RulesAdoption, RulesVote, Time, Tx, port::Clock,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// How long an outdated node holds the others up after its last answer.
const SILENCE_MS: u64 = DAY_MS;
/// How long this process listens to its peers before it votes.
const SETTLE_MS: u64 = 60_000;
/// Pause between two checks of the votes.
const POLL_MS: u64 = 5_000;
/// A validator votes only if it has asked every node within this time.
const ASKED_MS: u64 = 600_000;
/// Pause before a node that holds the vote up is asked again.
const ASK_AGAIN_MS: u64 = 60_000;
/// How old the stored time of an outdated node's last answer may become.
const STORE_MS: u64 = 3_600_000;
/// How long a polity of one machine may take to adopt rules.
const ADOPTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Outdated nodes that are remembered.
const MAX_OUTDATED: usize = 10_000;
const FILE: &str = "outdated-nodes";
/// Bytes of that file.
const FILE_BYTES: usize = 1 << 20;

/// Cheap to clone.
#[derive(Clone)]
pub struct RulesUpgrade(Arc<Inner>);

struct Inner {
    key: SecretKey,
    chain: Chain,
    clock: Arc<dyn Clock>,
    dir: PathBuf,
    started: Time,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    outdated: BTreeMap<PublicKey, LastAnswer>,
    /// The newest rules of each peer that has answered since this process started.
    peer_rules: BTreeMap<PublicKey, u32>,
    votes: BTreeMap<PublicKey, Signed<RulesVote>>,
    /// Validators that follow rules which this version does not know.
    ahead: BTreeSet<PublicKey>,
    /// Whether any peer has claimed such rules since the last check.
    has_heard_of_newer: bool,
    /// When each node last answered, or failed to.
    asked: BTreeMap<PublicKey, Time>,
}

/// A peer's report about the ledger's rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RulesAnswer {
    /// The newest that it can follow.
    pub rules: u32,
    pub in_force: u32,
    pub vote: Option<Signed<RulesVote>>,
}

impl RulesAnswer {
    /// The answer of versions that know the first rules only, and do not speak of rules.
    pub const FIRST: Self = Self { rules: 1, in_force: 1, vote: None };
}

/// The last answer of a node that cannot follow the newest rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LastAnswer {
    rules: u32,
    at: Time,
}

impl RulesUpgrade {
    /// Reads which nodes were outdated before this process started.
    pub fn open(
        dir: &Path,
        key: SecretKey,
        chain: Chain,
        clock: Arc<dyn Clock>,
    ) -> anyhow::Result<Self> {
        let path = dir.join(FILE);
        let outdated = match RealDisk.read(&path) {
            Ok(bytes) => {
                let nodes: Vec<(PublicKey, LastAnswer)> = canonical::decode(&bytes, FILE_BYTES)
                    .with_context(|| {
                        format!("{} is damaged; delete it and start again", path.display())
                    })?;
                nodes.into_iter().collect()
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(error).with_context(|| path.display().to_string()),
        };
        let state = Mutex::new(State { outdated, ..State::default() });
        let (dir, started) = (dir.to_path_buf(), clock.now());
        Ok(Self(Arc::new(Inner { key, chain, clock, dir, started, state })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no thread panics while it holds the lock on the votes")
    }

    /// Records a peer's report on the rules that it can follow and those in force.
    pub fn record_answer(&self, peer: PublicKey, answer: RulesAnswer) {
        let RulesAnswer { rules, in_force, vote } = answer;
        let at = self.0.clock.now();
        let mut state = self.lock();
        state.asked.insert(peer, at);
        state.has_heard_of_newer |= in_force > RULES;
        if in_force > RULES && self.0.chain.ledger().validators().contains(&peer) {
            state.ahead.insert(peer);
        }
        if let Some(vote) = vote {
            state.votes.insert(peer, vote);
        }
        state.peer_rules.insert(peer, rules);
        if rules >= RULES {
            if state.outdated.remove(&peer).is_some() {
                self.store(&state);
            }
            return;
        }
        let last = state.outdated.get(&peer);
        let is_stored = last.is_some_and(|last| at.since_ms(last.at) < STORE_MS);
        if !is_stored && (last.is_some() || state.outdated.len() < MAX_OUTDATED) {
            state.outdated.insert(peer, LastAnswer { rules, at });
            self.store(&state);
        }
    }

    /// Without the file a restarted validator could vote while an outdated node is only away for
    /// a moment.
    fn store(&self, state: &State) {
        let nodes: Vec<_> = state.outdated.iter().collect();
        let content = canonical::encode(&nodes);
        if let Err(error) = RealDisk.replace(&self.0.dir, FILE, &content) {
            tracing::warn!(%error, file = FILE, "the list of outdated nodes could not be written");
        }
    }

    /// Whether a peer has said, since this process started, that it can follow these rules.
    pub(crate) fn can_follow(&self, peer: &PublicKey, rules: u32) -> bool {
        self.lock().peer_rules.get(peer).is_some_and(|newest| *newest >= rules)
    }

    /// Admitted nodes that answered in the last day and cannot follow these rules.
    pub(crate) fn outdated(&self, rules: u32) -> Vec<PublicKey> {
        let (now, ledger) = (self.0.clock.now(), self.0.chain.ledger());
        let state = self.lock();
        let holds_up = |(node, last): &(&PublicKey, &LastAnswer)| {
            last.rules < rules
                // The stored time may be an hour older than the last answer.
                && now.since_ms(last.at) < SILENCE_MS + STORE_MS
                && ledger.roster().node(node).is_some()
        };
        state.outdated.iter().filter(holds_up).map(|(node, _)| *node).collect()
    }

    /// Whether this node is a validator of a ledger with older rules, and has listened long enough.
    fn is_due(&self) -> bool {
        let ledger = self.0.chain.ledger();
        let adopted = ledger.next_rules().map_or(ledger.rules(), |(rules, _)| rules);
        adopted < RULES
            && ledger.validators().contains(&self.0.key.public())
            && self.0.clock.now().since_ms(self.0.started) >= SETTLE_MS
    }

    /// The other nodes among `nodes` that have not been asked within this time.
    fn unasked(&self, mut nodes: Vec<PublicKey>, within_ms: u64) -> Vec<PublicKey> {
        let (me, now, state) = (self.0.key.public(), self.0.clock.now(), self.lock());
        let is_old = |at: &Time| now.since_ms(*at) >= within_ms;
        nodes.retain(|node| *node != me && state.asked.get(node).is_none_or(is_old));
        nodes
    }

    fn unasked_members(&self) -> Vec<PublicKey> {
        let members = self.0.chain.ledger().roster().nodes().map(|(node, _)| *node).collect();
        self.unasked(members, ASKED_MS)
    }

    /// The nodes whose answers this node needs next. Few of them are its neighbours.
    fn nodes_to_ask(&self) -> Vec<PublicKey> {
        let validators = self.0.chain.ledger().validators().to_vec();
        let has_heard_of_newer = std::mem::take(&mut self.lock().has_heard_of_newer);
        let mut nodes = BTreeSet::new();
        if self.is_due() {
            let outdated = self.outdated(RULES);
            if outdated.is_empty() {
                nodes.extend(self.unasked_members());
                // Their answers bring their votes.
                nodes.extend(self.unasked(validators.clone(), POLL_MS));
            }
            nodes.extend(self.unasked(outdated, ASK_AGAIN_MS));
        }
        if has_heard_of_newer {
            nodes.extend(self.unasked(validators, POLL_MS));
        }
        nodes.into_iter().collect()
    }

    fn record_asked(&self, nodes: Vec<PublicKey>) {
        let now = self.0.clock.now();
        self.lock().asked.extend(nodes.into_iter().map(|node| (node, now)));
    }

    /// This validator's vote for the newest rules, if it is time for them.
    pub fn vote(&self) -> Option<Signed<RulesVote>> {
        let (now, ledger) = (self.0.clock.now(), self.0.chain.ledger());
        let (me, validators) = (self.0.key.public(), ledger.validators());
        if !self.is_due() || !self.unasked_members().is_empty() || !self.outdated(RULES).is_empty()
        {
            return None;
        }
        let updated = validators.iter().filter(|node| **node == me || self.can_follow(node, RULES));
        let enough = updated.count() >= Certificate::quorum(validators.len());
        let vote = RulesVote { rules: RULES, issued: now };
        enough.then(|| Signed::new(vote, self.0.chain.network(), &self.0.key))
    }

    /// The transaction that adopts the newest rules, if a quorum voted lately.
    fn adoption(&self) -> Option<Tx> {
        let own = self.vote()?;
        let (now, ledger) = (self.0.clock.now(), self.0.chain.ledger());
        let mut votes = self.lock().votes.clone();
        votes.insert(own.by, own);
        let is_valid = |vote: &Signed<RulesVote>| {
            vote.payload.rules == RULES
                && ledger.validators().contains(&vote.by)
                && now.since_ms(vote.payload.issued) < RulesVote::LIFETIME_MS / 2
        };
        let votes = votes.into_values().filter(is_valid).collect();
        let adoption = RulesAdoption { votes };
        adoption.has_quorum(ledger.validators()).then(|| Tx::Rules(Box::new(adoption)))
    }

    /// Adopts the newest rules at once in a polity of one machine, which has no others to wait for,
    /// and returns when the next block follows them. Does nothing in any other polity.
    pub(crate) async fn adopt_alone(&self, submit: &Submit) -> Result<(), String> {
        let Inner { key, chain, clock, .. } = &*self.0;
        let is_done = || {
            let ledger = chain.ledger();
            let is_alone = ledger.params().distinct == Distinct::Nodes;
            ledger.rules_of_next_block() >= RULES || !is_alone || !self.outdated(RULES).is_empty()
        };
        let mut head = chain.head();
        if is_done() {
            return Ok(());
        }
        let vote = RulesVote { rules: RULES, issued: clock.now() };
        let votes = vec![Signed::new(vote, chain.network(), key)];
        // Another request may have submitted the same a moment ago.
        let submitted = submit(Tx::Rules(Box::new(RulesAdoption { votes }))).await;
        let adopted = async { while !is_done() && head.changed().await.is_ok() {} };
        match tokio::time::timeout(ADOPTION_TIMEOUT, adopted).await {
            Ok(()) => Ok(()),
            Err(_) => Err(submitted.err().unwrap_or_else(|| "no block holds them yet".into())),
        }
    }

    /// Whether more validators than can be faulty follow rules that this version does not know.
    fn is_outdated(&self) -> bool {
        let ledger = self.0.chain.ledger();
        let validators = ledger.validators();
        let ahead = self.lock().ahead.iter().filter(|node| validators.contains(node)).count();
        ahead > Certificate::tolerated_faults(validators.len())
    }

    /// Asks the nodes, and puts the votes of a quorum on the ledger.
    ///
    /// # Errors
    /// If the ledger follows rules that this version does not know.
    pub async fn run(self, submit: Submit, peer_info: PeerInfoCache) -> anyhow::Result<()> {
        loop {
            self.0.clock.pause(POLL_MS).await;
            let nodes = self.nodes_to_ask();
            if !nodes.is_empty() {
                peer_info.refresh(nodes.clone()).await;
                self.record_asked(nodes);
            }
            // That many validators cannot all be lying.
            if self.is_outdated() {
                bail!(
                    "this version of polity is too old for the network, which follows newer rules; \
                     update this node"
                );
            }
            if let Some(tx) = self.adoption()
                && let Err(reason) = submit(tx).await
            {
                tracing::debug!(reason, "the votes for new rules wait");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::NetworkId;
    use protocol::{Founder, Genesis, Params};
    use sim::clock::FrozenClock;

    fn key(n: u8) -> SecretKey {
        SecretKey::from_seed([n; 32])
    }

    /// One of four validators, whose keys are 101 to 104. Node 105 follows.
    struct Validator {
        upgrade: RulesUpgrade,
        clock: Arc<FrozenClock>,
        dir: tempfile::TempDir,
    }

    impl Validator {
        async fn start() -> Self {
            let clock = Arc::new(FrozenClock::default());
            let dir = tempfile::tempdir().unwrap();
            let upgrade = Self::open(&dir, &clock).await;
            Self { upgrade, clock, dir }
        }

        async fn open(dir: &tempfile::TempDir, clock: &Arc<FrozenClock>) -> RulesUpgrade {
            let founder = |n: u8| {
                let node = key(100 + n).public();
                let founder = Founder { node, name: n.to_string(), addresses: Vec::new() };
                Signed::new(founder, NetworkId::FOUNDING, &key(n))
            };
            let (founders, params) = ((1..=5).map(founder).collect(), Params::default());
            let genesis = Genesis::found("rules".into(), Time(1), founders, 4, params).unwrap();
            let chain = Chain::in_memory(genesis).await;
            RulesUpgrade::open(dir.path(), key(101), chain, clock.clone()).unwrap()
        }

        /// Time passes, and the nodes that the validator then asks stay silent.
        fn pass(&self, ms: u64) {
            self.clock.advance(ms);
            self.upgrade.record_asked(self.upgrade.nodes_to_ask());
        }

        /// A peer of this or of the first version answers.
        fn answer(&self, peer: u8, is_new: bool) {
            let vote = RulesVote { rules: RULES, issued: self.clock.now() };
            let network = self.upgrade.0.chain.network();
            let vote = Some(Signed::new(vote, network, &key(peer)));
            let new = RulesAnswer { rules: RULES, in_force: 1, vote };
            let answer = if is_new { new } else { RulesAnswer::FIRST };
            self.upgrade.record_answer(key(peer).public(), answer);
        }
    }

    #[tokio::test]
    async fn a_validator_asks_every_node_of_the_roster_before_it_votes() {
        let validator = Validator::start().await;
        let (upgrade, follower) = (&validator.upgrade, key(105).public());
        validator.clock.advance(SETTLE_MS);
        (102..=104).for_each(|peer| validator.answer(peer, true));
        assert!(upgrade.vote().is_none(), "the follower has never been connected");
        assert_eq!(upgrade.nodes_to_ask(), [follower]);
        validator.answer(105, false);
        assert!(upgrade.vote().is_none() && upgrade.nodes_to_ask().is_empty());
        validator.clock.advance(ASK_AGAIN_MS);
        assert_eq!(upgrade.nodes_to_ask(), [follower]);
        validator.answer(105, true);
        assert!(upgrade.vote().is_some());
    }

    #[tokio::test]
    async fn a_released_peer_follows_its_own_rules_and_holds_up_newer_ones() {
        let Validator { upgrade, .. } = &Validator::start().await;
        let peer = key(105).public();
        upgrade.record_answer(peer, RulesAnswer { rules: 8, in_force: 1, vote: None });
        assert!(upgrade.can_follow(&peer, 8) && !upgrade.can_follow(&peer, RULES));
        assert_eq!(upgrade.outdated(RULES), [peer]);
    }

    #[tokio::test]
    async fn a_neighbour_with_unknown_rules_makes_a_node_ask_the_validators() {
        let Validator { upgrade, .. } = &Validator::start().await;
        let newer = RulesAnswer { rules: RULES + 1, in_force: RULES + 1, vote: None };
        upgrade.record_answer(key(105).public(), newer.clone());
        assert!(!upgrade.is_outdated());
        for node in upgrade.nodes_to_ask() {
            upgrade.record_answer(node, newer.clone());
        }
        assert!(upgrade.is_outdated());
    }

    #[tokio::test]
    async fn an_outdated_node_holds_the_vote_up_for_a_day_also_after_a_restart() {
        let mut validator = Validator::start().await;
        validator.answer(102, true);
        validator.answer(103, true);
        assert!(validator.upgrade.vote().is_none(), "it has only just started to listen");
        validator.pass(SETTLE_MS);
        assert!(validator.upgrade.vote().is_some());
        validator.answer(105, false);
        assert!(validator.upgrade.vote().is_none());
        assert_eq!(validator.upgrade.outdated(RULES), [key(105).public()]);

        validator.upgrade = Validator::open(&validator.dir, &validator.clock).await;
        validator.answer(102, true);
        validator.answer(103, true);
        validator.pass(SETTLE_MS);
        assert!(validator.upgrade.vote().is_none(), "the file remembers the follower");
        validator.pass(SILENCE_MS + STORE_MS);
        assert!(validator.upgrade.vote().is_some(), "a node that is gone holds nobody up");
    }

    #[tokio::test]
    async fn the_votes_of_a_quorum_become_a_transaction_that_applies() {
        let validator = Validator::start().await;
        validator.pass(SETTLE_MS);
        validator.answer(102, true);
        assert!(validator.upgrade.vote().is_none(), "two of four is not a quorum");
        validator.answer(103, true);
        validator.answer(105, true);
        let tx = validator.upgrade.adoption().unwrap();
        let chain = &validator.upgrade.0.chain;
        let checked = chain.check(&tx).unwrap();
        let (block, refused) =
            chain.ledger().propose(&key(101), validator.clock.now(), [&*checked]);
        assert_eq!((block.txs.len(), refused.len()), (1, 0));
        validator.pass(RulesVote::LIFETIME_MS);
        assert!(validator.upgrade.adoption().is_none(), "the votes are too old");
    }

    #[tokio::test]
    async fn a_damaged_list_of_outdated_nodes_is_named() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), b"no list").unwrap();
        let clock = Arc::new(FrozenClock::default());
        let chain = Validator::start().await.upgrade.0.chain.clone();
        let error = RulesUpgrade::open(dir.path(), key(101), chain, clock).err().unwrap();
        assert!(error.to_string().contains("outdated-nodes is damaged; delete it"), "{error}");
    }
}

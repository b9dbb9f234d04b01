//! Commits in two phases on the real state machines, with a crash at every step.

use crate::{
    decision::{KEPT_DECISIONS, decide, ledger_part, may_be_dropped, next_tx},
    route,
    watch::{cursor_text, parse_cursor},
};
use api::Code;
use bytes::Bytes;
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed, canonical};
use ledger::{CheckedTx, Ledger};
use protocol::{
    Founder, Genesis, Machine, Params, RULES, Time, Tx,
    kv::{
        Action, Change, Consistency, Cursor, KvTx, LedgerWrite, Operation, Outcome, Rejection,
        Selection,
    },
};
use work::{
    Input, Work,
    kv::{Decision, KvInput, Step},
};

const WEEK_MS: u64 = 7 * 86_400_000;
/// The members of the cluster.
const COORDINATOR: PublicKey = PublicKey([1; 32]);
const LEADER: PublicKey = PublicKey([2; 32]);
/// The steps of [`World::advance`].
const STEPS: usize = 7;

fn key(n: u8) -> SecretKey {
    SecretKey::from_seed([n; 32])
}

fn id(n: usize) -> Digest {
    Digest::of("commit", &[&n.to_be_bytes()])
}

fn add_one(key: &str, if_version: Option<u64>) -> Operation {
    let change = Change::new(key.parse().unwrap(), Action::Add(1));
    Operation::Write(vec![Change { if_version, ..change }])
}

#[derive(Clone)]
enum Message {
    Log(KvInput),
    Ledger(KvTx),
}

/// The cluster of owner 1, and a ledger whose validator belongs to owner 2.
#[derive(Clone)]
struct World {
    owner: PublicKey,
    node: PublicKey,
    work: Work,
    ledger: Ledger,
    pool: Vec<CheckedTx>,
    now: Time,
    inputs: u64,
    /// What the coordinator has sent. The last one may still be on its way.
    sent: Vec<Message>,
}

impl World {
    fn new() -> Self {
        let founder = |n: u8| {
            let (node, name) = (key(100 + n).public(), format!("owner {n}"));
            Signed::new(Founder { node, name, addresses: Vec::new() }, NetworkId::FOUNDING, &key(n))
        };
        let params = Params { rules: RULES, checkpoint_blocks: 1, ..Params::default() };
        let founders = vec![founder(2), founder(1)];
        let genesis = Genesis::found("test".into(), Time(1_000), founders, 1, params).unwrap();
        let mut world = Self {
            owner: key(1).public(),
            node: key(101).public(),
            work: Work::new(work::Config::default(), COORDINATOR, genesis.network()),
            ledger: Ledger::genesis(&genesis),
            pool: Vec::new(),
            now: Time(2_000),
            inputs: 0,
            sent: Vec::new(),
        };
        for (n, prefix, consistency) in
            [(9_001, "c", Consistency::Cluster), (9_002, "l", Consistency::Ledger)]
        {
            let create = Operation::CreatePrefix { prefix: prefix.parse().unwrap(), consistency };
            world.deliver(Message::Ledger(KvTx::Write(LedgerWrite::new(id(n), world.now, create))));
        }
        world.block();
        world
    }

    fn input(&mut self, by: PublicKey, step: Step) -> KvInput {
        self.inputs += 1;
        KvInput { by, previous: self.work.kv().last_input(&by), id: self.inputs, steps: vec![step] }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Log(input) => self.work.step(self.now, Input::Kv(input), &mut Vec::new()),
            Message::Ledger(tx) => {
                let network = self.ledger.network();
                let tx = Tx::Kv(Box::new(Signed::new(tx, network, &key(101))));
                self.pool.push(CheckedTx::new(tx, network).unwrap());
            }
        }
        self.check();
    }

    fn apply(&mut self, by: PublicKey, step: Step) -> Outcome {
        let input = self.input(by, step);
        self.deliver(Message::Log(input.clone()));
        self.work.kv().outcomes(&input).unwrap()[0].clone()
    }

    /// As on an idle ledger, there is no block without a transaction that applies.
    fn block(&mut self) {
        let pool = std::mem::take(&mut self.pool);
        if pool.is_empty() {
            return;
        }
        let (block, _, after) = self.ledger.draft_with_state(&key(102), self.now, &pool);
        if !block.txs.is_empty() {
            self.ledger = after;
        }
        self.check();
    }

    fn heartbeat(&mut self) {
        self.ledger = self.ledger.draft_with_state(&key(102), self.now, &[]).2;
    }

    fn restart_cluster(&mut self) {
        self.work = canonical::decode(&canonical::encode(&self.work), usize::MAX).unwrap();
        self.work.step(self.now, Input::Led { by: LEADER }, &mut Vec::new());
    }

    fn restart_ledger(&mut self) {
        let (checkpoint, tip) = (self.ledger.checkpoint().unwrap(), self.ledger.tip().clone());
        self.ledger = Ledger::from_checkpoint(&checkpoint, tip).unwrap();
        self.pool.clear();
    }

    fn prepare(&self, n: usize, in_cluster: Operation, on_ledger: Operation) -> Step {
        let ledger =
            Box::new(ledger_part(&self.ledger, self.work.kv(), &self.owner, id(n), on_ledger));
        let routes = self.ledger.kv_table(&self.owner).routes();
        Step::Prepare { routes, operation: in_cluster, ledger }
    }

    fn logged(&self, n: usize) -> Option<LedgerWrite> {
        self.work.kv().prepared().get(&id(n)).map(|prepared| prepared.ledger.clone())
    }

    /// Prepares a commit, and lets the ledger decide it.
    fn begin(&mut self, n: usize, in_cluster: Operation, on_ledger: Operation) {
        let step = self.prepare(n, in_cluster, on_ledger);
        self.apply(COORDINATOR, step).unwrap();
        self.deliver(Message::Ledger(KvTx::Write(self.logged(n).unwrap())));
        self.block();
    }

    fn finish(&mut self, n: usize) -> Outcome {
        let decision = decide(&self.ledger, &self.owner, &self.logged(n).unwrap()).unwrap();
        self.apply(LEADER, Step::Finish { id: id(n), decision })
    }

    /// One step of the coordinator of commit 0, or of what it has caused. Returns whether it sent a
    /// message, which the next step delivers.
    fn advance(&mut self, step: usize, condition: Option<u64>) -> bool {
        let message = match (step, self.logged(0)) {
            (0, _) => {
                let step = self.prepare(0, add_one("c/n", None), add_one("l/n", condition));
                Some(Message::Log(self.input(COORDINATOR, step)))
            }
            (2, Some(write)) => {
                Some(Message::Ledger(next_tx(&self.ledger, &self.node, &write, self.now)))
            }
            (5, Some(write)) => decide(&self.ledger, &self.owner, &write).map(|decision| {
                Message::Log(self.input(COORDINATOR, Step::Finish { id: id(0), decision }))
            }),
            (4, _) => {
                self.block();
                None
            }
            (1 | 3 | 6, _) => {
                self.deliver_last();
                None
            }
            _ => None,
        };
        let has_sent = message.is_some();
        self.sent.extend(message);
        has_sent
    }

    fn deliver_last(&mut self) {
        if let Some(message) = self.sent.last().cloned() {
            self.deliver(message);
        }
    }

    /// Lets a leader, whose clock is ahead by so much, drive commit 0 to its end.
    fn recover(&mut self, ahead_ms: u64) {
        for _ in 0..4 {
            let Some(write) = self.logged(0) else { return };
            if decide(&self.ledger, &self.owner, &write).is_some() {
                let _aborted_or_applied = self.finish(0);
                continue;
            }
            let tx = next_tx(&self.ledger, &self.node, &write, self.now.after_ms(ahead_ms));
            self.deliver(Message::Ledger(tx));
            self.block();
            self.now = self.now.after_ms(LedgerWrite::LIFETIME_MS);
            // The ledger takes no transaction from such a clock, so this leader needs a heartbeat.
            if ahead_ms > 0 {
                self.heartbeat();
            }
        }
        assert!(self.logged(0).is_none(), "the commit holds its keys for ever");
    }

    /// The counter in the cluster, unless a read has to wait, and that on the ledger.
    fn counters(&self) -> (Option<Option<Bytes>>, Option<Bytes>) {
        let (cluster, ledger) = (self.work.kv(), self.ledger.kv_table(&self.owner));
        let keys = Selection { start: "c/n".into(), is_exact: true };
        let in_cluster = cluster.view().get("c/n").and_then(|entry| entry.value.clone());
        let on_ledger = ledger.view().get("l/n").and_then(|entry| entry.value.clone());
        (cluster.undecided(&keys).is_none().then_some(in_cluster), on_ledger)
    }

    /// No reader ever sees half of the commit.
    fn check(&self) {
        let (in_cluster, on_ledger) = self.counters();
        assert!(in_cluster.is_none_or(|it| it == on_ledger), "the ledger has {on_ledger:?}");
    }
}

/// What becomes of the message that is on its way at a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Lost,
    ArrivesAtOnce,
    ArrivesAfterRecovery,
}

#[derive(Clone, Copy, Debug)]
struct Crash {
    /// The number of steps before it.
    after: usize,
    /// One bit each for the coordinator, the cluster and the ledger.
    victims: u8,
    fate: Fate,
    down_ms: u64,
    /// How far the clock of the next leader is ahead.
    ahead_ms: u64,
    /// A version that the ledger's key does not have.
    condition: Option<u64>,
}

/// Returns whether the commit was applied; `None` if no message was on its way to have this fate.
fn run(mut world: World, crash: Crash) -> Option<bool> {
    let mut is_on_its_way = false;
    for step in 0..crash.after {
        is_on_its_way = world.advance(step, crash.condition);
    }
    if !is_on_its_way && crash.fate != Fate::Lost {
        return None;
    }
    let on_its_way = is_on_its_way.then(|| world.sent.pop()).flatten();
    world.now = world.now.after_ms(crash.down_ms);
    // A ledger that goes on meanwhile forgets the outcomes of old writes.
    if crash.victims & 4 == 0 && crash.down_ms > 0 {
        world.heartbeat();
    }
    if crash.victims & 2 != 0 {
        world.restart_cluster();
    }
    if crash.victims & 4 != 0 {
        world.restart_ledger();
    }
    if let Some(message) = on_its_way.clone().filter(|_| crash.fate == Fate::ArrivesAtOnce) {
        world.deliver(message);
    }
    if crash.victims & 1 == 0 {
        for step in crash.after..STEPS {
            world.advance(step, crash.condition);
        }
    }
    world.recover(crash.ahead_ms);
    // Every message that was not lost arrives once more.
    let mut late = world.sent.clone();
    late.extend(on_its_way.filter(|_| crash.fate != Fate::Lost));
    late.into_iter().for_each(|message| world.deliver(message));
    world.block();
    world.recover(0);
    let (in_cluster, on_ledger) = world.counters();
    assert_eq!(in_cluster, Some(on_ledger.clone()), "{crash:?}");
    assert!(on_ledger.as_ref().is_none_or(|count| count == "1"), "applied twice: {crash:?}");
    assert!(!world.work.kv().is_held("c/n"), "{crash:?}");
    Some(on_ledger.is_some())
}

#[test]
fn a_crash_at_any_step_of_a_commit_ends_with_all_or_nothing() {
    let world = World::new();
    let mut crashes = Vec::new();
    for after in 0..=STEPS {
        for victims in 1..8 {
            for fate in [Fate::Lost, Fate::ArrivesAtOnce, Fate::ArrivesAfterRecovery] {
                for (down_ms, ahead_ms) in [(0, 0), (0, WEEK_MS), (30_000, 0), (6 * WEEK_MS, 0)] {
                    let crash = Crash { after, victims, fate, down_ms, ahead_ms, condition: None };
                    crashes.extend([crash, Crash { condition: Some(7), ..crash }]);
                }
            }
        }
    }
    let (mut runs, mut expired) = (0, 0);
    for crash in crashes {
        let Some(is_applied) = run(world.clone(), crash) else { continue };
        runs += 1;
        let (is_prepared, is_decided) = (crash.after >= 2, crash.after >= 5);
        if crash.condition.is_some() {
            assert!(!is_applied, "{crash:?}");
        } else if is_decided || (is_prepared && crash.down_ms == 0 && crash.ahead_ms == 0) {
            assert!(is_applied, "{crash:?}");
        } else if is_prepared && crash.down_ms > 0 {
            assert!(!is_applied, "{crash:?}");
            expired += 1;
        }
    }
    // Messages are on their way after three of the steps.
    assert_eq!((runs, expired), ((8 + 3 * 2) * 7 * 4 * 2, (3 + 2) * 7 * 2));
}

#[test]
fn the_ledger_keeps_a_decision_until_the_cluster_has_applied_it() {
    let mut world = World::new();
    let commit = |world: &mut World, n: usize| {
        world.begin(n, add_one("c/other", None), add_one("l/other", None));
        world.finish(n).unwrap();
    };
    let decisions = |world: &World| Vec::from_iter(world.ledger.kv_table(&world.owner).decisions());
    world.begin(0, add_one("c/n", None), add_one("l/n", None));
    (1..=KEPT_DECISIONS + 3).for_each(|n| commit(&mut world, n));
    assert_eq!(decisions(&world)[..2], [id(0), id(3)]);
    world.now = world.now.after_ms(6 * WEEK_MS);
    world.heartbeat();
    world.restart_ledger();
    let first = world.logged(0).unwrap();
    assert!(!may_be_dropped(&world.ledger, &world.owner, &first));
    world.finish(0).unwrap();
    assert_eq!(world.counters(), (Some(Some("1".into())), Some("1".into())));
    commit(&mut world, 1_000);
    assert!(!decisions(&world).contains(&id(0)));
    assert!(may_be_dropped(&world.ledger, &world.owner, &first));

    // A cluster that is restored to the middle of a commit learns its end, too.
    world.begin(1_001, add_one("c/n", None), add_one("l/n", None));
    let backup = world.work.clone();
    let version = world.finish(1_001).unwrap().version;
    commit(&mut world, 1_002);
    world.now = world.now.after_ms(WEEK_MS);
    world.heartbeat();
    world.work = backup;
    world.work.continue_after_loss(world.now);
    assert!(world.finish(1_001).unwrap().version > version + 1, "no version is used twice");
    assert_eq!(world.counters(), (Some(Some("2".into())), Some("2".into())));
}

#[test]
fn a_cluster_leaves_the_decisions_of_another_cluster_of_its_owner() {
    let mut world = World::new();
    let second = world.work.clone();
    world.begin(0, add_one("c/x", None), add_one("l/x", None));
    let first = std::mem::replace(&mut world.work, second);
    for n in 1..=KEPT_DECISIONS + 2 {
        world.begin(n, add_one("c/other", None), add_one("l/other", None));
        world.finish(n).unwrap();
    }
    let decisions = Vec::from_iter(world.ledger.kv_table(&world.owner).decisions());
    assert_eq!(decisions[..2], [id(0), id(2)]);
    world.now = world.now.after_ms(WEEK_MS);
    world.heartbeat();
    world.work = first;
    assert_eq!(world.finish(0).unwrap().sums, [1]);
}

#[test]
fn a_removed_prefix_takes_no_write_of_a_node_that_lags() {
    let mut world = World::new();
    let write = |action: Action| {
        let operation = Operation::Write(vec![Change::new("c/a".parse().unwrap(), action)]);
        Step::Apply { routes: 0, operation }
    };
    let (prefix, consistency) = ("c".parse().unwrap(), Consistency::Cluster);
    let removal = Operation::RemovePrefix { prefix, consistency, floor: 0 };
    world.apply(LEADER, write(Action::Add(1))).unwrap();
    let refused = world.prepare(1, removal.clone(), removal.clone());
    assert_eq!(world.apply(COORDINATOR, refused), Err(Rejection::NotEmpty("c/a".into())));
    let last = world.apply(LEADER, write(Action::Remove)).unwrap().version;

    world.begin(2, removal.clone(), removal);
    let held = world.apply(LEADER, write(Action::Add(1)));
    assert_eq!(held, Err(Rejection::Prepared("c/a".parse().unwrap())));
    let table = world.ledger.kv_table(&world.owner);
    assert_eq!((table.prefixes().find("c/a"), table.routes()), (None, last + 1));
    let decision = decide(&world.ledger, &world.owner, &world.logged(2).unwrap());
    assert_eq!(decision, Some(Decision::Commit(last + 1)));
    world.finish(2).unwrap();
    assert_eq!(world.apply(LEADER, write(Action::Add(1))), Err(Rejection::Rerouted));
}

#[test]
fn a_cursor_is_read_as_it_was_written_and_only_for_its_consistency() {
    for cursor in [Cursor::at(0), Cursor::at(7), Cursor { after: 2, base: 9 }] {
        let text = cursor_text(Consistency::Ledger, cursor);
        assert_eq!(parse_cursor(&text, Consistency::Ledger), Ok(cursor));
        let other = parse_cursor(&text, Consistency::Cluster).unwrap_err();
        assert_eq!(other.code, Code::CursorExpired);
    }
    for text in ["", "7", "ledger-", "ledger-1-2-3", "log-1"] {
        assert_eq!(parse_cursor(text, Consistency::Ledger).unwrap_err().code, Code::Malformed);
    }
}

#[test]
fn only_a_public_key_leads_to_the_keys_of_another_owner() {
    let World { ledger, owner, .. } = World::new();
    let find = |text: &str| route::find(&ledger, key(2).public(), text, true);
    let by_key = format!("{owner}/l/x");
    let found = find(&by_key).unwrap().unwrap();
    assert_eq!((found.owner, found.keys.start.as_str()), (owner, "l/x"));
    assert_eq!(find(&format!("{owner}/c/x")).unwrap_err().code, Code::Refused);
    assert!(find("owner 1/l/x").unwrap().is_none());
    assert!(route::no_prefix(&ledger, "owner 1/l/x").next.unwrap().ends_with(&by_key));
}

#[test]
fn a_prefix_without_its_slash_is_not_called_missing() {
    let World { ledger, owner, .. } = World::new();
    assert!(route::find(&ledger, owner, "l", true).unwrap().is_none());
    let error = route::missing_slash(&ledger, owner, "l").unwrap();
    assert_eq!(error.message, "'l' is not a key, but l/ is a prefix");
    assert!(route::missing_slash(&ledger, owner, "none").is_none());
}

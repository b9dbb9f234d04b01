//! The keys, locks and prepared commits of a cluster.

use identity::{Digest, NetworkId, PublicKey, canonical};
use protocol::{
    Machine, Time,
    catalog::Name,
    kv::{
        Action, Change, Cursor, LedgerWrite, Limits, MAX_CHANGES, Operation, Outcome, PAGE_KEYS,
        Rejection, Selection,
    },
};
use work::{
    Config, Input, Work,
    kv::{Decision, KvInput, Step},
};

const MEMBER: PublicKey = PublicKey([1; 32]);

fn name(key: &str) -> Name {
    key.parse().unwrap()
}

fn set(key: &str, value: &'static str) -> Change {
    Change::new(name(key), Action::Set(value.into()))
}

fn remove(key: &str) -> Change {
    Change::new(name(key), Action::Remove)
}

fn acquire(key: &str) -> Operation {
    Operation::Acquire { key: name(key), holder: "h".into(), lease_ms: 10_000 }
}

/// An input with every kind of step.
pub(crate) fn specimen() -> Input {
    let write = Operation::Write(vec![Change { if_version: Some(3), ..set("a/b", "c") }]);
    let ledger = Box::new(LedgerWrite::new(Digest([2; 32]), Time(4), write.clone()));
    let steps = vec![
        Step::Apply { routes: 1, operation: acquire("a/b") },
        Step::Prepare { routes: 1, operation: write, ledger },
        Step::Finish { id: Digest([2; 32]), decision: Decision::Commit(5) },
        Step::Finish { id: Digest([3; 32]), decision: Decision::Abort },
        Step::EndLeases,
    ];
    Input::Kv(KvInput { by: MEMBER, previous: 1, id: 2, steps })
}

struct Log {
    work: Work,
    now: Time,
}

impl Log {
    fn new() -> Self {
        let work = Work::new(Config::default(), MEMBER, NetworkId::FOUNDING);
        let mut log = Self { work, now: Time(1_000_000) };
        log.step(Input::Heartbeat { node: MEMBER, replicas: Vec::new() });
        log
    }

    fn step(&mut self, input: Input) {
        self.work.step(self.now, input, &mut Vec::new());
    }

    fn input(&self, step: Step) -> KvInput {
        let previous = self.work.kv().last_input(&MEMBER);
        KvInput { by: MEMBER, previous, id: previous + 1, steps: vec![step] }
    }

    fn propose(&mut self, step: Step) -> Outcome {
        let input = self.input(step);
        self.step(Input::Kv(input.clone()));
        self.work.kv().outcomes(&input).unwrap()[0].clone()
    }

    fn apply(&mut self, operation: Operation) -> Outcome {
        self.propose(Step::Apply { routes: 0, operation })
    }

    fn write(&mut self, changes: impl Into<Vec<Change>>) -> Result<u64, Rejection> {
        self.apply(Operation::Write(changes.into())).map(|applied| applied.version)
    }

    fn value(&self, key: &str) -> Option<&[u8]> {
        self.work.kv().view().get(key)?.value.as_deref()
    }

    /// The keys below `a/` that a watcher gets, with a minus before removed ones.
    fn updates(&self, cursor: Option<Cursor>) -> Option<(Vec<String>, Cursor)> {
        let keys = Selection { start: "a/".into(), is_exact: false };
        let updates = self.work.kv().view().updates(&keys, cursor)?;
        let sign = |is_removed| if is_removed { "-" } else { "" };
        let all =
            updates.entries.iter().map(|it| format!("{}{}", sign(it.value.is_none()), it.key));
        Some((all.collect(), updates.cursor))
    }

    fn restart(&mut self) {
        let restored: Work = canonical::decode(&canonical::encode(&self.work), usize::MAX).unwrap();
        assert!(restored == self.work, "the snapshot has the whole state");
        self.work = restored;
    }
}

#[test]
fn a_write_applies_as_a_whole_and_no_version_returns() {
    let mut log = Log::new();
    let if_version = |version, change| Change { if_version: Some(version), ..change };
    assert_eq!(log.write([if_version(0, set("a/x", "1"))]), Ok(1));
    let stale = log.write([set("a/y", "1"), if_version(0, set("a/x", "2"))]);
    assert_eq!((stale, log.value("a/y")), (Err(Rejection::StaleVersion(name("a/x"), 1)), None));
    assert_eq!(log.write([if_version(1, remove("a/x"))]), Ok(2));
    let stale = log.write([if_version(2, set("a/x", "3"))]);
    assert_eq!(stale, Err(Rejection::StaleVersion(name("a/x"), 0)));
    assert_eq!(log.write([if_version(0, set("a/x", "41\n")), set("a/y", "text")]), Ok(3));

    let add = |key, more| Operation::Write(vec![Change::new(name(key), Action::Add(more))]);
    assert_eq!(log.apply(add("a/x", 1)).unwrap().sums, [42]);
    assert_eq!(log.apply(add("a/z", -1)).unwrap().sums, [-1]);
    assert_eq!(log.apply(add("a/x", i64::MAX)), Err(Rejection::NotANumber(name("a/x"))));
    assert_eq!(log.apply(add("a/y", 1)), Err(Rejection::NotANumber(name("a/y"))));
    log.restart();
    let (page, has_more) = log.work.kv().view().list("a/", "a/x", 1);
    assert_eq!((page[0].key.as_str(), page.len(), has_more), ("a/y", 1, true));
    assert_eq!(log.work.kv().view().state.keys, 3);
}

#[test]
fn an_input_that_is_sent_again_applies_once() {
    let mut log = Log::new();
    let operation = Operation::Write(vec![Change::new(name("a/n"), Action::Add(1))]);
    let first = log.input(Step::Apply { routes: 0, operation: operation.clone() });
    // The member gave this one up, and it arrives after the next.
    let abandoned = KvInput { id: 77, ..first.clone() };
    log.step(Input::Kv(first.clone()));
    log.restart();
    for input in [&first, &abandoned] {
        log.step(Input::Kv(input.clone()));
    }
    assert_eq!(log.work.kv().outcomes(&first).unwrap()[0].as_ref().unwrap().sums, [1]);
    assert_eq!(log.work.kv().outcomes(&abandoned), None);
    log.apply(operation).unwrap();
    log.step(Input::Kv(first));
    assert_eq!(log.value("a/n"), Some(&b"2"[..]));
}

#[test]
fn a_lock_holds_its_key_until_its_lease_ends_and_fences_out_earlier_holders() {
    let (mut log, key) = (Log::new(), name("a/x"));
    let fenced = |fence| [Change { fence: Some(fence), ..set("a/x", "v") }];
    let renew = |fence, lease_ms| Operation::Renew { key: name("a/x"), fence, lease_ms };
    let first = log.apply(acquire("a/x")).unwrap().version;
    assert_eq!(log.apply(acquire("a/x")), Err(Rejection::Locked(key.clone())));
    assert_eq!(log.write([set("a/x", "v")]), Err(Rejection::Locked(key.clone())));
    log.write(fenced(first)).unwrap();
    log.now = log.now.after_ms(9_999);
    let expires = Some(log.now.after_ms(5_000));
    assert_eq!(log.apply(renew(first, 5_000)).unwrap().expires, expires);
    assert_eq!(log.apply(renew(first, 1_000)).unwrap().expires, expires, "it never gets shorter");
    log.now = log.now.after_ms(5_000);
    assert_eq!(log.apply(renew(first, 5_000)), Err(Rejection::LockLost(key.clone())));
    let second = log.apply(acquire("a/x")).unwrap().version;
    assert!(second > first);
    assert_eq!(log.write(fenced(first)), Err(Rejection::LockLost(key.clone())));
    let release = |fence| Operation::Release { key: name("a/x"), fence };
    assert_eq!(log.apply(release(first)), Err(Rejection::LockLost(key)));
    log.apply(release(second)).unwrap();
    log.write([set("a/x", "w")]).unwrap();
}

#[test]
fn a_lease_keeps_its_length_when_the_clock_changes() {
    let mut log = Log::new();
    log.apply(acquire("a/x")).unwrap();
    // The clock of a new leader is an hour ahead, and is then set back.
    log.now = log.now.after_ms(3_600_000);
    log.step(Input::Led { by: MEMBER });
    log.now = log.now.after_ms(4_000);
    assert_eq!(log.apply(acquire("a/x")), Err(Rejection::Locked(name("a/x"))));
    log.now = Time(500_000);
    log.propose(Step::EndLeases).unwrap();
    assert_eq!(log.work.kv().view().state.locks["a/x"].expires, Time(506_000));
    log.now = Time(506_000);
    log.propose(Step::EndLeases).unwrap();
    let state = log.work.kv().view().state;
    assert_eq!((state.locks.len(), state.size_bytes), (0, 0));
}

#[test]
fn a_prepared_commit_holds_its_keys_and_its_room() {
    let mut log = Log::new();
    let large = |key: &str| {
        let value = vec![0_u8; Limits::CLUSTER.value_bytes];
        Change::new(name(key), Action::Set(value.into()))
    };
    let prepare = |n: u8, changes| {
        let ledger = LedgerWrite::new(Digest([n; 32]), Time(1), acquire("l/x"));
        Step::Prepare { routes: 0, operation: Operation::Write(changes), ledger: ledger.into() }
    };
    let finish = |n: u8, decision| Step::Finish { id: Digest([n; 32]), decision };
    let checked = Change { if_version: Some(0), ..Change::new(name("a/y"), Action::Check) };
    log.propose(prepare(1, vec![large("a/x"), checked])).unwrap();
    assert_eq!(log.write([set("a/y", "v")]), Err(Rejection::Prepared(name("a/y"))));
    assert_eq!(log.apply(acquire("a/x")), Err(Rejection::Prepared(name("a/x"))));
    let second = log.propose(prepare(2, vec![set("a/x", "v")]));
    assert_eq!(second, Err(Rejection::Prepared(name("a/x"))));
    let exact = |key: &str| Selection { start: key.into(), is_exact: true };
    assert_eq!(log.work.kv().undecided(&exact("a/x")), Some(name("a/x")));
    assert_eq!(log.work.kv().undecided(&exact("a/y")), None, "the commit does not change it");

    let written = (0..300).take_while(|n| log.write([large(&format!("b/{n}"))]).is_ok()).count();
    assert_eq!((written, log.write([large("b/more")])), (254, Err(Rejection::Full)));
    log.write([large("b/0")]).unwrap();
    let applied = log.propose(finish(1, Decision::Commit(9))).unwrap();
    assert_eq!(log.propose(finish(1, Decision::Abort)), Ok(applied), "the first decision holds");
    assert!(log.work.kv().view().state.size_bytes <= Limits::CLUSTER.table_bytes);
    assert_eq!(log.value("a/x").map(<[u8]>::len), Some(Limits::CLUSTER.value_bytes));

    // Only locks get the reserve of a full table.
    let left_bytes = Limits::CLUSTER.table_bytes - log.work.kv().view().state.size_bytes;
    let rest = Action::Set(vec![0; left_bytes as usize - 100].into());
    log.write([Change::new(name("c/x"), rest)]).unwrap();
    assert_eq!(log.apply(acquire("c/y")), Err(Rejection::Full));
    let mut with_reserve = |operation| log.propose(Step::ApplyWithReserve { routes: 0, operation });
    with_reserve(acquire("c/y")).unwrap();
    assert_eq!(with_reserve(Operation::Write(vec![set("c/z", "v")])), Err(Rejection::Full));
}

#[test]
fn a_watcher_gets_the_newest_state_of_every_key_or_learns_that_it_cannot() {
    let mut log = Log::new();
    log.write([set("a/gone", "v"), set("a/x", "1"), set("b/x", "1")]).unwrap();
    log.write([remove("a/gone")]).unwrap();
    let (keys, start) = log.updates(None).unwrap();
    assert_eq!(keys, ["a/x"]);
    for change in [set("a/y", "1"), remove("a/x"), set("a/y", "2"), set("b/x", "2")] {
        log.write([change]).unwrap();
    }
    let (keys, cursor) = log.updates(Some(start)).unwrap();
    assert_eq!(keys, ["-a/x", "a/y"]);
    assert_eq!(log.updates(Some(cursor)), Some((Vec::new(), cursor)));
    let ahead = Cursor { after: 1, base: 99 };
    assert_eq!(log.updates(Some(ahead)), Some((Vec::new(), ahead)));

    let batch = |first: usize, change: fn(&str) -> Change| {
        Vec::from_iter((first..first + MAX_CHANGES).map(|n| change(&format!("a/{n}"))))
    };
    for first in (0..Limits::CLUSTER.removals + 2 * PAGE_KEYS).step_by(MAX_CHANGES) {
        log.write(batch(first, |key| set(key, "v"))).unwrap();
        if first >= PAGE_KEYS {
            log.write(batch(first, remove)).unwrap();
        }
    }
    log.write([set("a/y", "3")]).unwrap();
    assert_eq!(log.updates(Some(cursor)), None);
    // A new watcher needs two pages, although the first one ends before the dropped removals.
    let (first_page, cursor) = log.updates(None).unwrap();
    assert_eq!(first_page.len(), 8 * MAX_CHANGES);
    log.write([remove("a/0")]).unwrap();
    assert_eq!(log.updates(Some(cursor)).unwrap().0, ["a/y", "-a/0"]);
}

//! What a device does next, from its journal and from a ledger that may be outdated.

use super::{
    completed,
    fixture::{completion, job},
    free, running,
};
use identity::Digest;
use protocol::fleet::{
    DeviceEnd, DeviceRecord, DeviceStatus,
    DeviceStep::{self, Ask, Prepare, Publish, Run},
    Hold,
    JournalEntry::{self, Asked, Finished, Running},
    Start,
};

fn start(attempt: u8, nonce: u8) -> Start {
    Start { job: job(), attempt, nonce: Digest([nonce; 32]) }
}

fn next(attempts: u8, status: DeviceStatus, journal: Option<JournalEntry>) -> Option<DeviceStep> {
    DeviceStep::next(job(), attempts, &status, journal.as_ref())
}

fn held(hold: Hold, status: DeviceStatus) -> DeviceStatus {
    DeviceStatus { hold: Some(hold), ..status }
}

fn journals() -> impl Iterator<Item = Option<JournalEntry>> {
    let entries = |start| [Asked(start), Running(start), Finished(start, completion().into())];
    [start(1, 1), start(1, 2), start(2, 2)].into_iter().flat_map(entries).map(Some).chain([None])
}

#[track_caller]
fn assert_publishes(step: Option<DeviceStep>, end: DeviceEnd, line: &str) -> DeviceRecord {
    let Some(Publish(record)) = step else { panic!("{step:?}") };
    assert!(record.end == end && record.line.contains(line), "{record:?}");
    *record
}

#[test]
fn a_device_prepares_asks_runs_and_publishes() {
    let own = start(1, 1);
    assert_eq!(next(1, free(), None), Some(Prepare { attempt: 1 }));
    assert_eq!(next(1, free(), Some(Asked(own))), Some(Ask(own)));
    assert_eq!(next(1, running(1, 1), Some(Asked(own))), Some(Run(own)));
    let finished = Some(Finished(own, completion().into()));
    for status in [running(1, 1), held(Hold::Cancelled, running(1, 1))] {
        assert_eq!(next(1, status, finished.clone()), Some(Publish(completion().into())));
    }
}

#[test]
fn a_device_with_a_record_or_a_hold_does_nothing() {
    for journal in journals() {
        assert_eq!(next(3, completed(), journal.clone()), None);
        for hold in [Hold::Wave, Hold::Paused, Hold::WaitsFor(job()), Hold::Expired, Hold::NoRight]
        {
            assert_eq!(next(3, held(hold, free()), journal.clone()), None);
        }
    }
}

#[test]
fn a_device_runs_only_under_its_own_unused_statement() {
    for (attempts, journal) in [1, 3].into_iter().flat_map(|n| journals().map(move |it| (n, it))) {
        for status in [free(), running(1, 1), running(2, 2), running(3, 9), running(u8::MAX, 9)] {
            let nonce = status.started.map(|started| started.nonce);
            let is_own = matches!(&journal, Some(Asked(start)) if Some(start.nonce) == nonce);
            let step = next(attempts, status, journal.clone());
            assert_eq!(matches!(step, Some(Run(_))), is_own, "{journal:?} gives {step:?}");
        }
    }
}

#[test]
fn an_interrupted_device_or_one_without_its_disk_says_that_it_does_not_know() {
    let step = next(1, running(1, 1), Some(Running(start(1, 1))));
    assert_publishes(step, DeviceEnd::Unknown, "stopped while");
    for journal in [None, Some(Asked(start(1, 2)))] {
        assert_publishes(next(1, running(1, 1), journal), DeviceEnd::Unknown, "lost its journal");
    }
}

#[test]
fn a_command_that_may_repeat_begins_again_under_a_new_statement() {
    let interrupted = Some(Running(start(1, 1)));
    assert_eq!(next(3, running(1, 1), interrupted.clone()), Some(Prepare { attempt: 2 }));
    assert_eq!(next(3, running(1, 1), None), Some(Prepare { attempt: 2 }));
    assert_eq!(next(3, held(Hold::Paused, running(1, 1)), interrupted), None);
    for asked in [start(1, 2), start(2, 2)] {
        assert_eq!(next(3, running(1, 1), Some(Asked(asked))), Some(Ask(start(2, 2))));
    }
    let last = next(3, running(3, 3), Some(Running(start(3, 3))));
    assert_publishes(last, DeviceEnd::Unknown, "stopped while");
    for status in [running(1, 1), running(2, 2)] {
        let aborted = next(3, held(Hold::Cancelled, status), Some(Asked(start(2, 2))));
        assert_publishes(aborted, DeviceEnd::Unknown, "stopped while");
    }
}

#[test]
fn a_device_repeats_its_statement_if_the_ledger_lacks_it() {
    for journal in [Running(start(2, 2)), Finished(start(2, 2), completion().into())] {
        assert_eq!(next(3, free(), Some(journal)), Some(Ask(start(1, 2))));
    }
}

#[test]
fn a_pause_does_not_take_back_a_turn_and_a_refusal_is_for_ever() {
    let asked = Asked(start(1, 1));
    let with = |hold| next(1, held(hold, running(1, 1)), Some(asked.clone()));
    assert_eq!(with(Hold::Paused), Some(Run(start(1, 1))));
    assert_publishes(with(Hold::Cancelled), DeviceEnd::Refused, "cancelled");
    let refusal = assert_publishes(with(Hold::NoMatch), DeviceEnd::Refused, "labels");
    let journal = asked.before_publishing(&refusal).unwrap();
    assert_eq!(journal.before_publishing(&refusal), None);
    // The labels are back, and the record is still on its way.
    assert_eq!(next(1, running(1, 1), Some(journal)), Some(Publish(refusal.into())));
}

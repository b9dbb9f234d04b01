//! Reruns and rollbacks: a device completes a command at most once, and undoes it at most once.

use super::{COMPLETED, EXPIRES, FAILED, command, grant, polity, undo};
use crate::fixture::{Polity, public};
use ledger::{COMMAND_GRACE_MS, Refusal};
use objects::{Cid, Codec};
use protocol::{
    Job, JobId, Time,
    fleet::{Command, Halt, Hold, Launch},
};

/// Node 106 has completed the command, 107 has failed, 108 is running, and 109 has not begun.
fn half_done() -> (Polity, JobId) {
    let mut polity = polity();
    let job = polity.give(Command { undo: Some(undo()), ..command(&[106, 107, 108, 109]) });
    polity.run(job, 106, COMPLETED);
    polity.run(job, 107, FAILED);
    polity.take(polity.start(job, 108));
    (polity, job)
}

#[track_caller]
fn assert_cannot_follow(polity: &Polity, by: u8, job: Job, expected: &str) {
    let refusal = polity.refuse(polity.order_tx(by, job));
    let is_expected =
        matches!(refusal, Refusal::CannotFollow { reason, .. } if reason.contains(expected));
    assert!(is_expected, "{refusal}");
}

#[test]
fn a_rerun_passes_over_devices_that_completed_and_waits_for_those_that_run() {
    let (mut polity, job) = half_done();
    let rerun = polity.place(1, polity.rerun_job(job, &[106, 107, 108, 109]));
    polity.assert_held(rerun, 106, Hold::CompletedIn(job));
    polity.assert_held(rerun, 108, Hold::WaitsFor(job));
    polity.take(polity.record(job, 108, COMPLETED));
    polity.assert_held(rerun, 108, Hold::CompletedIn(job));
    polity.run(rerun, 107, COMPLETED);
    polity.take(polity.start(rerun, 109));
    polity.assert_held(job, 109, Hold::WaitsFor(rerun));
    polity.take(polity.record(rerun, 109, COMPLETED));
    polity.assert_held(job, 109, Hold::CompletedIn(rerun));
    assert!(polity.status(job).is_settled() && polity.status(rerun).is_settled());
}

#[test]
fn reruns_of_one_command_exclude_each_other() {
    let (mut polity, job) = half_done();
    let [one, two, three] = [(); 3].map(|()| polity.place(1, polity.rerun_job(job, &[107])));
    polity.take(polity.start(two, 107));
    polity.assert_held(one, 107, Hold::WaitsFor(two));
    polity.take(polity.record(two, 107, FAILED));
    polity.run(three, 107, COMPLETED);
    polity.assert_held(one, 107, Hold::CompletedIn(three));
}

#[test]
fn a_rerun_has_the_same_program_and_follows_the_first_order() {
    let (mut polity, job) = half_done();
    let (rerun, other) = (polity.rerun_job(job, &[107]), Cid::of(Codec::Raw, b"other"));
    let mut script = rerun.clone();
    script.command.as_mut().unwrap().launch = Launch::Script("a.py".into());
    let program = Job { program: other, ..rerun.clone() };
    for changed in [program, Job { table: other, ..rerun.clone() }, script] {
        assert_cannot_follow(&polity, 1, changed, "another program");
    }
    let rerun = polity.place(1, rerun);
    assert_cannot_follow(&polity, 1, polity.rerun_job(rerun, &[107]), "follows another");
    for _ in 1..64 {
        polity.place(1, polity.rerun_job(job, &[107]));
    }
    assert_cannot_follow(&polity, 1, polity.rerun_job(job, &[107]), "too many");
}

#[test]
fn only_the_submitter_and_the_owner_of_the_home_follow_a_command() {
    let mut polity = polity();
    let chains = [31, 32].map(|holder| polity.chain(None, 1, grant(holder)));
    let job = polity.place(31, polity.granted_job(&chains[0], &[106]));
    let granted = |index: usize| {
        let mut rerun = polity.rerun_job(job, &[106]);
        rerun.command.as_mut().unwrap().grants = vec![chains[index].clone()];
        rerun
    };
    assert_cannot_follow(&polity, 32, granted(1), "only its submitter");
    let of_other = Job { home: public(102), ..polity.rollback_job(job, &[102]) };
    assert_cannot_follow(&polity, 2, of_other, "only its submitter");
    polity.place(31, granted(0));
    polity.place(1, polity.rerun_job(job, &[106]));
}

#[test]
fn a_rollback_names_only_devices_that_may_have_completed_and_the_agreed_program() {
    let (mut polity, job) = half_done();
    for device in [107, 109, 101] {
        let order = polity.order_tx(1, polity.rollback_job(job, &[106, device]));
        assert_eq!(polity.refuse(order), Refusal::NothingToUndo(public(device)));
    }
    let other = Job { program: Cid::of(Codec::Raw, b"other"), ..polity.rollback_job(job, &[106]) };
    assert_cannot_follow(&polity, 1, other, "undo program");
    let without = polity.give(command(&[106]));
    polity.run(without, 106, COMPLETED);
    assert_cannot_follow(&polity, 1, polity.rollback_job(without, &[106]), "undo program");
}

#[test]
fn a_rollback_ends_the_command_and_its_reruns() {
    let (mut polity, job) = half_done();
    let [done, open] = [107, 109].map(|device| polity.place(1, polity.rerun_job(job, &[device])));
    polity.run(done, 107, COMPLETED);
    let rollback = polity.place(1, polity.rollback_job(job, &[107, 106]));
    polity.assert_held(job, 109, Hold::Cancelled);
    polity.assert_held(open, 109, Hold::Cancelled);
    let halts = [job, done, rollback].map(|job| polity.status(job).rollout.halt);
    assert_eq!(halts, [Some(Halt::Cancelled), None, None]);
    assert_cannot_follow(&polity, 1, polity.rerun_job(job, &[109]), "rolled back");
    polity.run(rollback, 107, COMPLETED);
}

#[test]
fn a_rollback_waits_for_a_running_device_and_undoes_only_a_completion() {
    for (end, hold) in [(COMPLETED, None), (FAILED, Some(Hold::NothingToUndo))] {
        let (mut polity, job) = half_done();
        let rollback = polity.place(1, polity.rollback_job(job, &[108]));
        polity.assert_held(rollback, 108, Hold::WaitsFor(job));
        polity.take(polity.record(job, 108, end));
        let expected = hold.map(|hold| Refusal::Held(public(108), hold));
        assert_eq!(polity.refusal(polity.start(rollback, 108)), expected);
    }
}

#[test]
fn a_device_undoes_a_command_once() {
    let (mut polity, job) = half_done();
    let [one, two, three] = [(); 3].map(|()| polity.place(1, polity.rollback_job(job, &[106])));
    polity.take(polity.start(one, 106));
    polity.assert_held(two, 106, Hold::WaitsFor(one));
    polity.take(polity.record(one, 106, FAILED));
    polity.run(two, 106, COMPLETED);
    polity.assert_held(three, 106, Hold::CompletedIn(two));
}

#[test]
fn a_family_stays_as_long_as_its_last_member() {
    let (mut polity, job) = half_done();
    let short = polity.place(1, polity.rerun_job(job, &[107]));
    polity.run(short, 107, COMPLETED);
    let expires = Time(3 * COMMAND_GRACE_MS);
    let long = polity.place(1, Job { expires, ..polity.rerun_job(job, &[106, 107]) });
    polity.block_at(EXPIRES.after_ms(2 * COMMAND_GRACE_MS), vec![]);
    polity.assert_held(long, 106, Hold::CompletedIn(job));
    polity.assert_held(long, 107, Hold::CompletedIn(short));
    polity.block_at(expires.after_ms(COMMAND_GRACE_MS + 1), vec![]);
    assert_eq!(polity.ledger.commands().count(), 0);
}

//! Waves, pauses, and the statements of the home.

use super::{COMPLETED, FAILED, command, grant, polity};
use crate::fixture::{Polity, key, public};
use ledger::Refusal;
use protocol::{
    Job, JobId, KeyPurpose, Time,
    fleet::{Action, Command, Control, DeviceCount, DeviceEnd, FleetTx, Halt, Hold, PauseCause},
};

const PAUSE: Action = Action::Pause(PauseCause::Requested);

fn in_waves(polity: &mut Polity, waves: &[u32], pause_on: Option<DeviceCount>) -> JobId {
    let command = Command { waves: waves.into(), pause_on, ..command(&[106, 107, 108, 109, 101]) };
    polity.place(1, Job { expires: Time(100_000_000), ..polity.fleet_job(command) })
}

#[test]
fn no_device_begins_before_its_wave() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[1, 2], None);
    polity.assert_held(job, 107, Hold::Wave);
    polity.act(job, Action::OpenNextWave);
    polity.block([106, 107, 108].map(|device| polity.start(job, device)).into());
    polity.assert_held(job, 109, Hold::Wave);
    polity.act(job, Action::OpenNextWave);
    polity.take(polity.start(job, 109));
    assert_eq!(polity.refuse(polity.control(job, 101, Action::OpenNextWave)), Refusal::NothingNew);
}

#[test]
fn only_the_home_and_the_present_key_of_its_owner_steer() {
    let mut polity = polity();
    let chain = polity.chain(None, 1, grant(31));
    let job = polity.place(31, polity.granted_job(&chain, &[106]));
    assert_eq!(polity.refusal(polity.control(job, 1, PAUSE)), None);
    polity.new_key(1, KeyPurpose::Rotation, 11);
    for other in [1, 2, 31, 102, 106] {
        let refusal = polity.refuse(polity.control(job, other, Action::Cancel));
        assert_eq!(refusal, Refusal::NotInCharge(public(other)));
    }
    polity.take(polity.control(job, 11, PAUSE));
}

#[test]
fn a_control_counts_once() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[1], None);
    let mut sent = Vec::new();
    for action in [Action::OpenNextWave, PAUSE, Action::Resume, PAUSE] {
        sent.push(polity.control(job, 101, action));
        polity.take(sent[sent.len() - 1].clone());
        sent.iter().for_each(|tx| assert_eq!(polity.refuse(tx.clone()), Refusal::Outdated));
    }
    assert_eq!(polity.status(job).rollout.open_waves, 2);
}

#[test]
fn a_proposer_cannot_repeat_a_control_within_its_block() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[1], None);
    let ahead = Control { job, after: polity.height().next(), action: Action::OpenNextWave };
    let first = polity.control(job, 101, Action::OpenNextWave);
    let txs = [first.clone(), first.clone(), FleetTx::Control(polity.sign(101, ahead)).into()];
    let checked = txs.map(|tx| polity.checked(tx));
    assert_eq!(polity.ledger.propose(&key(101), polity.time(), &checked).0.txs, [first]);
}

#[test]
fn a_pause_can_end_and_an_abort_cannot() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[3], None);
    let assert_refused = |polity: &Polity, actions: &[Action]| {
        for action in actions {
            assert_eq!(polity.refuse(polity.control(job, 101, *action)), Refusal::NothingNew);
        }
    };
    assert_refused(&polity, &[Action::Resume]);
    polity.take(polity.start(job, 106));
    polity.act(job, PAUSE);
    polity.assert_held(job, 107, Hold::Paused);
    assert_refused(&polity, &[PAUSE, Action::OpenNextWave]);
    polity.take(polity.record(job, 106, COMPLETED));
    polity.act(job, Action::Resume);
    polity.take(polity.start(job, 107));
    polity.act(job, Action::Cancel);
    polity.assert_held(job, 108, Hold::Cancelled);
    assert_refused(&polity, &[PAUSE, Action::OpenNextWave, Action::Resume, Action::Cancel]);
    assert!(!polity.status(job).is_settled());
    polity.take(polity.record(job, 107, COMPLETED));
    assert!(polity.status(job).is_settled());
}

#[test]
fn the_ledger_pauses_at_the_threshold_and_counts_anew_after_a_resume() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[], Some(DeviceCount::Devices(2)));
    polity.run(job, 106, FAILED);
    polity.run(job, 107, DeviceEnd::Unknown);
    assert_eq!(polity.status(job).rollout.halt, Some(Halt::Paused(PauseCause::Failures)));
    polity.assert_held(job, 108, Hold::Paused);
    polity.act(job, Action::Resume);
    polity.run(job, 108, DeviceEnd::Refused);
    polity.run(job, 109, COMPLETED);
    polity.run(job, 101, DeviceEnd::TimedOut);
    assert_eq!(polity.status(job).rollout.halt, None, "no device is left to protect");
}

#[test]
fn a_share_counts_the_open_waves_and_a_late_failure_does_not_undo_an_abort() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[2], Some(DeviceCount::PerMille(500)));
    polity.take(polity.start(job, 107));
    polity.run(job, 106, FAILED);
    assert_eq!(polity.status(job).rollout.halt, Some(Halt::Paused(PauseCause::Failures)));
    polity.act(job, Action::Cancel);
    polity.take(polity.record(job, 107, FAILED));
    assert_eq!(polity.status(job).rollout.halt, Some(Halt::Cancelled));
}

#[test]
fn devices_that_fall_silent_in_different_waves_count_together_until_a_resume() {
    let mut polity = polity();
    let job = in_waves(&mut polity, &[1], Some(DeviceCount::Devices(2)));
    let after_silence = |polity: &mut Polity, device| {
        polity.take(polity.start(job, device));
        polity.block_at(polity.time().after_ms(1_000_000), vec![]);
        let action = polity.status(job).next_action(polity.time()).unwrap();
        polity.act(job, action);
        action
    };
    let pause = Action::Pause(PauseCause::Overdue);
    assert_eq!(after_silence(&mut polity, 106), Action::OpenNextWave);
    assert_eq!(after_silence(&mut polity, 107), pause);
    polity.act(job, Action::Resume);
    assert_eq!(polity.status(job).next_action(polity.time()), Some(Action::OpenNextWave));
    polity.act(job, Action::OpenNextWave);
    assert_eq!(after_silence(&mut polity, 108), Action::OpenNextWave);
    assert_eq!(after_silence(&mut polity, 109), pause);
}

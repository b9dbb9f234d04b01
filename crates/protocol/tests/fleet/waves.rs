//! When the home opens the next wave, and when nothing is left to wait for.

use super::{
    completed,
    fixture::{job, order},
    free, running,
};
use protocol::{
    Height, Time,
    fleet::{Action, CommandStatus, DeviceStatus, Halt, Hold, PauseCause, Rollout},
};

const OPEN: Option<Action> = Some(Action::OpenNextWave);
/// The time limit of the program, and a minute.
const RECORD_DUE: Time = Time(70_000);

/// The first wave opened at time 0. One failure pauses the command.
fn status(devices: &[DeviceStatus]) -> CommandStatus {
    let rollout = Rollout {
        open_waves: 1,
        halt: None,
        last_control: Height(3),
        last_control_time: Time(0),
        recorded: 0,
        failed: 0,
        failed_before_resume: 0,
        resumed_at: None,
        version: 1,
    };
    let (order, devices) = (order().into(), devices.to_vec());
    CommandStatus { job: job(), order, ordered: Height(3), rollout, devices }
}

fn held(hold: Hold) -> DeviceStatus {
    DeviceStatus { hold: Some(hold), ..free() }
}

fn later() -> DeviceStatus {
    DeviceStatus { wave: 3, ..held(Hold::Wave) }
}

fn online(online: bool, device: DeviceStatus) -> DeviceStatus {
    DeviceStatus { online: Some(online), ..device }
}

#[test]
fn the_next_wave_opens_when_the_open_ones_are_settled() {
    let mut status = status(&[completed(), held(Hold::NoMatch), later()]);
    assert_eq!(status.next_action(Time(0)), OPEN);
    assert!(!status.is_idle(Time(0)) && !status.is_settled());
    for halt in [Halt::Paused(PauseCause::Requested), Halt::Cancelled] {
        status.rollout.halt = Some(halt);
        assert_eq!(status.next_action(Time(0)), None);
        assert!(status.is_idle(Time(0)));
    }
}

#[test]
fn no_wave_opens_if_no_device_waits_for_one() {
    let status = status(&[completed(), DeviceStatus { wave: 2, ..held(Hold::Expired) }]);
    assert_eq!(status.next_action(Time(0)), None);
    assert!(status.is_idle(Time(0)) && status.is_settled());
}

#[test]
fn a_wave_waits_briefly_for_an_absent_device_and_long_for_one_that_prepares() {
    for (device, wait_ms) in [
        (free(), 5_000),
        (online(false, free()), 5_000),
        (online(false, held(Hold::WaitsFor(job()))), 5_000),
        (online(true, free()), 610_000),
    ] {
        let status = status(&[completed(), device, later()]);
        assert_eq!([wait_ms - 1, wait_ms].map(|now| status.next_action(Time(now))), [None, OPEN]);
    }
    let behind_another = status(&[online(true, held(Hold::WaitsFor(job()))), later()]);
    assert_eq!(behind_another.next_action(Time(u64::MAX)), None);
}

#[test]
fn a_device_that_does_not_begin_delays_only_one_wave() {
    let second = DeviceStatus { wave: 2, ..completed() };
    for (first, action) in [(online(true, free()), OPEN), (free(), OPEN), (running(1, 1), None)] {
        let mut status = status(&[first, second.clone(), later()]);
        status.rollout.open_waves = 2;
        assert_eq!(status.next_action(Time(0)), action);
    }
}

#[test]
fn a_first_wave_that_nobody_begins_pauses_the_command_once() {
    let mut status = status(&[online(false, free()), later()]);
    assert_eq!(status.next_action(RECORD_DUE), Some(Action::Pause(PauseCause::Untested)));
    status.rollout.resumed_at = Some(Time(0));
    assert_eq!(status.next_action(RECORD_DUE), OPEN);
}

#[test]
fn a_silent_device_pauses_the_command_once() {
    let mut status = status(&[running(1, 1), later()]);
    let before = Time(RECORD_DUE.0 - 1);
    assert_eq!(
        [before, RECORD_DUE].map(|now| status.is_overdue(&running(1, 1), now)),
        [false, true]
    );
    assert_eq!(status.next_action(before), None);
    let pause = Some(Action::Pause(PauseCause::Overdue));
    assert_eq!(status.next_action(RECORD_DUE), pause);
    status.rollout.resumed_at = Some(before);
    assert_eq!(status.next_action(RECORD_DUE), pause);
    status.rollout.resumed_at = Some(RECORD_DUE);
    assert_eq!(status.next_action(RECORD_DUE), OPEN);
}

#[test]
fn a_command_is_idle_when_only_absent_or_overdue_devices_are_left() {
    let is_idle = |device, now| status(&[completed(), device]).is_idle(now);
    assert!(is_idle(online(false, free()), Time(0)));
    assert!(is_idle(online(false, running(1, 1)), Time(0)));
    assert!(!is_idle(online(true, free()), RECORD_DUE));
    assert!(!is_idle(free(), Time(0)) && is_idle(free(), Time(5_000)));
    assert!(!is_idle(running(1, 1), Time(5_000)) && is_idle(running(1, 1), RECORD_DUE));
}

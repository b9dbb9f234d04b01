//! Commands that change the same things run in the order of the ledger on every device.

use super::{COMPLETED, EXPIRES, FAILED, command, polity};
use objects::{Cid, Codec};
use protocol::{
    Job,
    fleet::{Access, Action, Command, Hold, Launch, PauseCause},
};

fn writing(path: &str, devices: &[u8]) -> Command {
    let access = Access { write: [path.to_string()].into(), ..Access::default() };
    Command { access, ..command(devices) }
}

#[test]
fn a_device_finishes_the_earlier_of_two_conflicting_commands_first() {
    let mut polity = polity();
    let first = polity.give(writing("/srv", &[106]));
    let second = polity.give(writing("/srv/app", &[106, 107]));
    let third = polity.give(writing("/srv/app/a", &[106]));
    assert_eq!((polity.hold(first, 106), polity.hold(second, 107)), (None, None));
    assert_eq!(polity.hold(second, 106), Some(Hold::WaitsFor(first)));
    polity.take(polity.start(first, 106));
    assert_eq!(polity.hold(second, 106), Some(Hold::WaitsFor(first)));
    polity.take(polity.record(first, 106, FAILED));
    assert_eq!(polity.hold(second, 106), None);
    assert_eq!(polity.hold(third, 106), Some(Hold::WaitsFor(second)));
}

#[test]
fn only_common_written_paths_device_files_and_native_programs_conflict() {
    let mut polity = polity();
    let native = |path: &str| {
        let command = Command { launch: Launch::Native(path.into()), ..command(&[106]) };
        Job { program: Cid::of(Codec::Raw, path.as_bytes()), ..polity.fleet_job(command) }
    };
    let with = |change: fn(&mut Access)| {
        let mut command = command(&[106]);
        change(&mut command.access);
        polity.fleet_job(command)
    };
    let independent = [
        with(|it| it.write = ["/srv/app".into()].into()),
        with(|it| it.devices = ["/dev/ttyS0".into()].into()),
        native("/bin/one"),
        native("/bin/two"),
        with(|it| it.write = ["/srv/application".into()].into()),
        with(|it| it.read = ["/srv/app".into()].into()),
        with(|_| {}),
    ];
    for job in independent {
        let first = polity.place(1, job.clone());
        assert_eq!(polity.hold(first, 106), None);
        let command = job.command.as_deref().unwrap();
        let changes = command.launch != Launch::Wasm
            || !(command.access.write.is_empty() && command.access.devices.is_empty());
        let second = polity.place(1, Job { nonce: polity.ledger.tip().digest(), ..job });
        assert_eq!(polity.hold(second, 106), changes.then_some(Hold::WaitsFor(first)));
    }
}

#[test]
fn a_paused_command_holds_later_ones_until_it_is_aborted() {
    let mut polity = polity();
    let first = polity.give(writing("/srv", &[106, 107]));
    let second = polity.give(writing("/srv", &[106, 107]));
    polity.take(polity.start(first, 107));
    polity.act(first, Action::Pause(PauseCause::Requested));
    assert_eq!(polity.hold(second, 106), Some(Hold::WaitsFor(first)));
    polity.act(first, Action::Cancel);
    assert_eq!([106, 107].map(|it| polity.hold(second, it)), [None, Some(Hold::WaitsFor(first))]);
    polity.take(polity.record(first, 107, COMPLETED));
    assert_eq!(polity.hold(second, 107), None);
}

#[test]
fn an_expired_command_holds_nobody() {
    let mut polity = polity();
    polity.give(writing("/srv", &[106]));
    let job = polity.fleet_job(writing("/srv", &[106]));
    let second = polity.place(1, Job { expires: EXPIRES.after_ms(1_000), ..job });
    polity.block_at(EXPIRES.after_ms(1), vec![]);
    assert_eq!(polity.hold(second, 106), None);
}

//! Which orders of commands the ledger takes.

use super::{EXPIRES, command, grant, labels, polity, undo};
use crate::fixture::{Polity, agree, fair, lie, public};
use identity::{Digest, PublicKey, Signed};
use ledger::{CheckedTx, Refusal};
use objects::{Cid, Codec};
use protocol::{
    Job, Kind, Placement, Time, Verification,
    fleet::{Action, Command, Control, FleetTx, Follows, Launch},
    limits,
};

#[test]
fn an_owner_commands_its_own_devices_once() {
    let mut polity = polity();
    let job = polity.fleet_job(command(&[106, 101]));
    let id = polity.place(1, job.clone());
    let status = polity.status(id);
    let devices: Vec<_> = status.devices.iter().map(|it| (it.device, it.wave, it.hold)).collect();
    assert_eq!(devices, [(public(106), 1, None), (public(101), 1, None)]);
    assert_eq!(status.ordered, polity.height());
    assert_eq!(polity.refuse(polity.order_tx(1, job)), Refusal::Ordered(id));
}

#[test]
fn devices_and_home_must_be_the_submitters_own() {
    let polity = polity();
    let refuse = |by, home, devices: &[u8]| {
        let job = Job { home: public(home), ..polity.fleet_job(command(devices)) };
        polity.refuse(polity.order_tx(by, job))
    };
    assert_eq!(refuse(1, 101, &[106, 102]), Refusal::NoRight(public(102)));
    assert_eq!(refuse(1, 101, &[106, 41]), Refusal::NotADevice(public(41)));
    assert_eq!(refuse(1, 102, &[106]), Refusal::NoRight(public(102)));
    assert_eq!(refuse(1, 41, &[106]), Refusal::NotANode(public(41)));
    for stranger in [2, 31, 101, 106] {
        assert_eq!(refuse(stranger, 101, &[106]), Refusal::NoRight(public(106)));
    }
    for stranger in [2, 31] {
        let job = Job { owner: Some(public(1)), ..polity.fleet_job(command(&[106])) };
        let refusal = polity.refuse(polity.order_tx(stranger, job));
        assert_eq!(refusal, Refusal::NotAnOwner(public(stranger)));
    }
}

#[test]
fn every_device_has_the_labels_of_the_order() {
    let mut polity = polity();
    polity.take(polity.labels_tx(106, 1, &[("site", "lab1"), ("role", "sensor")]));
    polity.take(polity.labels_tx(107, 1, &[("site", "lab2")]));
    let order = |devices: &[u8]| {
        let mut job = polity.fleet_job(command(devices));
        job.terms.needs.labels = labels(&[("site", "lab1")]);
        polity.order_tx(1, job)
    };
    assert_eq!(polity.refusal(order(&[106])), None);
    for other in [107, 108] {
        assert_eq!(polity.refuse(order(&[106, other])), Refusal::OtherLabels(public(other)));
    }
}

#[test]
fn orders_that_are_expired_early_or_too_long_are_refused() {
    let mut polity = polity();
    let job = polity.fleet_job(command(&[106]));
    let refuse = |polity: &Polity, issued, expires| {
        polity.refuse(polity.order_tx(1, Job { issued, expires, ..job.clone() }))
    };
    assert!(matches!(refuse(&polity, Time(50_000), EXPIRES), Refusal::Early { .. }));
    assert!(matches!(refuse(&polity, job.issued, Time(u64::MAX)), Refusal::Lifetime { .. }));
    polity.block_at(EXPIRES, vec![]);
    assert!(matches!(refuse(&polity, job.issued, EXPIRES), Refusal::Expired { .. }));
}

#[test]
fn malformed_commands_never_reach_the_state() {
    let polity = polity();
    let good = polity.fleet_job(command(&[106]));
    let assert_flaw = |job: Job, expected: &str| {
        let flaw = polity.flaw(polity.order_tx(1, job));
        assert!(flaw.contains(expected), "{flaw}");
    };
    assert_flaw(Job { command: None, ..good.clone() }, "name devices");
    assert_flaw(Job { kind: Kind::Sweep, ..good.clone() }, "name devices");
    assert_flaw(Job { tasks: 2, ..good.clone() }, "one task");
    assert_flaw(Job { placement: Placement::Sealed, ..good.clone() }, "one task");
    assert_flaw(Job { verification: Verification { k: 2, n: 3 }, ..good.clone() }, "replicas");
    let mut pinned = good.clone();
    pinned.terms.needs.nodes = [public(106)].into();
    assert_flaw(pinned, "other requirements");
    let assert_flaw = |change: &dyn Fn(&mut Command), expected: &str| {
        let mut command = command(&[106]);
        change(&mut command);
        assert_flaw(polity.fleet_job(command), expected);
    };
    assert_flaw(&|it| it.devices.clear(), "0 devices");
    assert_flaw(&|it| it.devices.push(public(106)), "twice");
    assert_flaw(&|it| it.devices = vec![public(106); limits::COMMAND_DEVICES + 1], "16001 devices");
    assert_flaw(&|it| it.waves = vec![1, 0], "empty wave");
    assert_flaw(&|it| it.waves = vec![1; Command::WAVE_SIZES + 1], "sizes");
    let follows = Some(Follows::Reruns(good.id()));
    assert_flaw(&|it| (it.undo, it.follows) = (Some(undo()), follows), "undo program");
    let chain = polity.chain(None, 1, grant(31));
    assert_flaw(&|it| it.grants = vec![chain.clone(); limits::ORDER_GRANTS + 1], "65 grants");
    assert_flaw(&|it| it.launch = Launch::Script("../a.py".into()), "a.py");
    assert_flaw(&|it| it.launch = Launch::Native("bin/true".into()), "absolute path");
    assert_flaw(&|it| it.access.write = ["/srv/../etc".into()].into(), "absolute path");
    assert_flaw(&|it| it.access.env = ["A=B".into()].into(), "variable");
    assert_flaw(&|it| it.access.read = (0..65).map(|n| format!("/{n}")).collect(), "65 paths");
}

#[test]
fn the_program_of_a_native_command_is_its_path() {
    let polity = polity();
    let native = Command { launch: Launch::Native("/bin/true".into()), ..command(&[106]) };
    let order = |path: &[u8]| {
        let job = Job { program: Cid::of(Codec::Raw, path), ..polity.fleet_job(native.clone()) };
        polity.order_tx(1, job)
    };
    assert_eq!(polity.refusal(order(b"/bin/true")), None);
    assert!(CheckedTx::new(order(b"/bin/false"), polity.network()).is_err());
}

#[test]
fn the_largest_command_fits_into_a_block() {
    let polity = polity();
    let device = |n: usize| PublicKey(Digest::of("device", &[&n.to_be_bytes()]).0);
    let grants = vec![polity.chain(None, 1, grant(31)); limits::ORDER_GRANTS];
    let devices = (0..limits::COMMAND_DEVICES).map(device).collect();
    let job = polity.fleet_job(Command { devices, grants, ..Command::default() });
    let checked = polity.checked(polity.order_tx(31, job));
    // A proposer passes over a transaction that is too large without applying it.
    let (_, refused) = polity.ledger.propose(&super::key(101), polity.time(), [&checked]);
    assert_eq!(refused, [(checked.digest(), Refusal::NotADevice(device(0)))]);
    assert!(checked.size_bytes() <= limits::TX_BYTES);
}

#[test]
fn rules_4_refuse_everything_about_fleets() {
    let polity = Polity::with(|params| params.rules = 4);
    let job = polity.fleet_job(command(&[101]));
    let id = job.id();
    assert_eq!(polity.refuse(polity.order_tx(1, job)), Refusal::UnknownKind(Kind::Fleet));
    let control = Control { job: id, after: polity.height(), action: Action::Cancel };
    for tx in [
        polity.start(id, 101),
        polity.record(id, 101, super::COMPLETED),
        FleetTx::Control(polity.sign(101, control)).into(),
        polity.labels_tx(101, 1, &[("site", "lab1")]),
        polity.edge(1, 41, Some(101), polity.time()),
        polity.revocation(1, &polity.chain(None, 1, grant(31))),
    ] {
        assert_eq!(polity.refuse(tx), Refusal::OlderRules(5));
    }
}

#[test]
fn nobody_agrees_on_a_command_or_disputes_it() {
    let mut polity = polity();
    let job = polity.fleet_job(command(&[106]));
    let order: Signed<Job> = polity.sign(1, job.clone());
    let id = polity.place(1, job);
    polity.block(vec![]);
    assert_eq!(polity.refuse(agree(polity.agreed(&order, &[0]))), Refusal::NotCompared(id));
    let dispute = polity.dispute(&order, 0, &[(102, fair(0)), (103, lie(0))]);
    assert_eq!(polity.refuse(dispute), Refusal::NotCompared(id));
}

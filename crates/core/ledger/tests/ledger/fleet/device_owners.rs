//! The owner of devices cancels and rolls back the commands of others, on its own devices only.

use super::{COMPLETED, command, grant, undo};
use crate::fixture::{Polity, public};
use ledger::Refusal;
use protocol::{
    InvitationKind, Job, JobId,
    fleet::{Action, Command, DEVICE_OWNER_RULES, Hold, PauseCause},
};

const CANCEL: Action = Action::CancelOnOwnDevices;

/// Owner 2 commands its node 102, and with a grant 101 and 106 of owner 1. Node 101 has completed.
fn foreign_command(rules: u32) -> (Polity, JobId) {
    let mut polity = Polity::with(|params| params.rules = rules);
    polity.take(polity.admission(InvitationKind::Machine, 1, 1, 106));
    let order = polity.fleet_job(Command { undo: Some(undo()), ..command(&[101, 102, 106]) });
    let job = polity.place(2, of_holder(&polity, order));
    polity.run(job, 101, COMPLETED);
    (polity, job)
}

fn of_holder(polity: &Polity, mut job: Job) -> Job {
    job.command.as_mut().unwrap().grants = vec![polity.chain(None, 1, grant(2))];
    Job { home: public(102), ..job }
}

#[test]
fn an_owner_cancels_on_its_own_devices_whatever_the_home_does() {
    let (mut polity, job) = foreign_command(DEVICE_OWNER_RULES);
    for other in [3, 31, 101] {
        assert_eq!(
            polity.refuse(polity.control(job, other, CANCEL)),
            Refusal::NotInCharge(public(other))
        );
    }
    assert_eq!(
        polity.refuse(polity.control(job, 1, Action::Cancel)),
        Refusal::NotInCharge(public(1))
    );
    let cancel = polity.control(job, 1, CANCEL);
    polity.take(polity.control(job, 102, Action::Pause(PauseCause::Requested)));
    polity.take(cancel.clone());
    assert_eq!(polity.refuse(cancel), Refusal::NothingNew);
    polity.take(polity.control(job, 102, Action::Resume));
    polity.assert_held(job, 106, Hold::Cancelled);
    polity.run(job, 102, COMPLETED);
}

#[test]
fn the_rollback_of_an_owner_ends_a_command_and_its_reruns_on_its_own_devices_only() {
    let (mut polity, job) = foreign_command(DEVICE_OWNER_RULES);
    let rollback = polity.place(1, polity.rollback_job(job, &[101]));
    polity.run(rollback, 101, COMPLETED);
    polity.assert_held(job, 106, Hold::Cancelled);
    assert_eq!(polity.hold(job, 102), None);
    let rerun = polity.place(2, of_holder(&polity, polity.rerun_job(job, &[102, 106])));
    polity.assert_held(rerun, 106, Hold::Cancelled);
    polity.run(rerun, 102, COMPLETED);

    let mut too_wide = polity.rollback_job(job, &[102]);
    too_wide.command.as_mut().unwrap().grants = vec![polity.chain(None, 2, grant(1))];
    for order in [too_wide, polity.rerun_job(job, &[106])] {
        assert!(
            polity.refuse(polity.order_tx(1, order)).to_string().contains("only its submitter")
        );
    }
    let again = polity.place(2, of_holder(&polity, polity.rollback_job(job, &[101, 102])));
    polity.assert_held(again, 101, Hold::CompletedIn(rollback));
}

#[test]
fn submitter_and_owner_do_not_use_up_each_others_follow_ups() {
    let (mut polity, job) = foreign_command(DEVICE_OWNER_RULES);
    polity.place(1, polity.rollback_job(job, &[101]));
    for _ in 0..64 {
        polity.place(2, of_holder(&polity, polity.rerun_job(job, &[102])));
    }
    for _ in 1..8 {
        polity.place(1, polity.rollback_job(job, &[101]));
    }
    let refusal = polity.refuse(polity.order_tx(1, polity.rollback_job(job, &[101])));
    assert!(refusal.to_string().contains("too many"), "{refusal}");
}

#[test]
fn earlier_rules_allow_neither() {
    let (polity, job) = foreign_command(DEVICE_OWNER_RULES - 1);
    for tx in [polity.control(job, 1, CANCEL), polity.order_tx(1, polity.rollback_job(job, &[101]))]
    {
        assert_eq!(polity.refuse(tx), Refusal::OlderRules(DEVICE_OWNER_RULES));
    }
}

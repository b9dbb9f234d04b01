//! Verdicts: only a quorum of validators decides a dispute.

use crate::fixture::{Polity, fair, key, lie, public, third};
use identity::Signed;
use ledger::{DisputeStatus, Effect, Refusal};
use protocol::{Cause, Height, Right, TaskIndex, Time, Tx};

/// A polity in which nodes 104 and 105 have different outcomes for task 0.
fn disputed() -> (Polity, Signed<protocol::Job>) {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    polity.block(vec![polity.dispute(&order, 0, &[(104, fair(0)), (105, lie(0))])]);
    (polity, order)
}

fn status(polity: &Polity, order: &Signed<protocol::Job>) -> DisputeStatus {
    polity.ledger.dispute(&order.payload.id(), TaskIndex(0)).unwrap().status
}

#[test]
fn three_equal_rulings_of_four_validators_are_the_verdict() {
    let (mut polity, order) = disputed();
    let (job, task) = (order.payload.id(), TaskIndex(0));
    for by in [104, 101] {
        let tx = polity.verdict(by, &order, &[(0, Some(fair(0)))]);
        assert_eq!(polity.block(vec![tx]), []);
        assert_eq!(status(&polity, &order), DisputeStatus::Open);
    }
    let last = polity.verdict(103, &order, &[(0, Some(fair(0)))]);
    let effects = polity.block(vec![last.clone()]);
    let height = Height(4);
    let [
        Effect::Found(finding),
        Effect::Sanctioned(sanction),
        Effect::RosterChanged { .. },
        Effect::Ruled { outcome, refuted, home, .. },
    ] = &effects[..]
    else {
        panic!("{effects:?}")
    };
    assert_eq!((*outcome, refuted, *home), (Some(fair(0)), &vec![public(105)], public(101)));
    assert_eq!((finding.node, finding.owner), (public(105), public(5)));
    assert_eq!(finding.cause, Cause::Refuted { job, task });
    assert_eq!((finding.tx, finding.height, finding.time), (last.digest(), height, polity.time()));
    assert_eq!((sanction.owner, sanction.right, sanction.strike), (public(5), Right::Execute, 1));
    assert_eq!(sanction.until, polity.time().after_ms(10_000));
    assert_eq!(status(&polity, &order), DisputeStatus::Decided { outcome: fair(0), height });
    let record = polity.ledger.dispute(&job, task).unwrap();
    assert_eq!(record.refuted_nodes(fair(0)), [public(105)]);
    assert_eq!(record.rulings.len(), 3);
    assert_eq!(polity.ledger.findings().len(), 1);
}

#[test]
fn a_validator_that_ruled_otherwise_is_refuted_too() {
    let (mut polity, order) = disputed();
    let rule = |polity: &Polity, by, outcome| polity.verdict(by, &order, &[(0, Some(outcome))]);
    let txs = vec![
        rule(&polity, 101, fair(0)),
        rule(&polity, 102, lie(0)),
        rule(&polity, 103, fair(0)),
        rule(&polity, 104, fair(0)),
    ];
    let effects = polity.block(txs);
    let Some(Effect::Ruled { refuted, .. }) = effects.last() else { panic!("{effects:?}") };
    assert_eq!(refuted, &[public(105), public(102)]);
    assert!(polity.ledger.is_barred(&public(2)) && polity.ledger.is_barred(&public(5)));
    assert!(!polity.ledger.is_barred(&public(4)));
}

#[test]
fn a_refuted_validator_that_also_claimed_is_listed_once() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    polity.block(vec![polity.dispute(&order, 0, &[(104, lie(0)), (105, fair(0))])]);
    let mut txs: Vec<_> =
        (101..=103).map(|by| polity.verdict(by, &order, &[(0, Some(fair(0)))])).collect();
    txs.insert(0, polity.verdict(104, &order, &[(0, Some(lie(0)))]));
    let effects = polity.block(txs);
    let Some(Effect::Ruled { refuted, .. }) = effects.last() else { panic!("{effects:?}") };
    assert_eq!(refuted, &[public(104)]);
    assert_eq!(polity.ledger.findings().len(), 1);
}

#[test]
fn a_majority_of_claims_does_not_decide() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    let claims = [(102, fair(0)), (103, lie(0)), (104, lie(0)), (105, lie(0))];
    polity.block(vec![polity.dispute(&order, 0, &claims)]);
    let effects = polity.rule(&order, 0);
    let Some(Effect::Ruled { outcome, refuted, .. }) = effects.last() else { panic!() };
    assert_eq!((*outcome, refuted.len()), (Some(fair(0)), 3));
}

#[test]
fn the_verdict_may_be_an_outcome_that_no_node_claims() {
    let (mut polity, order) = disputed();
    let txs = (101..=103).map(|by| polity.verdict(by, &order, &[(0, Some(third(0)))])).collect();
    let effects = polity.block(txs);
    let Some(Effect::Ruled { outcome, refuted, .. }) = effects.last() else { panic!() };
    assert_eq!((*outcome, refuted.len()), (Some(third(0)), 2));
}

#[test]
fn only_validators_can_rule() {
    let (polity, order) = disputed();
    for by in [105, 110] {
        let tx = polity.verdict(by, &order, &[(0, Some(fair(0)))]);
        assert_eq!(polity.refusal(tx), Some(Refusal::NotAValidator(public(by))));
    }
}

#[test]
fn only_the_first_ruling_of_a_validator_counts() {
    let (mut polity, order) = disputed();
    let first = polity.verdict(101, &order, &[(0, Some(fair(0)))]);
    polity.block(vec![first.clone()]);
    assert_eq!(polity.refusal(first), Some(Refusal::NothingNew));
    let second = polity.verdict(101, &order, &[(0, Some(lie(0)))]);
    assert_eq!(polity.refusal(second), Some(Refusal::NothingNew));
    // A repeated ruling in the same transaction as a new one is ignored.
    polity.block(vec![polity.dispute(&order, 1, &[(104, fair(1)), (105, lie(1))])]);
    let both = polity.verdict(101, &order, &[(0, Some(lie(0))), (1, Some(fair(1)))]);
    polity.block(vec![both]);
    let record = |task| polity.ledger.dispute(&order.payload.id(), TaskIndex(task)).unwrap();
    assert_eq!(record(0).rulings, [(public(101), Some(fair(0)))]);
    assert_eq!(record(1).rulings, [(public(101), Some(fair(1)))]);
}

#[test]
fn rulings_without_an_open_dispute_are_refused() {
    let (mut polity, order) = disputed();
    let unknown = polity.verdict(101, &order, &[(1, Some(fair(1)))]);
    assert_eq!(polity.refusal(unknown), Some(Refusal::NothingNew));
    polity.rule(&order, 0);
    let late = polity.verdict(104, &order, &[(0, Some(lie(0)))]);
    assert_eq!(polity.refusal(late), Some(Refusal::NothingNew), "the dispute is decided");
}

#[test]
fn one_signature_decides_several_disputes() {
    let (mut polity, order) = disputed();
    polity.block(vec![polity.dispute(&order, 1, &[(103, lie(1)), (104, fair(1))])]);
    let found = [(0, Some(fair(0))), (1, Some(fair(1)))];
    let txs = (101..=103).map(|by| polity.verdict(by, &order, &found)).collect();
    let effects = polity.block(txs);
    let ruled = effects.iter().filter(|effect| matches!(effect, Effect::Ruled { .. })).count();
    assert_eq!(ruled, 2);
    assert!(polity.ledger.is_barred(&public(3)) && polity.ledger.is_barred(&public(5)));
}

#[test]
fn a_dispute_ends_as_soon_as_no_quorum_can_be_reached() {
    type Ruling = Option<protocol::OutcomeDigest>;
    let cases: [(&str, Vec<Ruling>); 4] = [
        ("two could not run it", vec![None, None]),
        ("one could not, and two differ", vec![Some(fair(0)), None, Some(lie(0))]),
        ("three differ", vec![Some(fair(0)), Some(lie(0)), Some(third(0))]),
        ("two against two", vec![Some(fair(0)), Some(lie(0)), Some(fair(0)), Some(lie(0))]),
    ];
    for (name, rulings) in cases {
        let (mut polity, order) = disputed();
        let last = rulings.len() - 1;
        for (n, outcome) in rulings.into_iter().enumerate() {
            let tx = polity.verdict(101 + n as u8, &order, &[(0, outcome)]);
            let effects = polity.block(vec![tx]);
            let ended = matches!(status(&polity, &order), DisputeStatus::Undecided { .. });
            assert_eq!((ended, effects.len()), (n == last, usize::from(n == last)), "{name}, {n}");
        }
        assert_eq!(polity.ledger.findings(), [], "{name}: the ledger records no fault");
        assert_eq!(polity.ledger.sanctions(), [], "{name}");
        // The filer is responsible only if the task cannot be run, not if validators lie.
        let failures = u32::from(name == "two could not run it");
        assert_eq!(polity.ledger.failures(&public(1)), failures, "{name}");
    }
}

#[test]
fn the_deadline_grows_with_the_number_of_open_disputes() {
    let (mut polity, order) = disputed();
    let verdict_ms = polity.ledger.params().verdict_ms;
    polity.block(vec![polity.dispute(&order, 1, &[(103, lie(1)), (104, fair(1))])]);
    let deadline = |task| {
        let record = polity.ledger.dispute(&order.payload.id(), TaskIndex(task)).unwrap();
        record.deadline.0 - polity.ledger.tip().time.0
    };
    assert_eq!(deadline(1), verdict_ms + verdict_ms / 8);
    assert!(deadline(0) <= verdict_ms);
}

#[test]
fn a_validator_that_cannot_run_the_task_does_not_stop_the_others() {
    let (mut polity, order) = disputed();
    polity.block(vec![polity.verdict(104, &order, &[(0, None)])]);
    assert_eq!(status(&polity, &order), DisputeStatus::Open);
    polity.rule(&order, 0);
    assert!(matches!(status(&polity, &order), DisputeStatus::Decided { .. }));
    assert!(
        !polity.ledger.is_barred(&public(4)),
        "a validator that cannot run the task is not sanctioned"
    );
}

#[test]
fn a_dispute_at_its_deadline_stays_undecided_without_sanctions() {
    let (mut polity, order) = disputed();
    let filed = polity.ledger.dispute(&order.payload.id(), TaskIndex(0)).unwrap().clone();
    let two: Vec<_> =
        [101, 102].map(|by| polity.verdict(by, &order, &[(0, Some(fair(0)))])).to_vec();
    polity.block(two);
    let mut in_time = Polity { genesis: polity.genesis.clone(), ledger: polity.ledger.clone() };
    let last = polity.verdict(103, &order, &[(0, Some(fair(0)))]);
    in_time.block_at(filed.deadline, vec![last.clone()]);
    assert!(matches!(status(&in_time, &order), DisputeStatus::Decided { .. }));
    assert_eq!(polity.block_at(filed.deadline, vec![]), []);
    let effects = polity.block_at(Time(filed.deadline.0 + 1), vec![]);
    let (job, task, home) = (order.payload.id(), TaskIndex(0), public(101));
    let height = polity.height();
    let ruled = Effect::Ruled { job, task, home, outcome: None, refuted: vec![], height };
    assert_eq!(effects, [ruled]);
    assert_eq!(status(&polity, &order), DisputeStatus::Undecided { height });
    assert_eq!((polity.ledger.findings(), polity.ledger.sanctions()), (&[][..], &[][..]));
    assert_eq!(
        polity.ledger.failures(&public(1)),
        0,
        "missing rulings do not count against the filer"
    );
    assert_eq!(polity.refusal(last), Some(Refusal::NothingNew), "the ruling is too late");
    let more = polity.dispute(&order, 0, &[(103, third(0)), (105, lie(0))]);
    assert_eq!(polity.refusal(more), Some(Refusal::Undecided { job, task }));
}

#[test]
fn repeated_failed_disputes_cost_the_right_to_file_them() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    for task in 0..3 {
        assert_eq!(polity.ledger.failures(&public(1)), task);
        let claims = [(104, fair(task)), (105, lie(task))];
        polity.block(vec![polity.dispute(&order, task, &claims)]);
        let effects = polity.leave_undecided(&order, task);
        assert_eq!(effects.len(), if task == 2 { 3 } else { 1 }, "{effects:?}");
    }
    let [sanction] = polity.ledger.sanctions() else { panic!("one sanction") };
    assert_eq!((sanction.owner, sanction.right, sanction.strike), (public(1), Right::Dispute, 1));
    assert_eq!(sanction.finding.cause, Cause::Unfounded { failed: 3 });
    assert_eq!(sanction.finding.node, public(101));
    assert!(!polity.ledger.may_dispute(&public(1)));
    assert!(!polity.ledger.is_barred(&public(1)), "the owner can still be drawn");
    assert_eq!(polity.ledger.roster().owner(&public(1)).unwrap().barred, None);
    let (owner, until) = (public(1), sanction.until);
    let claims = [(104, fair(5)), (105, lie(5))];
    let refused = polity.refusal(polity.dispute(&order, 5, &claims));
    assert_eq!(refused, Some(Refusal::Barred { owner, until }));
    assert_eq!(polity.refusal(polity.file(102, polity.disputed(&order, 5, &claims))), None);
    let height = polity.height().next();
    let effects = polity.block_at(until, vec![]);
    assert_eq!(effects, [Effect::Released { owner, right: Right::Dispute, height }]);
    assert_eq!(polity.ledger.failures(&owner), 0, "the failures are reset");
    assert_eq!(polity.refusal(polity.dispute(&order, 5, &claims)), None);
}

#[test]
fn a_successful_dispute_resets_the_failures() {
    let mut polity = Polity::new();
    let order = polity.order(2, 3);
    for task in [0, 1, 3, 4] {
        let claims = [(103, fair(task)), (104, lie(task))];
        polity.block(vec![polity.dispute(&order, task, &claims)]);
        polity.leave_undecided(&order, task);
        if task == 1 {
            assert_eq!(polity.ledger.failures(&public(1)), 2);
            polity.refute(&order, 2, 105);
            assert_eq!(polity.ledger.failures(&public(1)), 0);
        }
    }
    assert_eq!(polity.ledger.failures(&public(1)), 2);
    assert!(polity.ledger.may_dispute(&public(1)));
}

#[test]
fn wrong_claims_after_the_verdict_are_refuted_at_once() {
    let (mut polity, order) = disputed();
    polity.rule(&order, 0);
    let (job, task) = (order.payload.id(), TaskIndex(0));
    let equal = polity.dispute(&order, 0, &[(103, fair(0)), (104, fair(0)), (105, lie(0))]);
    assert_eq!(polity.refusal(equal), Some(Refusal::NotACandidate(public(105))));
    // In a draw before the sanction, the liar was a candidate.
    let at_draw = |claims: &[_]| {
        let dispute = protocol::Dispute { drawn: Height(1), ..polity.disputed(&order, 0, claims) };
        polity.file(101, dispute)
    };
    let known = at_draw(&[(103, fair(0)), (105, lie(0))]);
    assert_eq!(
        polity.refusal(known),
        Some(Refusal::NothingNew),
        "the verdict confirms the new one"
    );
    let late = at_draw(&[(103, third(0)), (104, fair(0))]);
    let effects = polity.block(vec![late.clone()]);
    let [Effect::Found(finding), Effect::Sanctioned(_), Effect::RosterChanged { .. }] =
        &effects[..]
    else {
        panic!("{effects:?}")
    };
    assert_eq!((finding.node, finding.tx), (public(103), late.digest()));
    assert_eq!(finding.cause, Cause::Refuted { job, task });
    let record = polity.ledger.dispute(&job, task).unwrap();
    assert_eq!(record.claims.last(), Some(&(public(103), third(0))));
    assert!(record.txs.iter().any(|(tx, _)| *tx == late.digest()));
    assert_eq!(polity.refusal(late), Some(Refusal::NothingNew));
}

#[test]
fn a_changed_verdict_is_invalid_and_an_audit_is_not_a_verdict() {
    let (polity, order) = disputed();
    let Tx::Verdict(mut verdicts) = polity.verdict(101, &order, &[(0, Some(fair(0)))]) else {
        panic!("the transaction is a verdict")
    };
    verdicts.payload.rulings[0].outcome = Some(lie(0));
    assert!(ledger::CheckedTx::new(Tx::Verdict(verdicts), polity.network()).is_err());
    let audit = Tx::Audit(polity.audit(101, &order, 0, fair(0)));
    assert_eq!(polity.refusal(audit), Some(Refusal::NotAnAuditor(key(101).public())));
}

//! Standing orders: statements about added tasks are valid only for the tasks that were added.

use crate::{
    fixture::{Polity, agree, fair, key, lie, public, sign_addition},
    rules::updated,
};
use identity::Signed;
use ledger::{Effect, Refusal};
use objects::{Cid, Codec};
use protocol::{
    Addition, Agreements, Checkpoints, Height, Job, Kind, RULES, Ruling, TaskIndex, Tx, Verdicts,
    draw, limits,
};

fn standing(polity: &Polity) -> Signed<Job> {
    polity.order_with(|job| {
        (job.kind, job.tasks) = (Kind::Standing, 0);
        job.expires = polity.time().after_ms(100_000);
        job.issued = polity.time();
    })
}

fn addition(first: u32, name: &str) -> Addition {
    let table = Cid::of(Codec::DagCbor, name.as_bytes());
    Addition { first: TaskIndex(first), table, home: None }
}

/// An agreement on tasks of an addition by the drawn nodes.
fn agreed(polity: &Polity, order: &Signed<Job>, addition: Addition, tasks: &[u32]) -> Agreements {
    let drawn = polity.height();
    let id = order.payload.id();
    let choose = |task: TaskIndex| {
        let beacon = polity.ledger.beacon_at(drawn).unwrap();
        let roster = &polity.ledger.roster_at(drawn).unwrap();
        draw::select_executors(&draw::candidates(beacon, &id, task, roster), &[], 2)
    };
    polity.agreed_in(order, Some(addition), tasks, choose)
}

#[test]
fn added_tasks_become_final_once_whichever_addition_names_them() {
    let old = Polity::new();
    let order = standing(&old);
    let early = agree(agreed(&old, &order, addition(0, "a"), &[0]));
    assert_eq!(old.refusal(early), Some(Refusal::UnknownKind(Kind::Standing)));

    let mut polity = updated();
    let order = standing(&polity);
    let id = order.payload.id();
    let effects = polity.block(vec![agree(agreed(&polity, &order, addition(0, "a"), &[0, 9]))]);
    assert!(matches!(&effects[..], [Effect::Settled { job, .. }] if *job == id), "{effects:?}");
    polity.block(vec![agree(agreed(&polity, &order, addition(500, "b"), &[777]))]);
    let is_final = |task| polity.ledger.is_final(&id, TaskIndex(task));
    assert_eq!([0, 9, 10, 777, 778].map(is_final), [true, true, false, true, false]);
    let again = agree(agreed(&polity, &order, addition(9, "other tasks"), &[9]));
    assert_eq!(polity.refusal(again), Some(Refusal::Final { job: id, task: TaskIndex(9) }));
}

fn signed(agreements: &Agreements, addition: Addition) -> Addition {
    sign_addition(&agreements.order, addition, 101)
}

#[test]
fn only_the_home_can_add_tasks() {
    let polity = updated();
    let order = standing(&polity);
    let mut agreements = agreed(&polity, &order, addition(0, "a"), &[1]);
    agreements.additions = vec![sign_addition(&order, addition(0, "a"), 104)];
    let stranger = Refusal::NotTheHome(public(104));
    assert_eq!(polity.refusal(agree(agreements.clone())), Some(stranger));
    agreements.additions = vec![addition(0, "a")];
    agreements.sign(&key(101));
    let error = agreements.check(polity.network()).unwrap_err().to_string();
    assert!(error.contains("has not signed it"), "{error}");
    // The signature for another place is not valid here.
    let mut moved = sign_addition(&order, addition(1, "a"), 101);
    moved.first = TaskIndex(0);
    agreements.additions = vec![moved];
    agreements.sign(&key(101));
    assert!(agreements.check(polity.network()).is_err());
}

#[test]
fn an_agreement_names_the_addition_that_its_executors_named() {
    let polity = updated();
    let order = standing(&polity);
    let good = agreed(&polity, &order, addition(0, "a"), &[1]);
    assert!(good.check(polity.network()).is_ok());
    let refused = |change: fn(&mut Agreements)| {
        let mut changed = good.clone();
        change(&mut changed);
        changed.sign(&key(101));
        changed.check(polity.network()).unwrap_err().to_string()
    };
    let other = refused(|a| a.additions = vec![signed(a, addition(0, "b"))]);
    assert!(other.contains("belongs to another job"), "{other}");
    let moved = refused(|a| a.additions = vec![signed(a, addition(1, "a"))]);
    assert!(moved.contains("belongs to another job"), "{moved}");
    let none = refused(|a| a.additions.clear());
    assert!(none.contains("belongs to another job"), "{none}");
    let surplus = refused(|a| a.additions.push(signed(a, addition(2, "b"))));
    assert!(surplus.contains("additions"), "{surplus}");
    let beyond = agreed(&polity, &order, addition(0, "a"), &[limits::TASKS]);
    assert!(beyond.check(polity.network()).is_err());
}

#[test]
fn a_verdict_is_about_the_tasks_of_one_addition() {
    let mut polity = updated();
    let order = standing(&polity);
    let (real, other) = (addition(0, "a"), addition(0, "made up by the home"));
    let id = order.payload.id();
    // The home lets liars dispute a task that it has made up.
    let made_up = polity.disputed_in(&order, Some(other), 0, &[(102, lie(0)), (103, fair(1))]);
    polity.block(vec![polity.file(101, made_up)]);
    let rule = |polity: &mut Polity, addition: Addition, outcome| {
        let job = addition.id(&id);
        for by in [101, 102, 103] {
            let ruling = Ruling { job, task: TaskIndex(0), outcome: Some(outcome) };
            let key = key(by);
            let verdicts = Verdicts::sign(vec![ruling], polity.network(), &key);
            polity.block(vec![Tx::Verdict(Box::new(verdicts))]);
        }
    };
    rule(&mut polity, other, fair(1));
    // That verdict does not refute nodes that ran the real task.
    let claims = [(103, lie(0)), (104, fair(0))];
    let real_dispute = polity.disputed_in(&order, Some(real), 0, &claims);
    polity.block(vec![polity.file(101, real_dispute.clone())]);
    let again = polity.file(101, real_dispute.clone());
    assert_eq!(polity.refusal(again), Some(Refusal::NothingNew));
    let record = polity.ledger.dispute(&real.id(&id), TaskIndex(0)).unwrap();
    assert!(record.is_open());
    assert_eq!(record.standing, Some(id));
    rule(&mut polity, real, fair(0));
    let found: Vec<_> = polity.ledger.findings().iter().map(|finding| finding.node).collect();
    assert!(!found.contains(&public(104)), "it was honest");
    assert!(found.contains(&public(103)));

    let mut mixed = real_dispute;
    mixed.addition = Some(other);
    assert!(mixed.check_claims(polity.network()).is_err(), "the claims name another addition");
    mixed.addition = None;
    assert!(mixed.check_claims(polity.network()).is_err());
    assert!(polity.height() > Height(0));
}

#[test]
fn an_order_in_segments_needs_rules_9_and_is_bounded_in_number_and_time() {
    const DAY_MS: u64 = 86_400_000;
    let segment = |polity: &Polity, days: u64, index: u32| {
        let order = polity.order_with(|job| {
            (job.tasks, job.terms.checkpoints) = (2, Some(Checkpoints::new(3, None)));
            (job.issued, job.expires) = (polity.time(), polity.time().after_ms(days * DAY_MS));
        });
        agreed(polity, &order, addition(index, "state"), &[index])
    };
    let old = Polity::with(|params| params.rules = 8);
    assert_eq!(old.refusal(agree(segment(&old, 1, 2))), Some(Refusal::UnknownKind(Kind::Sweep)));

    let mut polity = Polity::with(|params| params.rules = RULES);
    let is_valid = |index| segment(&polity, 1, index).check(polity.network()).is_ok();
    assert_eq!([1, 2, 5, 6].map(is_valid), [false, true, true, false]);
    let refusal = polity.refusal(agree(segment(&polity, 29, 2)));
    assert!(matches!(refusal, Some(Refusal::Lifetime { .. })), "{refusal:?}");
    let late = agree(segment(&polity, 28, 2));
    polity.block_at(polity.time().after_ms(27 * DAY_MS), vec![]);
    assert_eq!(polity.refusal(late), None);
}

#[test]
fn nobody_pays_for_segments_that_the_home_of_another_owner_adds() {
    let polity = Polity::with(|params| params.rules = RULES);
    let refusal = |submitter: u8, price: Option<&str>| {
        let order = polity.order_with(|job| {
            job.tasks = 2;
            job.terms.checkpoints = Some(Checkpoints::new(3, None));
            job.terms.price = price.map(|price| price.to_string().try_into().unwrap());
        });
        let order = Signed::new(order.payload, polity.network(), &key(submitter));
        polity.refusal(agree(agreed(&polity, &order, addition(2, "state"), &[2])))
    };
    assert_eq!(refusal(2, Some("1")), Some(Refusal::ForeignHome));
    assert_eq!([refusal(1, Some("1")), refusal(2, None)], [None, None]);
}

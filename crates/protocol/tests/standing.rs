//! The receipt of a standing order has all tasks that were added to it, and no others pass.

use crate::fixture;
use fixture::{
    admission, key, network, order, outcome, part_with, segments, sign_statements_as,
    standing::{additions, agreements, body, covered_body, empty, found, id_of, standing, table},
};
use identity::{Signed, canonical};
use protocol::{
    Addition, Agreed, Agreements, Body, Common, Cover, InputPlace, Job, Kind, NotAgreed, Outcome,
    Placement, Receipt, ReceiptError, TaskIndex, TaskSource, UnrecordedPart,
};

fn verify(body: Body) -> Result<(), ReceiptError> {
    let receipt = Receipt::seal(body, network(), &key(101));
    // The file has the same content, whether it is valid or not.
    assert!(Receipt::decode(&receipt.encode()).unwrap() == receipt);
    receipt.verify(Some(network())).map(drop)
}

#[test]
fn a_receipt_has_all_added_tasks_by_their_index() {
    let receipt = Receipt::seal(body(), network(), &key(101));
    let report = receipt.verify(Some(network())).unwrap();
    assert_eq!((report.settled.len(), report.unsettled.len()), (3, 1));
    assert_eq!(report.job, standing().payload.id());
    let tables = receipt.body.tables();
    let names = (0..5).map(|task| tables.name(TaskIndex(task)).map(|name| name.into_owned()));
    assert_eq!(
        names.collect::<Vec<_>>(),
        ["a", "b", "a", "c"]
            .map(|n| Some(n.into()))
            .into_iter()
            .chain([None])
            .collect::<Vec<Option<String>>>()
    );
    let (small, large) = (receipt.encode().len(), canonical::encode(&receipt).len());
    assert!(small < large, "the file leaves out what can be computed");
    let job = &receipt.body.order.payload;
    assert_eq!(tables.key_of(job, TaskIndex(0)), tables.key_of(job, TaskIndex(2)), "equal tasks");
    let (plain, places) = (table(&["a"]), vec![InputPlace { name: "a".into(), path: None }]);
    let placed = plain.clone().with_common(Common { places, ..Common::default() });
    assert_ne!(job.key_of(&plain, &plain.rows()[0]), job.key_of(&placed, &placed.rows()[0]));
}

#[test]
fn a_receipt_with_other_tasks_than_those_that_ran_is_refused() {
    type Change = fn(&mut Body);
    let cases: [(&str, Change, ReceiptError); 7] = [
        ("dropped", |b| drop(b.added.remove(1)), ReceiptError::Addition(TaskIndex(2))),
        ("swapped", |b| b.added.swap(0, 1), ReceiptError::Addition(TaskIndex(0))),
        ("another", |b| b.added[1] = table(&["b"]), ReceiptError::Addition(TaskIndex(2))),
        (
            "split",
            |b| b.added.splice(..1, [table(&["a"]), table(&["b"])]).for_each(drop),
            ReceiptError::Addition(TaskIndex(0)),
        ),
        ("one more", |b| b.added.push(table(&["d"])), ReceiptError::Coverage(TaskIndex(4))),
        ("the last is missing", |b| drop(b.added.pop()), ReceiptError::Coverage(TaskIndex(3))),
        ("an empty one", |b| b.added.push(empty()), ReceiptError::Table),
    ];
    assert_eq!(verify(body()), Ok(()));
    for (name, change, expected) in cases {
        let mut changed = body();
        change(&mut changed);
        assert_eq!(verify(changed), Err(expected), "{name}");
    }
    let mut sweep = fixture::body();
    sweep.added = vec![table(&["a"])];
    assert_eq!(verify(sweep), Err(ReceiptError::Table), "no other order has added tasks");
}

#[test]
fn a_standing_order_has_no_tasks_of_its_own_and_is_not_sealed() {
    let check = |change: fn(&mut Job)| {
        let mut job = standing().payload;
        change(&mut job);
        Job::check(&Signed::new(job, network(), &key(1)), network()).is_ok()
    };
    assert!(check(|_| {}));
    assert!(!check(|job| job.tasks = 1));
    assert!(!check(|job| job.placement = Placement::Sealed));
    assert!(!check(|job| job.kind = Kind::Sweep), "a sweep has tasks");
}

#[test]
fn nodes_find_an_added_task_in_its_table() {
    let job = standing().payload;
    let addition = additions()[0];
    let source = TaskSource::new(&job, Some(&addition), TaskIndex(1)).unwrap();
    assert_eq!(
        (source.id, source.index, source.order.table),
        (id_of(1), TaskIndex(1), addition.table)
    );
    assert_eq!(TaskSource::new(&job, None, TaskIndex(0)), None);
    assert_eq!(TaskSource::new(&job, Some(&additions()[1]), TaskIndex(1)), None, "it comes before");
    assert_eq!(TaskSource::new(&order().payload, Some(&addition), TaskIndex(0)), None);
    let own = TaskSource::new(&order().payload, None, TaskIndex(2)).unwrap();
    assert_eq!((own.id, own.index), (order().payload.id(), TaskIndex(2)));
    assert!(admission().check(network()).is_ok());
}

#[test]
fn a_step_on_the_ledger_covers_the_outcomes_that_its_table_names_and_no_others() {
    let heights = |covered| {
        let receipt = Receipt::seal(covered_body(covered), network(), &key(101));
        let report = Receipt::decode(&receipt.encode()).unwrap().verify(Some(network())).unwrap();
        let heights = report.agreed.values().map(|task| task.covered_at);
        (heights.collect::<Vec<_>>(), report.settled[&TaskIndex(2)].height)
    };
    let (covered_at, height) = heights([found(0), found(1)]);
    assert_eq!(covered_at, [Some(height); 2]);
    assert_eq!(heights([found(0), Outcome { fuel: 1, ..found(1) }]).0, [None; 2]);
}

#[test]
fn a_covered_step_covers_the_steps_that_its_own_table_names() {
    let mut body = covered_body([found(0), found(1)]);
    let cover = Cover::new(TaskIndex(2), TaskIndex(3), &[body.outcomes[0].digest()]);
    let last = table(&["d"]).with_common(Common { cover: Some(cover), ..Common::default() });
    let order = standing().payload.id();
    let addition = Addition::signed(order, (TaskIndex(3), last.cid()), network(), &key(101));
    let fourth = Outcome { job: addition.id(&order), ..outcome(3) };
    let signed = sign_statements_as(fourth.job, 3, &[102, 103].map(|n| (n, fourth.clone())));
    let third = body.parts.remove(0).agreements;
    let tasks =
        vec![Agreed { task: fourth.task, outcome: fourth.digest(), ..third.tasks[0].clone() }];
    let (additions, commits, reveals) = (vec![addition], signed.commits, signed.reveals);
    body.parts.push(part_with(Agreements { additions, commits, reveals, tasks, ..agreements() }));
    let outcomes = std::mem::replace(&mut body.outcomes, vec![fourth]);
    body.unrecorded.push(UnrecordedPart { agreements: third, outcomes });
    body.added.push(last);
    let report = Receipt::seal(body, network(), &key(101)).verify(Some(network())).unwrap();
    assert_eq!((report.agreed.len(), report.uncovered().count()), (3, 0));
}

#[test]
fn agreed_steps_are_checked_like_final_ones() {
    type Change = fn(&mut Body);
    let cases: [(&str, Change); 6] = [
        ("another outcome", |b| b.unrecorded[0].outcomes[1].fuel += 1),
        ("no outcome", |b| drop(b.unrecorded[0].outcomes.pop())),
        ("one replica", |b| drop(b.unrecorded[0].agreements.reveals.pop())),
        ("an invented verdict", |b| b.unrecorded[0].agreements.tasks[0].decided = true),
        ("twice", |b| b.unrecorded.push(b.unrecorded[0].clone())),
        ("left out", |b| b.unrecorded.clear()),
    ];
    for (name, change) in cases {
        let mut body = covered_body([found(0), found(1)]);
        change(&mut body);
        assert!(verify(body).is_err(), "{name}");
    }
}

#[test]
fn the_result_of_a_task_is_its_last_segment_unless_that_is_a_checkpoint() {
    for (later, last) in [(4, Some(5)), (3, None)] {
        let body = segments::body(&segments::GENUINE[..later]);
        assert_eq!(verify(body.clone()), Ok(()));
        let report = Receipt::seal(body.clone(), network(), &key(101)).verify(None).unwrap();
        let result = |task| report.result_of(&body, TaskIndex(task)).map(|found| found.task.0);
        assert_eq!([0, 1, 3].map(result), [last, Some(3), None]);
        let why = report.why_no_result(&body, TaskIndex(0));
        assert_eq!(why, last.is_none().then_some(&NotAgreed::Unfinished));
    }
}

#[test]
fn each_segment_must_start_from_the_state_of_the_one_before() {
    for (name, index, body) in segments::broken_chains() {
        assert_eq!(verify(body), Err(ReceiptError::Segment(TaskIndex(index))), "{name}");
    }
    for (name, body) in segments::forgeries() {
        assert!(verify(body).is_err(), "{name}");
    }
}

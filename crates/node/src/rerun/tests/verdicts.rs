//! Tests of the verdicts of validators on disputes.

use super::fixture::{TASK, World, key, lie, other_lie};
use crate::rerun::{self, Parts, Rerun, TICK_MS};
use execution::{Engine, GuestInterface};
use futures::FutureExt;
use identity::Digest;
use node_core::chain::Submit;
use protocol::{
    JobId, Limits, OutcomeDigest, Ruling, Time, Tx, VERDICT_RULES, Verdicts,
    port::{Answer, Clock},
};
use sim::clock::FrozenClock;
use std::sync::Arc;
use tokio::sync::mpsc;

/// The outcome in a single verdict with a single ruling.
fn found(sent: &[Tx]) -> Option<OutcomeDigest> {
    let [Tx::Verdict(verdicts)] = sent else { panic!("one verdict was expected: {sent:?}") };
    assert_eq!(verdicts.payload.rulings.len(), 1);
    verdicts.payload.rulings[0].outcome
}

/// Node 102 claims the right outcome, node 103 a wrong one, and the home disputes.
async fn disputed() -> (World, OutcomeDigest) {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let honest = world.honest(&order).await;
    world.block(vec![world.dispute(&order, &[(102, honest), (103, lie())])]).await;
    (world, honest)
}

#[tokio::test]
async fn a_validator_signs_its_outcome_and_repeats_the_same_verdict_after_a_restart() {
    let (world, honest) = disputed().await;
    let mut rerun = world.rerun(104);
    assert!(rerun.step().await.unwrap());
    assert!(!rerun.step().await.unwrap(), "a validator rules once");
    let sent = world.sent();
    assert_eq!(found(&sent), Some(honest));
    let mut restarted = world.rerun(104);
    while restarted.step().await.unwrap() {}
    assert_eq!(world.sent(), sent, "the same bytes");
    world.block(sent).await;
    let mut restarted = world.rerun(104);
    assert!(!restarted.step().await.unwrap(), "the ledger has the ruling of this node");
    assert_eq!(world.sent(), []);
}

#[tokio::test]
async fn a_verdict_is_submitted_again_until_the_ledger_has_it() {
    let (world, _) = disputed().await;
    let mut rerun = world.rerun(104);
    while rerun.step().await.unwrap() {}
    let sent = world.sent();
    rerun.step().await.unwrap();
    assert_eq!(world.sent(), [], "not yet submitted again");
    let wake = rerun.next_wake().expect("it is submitted again even without a new block");
    world.clock.set(wake);
    rerun.step().await.unwrap();
    assert_eq!(world.sent(), sent);
    world.block(sent).await;
    world.clock.set(wake.after_ms(60_000));
    rerun.step().await.unwrap();
    assert_eq!((world.sent(), rerun.next_wake()), (Vec::new(), None));
}

#[tokio::test]
async fn a_node_that_is_not_a_validator_does_not_rule() {
    let (world, _) = disputed().await;
    assert!(!world.rerun(105).step().await.unwrap());
    assert_eq!(world.sent(), []);
}

#[tokio::test]
async fn a_validator_looks_for_missing_inputs_until_a_third_of_the_time_is_left() {
    let world = World::new().await;
    let order = world.order();
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    let deadline = world.chain.ledger().disputes().next().unwrap().deadline;
    let mut rerun = world.rerun(104);
    let mut tried = 0;
    while world.chain.ledger().params().verdict_ms / 3 <= deadline.since_ms(world.clock.now()) {
        while rerun.step().await.unwrap() {
            tried += 1;
        }
        assert_eq!(world.sent(), [], "the validator has not ruled yet");
        world.clock.set(rerun.next_wake().expect("the task is tried again"));
    }
    assert!(tried > 1, "{tried}");
    while rerun.step().await.unwrap() {}
    assert_eq!(found(&world.sent()), None);
}

#[tokio::test]
async fn a_validator_rules_when_missing_inputs_arrive_later() {
    let world = World::new().await;
    let order = world.order();
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    let mut rerun = world.rerun(104);
    while rerun.step().await.unwrap() {}
    world.store_inputs().await;
    world.clock.set(rerun.next_wake().expect("the task is tried again"));
    while rerun.step().await.unwrap() {}
    assert_eq!(found(&world.sent()), Some(world.honest(&order).await));
}

#[tokio::test]
async fn a_validator_rules_on_orders_for_every_released_engine() {
    for interface in
        [GuestInterface::V3, GuestInterface::V4, GuestInterface::V5, GuestInterface::V6]
    {
        let world = World::new().await;
        world.store_inputs().await;
        let order = world.order_for(Engine::fingerprint_with(interface));
        let honest = world.honest(&order).await;
        world.block(vec![world.dispute(&order, &[(102, honest), (103, lie())])]).await;
        let mut rerun = world.rerun(104);
        while rerun.step().await.unwrap() {}
        assert_eq!(found(&world.sent()), Some(honest), "{interface:?}");
    }
}

#[tokio::test]
async fn a_validator_with_another_engine_rules_without_an_outcome_at_once() {
    let world = World::new().await;
    let order = world.order_for(Digest([3; 32]));
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    let mut rerun = world.rerun(104);
    while rerun.step().await.unwrap() {}
    assert_eq!(found(&world.sent()), None);
}

#[tokio::test]
async fn a_running_validator_rules_on_new_disputes() {
    let world = World::new().await;
    world.store_inputs().await;
    let order = world.order();
    let honest = world.honest(&order).await;
    let (sender, mut submitted) = mpsc::channel(8);
    let submit: Submit = Arc::new(move |tx| {
        let sender = sender.clone();
        Box::pin(async move { sender.send(tx).await.map_err(|error| error.to_string()) })
    });
    let disputing = async {
        world.block(vec![world.dispute(&order, &[(102, honest), (103, lie())])]).await;
        submitted.recv().await.expect("the role submits a verdict")
    };
    tokio::select! {
        biased;
        ended = rerun::run(world.parts_with(104, submit)) => panic!("the role ended: {ended:?}"),
        tx = disputing => assert_eq!(found(&[tx]), Some(honest)),
    }
}

const ENDLESS: &str = "(loop $again (br $again))";

/// Jumps to the end of every wait.
struct HastyClock(Arc<FrozenClock>);

impl Clock for HastyClock {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn until(&self, at: Time) -> Answer<'static, ()> {
        self.0.set(at);
        std::future::ready(()).boxed()
    }
}

/// One step during which time passes.
async fn hasty_step(world: &World, rerun: &mut Rerun) {
    rerun.parts.steady = Arc::new(HastyClock(world.clock.clone()));
    assert!(rerun.step().await.unwrap());
    rerun.parts.steady = world.clock.clone();
}

/// An owner disputes a task of its own.
async fn file(world: &World, owner: u8, body: &str, limits: Limits) -> JobId {
    let order = world.order_of(owner, body, limits).await;
    world.block(vec![world.dispute(&order, &[(102, lie()), (103, other_lie())])]).await;
    order.payload.id()
}

#[tokio::test]
async fn endless_tasks_of_one_filer_do_not_hold_up_the_verdicts_of_another() {
    let world = World::under(VERDICT_RULES).await;
    let endless = file(&world, 5, ENDLESS, Limits::default()).await;
    file(&world, 5, ENDLESS, Limits { wall_ms: 86_400_000, ..Limits::default() }).await;
    let short = file(&world, 1, "", Limits::default()).await;
    let mut rerun = world.rerun(104);
    hasty_step(&world, &mut rerun).await;
    assert_eq!(rerun.next_dispute().unwrap().1.job, short);
    assert!(rerun.step().await.unwrap());
    hasty_step(&world, &mut rerun).await;
    let sent = world.sent();
    let [Tx::Verdict(verdicts)] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!(verdicts.payload.rulings.len(), 2, "they went out before the third run ended");
    let has_outcome = |job: JobId| verdicts.payload.on(&job, TASK).unwrap().outcome.is_some();
    assert_eq!([endless, short].map(has_outcome), [false, true]);
}

#[tokio::test]
async fn a_run_stops_when_its_dispute_is_closed() {
    let world = World::under(VERDICT_RULES).await;
    let job = file(&world, 5, ENDLESS, Limits::default()).await;
    let steady = Arc::new(HastyClock(world.clock.clone()));
    let mut rerun = Rerun::new(Parts { steady, ..world.parts(104) }, world.height());
    let (_, record) = rerun.next_dispute().unwrap();
    let give_up = |node: u8| {
        let rulings = vec![Ruling { job, task: TASK, outcome: None }];
        Tx::Verdict(Box::new(Verdicts::sign(rulings, world.chain.network(), &key(node))))
    };
    world.block(vec![give_up(101), give_up(102)]).await;
    let began = world.clock.now();
    rerun.rule(&record).await.unwrap();
    assert_eq!(world.clock.now().since_ms(began), TICK_MS);
    // The thread is free again.
    world.honest(&world.order()).await;
}

#[tokio::test]
async fn a_validator_judges_a_task_by_what_it_uses_and_not_by_its_limits() {
    let limits = Limits { memory_bytes: 4 << 30, wall_ms: 1, ..Limits::default() };
    let slow = "(local $n i32) (loop $again
        (local.set $n (i32.add (local.get $n) (i32.const 1)))
        (br_if $again (i32.lt_u (local.get $n) (i32.const 200000000))))";
    let large = "(drop (memory.grow (i32.const 100)))";
    let huge = "(drop (memory.grow (i32.const 60000)))";
    let sent = async |rules: u32, body: &str| {
        let world = World::under(rules).await;
        file(&world, 5, body, limits).await;
        let mut rerun = world.rerun(104);
        while rerun.step().await.unwrap() {}
        world.sent()
    };
    assert!(found(&sent(VERDICT_RULES, slow).await).is_some());
    assert_eq!(found(&sent(VERDICT_RULES, large).await), None);
    assert!(found(&sent(VERDICT_RULES - 1, large).await).is_some(), "nobody else could settle it");
    assert_eq!(sent(VERDICT_RULES - 1, huge).await, [], "a report would count against the filer");
}

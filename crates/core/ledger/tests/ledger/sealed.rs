//! Sealed orders: first on the ledger, then drawn with the beacon of the next block.

use crate::fixture::{Polity, agree, fair, key, lie, public};
use identity::Signed;
use ledger::{Effect, Refusal};
use protocol::{Dispute, Height, Job, Placement, Time, Tx};

fn sealed(polity: &Polity) -> Signed<Job> {
    polity.order_with(|job| job.placement = Placement::Sealed)
}

fn place(order: &Signed<Job>) -> Tx {
    Tx::Order(Box::new(order.clone()))
}

#[test]
fn an_agreement_on_a_sealed_job_needs_its_order_on_the_ledger() {
    let mut polity = Polity::new();
    let order = sealed(&polity);
    let id = order.payload.id();
    let early = agree(polity.agreed(&order, &[0]));
    let refused = polity.refusal(early).unwrap();
    assert_eq!(refused, Refusal::NotOrdered(id));
    assert!(refused.is_temporary(), "the order may be added later");
    let effects = polity.block(vec![place(&order)]);
    let (job, home, height) = (id, public(101), Height(1));
    assert_eq!(effects, [Effect::Ordered { job, home, height }]);
    assert_eq!(polity.ledger.order_height(&id), Some(height));
    polity.block(vec![]);
    polity.block(vec![]);
    let with = |drawn| polity.refusal(agree(polity.agreed_at(&order, &[0], Height(drawn))));
    assert_eq!(with(0), Some(Refusal::OtherDraw(id)), "the beacon was known before the order");
    assert_eq!(with(1), Some(Refusal::OtherDraw(id)), "the proposer knew this beacon");
    assert_eq!(with(2), None);
    assert_eq!(with(3), Some(Refusal::OtherDraw(id)));
}

#[test]
fn the_block_after_the_order_cannot_hold_its_agreement() {
    let mut polity = Polity::new();
    let order = sealed(&polity);
    polity.block(vec![place(&order)]);
    let mut agreements = polity.agreed(&order, &[0]);
    agreements.drawn = Height(2);
    let refused = polity.refusal(agree(agreements)).unwrap();
    assert_eq!(refused, Refusal::Drawn(Height(2)));
    assert!(refused.is_temporary());
}

#[test]
fn only_sealed_orders_are_accepted_and_only_once() {
    let mut polity = Polity::new();
    let order = sealed(&polity);
    let id = order.payload.id();
    polity.block(vec![place(&order)]);
    polity.block(vec![]);
    assert_eq!(polity.refusal(place(&order)), Some(Refusal::Ordered(id)));
    let by_another = Signed::new(order.payload, polity.network(), &key(2));
    assert_eq!(
        polity.refusal(place(&by_another)),
        Some(Refusal::Ordered(id)),
        "an id has only one order"
    );
    assert_eq!(polity.ledger.order_height(&id), Some(Height(1)), "the first order counts");
    let fast = polity.order(2, 3);
    let refused = polity.refusal(place(&fast));
    assert_eq!(refused, Some(Refusal::NotSealed(fast.payload.id())));
}

#[test]
fn an_order_needs_a_known_owner_and_home_and_a_valid_lifetime() {
    let polity = Polity::new();
    let with = |by: u8, change: fn(&mut Job)| {
        let mut job = sealed(&polity).payload;
        change(&mut job);
        polity.refusal(place(&Signed::new(job, polity.network(), &key(by))))
    };
    assert_eq!(with(1, |_| {}), None);
    assert_eq!(with(77, |_| {}), Some(Refusal::NotAnOwner(public(77))));
    assert_eq!(with(1, |job| job.home = public(110)), Some(Refusal::NotANode(public(110))));
    let lasting = with(1, |job| job.expires = job.issued.after_ms(8 * 86_400_000));
    assert!(matches!(lasting, Some(Refusal::Lifetime { .. })));
    let past = with(1, |job| (job.issued, job.expires) = (Time(1), Time(1_000)));
    assert!(matches!(past, Some(Refusal::Expired { .. })));
}

#[test]
fn orders_are_dropped_when_they_expire() {
    let mut polity = Polity::new();
    let order = polity.order_with(|job| {
        job.placement = Placement::Sealed;
        job.expires = Time(3_000);
    });
    let id = order.payload.id();
    polity.block(vec![place(&order)]);
    polity.block_at(Time(3_000), vec![]);
    assert_eq!(polity.ledger.order_height(&id), Some(Height(1)));
    polity.block_at(Time(3_001), vec![]);
    assert_eq!(polity.ledger.order_height(&id), None);
    assert!(matches!(polity.refusal(place(&order)), Some(Refusal::Expired { .. })));
}

#[test]
fn a_sealed_order_needs_the_next_block() {
    let mut polity = Polity::new();
    assert!(!polity.ledger.needs_next_block());
    polity.block(vec![place(&sealed(&polity))]);
    assert!(polity.ledger.needs_next_block());
    polity.block(vec![]);
    assert!(!polity.ledger.needs_next_block());
    polity.block(vec![agree(polity.agreed(&polity.order(2, 3), &[0]))]);
    assert!(!polity.ledger.needs_next_block(), "this polity has no audits");
}

#[test]
fn a_dispute_about_a_sealed_job_needs_the_right_beacon() {
    let mut polity = Polity::new();
    let order = sealed(&polity);
    let id = order.payload.id();
    let claims = [(104, fair(0)), (105, lie(0))];
    let early = polity.dispute(&order, 0, &claims);
    assert_eq!(polity.refusal(early), Some(Refusal::NotOrdered(id)));
    polity.block(vec![place(&order)]);
    polity.block(vec![]);
    let with = |drawn| {
        let dispute = Dispute { drawn: Height(drawn), ..polity.disputed(&order, 0, &claims) };
        polity.refusal(polity.file(101, dispute))
    };
    assert_eq!(with(1), Some(Refusal::OtherDraw(id)));
    assert_eq!(with(2), None);
}

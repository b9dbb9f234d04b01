//! Which record wins, and which ones a replica refuses.

use crate::{
    ADMITTED, DAY_MS, NETWORK, OWNER, catalog_of, key, record, tag_of, tagged, unsigned, writer,
};
use catalog::{Catalog, CheckedRecord, Config, Refusal, SyncState};
use identity::{Digest, PublicKey, Signed, canonical};
use proptest::{collection::vec, prelude::*, sample::Index};
use protocol::{Time, catalog::Entry};

/// Records of few writers, names and numbers, so that they meet often, also with equal numbers.
pub(crate) fn colliding_records() -> impl Strategy<Value = Vec<CheckedRecord>> {
    let one = (1..4_u8, 0..4_u8, 1..8_u64, prop::option::weighted(0.7, 0..3_u8));
    let sign = |(by, name, time_ms, tag): (u8, u8, u64, Option<u8>)| {
        record(by, &format!("n{name}"), time_ms, tag.and_then(|tag| tagged(&format!("t{tag}"))))
    };
    vec(one.prop_map(sign), 1..30)
}

proptest! {
    #[test]
    fn every_order_loss_and_repetition_ends_in_one_state(
        (records, shuffled) in colliding_records().prop_flat_map(|all| (Just(all.clone()), Just(all).prop_shuffle())),
        deliveries in vec((0..3_usize, any::<Index>()), 0..60),
    ) {
        // Each record reaches its first replica. The others get some, once or more often.
        let mut replicas = [(); 3].map(|()| catalog_of([]));
        shuffled.iter().enumerate().for_each(|(at, record)| replicas[at % 3].merge(record.clone()));
        deliveries.iter().for_each(|(to, which)| replicas[*to].merge(which.get(&records).clone()));
        let [mut a, mut b, mut c] = replicas;
        crate::repair::reconcile(&mut a, &mut b, Time(10));
        crate::repair::reconcile(&mut c, &mut b, Time(10));
        crate::repair::reconcile(&mut a, &mut c, Time(10));
        let root = catalog_of(&records).root();
        for replica in [&mut a, &mut b, &mut c, &mut catalog_of(&shuffled)] {
            prop_assert_eq!(replica.root(), root);
            let found = replica.search(&"type=free".parse().unwrap(), None, 10).entries;
            for name in ["n0", "n1", "n2", "n3"] {
                let of_name = records.iter().filter(|record| record.key.name.as_str() == name);
                let highest = of_name.max_by_key(|record| (record.number, record.writer, record.id));
                let expected = highest.filter(|record| !record.is_deletion()).map(|record| record.id);
                prop_assert_eq!(replica.entry(&key(name)).map(|record| record.id), expected);
                prop_assert_eq!(found.iter().find(|it| *it.key == key(name)).map(|it| it.id), expected);
            }
        }
    }
}

#[test]
fn the_last_record_of_each_other_writer_stays_visible() {
    let records = [
        record(1, "a", 1, tagged("old")),
        record(1, "a", 2, tagged("lost")),
        record(2, "a", 3, tagged("won")),
    ];
    let catalog = catalog_of(&records);
    let ids: Vec<_> = catalog.records_of(&key("a")).iter().map(|record| record.id).collect();
    assert_eq!(ids, [records[1].id, records[2].id]);
    assert_eq!(catalog.sync_state().clock.of(&writer(1).public()), records[1].number);
}

#[test]
fn a_write_wins_against_what_its_writer_has_seen_whatever_the_clocks_say() {
    let catalog = catalog_of([&record(1, "a", 5_000, tagged("ahead"))]);
    assert_eq!(catalog.next_number(&writer(2).public(), &key("a"), Time(1_000)).0, 5_000_001);
    assert_eq!(catalog.next_number(&writer(2).public(), &key("b"), Time(1_000)).0, 1_000_000);
    assert_eq!(catalog.next_number(&writer(1).public(), &key("b"), Time(1_000)).0, 5_000_001);
}

#[test]
fn a_deletion_is_kept_for_ninety_days() {
    let set = record(1, "a", 1, tagged("x"));
    let deletion = record(2, "a", 2, None);
    let mut catalog = catalog_of([&set, &deletion]);
    catalog.expire(Time(90 * DAY_MS));
    assert_eq!(
        catalog.admits(&set, ADMITTED, PartialEq::eq, Time(90 * DAY_MS)),
        Ok(false),
        "a replay"
    );
    assert_eq!((catalog.record_count(), tag_of(&catalog, "a")), (1, None));
    catalog.expire(Time(91 * DAY_MS));
    assert_eq!(catalog.root(), catalog_of([]).root());
}

#[test]
fn records_from_the_future_and_of_strangers_are_refused() {
    let mut catalog = catalog_of([]);
    let late = record(1, "a", DAY_MS, tagged("x"));
    assert_eq!(
        catalog.admits(&late, ADMITTED, PartialEq::eq, Time(1)),
        Err(Refusal::FromTheFuture(Time(DAY_MS)))
    );
    let other_owner = Some((PublicKey([8; 32]), Time(u64::MAX)));
    let removed = Some((OWNER, Time(5)));
    for writer in [None, other_owner, removed] {
        let refusal = Refusal::NotAWriter { writer: late.writer, owner: OWNER };
        assert_eq!(catalog.admits(&late, writer, PartialEq::eq, Time(DAY_MS)), Err(refusal));
    }
    assert_eq!(catalog.admits(&late, ADMITTED, PartialEq::eq, Time(DAY_MS)), Ok(true));
}

#[test]
fn records_of_fast_clocks_get_the_right_date_from_their_writers() {
    let earlier = [record(2, "set", 1, tagged("old")), record(2, "deleted", 2, tagged("old"))];
    let ahead = [
        record(1, "set", DAY_MS, tagged("new")),
        record(1, "deleted", DAY_MS + 1, None),
        record(1, "both", DAY_MS + 2, tagged("lost")),
        record(2, "both", DAY_MS + 3, tagged("won")),
    ];
    let mut peer = catalog_of(&earlier);
    for (by, now) in [(2, Time(10)), (1, Time(20))] {
        let mut catalog = catalog_of(earlier.iter().chain(&ahead));
        assert_eq!(catalog.redate(&writer(by), NETWORK, false, now).len(), 4);
        assert!(catalog.redate(&writer(by), NETWORK, false, now).is_empty());
        crate::repair::reconcile(&mut catalog, &mut peer, now);
        assert_eq!(catalog.root(), peer.root());
    }
    let tags = ["set", "deleted", "both"].map(|name| tag_of(&peer, name));
    assert_eq!(tags, [Some("new".into()), None, Some("won".into())]);
    assert!(peer.records(None).all(|record| record.number.time() <= Time(20)));
}

#[test]
fn a_deletion_by_a_fast_clock_does_not_erase_the_write_of_another_node() {
    let mut fast = catalog_of([&record(1, "a", DAY_MS, None)]);
    let mut other = catalog_of([&record(2, "a", 5, tagged("later"))]);
    fast.redate(&writer(1), NETWORK, true, Time(10));
    crate::repair::reconcile(&mut fast, &mut other, Time(10));
    assert_eq!(tag_of(&fast, "a").unwrap(), "later");
}

#[test]
fn what_a_node_wrote_after_its_removal_is_dropped() {
    let mut catalog = catalog_of(&[
        record(2, "a", 1, tagged("kept")),
        record(1, "a", 9, tagged("late")),
        record(1, "b", 4, tagged("early")),
    ]);
    assert!(catalog.forget_after(writer(1).public(), Time(5)));
    assert_eq!([tag_of(&catalog, "a").unwrap(), tag_of(&catalog, "b").unwrap()], ["kept", "early"]);
    assert!(!catalog.forget_after(writer(1).public(), Time(5)));
}

#[test]
fn one_bad_record_does_not_spoil_the_others() {
    let good = record(1, "a", 1, tagged("x"));
    let signed = |entry| Signed::new(unsigned("a", 1, Some(entry)), NETWORK, &writer(1));
    let forged = canonical::encode(&Signed { by: writer(2).public(), ..signed(Entry::default()) });
    let at = good.bytes().windows(4).position(|part| part == b"free").unwrap();
    let unknown_type = [&good.bytes()[..at], b"next", &good.bytes()[at + 4..]].concat();
    let with_metadata =
        |text: String| canonical::encode(&signed(Entry { metadata: text, ..Entry::default() }));
    let many = with_metadata(format!(r#"{{"a":{:?}}}"#, (0..300).collect::<Vec<_>>()));
    let large = with_metadata(format!(r#"{{"a":"{}"}}"#, "x".repeat(32 << 10)));
    let all =
        [good.bytes().to_vec(), forged, many, unknown_type, with_metadata("[]".into()), large];
    let read: Vec<_> =
        CheckedRecord::read_all(&all, NETWORK).into_iter().map(|it| it.map(|it| it.id)).collect();
    assert_eq!(
        read[..3],
        [Ok(good.id), Err(Refusal::Forged(writer(2).public())), Err(Refusal::TooManyValues)]
    );
    assert!(read[3..].iter().all(|it| matches!(it, Err(Refusal::Unreadable(_)))), "{read:?}");
}

#[test]
fn a_flood_of_deletions_ends_at_the_limit_of_its_owner() {
    let mut catalog =
        Catalog::new(Config { owner_bytes: 2_000, ..Config::default() }, SyncState::new(Time(0)));
    ["a", "b", "c"].into_iter().for_each(|name| catalog.merge(record(1, name, 1, None)));
    assert_eq!(
        catalog.admits(&record(1, "d", 2, None), ADMITTED, PartialEq::eq, Time(5)),
        Err(Refusal::Full(OWNER))
    );
    assert_eq!(
        catalog.admits(&record(1, "a", 2, None), ADMITTED, PartialEq::eq, Time(5)),
        Ok(true),
        "it takes no room"
    );
}

#[test]
fn a_writer_that_uses_a_number_twice_is_found() {
    let mut catalog = catalog_of([&record(1, "a", 1, tagged("x"))]);
    catalog.admits(&record(1, "a", 1, tagged("x")), ADMITTED, PartialEq::eq, Time(5)).unwrap();
    assert!(catalog.equivocators().is_empty());
    catalog.admits(&record(1, "a", 1, tagged("y")), ADMITTED, PartialEq::eq, Time(5)).unwrap();
    assert_eq!(*catalog.equivocators(), [writer(1).public()].into());
}

#[test]
fn a_record_and_a_root_keep_their_bytes() {
    let records: Vec<_> =
        (0..40).map(|n| record(1, &format!("a@1.{n}.0"), n, tagged("x"))).collect();
    assert_eq!(
        Digest::plain(records[0].bytes()).to_string(),
        "6tzrvuwkr54yfzehni6z6qcars3oou276icz4c5u3bcatalcemza"
    );
    assert_eq!(
        catalog_of(&records).root().to_string(),
        "pagbfdshhq33u3uxsyd2qflh2b7gzgd23wovpoaqvwdzcce4sxmq"
    );
}

#[test]
fn owners_can_share_one_limit() {
    let mut catalog =
        Catalog::new(Config { owner_bytes: 1, ..Config::default() }, SyncState::new(Time(0)));
    let mut of_another = unsigned("a", 1, None);
    of_another.owner = PublicKey([8; 32]);
    catalog.merge(CheckedRecord::sign(of_another, NETWORK, &writer(2)).unwrap());
    let own = record(1, "a", 1, None);
    assert_eq!(catalog.admits(&own, ADMITTED, PartialEq::eq, Time(5)), Ok(true));
    assert_eq!(catalog.admits(&own, ADMITTED, |_, _| true, Time(5)), Err(Refusal::Full(OWNER)));
}

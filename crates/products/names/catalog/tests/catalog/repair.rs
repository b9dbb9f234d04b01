//! Reconciliation between two replicas.

use crate::{ADMITTED, DAY_MS, NETWORK, catalog_of, record, tag_of, tagged, writer};
use bytes::Bytes;
use catalog::{Catalog, CheckedRecord, Next, Reconciliation, Refusal};
use identity::{Digest, canonical};
use protocol::{
    Time,
    catalog::sync::{Branch, Prefix, SyncReply, SyncRequest},
};

fn merge(
    catalog: &mut Catalog,
    records: &[Bytes],
    now: Time,
    wanted: impl Fn(&CheckedRecord) -> bool,
) {
    for record in CheckedRecord::read_all(records, NETWORK).into_iter().map(Result::unwrap) {
        if wanted(&record) && catalog.admits(&record, ADMITTED, PartialEq::eq, now) == Ok(true) {
            catalog.merge(record);
        }
    }
}

/// Drives a reconciliation as a node does, whose key is that of writer 1. Returns its end, and the
/// bytes of all messages.
pub(crate) fn reconcile(own: &mut Catalog, peer: &mut Catalog, now: Time) -> (Next, usize) {
    let mut reconciliation = Reconciliation::new(writer(1).public(), now);
    let mut bytes = 0;
    for _ in 0..10_000 {
        let request = match reconciliation.next(own) {
            Next::Ask(request) => request,
            Next::Drop { ids, unsent } => {
                for old in unsent {
                    own.merge(record(1, old.key.name.as_str(), now.0, old.decode().entry));
                }
                ids.iter().for_each(|id| own.forget(id));
                continue;
            }
            end => return (end, bytes),
        };
        let reply = match &request {
            SyncRequest::Put(records) => {
                merge(peer, records, now, |_| true);
                SyncReply::Merged(0)
            }
            request => peer.answer(request, now).unwrap(),
        };
        bytes += canonical::encode(&request).len() + canonical::encode(&reply).len();
        let records = reconciliation.receive(own, request, reply).unwrap();
        merge(own, &records, now, |record| reconciliation.wants(record));
    }
    panic!("the reconciliation does not end");
}

#[test]
fn the_cost_follows_the_difference_and_not_the_size() {
    let records: Vec<_> = (0..3_000).map(|n| record(1, &format!("n{n}"), n, tagged("x"))).collect();
    let mut own = catalog_of(&records[2..]);
    let mut peer = catalog_of(&records[..2_998]);
    let (end, bytes) = reconcile(&mut own, &mut peer, Time(DAY_MS));
    assert!(matches!(end, Next::Equal) && bytes < 6_000, "{end:?} after {bytes} bytes");
    assert_eq!([own.root(), peer.root()], [catalog_of(&records).root(); 2]);
    assert!(reconcile(&mut own, &mut peer, Time(DAY_MS)).1 < 120, "equal replicas only greet");
    let mut empty = catalog_of([]);
    let mut other_empty = catalog_of([]);
    reconcile(&mut empty, &mut peer, Time(DAY_MS));
    reconcile(&mut peer, &mut other_empty, Time(DAY_MS));
    assert_eq!([empty.root(), other_empty.root()], [own.root(); 2]);
}

#[test]
fn a_replica_that_cannot_take_a_record_diverges() {
    let mut peer = catalog_of([&record(2, "a", DAY_MS, tagged("from the future"))]);
    let (end, _) = reconcile(&mut catalog_of([]), &mut peer, Time(1));
    assert!(matches!(end, Next::Different { moved: false }), "{end:?}");
}

/// Two replicas that were equal on day 1. The first has been away for 200 days.
fn one_was_away() -> (Catalog, Catalog, Time) {
    let shared = [
        record(1, "deleted/own", 1, tagged("x")),
        record(2, "deleted/other", 2, tagged("x")),
        record(2, "kept", 3, tagged("x")),
    ];
    let mut away = catalog_of(&shared);
    let mut current = catalog_of(&shared);
    let now = Time(200 * DAY_MS);
    reconcile(&mut away, &mut current, Time(DAY_MS));
    away.merge(record(1, "unsent", 2 * DAY_MS, tagged("x")));
    ["deleted/own", "deleted/other"]
        .into_iter()
        .for_each(|name| current.merge(record(2, name, 3 * DAY_MS, None)));
    current.expire(now);
    // A newer record of the returning node has come by gossip, so the clock covers the unsent one.
    [&mut away, &mut current]
        .into_iter()
        .for_each(|it| it.merge(record(1, "news", now.0 - 1, tagged("x"))));
    let mut sync_state = current.sync_state().clone();
    sync_state.current = now;
    let mut updated = Catalog::new(Default::default(), sync_state);
    current.records(None).for_each(|record| updated.merge((**record).clone()));
    (away, updated, now)
}

fn names(catalog: &Catalog) -> Vec<&'static str> {
    let all = ["deleted/own", "deleted/other", "kept", "news", "unsent"];
    all.into_iter().filter(|name| tag_of(catalog, name).is_some()).collect()
}

#[test]
fn a_replica_that_was_away_too_long_takes_the_others_state_and_offers_its_unsent_records() {
    let (mut away, mut current, now) = one_was_away();
    assert!(matches!(reconcile(&mut current, &mut away, now).0, Next::PeerOutdated));
    assert_eq!(names(&current), ["kept", "news"]);
    reconcile(&mut away, &mut current, now);
    assert!(!away.is_outdated(now));
    assert!(matches!(reconcile(&mut away, &mut current, now).0, Next::Equal));
    assert_eq!([names(&away), names(&current)], [["kept", "news", "unsent"]; 2]);
}

#[test]
fn a_lone_node_loses_nothing_when_the_first_other_one_joins() {
    let mut alone = catalog_of([&record(1, "kept", 1, tagged("x"))]);
    let now = Time(400 * DAY_MS);
    let mut newcomer = Catalog::new(Default::default(), catalog::SyncState::new(now));
    assert!(alone.is_outdated(now));
    assert!(matches!(reconcile(&mut alone, &mut newcomer, now).0, Next::Equal));
    assert_eq!([names(&alone), names(&newcomer)], [["kept"]; 2]);
}

#[test]
fn a_newcomer_that_has_heard_only_the_latest_record_deletes_no_older_one() {
    let now = Time(400 * DAY_MS);
    let news = record(2, "news", now.0 - 1, tagged("x"));
    let mut old = catalog_of([&record(2, "kept", 1, tagged("x")), &news]);
    let mut newcomer = Catalog::new(Default::default(), catalog::SyncState::new(now));
    newcomer.merge(news);
    assert!(matches!(reconcile(&mut old, &mut newcomer, now).0, Next::Equal));
    assert_eq!([names(&old), names(&newcomer)], [["kept", "news"]; 2]);
}

#[test]
fn messages_that_no_tree_explains_end_the_reconciliation() {
    let mut catalog = catalog_of([]);
    for prefix in [Prefix(16, 0), Prefix(200, 0), Prefix(1, 16)] {
        assert!(
            catalog.answer(&SyncRequest::Compare(vec![prefix]), Time(0)).is_err(),
            "{prefix:?}"
        );
    }
    let compare = |prefix| SyncRequest::Compare(vec![prefix]);
    for (request, reply) in [
        (compare(Prefix(0, 0)), SyncReply::Branches(Vec::new())),
        (compare(Prefix(0, 0)), SyncReply::Branches(vec![Branch::Children(vec![0; 7].into())])),
        (compare(Prefix(15, 0)), SyncReply::Branches(vec![Branch::Children(vec![0; 256].into())])),
        (compare(Prefix(1, 3)), SyncReply::Branches(vec![Branch::Ids(vec![Digest([0; 32])])])),
        (
            SyncRequest::Get(vec![Digest([0; 32])]),
            SyncReply::Records { answered: 0, records: Vec::new() },
        ),
        (
            SyncRequest::Get(vec![Digest([0; 32])]),
            SyncReply::Records { answered: 2, records: Vec::new() },
        ),
    ] {
        let received =
            Reconciliation::new(writer(1).public(), Time(0)).receive(&mut catalog, request, reply);
        assert!(matches!(received, Err(Refusal::Protocol(_))));
    }
}

//! Tests of locks and watches against a node with scripted answers, in simulated time.

use super::{HeldLock, LockOptions, Watch};
use api::{
    ApiError, Code, Reply,
    kv::{Consistency, Guarantee, KeyInfo, KeyPage, KeyUpdates, LockInfo},
    request::{
        AnyAnswer, AnyRequest, Caller, Request, RequestHandler,
        list::{AcquireLock, ListKeys, WatchKeys},
    },
};
use futures::{FutureExt, future};
use protocol::Time;
use std::{collections::VecDeque, sync::Mutex, time::Duration};
use tokio::time::Instant;

type Step = Reply<'static, AnyAnswer>;

/// Gives its answers in order, and then none.
struct Scripted(Mutex<VecDeque<Step>>);

impl RequestHandler for Scripted {
    fn answer(&self, _: Caller, _: AnyRequest) -> Reply<'_, AnyAnswer> {
        self.0.lock().unwrap().pop_front().unwrap_or_else(|| future::pending().boxed())
    }
}

fn scripted(steps: Vec<Step>) -> Scripted {
    Scripted(Mutex::new(steps.into()))
}

fn error(code: Code) -> Step {
    future::ready(Err(ApiError::new(code, "scripted"))).boxed()
}

fn lease() -> Step {
    AcquireLock::reply(future::ready(Ok(LockInfo {
        key: "run/a".into(),
        fence: 7,
        expires: Time(0),
        consistency: Consistency::Cluster,
        guarantee: Guarantee::Linearizable,
    })))
}

fn options(patience: Option<Duration>) -> LockOptions {
    LockOptions { key: "run/a".into(), holder: None, lease: Duration::from_secs(40), patience }
}

fn key(name: &str, version: u64) -> KeyInfo {
    KeyInfo { version, ..KeyInfo::absent(name, Consistency::Cluster, Guarantee::Sequential) }
}

#[tokio::test(start_paused = true)]
async fn a_holder_outlasts_an_outage_and_gives_up_before_its_lease_ends() {
    let node = scripted(vec![error(Code::Held), lease(), error(Code::Unreachable), lease()]);
    let mut has_waited = false;
    let mut lock = HeldLock::acquire(&node, &options(None), |_| has_waited = true).await.unwrap();
    assert!(has_waited);
    let first_lease = lock.safe_until();
    assert_eq!(lock.keep(&node).await.code, Code::Unavailable);
    assert!(first_lease < Instant::now() && Instant::now() < lock.safe_until());
}

#[tokio::test(start_paused = true)]
async fn after_a_suspension_a_lock_is_renewed_at_once_or_lost() {
    for (answer, expected) in
        [(lease(), Code::Unavailable), (error(Code::Unreachable), Code::LockLost)]
    {
        let node = scripted(vec![lease(), answer]);
        let mut lock = HeldLock::acquire(&node, &options(None), |_| {}).await.unwrap();
        lock.renewed_wall -= Duration::from_secs(3_600);
        assert_eq!(lock.safe_until(), Instant::now());
        assert_eq!(lock.keep(&node).await.code, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_or_lost_lock_is_reported() {
    let node = scripted(vec![error(Code::Held), lease(), error(Code::LockLost)]);
    let options = options(Some(Duration::ZERO));
    assert_eq!(HeldLock::acquire(&node, &options, |_| {}).await.unwrap_err().code, Code::Held);
    let mut lock = HeldLock::acquire(&node, &options, |_| {}).await.unwrap();
    assert_eq!(lock.keep(&node).await.code, Code::LockLost);
}

#[tokio::test(start_paused = true)]
async fn a_watch_reports_the_removals_that_an_expired_cursor_has_hidden() {
    let guarantee = Guarantee::Sequential;
    let page = |info: KeyInfo, next: Option<String>| {
        let page = KeyPage { keys: vec![info], next, cursor: "9".into(), guarantee };
        ListKeys::reply(future::ready(Ok(page)))
    };
    let keys = vec![key("run/a", 1), key("run/b", 2)];
    let first = KeyUpdates { keys: keys.clone(), cursor: "2".into(), guarantee };
    let node = scripted(vec![
        WatchKeys::reply(future::ready(Ok(first))),
        error(Code::Cut),
        error(Code::Unreachable),
        error(Code::CursorExpired),
        page(key("run/b", 8), Some("run/b".into())),
        page(key("run/c", 9), None),
    ]);
    let (mut watch, mut outage) = (Watch::new("run/"), None);
    assert_eq!(watch.changes(&node, |_| {}).await.unwrap(), keys);
    let changes = watch.changes(&node, |error| outage = Some(error.code)).await.unwrap();
    assert_eq!(changes, [key("run/b", 8), key("run/c", 9), key("run/a", 0)]);
    assert_eq!(outage, Some(Code::Cut));
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_was_frozen_past_its_lease_learns_of_the_loss() {
    let node = scripted(vec![lease()]);
    let lock = HeldLock::acquire(&node, &options(None), |_| {}).await.unwrap();
    tokio::time::advance(options(None).lease).await;
    assert_eq!(lock.release(&node).await.unwrap_err().code, Code::LockLost);
}

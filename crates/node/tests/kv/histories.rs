//! Records what concurrent clients see during kills and a partition, and lets stateright check that
//! the history of every key is linearizable.

use super::{STRONG, set};
use crate::{
    cluster::test_cluster::{Location, TestCluster},
    test_network::{
        SetOnDrop,
        namespace::CommandPrefix,
        split_network::{LEFT, RIGHT, SplitNetwork},
        until,
    },
};
use api::{
    ApiError, Code,
    kv::{Guarantee, KeyInfo},
    request::{
        Format, HttpRequest, Request,
        list::{CreatePrefix, GetKey, RemoveKey, SetKey},
    },
};
use client::data::DataDir;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use std::{
    collections::BTreeMap,
    io::Write,
    path::PathBuf,
    process::Stdio,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread,
};

/// The checker's search is exponential, so clients change keys after this many operations.
const OPERATIONS_PER_KEY: usize = 10;
/// The operations of each consistency that must succeed in each phase.
const SUCCESSES: usize = 25;
/// Passes a request to a port on the loopback of a namespace, and prints the answer.
const RELAY: &str = r#"exec 3<>"/dev/tcp/127.0.0.1/$0" || exit 7; cat >&3; exec cat <&3"#;

/// The API of a machine in a network namespace.
struct Api {
    prefix: CommandPrefix,
    data: PathBuf,
}

impl Api {
    /// [`Code::Unreachable`] if the request was not sent, and [`Code::Cut`] if it got no answer.
    fn call<R: Request>(&self, request: R) -> Result<R::Answer, ApiError> {
        let down = || ApiError::new(Code::Unreachable, "the node does not run");
        let api = DataDir::at(&self.data).api().ok().flatten().ok_or_else(down)?;
        let HttpRequest { method, path, body } = HttpRequest::encode(&request).unwrap();
        let (addr, token, length) = (api.addr, api.token.to_string(), body.len());
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: {addr}\r\nauthorization: Bearer {token}\r\n\
             connection: close\r\ncontent-length: {length}\r\n\r\n"
        );
        let mut relay = self.prefix.command("bash");
        relay.args(["-c", RELAY, &addr.port().to_string()]);
        relay.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut relay = relay.spawn().unwrap();
        // A relay that cannot connect reads nothing, and its exit code says so.
        let _sent = relay.stdin.take().unwrap().write_all(&[head.as_bytes(), &body[..]].concat());
        let output = relay.wait_with_output().unwrap();
        if output.status.code() == Some(7) {
            return Err(down());
        }
        let cut = || ApiError::new(Code::Cut, "the node did not answer");
        let answer = String::from_utf8(output.stdout).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(cut)?;
        if head.starts_with("HTTP/1.1 200") {
            return R::Format::decode(body.to_string().into()).map_err(|_| cut());
        }
        Err(serde_json::from_str(body).unwrap_or_else(|_| cut()))
    }
}

#[derive(Clone, Copy, Debug)]
enum Op {
    Get,
    Set(i64),
    SetIfAbsent(i64),
    /// Shows a write that was applied twice.
    AddOne,
    Remove,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Value(Option<i64>),
    Done,
    Stale,
}

/// How one key behaves without concurrency.
#[derive(Clone, Default)]
struct Key(Option<i64>);

impl SequentialSpec for Key {
    type Op = Op;
    type Ret = Answer;

    fn invoke(&mut self, op: &Op) -> Answer {
        match *op {
            Op::Get => return Answer::Value(self.0),
            Op::SetIfAbsent(_) if self.0.is_some() => return Answer::Stale,
            Op::Set(value) | Op::SetIfAbsent(value) => self.0 = Some(value),
            Op::Remove => self.0 = None,
            Op::AddOne => {
                self.0 = Some(self.0.unwrap_or(0) + 1);
                return Answer::Value(self.0);
            }
        }
        Answer::Done
    }
}

fn send(api: &Api, key: &str, op: Op) -> Result<Answer, ApiError> {
    let number = |info: KeyInfo| Answer::Value(info.value.map(|it| it.parse().unwrap()));
    let answer = match op {
        Op::Get => return api.call(GetKey { key: key.into(), local: false }).map(number),
        Op::AddOne => {
            let add = SetKey { key: key.into(), add: Some(1), ..SetKey::default() };
            return api.call(add).map(number);
        }
        Op::Set(value) => api.call(set(key, &value.to_string())),
        Op::SetIfAbsent(value) => {
            api.call(SetKey { if_version: Some(0), ..set(key, &value.to_string()) })
        }
        Op::Remove => api.call(RemoveKey { key: key.into(), ..RemoveKey::default() }),
    };
    match answer {
        Err(error) if error.code == Code::StaleVersion => Ok(Answer::Stale),
        answer => answer.map(|_| Answer::Done),
    }
}

/// The start or the end of the operation with a number. One without an end may or may not have happened.
#[derive(Clone, Copy, Debug)]
enum Event {
    Start(usize, Op),
    End(usize, Answer),
}

fn is_linearizable(events: &[Event]) -> bool {
    let mut tester = LinearizabilityTester::new(Key::default());
    for event in events {
        match *event {
            Event::Start(number, op) => tester.on_invoke(number, op).unwrap(),
            Event::End(number, answer) => tester.on_return(number, answer).unwrap(),
        };
    }
    tester.is_consistent()
}

/// The clients of the keys below one prefix.
#[derive(Default)]
struct Clients {
    prefix: &'static str,
    started: AtomicUsize,
    succeeded: AtomicUsize,
    histories: Mutex<BTreeMap<String, Vec<Event>>>,
}

impl Clients {
    /// Sends operations to one machine, or to the next one while that is down.
    fn run(&self, apis: &[Api; 3], mut at: usize, stop: &AtomicBool) {
        while !stop.load(SeqCst) {
            let number = self.started.fetch_add(1, SeqCst);
            let key = format!("{}{}", self.prefix, number / OPERATIONS_PER_KEY);
            let value = number as i64 * 100;
            let ops = [Op::SetIfAbsent(value), Op::AddOne, Op::Get, Op::Set(value), Op::Get];
            let op = if number % 7 == 6 { Op::Remove } else { ops[number % ops.len()] };
            self.record(&key, |events| events.push(Event::Start(number, op)));
            match send(&apis[at], &key, op).map_err(|error| (error.code, error)) {
                Ok(answer) => {
                    self.record(&key, |events| events.push(Event::End(number, answer)));
                    self.succeeded.fetch_add(1, SeqCst);
                }
                Err((Code::OutcomeUnknown | Code::Cut, _)) => {}
                // These codes promise that the operation has no effect.
                Err((code @ (Code::Unavailable | Code::Unreachable), _)) => {
                    let is_other = |it: &Event| !matches!(it, Event::Start(n, _) if *n == number);
                    self.record(&key, |events| events.retain(is_other));
                    at = (at + usize::from(code == Code::Unreachable)) % apis.len();
                }
                Err((_, error)) => panic!("{op:?} of {key}: {error:?}"),
            }
        }
    }

    fn record(&self, key: &str, change: impl FnOnce(&mut Vec<Event>)) {
        change(self.histories.lock().unwrap().entry(key.into()).or_default());
    }
}

/// Causes a fault among running clients, and waits for enough successes after it. `then` runs while
/// their last operations may still wait.
fn phase(all: &[Clients; 2], apis: &[Api; 3], fault: impl FnOnce(), then: impl FnOnce()) {
    let await_successes = |count: usize| {
        let before = all.each_ref().map(|clients| clients.succeeded.load(SeqCst));
        for (clients, before) in all.iter().zip(before) {
            until(&format!("{count} operations below {}", clients.prefix), || {
                (clients.succeeded.load(SeqCst) >= before + count).then_some(())
            });
        }
    };
    let stop = &AtomicBool::new(false);
    thread::scope(|scope| {
        let running = SetOnDrop(stop);
        for clients in all {
            for at in 0..apis.len() {
                scope.spawn(move || clients.run(apis, at, stop));
            }
        }
        await_successes(5);
        fault();
        await_successes(SUCCESSES);
        drop(running);
        then();
    });
}

/// A machine that is cut off answers no linearizable read with what it has.
fn check_cut_off(majority: &Api, minority: &Api, prefix: &str) {
    let key = format!("{prefix}probe");
    until("a write of the majority", || majority.call(set(&key, "new")).ok());
    let read = |local| minority.call(GetKey { key: key.clone(), local });
    assert_eq!(read(false).unwrap_err().code, Code::Unavailable);
    let local = read(true).unwrap();
    assert_eq!((local.version, local.guarantee), (0, Guarantee::Sequential));
}

#[test]
fn histories_of_cluster_and_ledger_keys_are_linearizable_under_kills_and_a_partition() {
    let (dir, split) = (tempfile::tempdir().unwrap(), SplitNetwork::new());
    let places =
        [(&split.left, LEFT, 4101), (&split.left, LEFT, 4102), (&split.right, RIGHT, 4101)];
    let locations = places.map(|(half, ip, port)| Location {
        prefix: half.prefix().clone(),
        address: format!("/ip4/{ip}/udp/{port}/quic-v1"),
    });
    let mut cluster = TestCluster::with_newest_rules_at(dir.path(), LEFT, &locations);
    let apis = &[0_usize, 1, 2]
        .map(|n| Api { prefix: locations[n].prefix.clone(), data: cluster.node(n).data.clone() });
    for (prefix, consistency) in STRONG {
        apis[0].call(CreatePrefix { prefix: prefix.into(), consistency }).unwrap();
    }
    let all = &STRONG.map(|(prefix, _)| Clients { prefix, ..Clients::default() });

    cluster.make_leader(0);
    phase(all, apis, || drop(cluster.kill(0)), || {});
    let restart = || {
        cluster.start(0, &apis[0].data);
        cluster.kill_and_start_validator(split.left.prefix());
    };
    phase(all, apis, restart, || {});
    cluster.wait_for_voters(3);
    cluster.make_leader(2);
    let heal = || {
        thread::scope(|scope| {
            for (prefix, _) in STRONG {
                scope.spawn(move || check_cut_off(&apis[0], &apis[2], prefix));
            }
        });
        split.heal();
    };
    phase(all, apis, || split.cut(), heal);
    let rejoin = || {
        for (prefix, _) in STRONG {
            let probe = GetKey { key: format!("{prefix}probe"), local: false };
            let read = until("a read after the partition", || apis[2].call(probe.clone()).ok());
            assert_eq!(read.value.as_deref(), Some("new"));
        }
    };
    phase(all, apis, rejoin, || {});

    for clients in all {
        let histories = clients.histories.lock().unwrap();
        for (key, events) in histories.iter() {
            assert!(is_linearizable(events), "{key}: {events:#?}");
        }
        // The checker refuses a real history that ends with a read of a replaced value.
        let mut doctored = histories.values().next().unwrap().clone();
        for (number, op) in [(1_000_000, Op::Set(-100)), (1_000_001, Op::Set(-200))] {
            doctored.extend([Event::Start(number, op), Event::End(number, Answer::Done)]);
        }
        assert!(is_linearizable(&doctored));
        let stale = Answer::Value(Some(-100));
        doctored.extend([Event::Start(1_000_002, Op::Get), Event::End(1_000_002, stale)]);
        assert!(!is_linearizable(&doctored));
    }
}

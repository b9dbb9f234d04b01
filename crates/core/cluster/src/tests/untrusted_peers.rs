//! Peers that send invalid or forbidden requests: other owners, removed members, impostors.

use super::{
    key,
    test_cluster::{Member, TestCluster, until},
};
use crate::{
    Begin, ClusterId,
    engine::{Entry, LeaderId, LogId, Member as Node, Payload, Types, Vote},
    member_history::Standing,
    record,
    tests::{test_log::TestLog, test_machine::Input},
    wire::{
        Request, Response,
        raw::{self, Append, Ballot, Hello},
    },
};
use identity::{Digest, PublicKey};
use openraft::{
    entry::RaftEntry,
    raft::{AppendEntriesRequest, VoteRequest},
};
use protocol::port::{Offence, Stream, Streams, read_frame, write_frame};
use sim::streams::Mesh;
use std::time::Duration;

/// Timeout for every response.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The `life` number of the test's process: none of the cluster's members has it.
const LIFE: u64 = 1_000_000;

/// A stream to the first member that a test writes to directly.
struct RawStream(Stream);

impl RawStream {
    async fn open(mesh: &Mesh, from: PublicKey) -> Self {
        let node = mesh.node(from);
        loop {
            match node.open(key(1), raw::CLUSTER).await {
                Ok(stream) => return Self(stream),
                // The member has just started.
                Err(_) => tokio::task::yield_now().await,
            }
        }
    }

    /// Opens a stream and sends the hello of a member of `cluster`.
    async fn open_with_hello(mesh: &Mesh, from: PublicKey, cluster: Option<ClusterId>) -> Self {
        let mut stream = Self::open(mesh, from).await;
        // The member refuses a peer that reports fewer entries than it had before.
        let leader_id = LeaderId { term: 1_000, node_id: Node(from) };
        let last = Some(LogId { leader_id, index: 1_000_000 }.into());
        let standing = Standing { life: LIFE, term: 1_000, last };
        stream.write(&raw::encode(&Hello { cluster, standing })).await;
        stream
    }

    async fn write(&mut self, bytes: &[u8]) {
        write_frame(&mut self.0, bytes).await.unwrap();
    }

    /// The next response, or `None` if the stream was closed.
    async fn read_response(&mut self) -> Option<Response> {
        let read = tokio::time::timeout(TIMEOUT, read_frame(&mut self.0, raw::RESPONSE_BYTES));
        let frame = read.await.expect("neither a response nor the end").ok()??;
        Some(raw::decode(&frame, raw::RESPONSE_BYTES).unwrap())
    }

    async fn request(&mut self, request: &Request) -> Option<Response> {
        self.write(&raw::encode(request)).await;
        self.read_response().await
    }
}

async fn one_member() -> (TestCluster, Member) {
    let test_cluster = TestCluster::new();
    let first = test_cluster.found().await;
    (test_cluster, first)
}

async fn offences(mesh: &Mesh, count: usize) -> Vec<(PublicKey, PublicKey, Offence)> {
    tokio::time::timeout(TIMEOUT, mesh.wait_for_offences(count))
        .await
        .expect("no offence is counted");
    mesh.offences()
}

#[tokio::test(start_paused = true)]
async fn a_stream_of_another_owners_node_is_closed_without_a_penalty() {
    let (test_cluster, first) = one_member().await;
    let mut stranger = RawStream::open(&test_cluster.mesh, key(99)).await;
    assert_eq!(stranger.read_response().await, None);
    assert_eq!(test_cluster.mesh.offences(), []);
    assert_eq!(first.cluster.status().members.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_stream_of_a_node_that_the_ledger_does_not_know_yet_is_closed_without_a_penalty() {
    let (test_cluster, _first) = one_member().await;
    let mut unknown = RawStream::open(&test_cluster.mesh, key(98)).await;
    assert_eq!(unknown.read_response().await, None);
    assert_eq!(test_cluster.mesh.offences(), []);
}

#[tokio::test(start_paused = true)]
async fn a_refused_peer_gets_the_reason_before_its_first_request() {
    let (test_cluster, _first) = one_member().await;
    let other = ClusterId(Digest::of("another cluster", &[]));
    let mut refused = RawStream::open_with_hello(&test_cluster.mesh, key(2), Some(other)).await;
    let response = refused.read_response().await.unwrap();
    assert!(matches!(&response, Response::Refused { reason } if reason.contains("one cluster")));
}

#[tokio::test(start_paused = true)]
async fn a_large_request_of_a_non_member_is_refused() {
    let (test_cluster, _first) = one_member().await;
    let mut joining = RawStream::open_with_hello(&test_cluster.mesh, key(2), None).await;
    assert!(matches!(joining.request(&Request::Standing).await, Some(Response::Standing(_))));
    // The member may close the stream before all data is written.
    drop(write_frame(&mut joining.0, &vec![0; 1 << 20]).await);
    assert_eq!(joining.read_response().await, None);
    assert_eq!(offences(&test_cluster.mesh, 1).await, [(key(1), key(2), Offence::Oversized)]);
}

/// A request to append an entry in a format that this version does not know.
fn append_of_later_version(vote: Vote) -> Vec<u8> {
    let entry = Entry::new(LogId { leader_id: vote.leader_id, index: 0 }, Payload::Blank);
    let stored = record::encode_entry(&entry);
    let entries = vec![entry];
    let request =
        AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries, leader_commit: None };
    let mut bytes = raw::encode(&Request::Append(Append::from(request)));
    let version = bytes.windows(stored.len()).position(|part| part == stored).unwrap();
    bytes[version] = 9;
    bytes
}

#[tokio::test(start_paused = true)]
async fn a_member_with_a_later_version_is_refused_but_not_penalised() {
    let (test_cluster, first) = one_member().await;
    drop(test_cluster.join(2).await);
    let (mesh, status) = (&test_cluster.mesh, first.cluster.status());
    let propose = |input: Vec<u8>| raw::encode(&Request::Propose { input: input.into() });
    for (request, reason) in [
        (raw::encode(&"a later request"), "older polity"),
        (propose(raw::encode(&"a later input")), "newer polity"),
        (append_of_later_version(vote(status.term + 5, 2, true)), "newer polity"),
    ] {
        let mut stream = RawStream::open_with_hello(mesh, key(2), status.cluster).await;
        stream.write(&request).await;
        let response = stream.read_response().await.unwrap().reason();
        assert!(response.contains(reason), "{response}");
    }
    let mut stream = RawStream::open(mesh, key(2)).await;
    stream.write(&raw::encode(&"a later hello")).await;
    assert!(stream.read_response().await.unwrap().reason().contains("older polity"));
    assert_eq!(mesh.offences(), []);

    // No version writes these bytes.
    let mut stream = RawStream::open_with_hello(mesh, key(2), status.cluster).await;
    stream.write(&propose(vec![0xff])).await;
    assert!(matches!(stream.read_response().await, Some(Response::Refused { .. })));
    stream.write(&[0xff]).await;
    assert_eq!(stream.read_response().await, None);
    assert_eq!(offences(mesh, 2).await, [(key(1), key(2), Offence::Malformed); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_stream_without_a_request_is_closed_after_a_timeout() {
    let (test_cluster, first) = one_member().await;
    let mut silent = RawStream::open(&test_cluster.mesh, key(2)).await;
    assert_eq!(silent.read_response().await, None);
    let cluster = first.cluster.status().cluster;
    let mut idle = RawStream::open_with_hello(&test_cluster.mesh, key(2), cluster).await;
    assert_eq!(idle.read_response().await, None);
}

fn vote(term: u64, by: u8, committed: bool) -> Vote {
    Vote { leader_id: LeaderId { term, node_id: Node(key(by)) }, committed }
}

fn append(vote: Vote) -> Request {
    let entries = Vec::new();
    let request =
        AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries, leader_commit: None };
    Request::Append(Append::from(request))
}

/// A ballot with the best possible log, for an election that a leader claims to have requested.
fn ballot(vote: Vote) -> Ballot {
    let last = LogId { leader_id: vote.leader_id, index: 1_000_000 };
    let mut request = VoteRequest::<Types>::new(vote, Some(last));
    request.leadership_transfer = true;
    request.into()
}

/// Every request with which a peer could lead or cause an election.
fn takeover_requests(term: u64, by: u8) -> Vec<Request> {
    let (leads, stands) = (vote(term, by, true), vote(term, by, false));
    let snapshot = bytes::Bytes::from_static(b"any state");
    vec![
        append(leads),
        Request::Vote(ballot(stands)),
        Request::PreVote(ballot(stands)),
        Request::Snapshot { vote: leads.into(), snapshot },
        Request::Transfer { vote: leads.into(), to: key(1), last: None },
    ]
}

async fn refusal(mesh: &Mesh, from: u8, cluster: Option<ClusterId>, request: &Request) -> String {
    let mut stream = RawStream::open_with_hello(mesh, key(from), cluster).await;
    match stream.request(request).await {
        Some(Response::Refused { reason }) => reason,
        other => panic!("{request:?}: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_member_can_neither_lead_nor_join_until_it_is_allowed_again() {
    let test_cluster = TestCluster::new();
    let mut members = test_cluster.of(3).await;
    members[0].cluster.remove(key(3)).await.unwrap();
    drop(members.pop());
    until(&members, || members.iter().all(|m| m.cluster.status().members.len() == 2)).await;
    members[0].add(100).await;
    let before = members[0].cluster.status();
    let way_out = format!("polity cluster add {}", key(3));
    for request in takeover_requests(before.term + 5, 3) {
        let reason = refusal(&test_cluster.mesh, 3, before.cluster, &request).await;
        assert!(reason.contains(&way_out), "{request:?}: {reason}");
    }
    let labels = std::collections::BTreeMap::new();
    let join = Request::Join { labels };
    members[0].cluster.transfer_leadership(Some(key(1))).await.unwrap();
    until(&members, || members[0].cluster.leader() == Some(key(1))).await;
    let reason = refusal(&test_cluster.mesh, 3, None, &join).await;
    assert!(reason.contains(&way_out), "{reason}");
    assert_eq!(members[0].cluster.status().members.len(), 2);
    members[1].cluster.allow_rejoin(key(3)).await.unwrap();
    members.push(test_cluster.join(3).await);
    until(&members, || members.iter().all(|m| m.cluster.status().members.len() == 3)).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_never_was_a_member_can_be_removed_in_advance() {
    let (test_cluster, first) = one_member().await;
    first.cluster.remove(key(2)).await.unwrap();
    let again = first.cluster.remove(key(2)).await.unwrap_err().to_string();
    assert!(again.contains("not a member"), "{again}");
    let join = Request::Join { labels: std::collections::BTreeMap::new() };
    let reason = refusal(&test_cluster.mesh, 2, None, &join).await;
    assert!(reason.contains("was removed"), "{reason}");
    // A restarted node knows of the removal, from its log or from a snapshot.
    for numbers in [0..10, 10..500] {
        for number in numbers {
            first.cluster.propose(Input::Add(number)).await.unwrap();
        }
    }
    let log = first.log.fork();
    drop(first);
    let begin = Begin::Found { name: "home".into() };
    let first = test_cluster.start(1, begin, log).await;
    assert!(refusal(&test_cluster.mesh, 2, None, &join).await.contains("was removed"));
    first.cluster.allow_rejoin(key(2)).await.unwrap();
    let second = test_cluster.join(2).await;
    until([&first, &second], || second.added().len() == 501).await;
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_claims_another_key_or_an_impossible_term_is_refused() {
    let test_cluster = TestCluster::new();
    let mut members = test_cluster.of(3).await;
    drop(members.pop());
    let before = members[0].cluster.status();
    for request in takeover_requests(before.term + 1, 2) {
        let reason = refusal(&test_cluster.mesh, 3, before.cluster, &request).await;
        assert!(reason.contains("speaks as"), "{request:?}: {reason}");
    }
    for request in takeover_requests(u64::MAX, 3) {
        let reason = refusal(&test_cluster.mesh, 3, before.cluster, &request).await;
        assert!(reason.contains("too far"), "{request:?}: {reason}");
    }
    members[0].add(100).await;
    assert!(members[0].cluster.status().term < 1 << 32);
}

/// A node that is not a member, and was not removed, cannot replace a live leader.
#[tokio::test(start_paused = true)]
async fn only_members_can_replace_a_live_leader() {
    let test_cluster = TestCluster::new();
    let members = test_cluster.of(3).await;
    members[0].add(100).await;
    let status = members[0].cluster.status();
    let mut stream = RawStream::open_with_hello(&test_cluster.mesh, key(4), status.cluster).await;
    let request = Request::Vote(ballot(vote(status.term + 5, 4, false)));
    let response = stream.request(&request).await;
    assert!(matches!(response, Some(Response::Voted { granted: false, .. })), "{response:?}");
    assert_eq!(members[0].cluster.status().term, status.term);
}

#[tokio::test(start_paused = true)]
async fn a_readmitted_member_can_lead_a_follower_that_only_knows_of_its_removal() {
    let test_cluster = TestCluster::new();
    let mut members = test_cluster.of(3).await;
    let fourth = test_cluster.join(4).await;
    members[0].cluster.remove(key(4)).await.unwrap();
    drop(fourth);
    until(&members, || members.iter().all(|m| m.cluster.status().members.len() == 3)).await;
    let third = &members[2];
    let removed = || third.cluster.status().applied >= members[0].cluster.status().committed;
    until(&members, removed).await;
    members[0].cluster.transfer_leadership(Some(key(1))).await.unwrap();
    test_cluster.part(&[3], &[1, 2, 4]);
    members[0].cluster.allow_rejoin(key(4)).await.unwrap();
    let fourth = test_cluster.start(4, Begin::Join { seeds: vec![key(1)] }, TestLog::new()).await;
    members.push(fourth);
    let votes = |n: u8| {
        let status = members[0].cluster.status();
        status.at_rest && status.members.iter().any(|m| m.node == key(n) && m.votes)
    };
    until(&members, || votes(4)).await;
    members[0].cluster.transfer_leadership(Some(key(4))).await.unwrap();
    members[3].add(100).await;
    test_cluster.heal(&[3], &[1, 2, 4]);
    until(&members, || members[2].added().contains(&100)).await;
    assert_eq!(members[2].cluster.leader(), Some(key(4)));
}

/// The node cannot know yet whether a majority has the entry with the removal.
#[tokio::test(start_paused = true)]
async fn a_restarted_member_remembers_removed_nodes_before_there_is_a_leader() {
    let test_cluster = TestCluster::new();
    let mut members = test_cluster.of(3).await;
    members.push(test_cluster.join(4).await);
    members[0].cluster.remove(key(4)).await.unwrap();
    drop(members.pop());
    until(&members, || members[0].cluster.status().at_rest).await;
    members[0].add(100).await;
    let log = members[0].log.fork();
    assert!(!log.has("snapshot"));
    drop(members);
    let first = test_cluster.start(1, Begin::Join { seeds: vec![key(2)] }, log).await;
    let status = first.cluster.status();
    assert_eq!((first.cluster.leader(), status.applied), (None, 0));
    for request in takeover_requests(status.term + 5, 4) {
        let reason = refusal(&test_cluster.mesh, 4, status.cluster, &request).await;
        assert!(reason.contains("was removed"), "{request:?}: {reason}");
    }
}

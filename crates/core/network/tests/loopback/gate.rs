//! Streams and gossip follow the list of members.

use crate::support::{QUIC, TCP, config, node, within};
use bytes::Bytes;
use futures::{AsyncReadExt, FutureExt, StreamExt, future::ready};
use network::{Config, Network};
use protocol::port::{Gossip, Protocol, StreamError, Streams, Topic};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

const OPEN: Protocol = Protocol("/polity/open/1");
const CLOSED: Protocol = Protocol("/polity/closed/1");
const NEWS: Topic = Topic("polity/news/1");

async fn wait_for_listener(network: &Network) {
    within("a listener", network.listeners(NEWS).any(|count| ready(count == 1))).await;
}

#[tokio::test]
async fn a_peer_is_served_from_its_admission_to_its_removal() {
    tokio::join!(admit_and_remove(QUIC), admit_and_remove(TCP));
}

async fn admit_and_remove(listen: &str) {
    let a = node(1, Config { for_strangers: Some(vec![OPEN]), ..config(listen) }).await;
    let b = node(2, config(listen)).await;
    let (member, peer) = (&a.network, &b.network);
    let is_member = Arc::new(AtomicBool::new(false));
    let listed = is_member.clone();
    member.set_members(Arc::new(move |_| listed.load(Ordering::SeqCst)));
    let set_member = |is| {
        is_member.store(is, Ordering::SeqCst);
        member.check_members();
    };
    let _acceptors = [member.accept(OPEN), member.accept(CLOSED), peer.accept(CLOSED)];
    let (mut at_member, mut at_peer) = (member.subscribe(NEWS), peer.subscribe(NEWS));
    b.learn_address(&a);

    let refused = Some(StreamError::NotAMember(peer.me()));
    assert!(peer.open(member.me(), OPEN).await.is_ok());
    assert_eq!(peer.open(member.me(), CLOSED).await.err(), refused);
    assert_eq!(member.open(peer.me(), CLOSED).await.err(), refused);
    assert!(member.topics_of(&peer.me()).is_empty() && peer.topics_of(&member.me()).is_empty());

    // The newcomer's stream arrives before the member knows of the admission.
    let mut early = peer.open(member.me(), CLOSED);
    assert!((&mut early).now_or_never().is_none());
    assert!(peer.open(member.me(), OPEN).await.is_ok());
    set_member(true);
    let mut stream = early.await.unwrap();
    for (from, to) in [(member, &mut at_peer), (peer, &mut at_member)] {
        wait_for_listener(from).await;
        from.publish(NEWS, Bytes::from_static(b"news")).unwrap();
        assert_eq!(within("gossip", to.next()).await.unwrap().source, from.me());
    }

    set_member(false);
    assert!(!matches!(within("the end", stream.read(&mut [0])).await, Ok(1)));
    within("a refusal", async { while peer.open(member.me(), CLOSED).await.err() != refused {} })
        .await;
    assert!(member.topics_of(&peer.me()).is_empty());
    assert_eq!(member.offences(), []);
}
